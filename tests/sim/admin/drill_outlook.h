/* SPDX-License-Identifier: MIT */
/* Compares the plan of a drill and `rebuild what-if` with each other, and with what then happens.
 */
#ifndef ASHLAR_TESTS_SIM_DRILL_OUTLOOK_H
#define ASHLAR_TESTS_SIM_DRILL_OUTLOOK_H

#include "tests/sim/cluster/cluster.h"

struct outlook_watch {
	uint64_t drill;
	uint64_t layout;      /* a hash of what the prediction assumed */
	uint64_t version;     /* of the map that @what_if_last_replica describes */
	uint64_t before_plan; /* a map version that the next drill's plan has seen */
	bool predicted, changed, exposed;
	Pb__FailureOutcome what_if; /* the worst of the pools, during the baseline */
	bool what_if_last_replica, seals;
	bool drains; /* a device was being removed */
	/* While only the target was missing, one more server could have taken data with it. */
	bool lost_redundancy;
	bool lost_shard_margin;
	bool had_last_replica; /* a PG of the target, at some commit before @exposed */
};

/* Call it at least twice a second while a drill runs. No time passes. */
void outlook_watch(struct sim_cluster *c, struct outlook_watch *o);
/* A move in progress may restore a PG's redundancy between two calls of outlook_watch(). */
void outlook_watch_commit(struct sim_cluster *c, struct outlook_watch *o);
/* @d has ended, with any verdict. What the run did not get to is not compared. */
void outlook_compare(struct sim_cluster *c, const struct outlook_watch *o, const Pb__Drill *d);

#endif
