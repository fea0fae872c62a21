/* SPDX-License-Identifier: MIT */
/*
 * Policies of the pool: an operator who changes them under load, and a look at whether servers
 * keep to them.
 */
#ifndef ASHLAR_TESTS_SIM_POLICY_H
#define ASHLAR_TESTS_SIM_POLICY_H

#include "sds/core/base/pace.h"
#include "tests/sim/cluster/cluster.h"

/* What was seen of each device at the last look. */
struct policy_seen {
	const struct sds *core; /* the life of the server in which that was */
	struct ash_policy policy;
	unsigned steps;
};

struct policy_watch {
	struct policy_seen dev[SIM_SDS_MAX][SIM_DISKS_MAX][SDS_PACE_WHYS];
};

/* Draws new ones for rebuild and rebalance and has them proposed. */
void policy_change(struct sim_cluster *c);
/* Some scrub all the time: that stops. */
void policy_end_scrub(struct sim_cluster *c);
/* No step begins on a device where as many are under way as the server's policy allows. */
void policy_look(struct sim_cluster *c, struct policy_watch *watch);

#endif
