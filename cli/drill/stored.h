/* SPDX-License-Identifier: MIT */
/* The CLI's side of the drills that the MDM runs or records, and of their schedules. */
#ifndef ASHLAR_CLI_DRILL_STORED_H
#define ASHLAR_CLI_DRILL_STORED_H

#include <pthread.h>

#include "cli/drill/drill.h"

#define DRILL_STOPPING                                                                             \
	"\nashlar: stopping the drill: restoring the target and waiting for the resync; "          \
	"interrupt again to skip the wait\n"

/* ---------------------------------------------------------------- link.c */

/* A drill that this process attends. Zeroed: there is none, and the functions do nothing. */
struct drill_link {
	const struct cli_args *a;
	uint64_t id;
	size_t candidates; /* of a tuning */
	pthread_t thread;  /* tells the MDM that the CLI is alive */
	bool attending;
	bool judged;			      /* the MDM runs it, and gives the verdict */
	atomic_bool stop, aborted, forgotten; /* forgotten: by an MDM that was restored */
};

/* The spec that the options of `drill run` and `drill tune` give; it borrows from @a. */
Pb__DrillSpec drill_spec_of(const struct cli_args *a);
/* Sets a deadline that @spec lacks, if the predicted rebuild needs more than the default. */
void drill_fit_deadline(const struct cli_args *a, Pb__DrillSpec *spec);
/* An MDM without the feature would ignore the flag of a rehearsal, and inject a real fault. */
struct ash_error drill_require_rehearsals(const struct cli_args *a);
/* Whether the MDM would start it. Prints its description to @out, unless that is NULL. */
struct ash_error drill_link_check(const struct cli_args *a, Pb__DrillSpec *spec, FILE *out);
struct ash_error drill_link_start(struct drill_link *l, const struct cli_args *a,
				  Pb__DrillSpec *spec);
/* Sends DRILL_INJECT, DRILL_RESTORED or DRILL_ABORT. */
struct ash_error drill_link_tell(struct drill_link *l, Pb__DrillOp op, const char *reason);
/* The current record, or NULL; free it with ash_pb_free(). */
Pb__Drill *drill_link_fetch(struct drill_link *l, uint32_t timeout_ms);
/* Ends the drill with @load (may be NULL), and returns its report like drill_link_fetch(). */
Pb__Drill *drill_link_finish(struct drill_link *l, Pb__DrillLoad *load, const char *abort_reason);
/* The same with the results of a verified load. Adds the problems that the MDM has found to @f. */
Pb__Drill *drill_link_conclude(struct drill_link *l, const struct drill_story *s,
			       struct drill_facts *f);

/* ---------------------------------------------------------------- builtin.c */

static inline bool drill_has_builtin(enum drill_kind kind)
{
	return kind != DRILL_STUCK && kind != DRILL_MDM && kind != DRILL_NETWORK;
}

/**
 * struct drill_follower - what drill_follow() tells its caller, and asks it.
 * @phase: a phase began @age_ms ago.
 * @pause: waits a moment. Returns why the fault is to end now, or NULL.
 * @slice: optional; the candidate of a tuning that is being measured now, or -1.
 * @fetch: optional; replaces drill_link_fetch().
 * @obey: optional; gets each record, or NULL after @silent_ms without one. False ends the
 * following.
 * @lost_s: without an MDM leader, after which the following fails; 0: a minute.
 */
struct drill_follower {
	void (*phase)(void *arg, Pb__DrillPhaseKind kind, uint64_t age_ms);
	const char *(*pause)(void *arg);
	void *arg;
	void (*slice)(void *arg, int candidate);
	Pb__Drill *(*fetch)(void *arg);
	bool (*obey)(void *arg, const Pb__Drill *d, uint64_t silent_ms);
	uint32_t lost_s;
};

/* Returns once the MDM awaits the result, or after a second interrupt. Fails without an MDM. */
struct ash_error drill_follow(struct drill_link *l, const struct drill_follower *f);
/* Follows a drill without a load to its end, and returns its report like drill_link_fetch(). */
struct ash_error drill_attend(struct drill_link *l, bool rehearsal, Pb__Drill **ret_drill);
/* Refuses options that exclude each other, and a missing name. */
struct ash_error drill_check_usage(const struct cli_args *a, bool tuning);
/* `ashlar drill run --builtin` with --no-load or --detach. */
int drill_run_unloaded(const struct cli_args *a);

/* ---------------------------------------------------------------- stored.c */

/* @map: the current one, or NULL. */
json_t *drill_stored_json(const Pb__Drill *d, const Pb__Map *map);
/* The query "map", if the report of @d needs it; otherwise NULL, after a warning if it failed. */
Pb__Reply *drill_stored_map(const struct cli_args *a, const Pb__Drill *d);
/* The applications, the worst-hit volumes and the rebuild. @map: the current one, or NULL. */
void drill_stored_figures(FILE *out, const Pb__Drill *d, const Pb__Map *map);
void drill_stored_text(FILE *out, const Pb__Drill *d, const Pb__Map *map);
/* Prints @d as text or JSON, and with --report saves both. Returns the exit code. */
int drill_stored_show(const struct cli_args *a, const Pb__Drill *d);
/* The query "drills", or "drill" with @id; reply->query->drills is there. */
Pb__Reply *drill_stored_query(const struct cli_args *a, const char *what, uint64_t id,
			      struct ash_error *ret_err);
int drill_list_stored(const struct cli_args *a);
int drill_show(const struct cli_args *a);
int drill_abort(const struct cli_args *a);

/* ---------------------------------------------------------------- schedule.c */

extern const struct cli_opt drill_schedule_opts[], drill_unschedule_opts[];
int drill_schedule(const struct cli_args *a);
int drill_unschedule(const struct cli_args *a);
int drill_schedules(const struct cli_args *a);

#endif
