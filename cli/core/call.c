// SPDX-License-Identifier: MIT
/* Requests to the MDM, all within the time that the command has. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cli/core/cli.h"
#include "common/base/uuid.h"
#include "common/map/roll_call.h"

/* A new leader is there within seconds, or not at all. */
#define LEADER_MS 5000
#define OUTAGE_S 20
#define POLL_MS 100
#define ANSWER_MS 400 /* an MDM that is asked later than that before the end could not answer */

/* ---------------------------------------------------------------- time */

static uint64_t monotonic_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

cli_call_fn *cli_call = ash_mgmt_call_sync;
cli_clock_fn *cli_now_ms = monotonic_ms;

uint32_t cli_left_ms(const struct cli_args *a)
{
	uint64_t now = cli_now_ms();

	return a->deadline_ms > now ? (uint32_t)(a->deadline_ms - now) : 0;
}

struct cli_args cli_within(const struct cli_args *a, uint32_t ms)
{
	struct cli_args step = *a;

	if (cli_left_ms(a) > ms)
		step.deadline_ms = cli_now_ms() + ms;
	return step;
}

bool cli_pause(const struct cli_args *a)
{
	const struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};

	if (cli_left_ms(a) < POLL_MS + ANSWER_MS)
		return false;
	nanosleep(&pause, NULL);
	return true;
}

/* ---------------------------------------------------------------- questions */

/* Scripts have their time-out, and read what comes on stderr. */
static void say_waits(const char *said, uint32_t left_ms)
{
	static bool told;

	if (!told && isatty(STDERR_FILENO))
		fprintf(stderr, "ashlar: no MDM leader yet, waiting up to %u s more: %s\n",
			left_ms / 1000 + 1, said);
	told = true;
}

static bool knows_no_address(const struct ash_mgmt_opts *opts)
{
	const char *env = getenv("ASHLAR_MDM");

	return !opts->mdms && (!env || !*env);
}

static Pb__Reply *ask_once(const struct cli_args *a, const char *mdms, Pb__Request *req, bool any,
			   struct ash_error *ret_err)
{
	struct ash_mgmt_opts opts = {
		.mdms = mdms ? mdms : a->mdms, .role = "cli", .name = "ashlar", .waits = say_waits};
	uint32_t left = cli_left_ms(a);
	Pb__Reply *reply;

	*ret_err = ash_error_ok();
	if (req->r_case == PB__REQUEST__R_ADMIN || req->r_case == PB__REQUEST__R_LOSS_PREVIEW) {
		req->admin->expected = a->expected;
		req->admin->n_expected = a->expected_count;
	}
	if (left) {
		reply = cli_call(&opts, req, any, left, ret_err);
		if (reply && reply->r_case == PB__REPLY__R_QUERY)
			cli_order(reply->query);
		if (!reply && ret_err->code == ASH_E_UNREACHABLE && knows_no_address(&opts))
			ash_error_wrap(ret_err,
				       "neither --mdm nor $ASHLAR_MDM is set, and on this host ");
		return reply;
	}
	*ret_err = ash_error_make(ASH_E_UNREACHABLE,
				  "--timeout of %u s expired; the last request of this "
				  "command was not sent",
				  a->timeout_ms / 1000);
	return NULL;
}

struct asker {
	const struct cli_args *args;
	bool any;
};

static Pb__Reply *ask_mdm(void *arg, Pb__Request *req, struct ash_error *ret_err)
{
	const struct asker *asker = arg;

	return ask_once(asker->args, NULL, req, asker->any, ret_err);
}

static uint32_t asker_left_ms(void *arg)
{
	return cli_left_ms(((const struct asker *)arg)->args);
}

struct ash_error cli_roll_call(const struct cli_args *a)
{
	return ash_roll_call(ask_mdm, asker_left_ms, &(struct asker){a, false}, a->roll_call);
}

/* A reply is fresh only if the roll call still stands afterwards. The map has no reports. */
Pb__Reply *cli_ask(const struct cli_args *a, const char *mdms, Pb__Request *req, bool any,
		   struct ash_error *ret_err)
{
	for (;;) {
		Pb__Reply *reply = ask_once(a, mdms, req, any, ret_err);
		uint64_t number;

		if (!reply || !a->roll_call || reply->r_case != PB__REPLY__R_QUERY ||
		    !strcmp(req->query->what, "map"))
			return reply;
		number = *a->roll_call;
		*ret_err = cli_roll_call(a);
		if (!ash_failed(ret_err) && number == *a->roll_call)
			return reply;
		pb__reply__free_unpacked(reply, NULL);
		if (ash_failed(ret_err))
			return NULL;
	}
}

static Pb__Reply *send_query(const struct cli_args *a, const char *what, Pb__Selection select,
			     bool any, struct ash_error *ret_err)
{
	Pb__Query q = PB__QUERY__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	bool events = !strcmp(what, "events");
	Pb__Reply *reply;

	q.what = (char *)what;
	q.select = &select;
	if (!strcmp(what, "map"))
		return ash_query_pages(ask_mdm, &(struct asker){a, any}, &q, ret_err);
	if (events && cli_has(a, "after"))
		q.after = cli_number(a, "after");
	if (events && cli_has(a, "limit"))
		q.limit = (uint32_t)cli_number(a, "limit");
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &q;
	reply = cli_ask(a, NULL, &req, any, ret_err);
	if (!reply || reply->r_case == PB__REPLY__R_QUERY)
		return reply;
	*ret_err = ash_error_make(ASH_E_INTERNAL,
				  "incomplete reply to the query \"%s\"; check that the "
				  "MDM and CLI versions match",
				  what);
	pb__reply__free_unpacked(reply, NULL);
	return NULL;
}

static Pb__Selection layout_only(void)
{
	Pb__Selection select = PB__SELECTION__INIT;

	select.no_volumes = true;
	return select;
}

/* A person who only looks, and has not said how long to wait. */
static bool is_glance(const struct cli_args *a)
{
	return a->verb && (!strncmp(a->verb->verb, "list", 4) || !strcmp(a->verb->verb, "show")) &&
	       !a->timeout_given && !a->json && !a->fresh && cli_left_ms(a) > 2 * LEADER_MS &&
	       a->out && isatty(fileno(a->out));
}

static uint32_t leaderless_s(const struct cli_args *a)
{
	struct cli_args step = cli_within(a, LEADER_MS);
	struct ash_error err;
	Pb__Reply *reply = send_query(&step, "status", layout_only(), true, &err);
	uint32_t seconds = reply ? reply->query->leaderless_s : 0;

	pb__reply__free_unpacked(reply, NULL);
	return seconds;
}

/* A glance waits for an election, but not for the end of an outage that an MDM says is old. */
static Pb__Reply *query(const struct cli_args *a, const char *what, Pb__Selection select, bool any,
			struct ash_error *ret_err)
{
	struct cli_args first = cli_within(a, LEADER_MS);
	Pb__Reply *reply;
	uint32_t seconds;

	if (any || !is_glance(a))
		return send_query(a, what, select, any, ret_err);
	reply = send_query(&first, what, select, false, ret_err);
	if (reply || ret_err->code != ASH_E_UNREACHABLE || cli_left_ms(&first))
		return reply;
	seconds = leaderless_s(a);
	if (seconds < OUTAGE_S)
		return send_query(a, what, select, false, ret_err);
	*ret_err = ash_error_make(
		ASH_E_UNREACHABLE,
		"%.380s; that has lasted %u s, see `ashlar status`, or wait with --timeout",
		ret_err->message, seconds);
	return NULL;
}

Pb__Reply *cli_query(const struct cli_args *a, const char *what, struct ash_error *ret_err)
{
	Pb__Selection select = PB__SELECTION__INIT;

	select.rows = true;
	return query(a, what, select, false, ret_err);
}

Pb__Reply *cli_query_selected(const struct cli_args *a, const char *what,
			      const Pb__Selection *select, struct ash_error *ret_err)
{
	return query(a, what, *select, false, ret_err);
}

Pb__Reply *cli_query_layout(const struct cli_args *a, const char *what, struct ash_error *ret_err)
{
	return query(a, what, layout_only(), false, ret_err);
}

Pb__Reply *cli_query_volume(const struct cli_args *a, const char *what, const char *name,
			    struct ash_error *ret_err)
{
	Pb__Selection select = PB__SELECTION__INIT;

	select.volumes = (char **)&name;
	select.n_volumes = 1;
	return query(a, what, select, false, ret_err);
}

Pb__Reply *cli_query_any(const struct cli_args *a, const char *what,
			 struct ash_error *ret_no_leader, struct ash_error *ret_err)
{
	uint32_t half = cli_left_ms(a) / 2;
	struct cli_args first = a->fresh ? *a : cli_within(a, half < LEADER_MS ? half : LEADER_MS);
	Pb__Reply *reply = query(&first, what, layout_only(), false, ret_err);
	struct cli_args second = cli_within(a, LEADER_MS);

	*ret_no_leader = ash_error_ok();
	/* It ends before its time when the answer is no, or when nobody is there at all. */
	if (reply || a->fresh || ret_err->code != ASH_E_UNREACHABLE || cli_left_ms(&first))
		return reply;
	*ret_no_leader = *ret_err;
	reply = query(&second, what, layout_only(), true, ret_err);
	if (reply)
		return reply;
	/* What an MDM has against answering tells more than that none leads. */
	if (ret_err->code != ASH_E_UNREACHABLE)
		ash_error_wrap(ret_err, "%.300s; ", ret_no_leader->message);
	else
		*ret_err = *ret_no_leader;
	ret_err->code = ASH_E_UNREACHABLE;
	return NULL;
}

/* ---------------------------------------------------------------- changes */

int cli_show_change(const struct cli_args *a, const Pb__Reply *reply, const char *text)
{
	static const Pb__AdminReply none = PB__ADMIN_REPLY__INIT;
	const Pb__AdminReply *r = reply->r_case == PB__REPLY__R_ADMIN ? reply->admin : &none;

	if (a->json) {
		json_t *o = json_pack("{s:o, s:o}", "id", cli_json_number(r->id), "note",
				      cli_json_text(r->note));

		if (r->uuid.len == 16 && !ash_uuid_is_zero(r->uuid.data))
			json_object_set_new(o, "uuid", cli_json_uuid(&r->uuid));
		return cli_show_json(a, o);
	}
	cli_line(a->out, "", text);
	if (*r->note)
		cli_line(a->out, "note: ", r->note);
	return 0;
}

void cli_name_objects(const struct cli_args *a, Pb__Admin *admin)
{
	const struct {
		const char *option;
		char **name;
	} names[] = {
		{"protection-domain", &admin->domain},
		{"fault-set", &admin->fault_set},
		{"sds", &admin->sds},
		{"device", &admin->device},
		{"pool", &admin->pool},
		{"volume", &admin->volume},
		{"sdc", &admin->sdc},
	};

	if (a->domain)
		admin->domain = a->domain;
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (cli_has(a, names[i].option))
			*names[i].name = cli_text(a, names[i].option);
}

/*
 * The MDM answers so only while a purge can proceed. The merge of a large snapshot takes long,
 * so that time counts only against a --timeout that was given.
 */
static bool awaits_purge(const struct cli_args *a, const struct ash_error *err, uint64_t asked_ms)
{
	uint64_t waited_ms = cli_now_ms() - asked_ms;
	static bool told;

	if (err->cause != ASH_CAUSE_PURGING)
		return false;
	if (!a->timeout_given)
		((struct cli_args *)a)->deadline_ms += waited_ms + POLL_MS;
	else if (cli_left_ms(a) < waited_ms + ANSWER_MS) /* a time-out would hide the outcome */
		return false;
	if (!told && !a->json)
		fputs("ashlar: note: waiting for the space of deleted volumes and snapshots; see "
		      "`ashlar snapshot merges`\n",
		      stderr);
	told = true;
	return cli_pause(a);
}

Pb__Reply *cli_admin(const struct cli_args *a, Pb__Admin admin, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Reply *reply;
	uint64_t asked_ms;

	cli_name_objects(a, &admin);
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	do {
		asked_ms = cli_now_ms();
		reply = cli_ask(a, NULL, &req, false, ret_err);
	} while (!reply && awaits_purge(a, ret_err, asked_ms));
	return reply;
}

Pb__Reply *cli_change(const struct cli_args *a, Pb__Command__CCase c_case, void *body,
		      struct ash_error *ret_err)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;

	cmd.c_case = c_case;
	cmd.domain_add = body; /* bodies share one place */
	admin.command = &cmd;
	return cli_admin(a, admin, ret_err);
}

int cli_command(const struct cli_args *a, Pb__Command__CCase c_case, void *body, const char *what,
		...)
{
	struct ash_error err;
	Pb__Reply *reply;
	char text[400];
	va_list ap;
	int code;

	va_start(ap, what);
	vsnprintf(text, sizeof(text), what, ap);
	va_end(ap);
	reply = cli_change(a, c_case, body, &err);
	if (!reply)
		return cli_fail(a, &err);
	code = cli_show_change(a, reply, text);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}
