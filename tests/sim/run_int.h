/* SPDX-License-Identifier: MIT */
/* The state of one seed, shared by run.c and run_closing.c. */
#ifndef ASHLAR_TESTS_SIM_RUN_INT_H
#define ASHLAR_TESTS_SIM_RUN_INT_H

#include "tests/sim/admin/agents.h"
#include "tests/sim/admin/caches.h"
#include "tests/sim/admin/classes.h"
#include "tests/sim/admin/drills.h"
#include "tests/sim/admin/encryption.h"
#include "tests/sim/admin/nearest.h"
#include "tests/sim/admin/sealing.h"
#include "tests/sim/admin/security.h"
#include "tests/sim/admin/sideline.h"
#include "tests/sim/admin/snapshots.h"
#include "tests/sim/admin/targets.h"
#include "tests/sim/admin/upgrade.h"
#include "tests/sim/admin/write_minimum.h"
#include "tests/sim/faults/excuses.h"

struct run {
	struct sim_world w;
	struct sim_cluster *c;
	struct sim_security security;
	struct sim_encryption encryption;
	struct nearest nearest;
	struct sideline sideline;
	struct sim_upgrade upgrade;
	struct sim_classes classes;
	struct excuses excuses;
	struct write_minimum write_minimum;
	struct targets *targets;
	struct agents *agents;
	struct load *load;
	struct checks *checks;
	struct faults *faults;
	struct change *change;
	struct loss *loss;
	struct fleet *fleet;
	struct upkeep *upkeep;
	struct caches *caches;
	struct sealing *sealing;
	struct drills *drills;
	struct snapshots *snapshots; /* NULL: none in this seed */
	uint64_t ops, kinds, calm_ns;
	unsigned stopped, work_s;
	bool closes; /* with the closing scenarios */
	bool retains;
};

extern struct run *the_run; /* for sim_run_until(): one at a time in a process */

/* Where a disk is worn out a copy may be away at any moment: I/O waits for the other one. */
static inline bool has_worn_disks(const struct run *r)
{
	return r->w.n.write_error || r->w.n.meta_error || r->w.n.worn;
}

bool at_rest(struct sim_cluster *c);
void rest(struct run *r);
void even_out(struct run *r);
void read_everything(struct run *r);
void settle(void);
void read_all(void);

void run_scenarios_at_rest(struct run *r);

#endif
