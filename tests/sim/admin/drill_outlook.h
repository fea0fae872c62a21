/* SPDX-License-Identifier: MIT */
/* Compares the plan of a drill and `rebuild what-if` with each other, and with what then happens.
 */
#ifndef ASHLAR_TESTS_SIM_DRILL_OUTLOOK_H
#define ASHLAR_TESTS_SIM_DRILL_OUTLOOK_H

#include "tests/sim/cluster/cluster.h"

struct what_if {
	uint64_t target;	    /* 0: there is no prediction */
	Pb__FailureOutcome outcome; /* the worst of the pools */
	uint64_t version;	    /* of the map that @last_replica describes */
	bool last_replica, seals;
};

struct outlook_watch {
	struct sim_cluster *c;
	uint64_t drill;
	uint64_t layout;	/* a hash of what the prediction assumed */
	uint64_t before_plan;	/* a map version that the next drill's plan has seen */
	struct what_if asked;	/* when the next drill was asked for */
	struct what_if what_if; /* during the baseline; its replica count follows the map */
	bool changed;
	bool exposed, fully_exposed; /* the data was looked at; with no PG counting on the target */
	bool counted, miscounted;    /* a map has shown whether a PG is left with one replica */
	bool drains;		     /* a device was being removed */
	/* While only the target was missing, one more server could have taken data with it. */
	bool lost_redundancy;
	bool lost_shard_margin;
};

/* Between these two, @o follows every commit. */
void outlook_begin(struct sim_cluster *c, struct outlook_watch *o);
void outlook_end(struct sim_cluster *c);
/* Call it just before a drill is asked for. */
void outlook_ask(struct sim_cluster *c, struct outlook_watch *o, const Pb__DrillSpec *spec);
/* Call it at least twice a second while a drill runs. No time passes. */
void outlook_watch(struct sim_cluster *c, struct outlook_watch *o);
/* @d has ended, with any verdict. What the run did not get to is not compared. */
void outlook_compare(struct sim_cluster *c, const struct outlook_watch *o, const Pb__Drill *d);

#endif
