// SPDX-License-Identifier: MIT
/* ashlar operation */
#include "cli/objects/operation.h"

#include <inttypes.h>
#include <string.h>

#include "cli/core/progress.h"
#include "common/base/pb.h"
#include "common/map/replication/replication.h"

#define STATE ASH_PROCEDURE_STATE
#define QUERY_MS 20000
#define NO_LEADER_MS 60000 /* ends a wait that has no --timeout */

Pb__Reply *cli_query_recent(const struct cli_args *a, const char *what, struct ash_error *ret_err)
{
	Pb__Reply *reply = cli_query(a, what, ret_err);

	if (!reply && ret_err->code == ASH_E_INVALID)
		*ret_err = ash_error_make(ASH_E_UNSUPPORTED,
					  "the MDM is older than this command, and knows no %s; "
					  "update the MDMs first",
					  what);
	return reply;
}

Pb__Operation *cli_operation_get(const struct cli_args *a, uint64_t id, struct ash_error *ret_err)
{
	Pb__Reply *reply = cli_query_recent(a, "operations", ret_err);
	Pb__Operation *op =
		reply ? ash_pb_clone(ASH_PB_FIND(reply->query, operations, id, id)) : NULL;

	if (reply && !op)
		*ret_err = ash_error_make(
			ASH_E_NOT_FOUND,
			"there is no operation %" PRIu64 "; see `ashlar operation list`", id);
	ash_pb_free(reply);
	return op;
}

struct ash_error cli_operation_error(const Pb__Operation *op)
{
	if (op->state == STATE(FAILED))
		return ash_error_make(op->error_code ?: ASH_E_STATE, "%s", op->reason);
	if (op->state == STATE(CANCELLED))
		return ash_error_make(ASH_E_STATE, "operation %" PRIu64 " was cancelled: %s",
				      op->id, op->reason);
	if (op->state == STATE(PAUSED))
		return ash_error_make(ASH_E_STATE,
				      "operation %" PRIu64 " is paused (%.400s); to continue, run "
				      "`ashlar operation resume %" PRIu64 "`",
				      op->id, op->reason, op->id);
	return ash_error_ok();
}

/* ---------------------------------------------------------------- --wait */

/* Return: whether the wait is over; then *@ret_err is its outcome. */
static bool poll_once(const struct cli_args *a, uint64_t id, struct cli_progress *p,
		      struct ash_error *ret_err)
{
	struct cli_args query = cli_within(a, QUERY_MS);
	Pb__Operation *op = cli_operation_get(&query, id, ret_err);
	const Pb__OperationStep *step = op ? ash_operation_step(op) : NULL;
	bool over = op ? op->state != STATE(RUNNING) : ret_err->code != ASH_E_UNREACHABLE;

	if (op)
		*ret_err = cli_operation_error(op);
	if (step)
		snprintf(p->pending, sizeof(p->pending), "step %zu of %zu, %.200s%s%.250s",
			 ash_operation_steps_done(op) + 1, op->n_steps, step->text,
			 *op->waiting ? ": " : "", op->waiting);
	else if (!op)
		snprintf(p->pending, sizeof(p->pending), "%s", ret_err->message);
	ash_pb_free(op);
	return over;
}

static struct ash_error follow(const struct cli_args *a, uint64_t id)
{
	struct cli_progress progress = {0};
	struct cli_args args = *a;
	struct ash_error err = ash_error_ok();
	uint64_t next_line_ms = 0;

	do {
		if (!a->timeout_given && !ash_failed(&err))
			args.deadline_ms = cli_now_ms() + NO_LEADER_MS;
		if (poll_once(&args, id, &progress, &err))
			return err;
		cli_progress_show(&progress, &next_line_ms);
	} while (cli_pause(&args));
	return ash_error_make(ASH_E_UNREACHABLE,
			      "timed out, and operation %" PRIu64 " continues: %.440s", id,
			      progress.pending);
}

static void print_manual_steps(const struct cli_args *a, uint64_t id)
{
	struct cli_args query = *a;
	struct ash_error err;
	Pb__Operation *op;

	query.deadline_ms = cli_now_ms() + QUERY_MS;
	op = cli_operation_get(&query, id, &err);
	for (size_t i = 0; op && i < op->n_steps; i++) {
		if (op->steps[i]->state != ASH_STEP_STATE(MANUAL))
			continue;
		cli_line(a->json ? stderr : a->out, "manual: ", op->steps[i]->text);
		cli_line(a->json ? stderr : a->out, "        ", op->steps[i]->note);
	}
	ash_pb_free(op);
}

int cli_operation_started(const struct cli_args *a, const Pb__Reply *reply, const char *text)
{
	return cli_operation_follow(a, reply, text, cli_given(a, "wait"), "succeeded");
}

int cli_operation_follow(const struct cli_args *a, const Pb__Reply *reply, const char *text,
			 bool wait, const char *outcome)
{
	int code = cli_show_change(a, reply, text);
	struct ash_error err;

	if (code || !wait)
		return code;
	fflush(a->out);
	err = follow(a, reply->admin->id);
	cli_progress_clear();
	/* With --json, the command has already printed its one document. */
	if (ash_failed(&err)) {
		cli_line(stderr,
			 cli_given(a, "wait")
				 ? "ashlar: the command was accepted, but --wait failed: "
				 : "ashlar: ",
			 err.message);
		return ash_code_exit(err.code);
	}
	if (!a->json)
		cli_line(a->out, "", outcome);
	print_manual_steps(a, reply->admin->id);
	return cli_written(a);
}

int cli_operation_show_plan(const struct cli_args *a, Pb__Reply *reply)
{
	json_t *steps = json_array();
	char number[24], *line, *lines = reply->admin->note;

	while ((line = strsep(&lines, "\n"))) {
		json_array_append_new(steps, cli_json_text(line));
		snprintf(number, sizeof(number), "%2zu  ", json_array_size(steps));
		if (!a->json)
			cli_line(a->out, number, line);
	}
	if (a->json)
		return cli_show_json(a, json_pack("{s:o}", "steps", steps));
	json_decref(steps);
	return cli_written(a);
}

/* ---------------------------------------------------------------- verbs */

static const struct cli_col cols[] = {
	{"ID", "id", CLI_COL_NUMBER},	      {"KIND", "kind", CLI_COL_TEXT},
	{"SUBJECT", "subject", CLI_COL_TEXT}, {"STATE", "state", CLI_COL_TEXT},
	{"STEPS", "progress", CLI_COL_RIGHT}, {"STARTED", "started", CLI_COL_TEXT},
	{"NEXT STEP", "step", CLI_COL_TEXT},  {0},
};

static int list(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_recent(a, "operations", &err);
	json_t *rows = reply ? cli_view_rows(&ash_operation_view, reply->query) : NULL;

	ash_pb_free(reply);
	return rows ? cli_show_list(a, "operations", rows, cols) : cli_fail(a, &err);
}

static const struct cli_col show_cols[] = {
	{"Id", "id", CLI_COL_NUMBER},
	{"Kind", "kind", CLI_COL_TEXT},
	{"Subject", "subject", CLI_COL_TEXT},
	{"With", "replacement", CLI_COL_TEXT},
	{"State", "state", CLI_COL_TEXT},
	{"Started by", "started_by", CLI_COL_TEXT},
	{"Started", "started", CLI_COL_TEXT},
	{"Ended", "ended", CLI_COL_TEXT},
	{0},
};

/* The texts may be longer than a cell of a table, and end in advice. */
static void print_steps(FILE *out, const Pb__Operation *op, const json_t *steps)
{
	fputc('\n', out);
	for (size_t i = 0; i < op->n_steps; i++) {
		const Pb__OperationStep *step = op->steps[i];
		const char *more = i != ash_operation_steps_done(op) ? step->note
				   : *op->reason		     ? op->reason
								     : op->waiting;
		char start[48];

		snprintf(start, sizeof(start), "%2zu  %-8s ", i + 1,
			 json_string_value(json_object_get(json_array_get(steps, i), "state")));
		cli_line(out, start, step->text);
		if (*more)
			cli_line(out, "             ", more);
	}
}

static int show(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Operation *op = cli_operation_get(a, cli_number(a, "id"), &err);
	ash_auto_facts struct ash_facts facts = {0};
	json_auto_t *object = op ? ash_view_one(&ash_operation_view, &facts, ASH_CLI, op) : NULL;

	if (!op)
		return cli_fail(a, &err);
	if (!a->json) {
		cli_fields(a->out, object, show_cols);
		print_steps(a->out, op, json_object_get(object, "steps"));
	}
	ash_pb_free(op);
	return a->json ? cli_show_json(a, json_incref(object)) : cli_written(a);
}

static int control(const struct cli_args *a, Pb__OperationOp op, const char *outcome)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;
	struct ash_error err;
	Pb__Reply *reply;
	char text[80];
	int code;

	c.op = op;
	c.operation = cli_number(a, "id");
	reply = cli_change(a, PB__COMMAND__C_OPERATION, &c, &err);
	if (!reply)
		return cli_fail(a, &err);
	snprintf(text, sizeof(text), "operation %" PRIu64 " %s", c.operation, outcome);
	code = cli_has(a, "wait") ? cli_operation_started(a, reply, text)
				  : cli_show_change(a, reply, text);
	ash_pb_free(reply);
	return code;
}

static int pause_operation(const struct cli_args *a)
{
	return control(a, PB__OPERATION_OP__OPERATION_PAUSE, "is paused");
}

static int resume(const struct cli_args *a)
{
	return control(a, PB__OPERATION_OP__OPERATION_RESUME, "is running");
}

static int cancel(const struct cli_args *a)
{
	return control(a, PB__OPERATION_OP__OPERATION_CANCEL, "was cancelled");
}

#define ID_OPT                                                                                     \
	.name = "id", .type = CLI_NUMBER, .arg = "ID", .help = "number of the operation",          \
	.required = true, .bare = true, .min = 1, .max = UINT32_MAX

static const struct cli_opt id_opts[] = {{ID_OPT}, {0}};
static const struct cli_opt resume_opts[] = {{ID_OPT}, {CLI_WAIT_OPERATION}, {0}};

const struct cli_verb cli_operation_verbs[] = {
	{"operation", "list", "List the operations that the MDM runs, and the last that have ended",
	 NULL, "ashlar operation list", NULL, list, NULL},
	{"operation", "show", "Show an operation and its steps", NULL, "ashlar operation show 1",
	 id_opts, show, NULL},
	{"operation", "pause", "Start no further step of an operation",
	 "A drain or rebuild that has begun continues.", "ashlar operation pause 1", id_opts,
	 pause_operation, NULL},
	{"operation", "resume", "Continue a paused operation",
	 "A step that was refused is tried again.", "ashlar operation resume 1 --wait", resume_opts,
	 resume, NULL},
	{"operation", "cancel", "End an operation",
	 "Its drain stops, and a disk that is not formatted yet is withdrawn. Steps that are done stay.",
	 "ashlar operation cancel 1", id_opts, cancel, NULL},
	{0},
};
