/* SPDX-License-Identifier: MIT */
/* An operator takes, deletes, clones and reverts to snapshots while a backup client verifies them.
 */
#ifndef ASHLAR_TESTS_SIM_SNAPSHOTS_H
#define ASHLAR_TESTS_SIM_SNAPSHOTS_H

#include "tests/sim/faults/faults.h"

struct snapshots;

/* @lossy_log: forced MDM recovery may undo committed commands. */
struct snapshots *snapshots_new(struct sim_cluster *c, struct load *load, struct change *change,
				bool lossy_log);
void snapshots_start(struct snapshots *x, struct faults *faults);
/* The next three accept NULL. */
void snapshots_free(struct snapshots *x);
/* No new commands; the remaining snapshots are kept. */
void snapshots_stop(struct snapshots *x);
/* No command, cut, merge or verification is in progress. */
bool snapshots_idle(const struct snapshots *x);
/* Each starts work whose end snapshots_idle() reports. */
void snapshots_verify_all(struct snapshots *x);
void snapshots_delete_all(struct snapshots *x);

#endif
