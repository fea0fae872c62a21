/* SPDX-License-Identifier: MIT */
/* The operator splits PGs, and starts, pauses and cancels migrations. */
#ifndef ASHLAR_TESTS_SIM_REGROUP_H
#define ASHLAR_TESTS_SIM_REGROUP_H

#include "tests/sim/cluster/cluster.h"

struct regroup {
	struct sim_cluster *c;
	struct sim_event resume; /* ends every pause */
};

void regroup_init(struct regroup *r, struct sim_cluster *c);
void regroup_split(struct sim_cluster *c);
/* Needs two pools in one protection domain. */
void regroup_migrate(struct regroup *r);
/* No split or migration is pending. */
bool regroup_idle(const struct sim_cluster *c);

#endif
