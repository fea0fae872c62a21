// SPDX-License-Identifier: MIT
/* The records of where daemons run, and holds on servers. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/units.h"
#include "mdm/core/apply/agents/servers.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/state/drills/drills.h"
#include "mdm/core/state/targets/targets.h"

#define OP MDM_SERVER_OP

static Pb__ServerRecords *records(struct mdm_state *st)
{
	if (!st->secrets->servers)
		st->secrets->servers = ash_pb_clone(mdm_server_records(st));
	return st->secrets->servers;
}

static void tell(struct mdm_state *st, Pb__Severity severity, const char *code,
		 const Pb__Hold *hold, const char *message)
{
	char object[100];

	mdm_event(st, severity, code, 0, "", "%s", message);
	snprintf(object, sizeof(object), "server:%s", hold->server_name);
	mdm_set_string(&st->events[st->events_count - 1]->object, object);
}

/* ---------------------------------------------------------------- holds */

struct ash_error mdm_check_no_hold(const struct mdm_state *st)
{
	const Pb__ServerRecords *all = mdm_server_records(st);

	return all->n_holds ? mdm_hold_refusal(all->holds[0]) : ash_error_ok();
}

static struct ash_error check_hold(const struct mdm_state *st, const Pb__CmdServer *c)
{
	const Pb__Drill *drill = mdm_drill_running(st);

	if (!c->hold)
		return ash_error_make(ASH_E_INVALID, "no server is named");
	if (c->op == OP(HOLD) && (!c->hold_s || c->hold_s > MDM_HOLD_MAX_S))
		return ash_error_invalid("hold_s", "a hold lasts from 1 s to 7 days");
	if (drill)
		return ash_error_make(ASH_E_IN_USE,
				      "server \"%s\" cannot stop: drill %" PRIu64
				      " is running; wait for its end, or run `ashlar drill abort`",
				      c->hold->server_name, drill->id);
	return ash_error_ok();
}

static void take_hold(struct mdm_state *st, const Pb__CmdServer *c)
{
	Pb__ServerRecords *all = records(st);
	Pb__Hold *hold = mdm_hold(st, c->hold->server);
	int64_t until_ms = mdm_hold_time(st, st->unix_ms + c->hold_s * 1000ull);
	char text[500], length[ASH_QUANTITY_TEXT];

	/* Two scripts may act under one name. */
	if (hold && hold->until_ms > until_ms && !c->hold->maintenance)
		return;
	if (hold)
		MDM_LIST_DROP(all, holds, hold);
	hold = MDM_LIST_ADD(all, holds, c->hold);
	hold->until_ms = hold->maintenance ? INT64_MAX : until_ms;
	snprintf(text, sizeof(text), "server \"%s\" is held for %s by %s%s%s", hold->server_name,
		 hold->maintenance ? "maintenance" : ash_duration_format(c->hold_s, length),
		 hold->held_by, *hold->reason ? ": " : "", hold->reason);
	tell(st, PB__SEVERITY__SEV_INFO, "SERVER_HELD", hold, text);
}

void mdm_hold_end(struct mdm_state *st, Pb__Hold *hold, const char *how)
{
	char text[300];

	snprintf(text, sizeof(text), "the hold on server \"%s\" %s", hold->server_name, how);
	tell(st, PB__SEVERITY__SEV_INFO, "SERVER_RELEASED", hold, text);
	MDM_LIST_DROP(st->secrets->servers, holds, hold);
}

static void expire(struct mdm_state *st, Pb__Hold *hold)
{
	char text[300];

	snprintf(text, sizeof(text), "the hold of %s on server \"%s\" has expired", hold->held_by,
		 hold->server_name);
	tell(st, PB__SEVERITY__SEV_WARNING, "SERVER_HOLD_EXPIRED", hold, text);
	MDM_LIST_DROP(st->secrets->servers, holds, hold);
}

/* Only the hold knows which target nodes the exit from maintenance would resume. */
static void resume_drained_nodes(struct mdm_state *st, const Pb__Hold *hold)
{
	Pb__CmdTargetNode resume = PB__CMD_TARGET_NODE__INIT;

	resume.op = PB__TARGET_NODE_OP__NODE_RESUME;
	for (size_t i = 0; i < hold->n_drained; i++) {
		resume.sdc = hold->drained[i];
		if (mdm_target_node(st, resume.sdc))
			mdm_verb_target_node.apply(st, &resume, &(struct mdm_result){0});
	}
}

void mdm_holds_recover(struct mdm_state *st)
{
	while (mdm_server_records(st)->n_holds) {
		Pb__Hold *hold = mdm_server_records(st)->holds[0];

		resume_drained_nodes(st, hold);
		mdm_hold_end(st, hold, "ended because the MDM was recovered or restored");
	}
}

/* ---------------------------------------------------------------- daemons */

static void record(struct mdm_state *st, const Pb__Daemon *daemon)
{
	Pb__ServerRecords *all = records(st);
	Pb__Daemon *d = mdm_daemon_record(st, daemon->kind, daemon->id);
	size_t at = mdm_daemon_place(st, daemon->kind, daemon->id);

	if (d)
		MDM_LIST_DROP(all, daemons, d);
	if (!daemon->machine)
		return;
	d = MDM_LIST_ADD(all, daemons, daemon);
	memmove(all->daemons + at + 1, all->daemons + at,
		(all->n_daemons - 1 - at) * sizeof(*all->daemons));
	all->daemons[at] = d;
}

/* ---------------------------------------------------------------- the command */

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdServer *c = body;
	const Pb__Hold *hold = c->hold ? mdm_hold(st, c->hold->server) : NULL;
	bool foreign = hold && strcmp(hold->held_by, c->hold->held_by) != 0;

	if (hold && hold->maintenance &&
	    (c->op == OP(HOLD) || (c->op == OP(RELEASE) && !mdm_hold_operation(c->hold))))
		return mdm_hold_refusal(hold);
	if (foreign && (c->op == OP(HOLD) || (c->op == OP(RELEASE) && mdm_hold_operation(hold))))
		return mdm_hold_refusal(hold);
	switch (c->op) {
	case OP(CAN_STOP):
	case OP(HOLD):
		return check_hold(st, c);
	case OP(EXPIRE):
		if (hold && hold->until_ms == c->hold->until_ms)
			return ash_error_ok();
		return ash_error_make(ASH_E_STALE, "the hold was renewed or released");
	case OP(RELEASE):
	case OP(RECORD):
		return ash_error_ok();
	default:
		return ash_error_make(ASH_E_INVALID, "unknown change %d of a server", (int)c->op);
	}
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdServer *c = body;
	Pb__Hold *hold = c->hold ? mdm_hold(st, c->hold->server) : NULL;

	res->id = c->server;
	if (c->op == OP(HOLD) && c->hold)
		take_hold(st, c);
	else if (c->op == OP(RELEASE) && hold)
		mdm_hold_end(st, hold, "was released");
	else if (c->op == OP(EXPIRE) && hold)
		expire(st, hold);
	for (size_t i = 0; c->op == OP(RECORD) && i < c->n_daemons; i++)
		record(st, c->daemons[i]);
}

const struct mdm_verb mdm_verb_server = {check, apply};
