/* SPDX-License-Identifier: MIT */
/*
 * A cluster that starts with the features of an earlier release, and an operator who runs
 * `ashlar system upgrade` among the faults. Until then, that release must be able to open each
 * disk.
 */
#ifndef ASHLAR_TESTS_SIM_UPGRADE_H
#define ASHLAR_TESTS_SIM_UPGRADE_H

#include "tests/sim/admin/change.h"
#include "tests/sim/faults/faults.h"

struct sim_upgrade {
	struct sim_cluster *c; /* NULL: the cluster has every feature */
	struct faults *faults;
	struct load *load;
	struct change *change;
	struct sim_event ask, look, reopen;
};

/* The features of a release that has at least @needed. */
struct ash_gate_set upgrade_draw_release(struct sim_world *w, struct ash_gate_set needed);
/* @within_ns: the first attempt; some seeds make it only after the faults. */
void upgrade_start(struct sim_upgrade *u, struct sim_cluster *c, struct faults *faults,
		   uint64_t within_ns);
/* Once the faults are healed, the upgrade must succeed. */
void upgrade_finish(struct sim_upgrade *u, struct load *load, struct change *change);

#endif
