// SPDX-License-Identifier: MIT
/* ashlar wait, and the --wait option of commands that start background work. */
#include <string.h>
#include <time.h>

#include "cli/core/cli.h"
#include "cli/core/progress.h"
#include "cli/objects/migrate.h"
#include "cli/objects/sealing.h"
#include "common/base/pb.h"
#include "common/map/drills/drill.h"
#include "common/map/wait.h"

#define POLL_MS 250
#define QUERY_MS 20000
#define NO_LEADER_MS 60000 /* ends a wait that has no --timeout */

struct wait {
	const struct cli_args *args;
	enum cli_goal goal;
	uint64_t subject;	       /* id of the volume, device, SDS or fault set */
	uint64_t pool;		       /* target of a migration; 0: any */
	uint64_t settle_ms;	       /* how long the goal must hold */
	struct cli_progress progress;  /* of the last poll */
	char loss[2 * ASH_ERROR_TEXT]; /* likewise */
};

#define PENDING(w, ...) snprintf((w)->progress.pending, sizeof((w)->progress.pending), __VA_ARGS__)

/* ---------------------------------------------------------------- goals of one object */

static bool is_of_system(enum cli_goal goal)
{
	return goal == CLI_GOAL_HEALTHY || goal == CLI_GOAL_REBALANCED;
}

static uint64_t sds_or_fault_set(const struct cli_args *a, const Pb__Map *map)
{
	for (size_t i = 0; i < map->n_sdss; i++) {
		const Pb__Sds *sds = map->sdss[i];

		if (cli_has(a, "sds")) {
			if (!strcmp(sds->name, cli_text(a, "sds")))
				return sds->id;
		} else if (!strcmp(cli_fault_set_name(map, sds->fault_set),
				   cli_text(a, "fault-set")) &&
			   (!cli_given(a, "protection-domain") ||
			    !strcmp(cli_domain_name(map, sds->domain),
				    cli_text(a, "protection-domain")))) {
			return sds->fault_set;
		}
	}
	return 0;
}

static Pb__Reply *query_for(const struct wait *w, const struct cli_args *a, const char *what,
			    struct ash_error *ret_err)
{
	if (w->goal == CLI_GOAL_MIGRATED || w->goal == CLI_GOAL_SEALED)
		return cli_query(a, what, ret_err);
	return cli_query_layout(a, what, ret_err);
}

/* Before the command: a name may be gone, or another object's, by the end of the wait. */
static struct ash_error find_subject(const struct cli_args *a, struct wait *w)
{
	struct ash_error err = ash_error_ok();
	Pb__Reply *reply = is_of_system(w->goal) ? NULL : query_for(w, a, "map", &err);
	const Pb__Map *map = reply ? reply->query->map : NULL;

	if (!map)
		return err;
	if (w->goal == CLI_GOAL_MIGRATED) {
		cli_migrate_subject(a, map, &w->subject, &w->pool);
	} else if (w->goal == CLI_GOAL_SEALED) {
		const Pb__Volume *vol = cli_volume_named(map, cli_text(a, "volume"));

		w->subject = vol ? vol->id : 0;
	} else if (cli_has(a, "device")) {
		for (size_t i = 0; i < map->n_devices; i++)
			if (!strcmp(map->devices[i]->name, cli_text(a, "device")))
				w->subject = map->devices[i]->id;
	} else {
		w->subject = sds_or_fault_set(a, map);
	}
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

/* All objects have their ids from one counter. */
static bool is_subject(const struct wait *w, const Pb__Sds *sds)
{
	return w->subject && (sds->id == w->subject || sds->fault_set == w->subject);
}

static struct ash_error check_object(const struct wait *w, const Pb__QueryReply *status,
				     const Pb__Map *map, struct ash_wait *state)
{
	struct ash_error err = ash_error_ok();

	if (cli_has(w->args, "device")) {
		const Pb__Device *device = cli_find(map->devices, map->n_devices, w->subject);

		return device ? ash_wait_removal(state, status, device->name, device->leaving)
			      : err;
	}
	for (size_t i = 0; i < map->n_sdss && !ash_failed(&err); i++) {
		const Pb__Sds *sds = map->sdss[i];

		if (is_subject(w, sds) && w->goal == CLI_GOAL_REMOVED)
			err = ash_wait_removal(state, status, sds->name, sds->leaving);
		else if (is_subject(w, sds))
			err = ash_wait_maintenance(state, status, sds,
						   w->goal == CLI_GOAL_STOPPABLE);
	}
	if (w->goal == CLI_GOAL_RESYNCED)
		ash_wait_resynced(state, status);
	return err;
}

/* ---------------------------------------------------------------- polling */

static struct ash_error check_goal(struct wait *w, const Pb__QueryReply *status, const Pb__Map *map)
{
	struct ash_error err = ash_error_ok();
	struct ash_wait state = {0};

	if (w->goal == CLI_GOAL_HEALTHY)
		ash_wait_healthy(&state, status);
	else if (w->goal == CLI_GOAL_REBALANCED)
		ash_wait_rebalanced(&state, status);
	else if (map && w->goal != CLI_GOAL_MIGRATED && w->goal != CLI_GOAL_SEALED)
		err = check_object(w, status, map, &state);
	w->progress = (struct cli_progress){.pgs_done = state.pgs_done,
					    .pgs_left = state.pgs_left,
					    .bytes_per_s = state.bytes_per_s,
					    .seconds_left = state.seconds_left};
	if (w->goal == CLI_GOAL_MIGRATED)
		err = cli_migrate_progress(w->subject, w->pool, status, map, &w->progress);
	if (w->goal == CLI_GOAL_SEALED)
		err = cli_seal_progress(w->subject, status, map, &w->progress);
	if (w->goal == CLI_GOAL_HEALTHY) {
		ash_drill_is_near(status, state.pending, sizeof(state.pending));
		snprintf(w->loss, sizeof(w->loss), "%s", ash_wait_loss(status));
	}
	ash_wait_reports(&state, status);
	if (!*w->progress.pending)
		PENDING(w, "%s", state.pending);
	return err;
}

static struct ash_error poll_once(struct wait *w)
{
	bool of_system = is_of_system(w->goal);
	struct cli_args step = cli_within(w->args, QUERY_MS);
	struct ash_error err;
	Pb__Reply *status = query_for(w, &step, "status", &err), *map = NULL;

	if (!status)
		return err;
	if (!of_system || !w->settle_ms) {
		map = query_for(w, &step, "map", &err);
		if (!map) {
			pb__reply__free_unpacked(status, NULL);
			return err;
		}
		w->settle_ms = of_system ? ash_wait_settle_ms(map->query->map->system) : 0;
	}
	err = check_goal(w, status->query, map ? map->query->map : NULL);
	pb__reply__free_unpacked(status, NULL);
	pb__reply__free_unpacked(map, NULL);
	return err;
}

static void warn_of_loss(const struct wait *w)
{
	if (!*w->loss)
		return;
	cli_progress_clear();
	cli_line(stderr, "ashlar: warning: ", w->loss);
}

static struct ash_error wait_for(const struct cli_args *a, struct wait w)
{
	const struct timespec interval = {.tv_nsec = POLL_MS * 1000000L};
	uint64_t answered_ms = cli_now_ms(), met_ms = UINT64_MAX, next_line_ms = 0;
	struct cli_args args = *a;

	w.args = &args;
	do {
		struct ash_error err;

		if (!a->timeout_given)
			args.deadline_ms = cli_now_ms() + NO_LEADER_MS;
		err = poll_once(&w);
		if (!ash_failed(&err))
			answered_ms = cli_now_ms();
		else if (err.code != ASH_E_UNREACHABLE ||
			 (!a->timeout_given && cli_now_ms() - answered_ms >= NO_LEADER_MS))
			return err;
		else
			PENDING(&w, "%s", err.message);
		if (*w.progress.pending)
			met_ms = UINT64_MAX;
		else if (met_ms == UINT64_MAX)
			met_ms = answered_ms;
		if (met_ms != UINT64_MAX && answered_ms - met_ms >= w.settle_ms) {
			warn_of_loss(&w);
			return err;
		}
		cli_progress_show(&w.progress, &next_line_ms);
		nanosleep(&interval, NULL);
	} while (cli_left_ms(&args) > POLL_MS);
	if (!*w.progress.pending)
		PENDING(&w, "the condition is met, but must hold for %.1f s",
			(double)w.settle_ms / 1000);
	return ash_error_make(ASH_E_UNREACHABLE, "timed out after %u s: %s", a->timeout_ms / 1000,
			      w.progress.pending);
}

static const char *const reached[] = {
	[CLI_GOAL_HEALTHY] = "healthy",		[CLI_GOAL_REBALANCED] = "rebalanced",
	[CLI_GOAL_REMOVED] = "removed",		[CLI_GOAL_STOPPABLE] = "safe to stop",
	[CLI_GOAL_RESYNCED] = "resynchronized", [CLI_GOAL_SEALED] = "sealed",
};

/*
 * The wait has judged only the SDSs, but an operator is about to stop their servers. Scripts that
 * stop just the daemon rely on the exit code, and on the end of the line.
 */
static const char *judge_servers(const struct cli_args *a, uint64_t subject)
{
	Pb__CmdServer c = PB__CMD_SERVER__INIT;
	struct ash_error err = ash_error_ok();
	struct cli_args step = *a;

	step.deadline_ms = cli_now_ms() + QUERY_MS;
	c.op = PB__SERVER_OP__SERVER_CAN_STOP;
	c.servers_of = subject;
	ash_pb_free(cli_change(&step, PB__COMMAND__C_SERVER, &c, &err));
	if (!ash_failed(&err))
		return reached[CLI_GOAL_STOPPABLE];
	cli_line(
		stderr, "ashlar: warning: ",
		err.code == ASH_E_IN_USE
			? err.message
			: "the MDM quorum and the targets were not checked; see `ashlar server can-stop --help`");
	return "only ashlar-sds is safe to stop";
}

int cli_run_and_wait(const struct cli_args *a, enum cli_goal goal)
{
	static const char *const conflicts[] = {"cancel", "no-wait", "dry-run"};
	const char *outcome = reached[goal];
	struct wait w = {.goal = goal};
	struct ash_error err;
	int code;

	for (size_t i = 0; i < sizeof(conflicts) / sizeof(conflicts[0]); i++)
		if (goal != CLI_GOAL_MIGRATED && cli_has(a, conflicts[i]) &&
		    cli_given(a, conflicts[i])) {
			err = ash_error_make(ASH_E_USAGE, "--wait and --%s are mutually exclusive",
					     conflicts[i]);
			return cli_fail(a, &err);
		}
	err = find_subject(a, &w);
	code = ash_failed(&err) ? cli_fail(a, &err) : a->verb->run(a);
	if (code)
		return code;
	fflush(a->out);
	err = wait_for(a, w);
	cli_progress_clear();
	/* With --json, the command has already printed its one document. */
	if (ash_failed(&err)) {
		cli_line(stderr,
			 "ashlar: the command was accepted, but --wait failed: ", err.message);
		return ash_code_exit(err.code);
	}
	if (goal == CLI_GOAL_STOPPABLE)
		outcome = judge_servers(a, w.subject);
	if (!a->json && goal == CLI_GOAL_MIGRATED)
		cli_line(a->out, "",
			 cli_given(a, "cancel") ? "back in the source pool" : "migrated");
	else if (!a->json)
		cli_line(a->out, "", outcome);
	return cli_written(a);
}

static int wait_verb(const struct cli_args *a)
{
	enum cli_goal goal =
		!strcmp(a->verb->verb, "healthy") ? CLI_GOAL_HEALTHY : CLI_GOAL_REBALANCED;
	struct ash_error err = wait_for(a, (struct wait){.goal = goal});

	cli_progress_clear();
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (a->json)
		return cli_show_json(a, json_pack("{s:s}", "reached", reached[goal]));
	cli_line(a->out, "", reached[goal]);
	return cli_written(a);
}

#define WAIT_HELP                                                                                  \
	"The condition must hold for at least 2 s. Exits with 3 when --timeout expires or,\n"      \
	"without --timeout, after 60 s with no MDM leader."

const struct cli_verb cli_wait_verbs[] = {
	{"wait", "healthy", "Wait until health is ok and all PGs have their replicas",
	 "It also waits while a drill runs, or a schedule will start one within a minute. It does not\n"
	 "wait for a volume's lost blocks to be overwritten.\n" WAIT_HELP,
	 "ashlar wait healthy --timeout 10m", NULL, wait_verb, NULL},
	{"wait", "rebalanced", "Wait until no rebuild, rebalance, migration or removal runs",
	 WAIT_HELP, "ashlar wait rebalanced --timeout 2h", NULL, wait_verb, NULL},
	{0},
};
