/* SPDX-License-Identifier: MIT */
/* A drill with a verified load, as run.c executes it and trial.c uses it for `drill tune`. */
#ifndef ASHLAR_CLI_DRILL_RUN_INT_H
#define ASHLAR_CLI_DRILL_RUN_INT_H

#include "cli/drill/stored.h"

struct drill {
	const struct cli_args *a;
	struct drill_plan plan;
	struct drill_means means;
	struct drill_watch watch;
	struct drill_record rec;
	struct drill_story story;
	struct drill_facts facts;
	struct drill_link link;
	Pb__DrillSpec spec;
	Pb__DrillTuning *tuning; /* of `drill tune` */
	Pb__Drill *stored;
	Pb__Reply *map_after; /* holds story.map */
	bool recorded;	      /* by the MDM: the cluster has the feature drills */
	bool overrides; /* the MDM gives cues, and overrides the policy: the feature rehearsals */
	bool restored_untold;
	struct drill_stand_in *stand_in;
	char **stop, **start; /* commands, one per target */
	struct cli_scratch scratch;
	struct load_opts opts;
	struct load_engine engine;
	struct load load;
	uint64_t volume_bytes;
	pthread_t thread;
	atomic_bool load_stop, load_ended;
	bool engine_open, running;
	int guard;
	bool start_due; /* the stop commands have run, and the start commands have not */
	bool timed_out; /* a trial, which is no failure */
	bool rebalance; /* protected maintenance takes the place of the fault */
	char system[64], workload[120];
};

/* Plans and checks it. Changes nothing in the cluster. */
struct ash_error drill_prepare(struct drill *d);
/* Return: 0 once its fault has begun, whatever the verdict; otherwise the exit code. */
int drill_execute(struct drill *d);
void drill_clean_up(struct drill *d);
/* Progress, on stderr. */
void drill_say(const struct drill *d, const char *text);
/* The same, and the drill fails. */
void drill_trouble(struct drill *d, const char *text);
/* Why this process wants the fault to end now, or NULL. */
const char *drill_enough(struct drill *d);

/* ---------------------------------------------------------------- cues.c */

/* For drill_follower.obey: runs the stop and start commands. */
bool drill_obey(void *drill, const Pb__Drill *record, uint64_t silent_ms);
/* Runs the start commands if they are due, and have not been tried. Return: they did not fail. */
bool drill_restore(struct drill *d);

/* ---------------------------------------------------------------- stand_in.c */

/* Before the load begins; free() d->stand_in afterwards. */
struct ash_error drill_stand_in_begin(struct drill *d);
/* For drill_follower.fetch: the record that an MDM would have after the last look. */
Pb__Drill *drill_stand_in_fetch(void *drill);

#endif
