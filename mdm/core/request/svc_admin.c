/* SPDX-License-Identifier: MIT */
/* Requests of administrators. Each is answered within a bounded time. */
#include <string.h>

#include "mdm/core/apply/terms.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/migration/purgeable_migrations.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/request/hooks.h"
#include "mdm/core/request/svc_terms.h"

/* ---------------------------------------------------------------- answers */

void svc_admin_answer(struct svc_call *call, const char *note)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__AdminReply body = PB__ADMIN_REPLY__INIT;

	body.id = call->result_id;
	body.uuid.data = call->result_uuid;
	body.uuid.len = 16;
	body.note = (char *)svc_tenant_note(call, note);
	body.cause = ash_cause_stated(call->note_cause);
	body.replayed = call->replayed;
	body.memo = call->principal.idempotency.memo;
	reply.r_case = PB__REPLY__R_ADMIN;
	reply.admin = &body;
	svc_call_reply(call, &reply);
}

void svc_give_up(struct svc_call *call)
{
	struct ash_error err = ash_error_make(
		ASH_E_UNREACHABLE,
		"no MDM quorum within %d s; the change may still take effect, check the "
		"state before retrying",
		SVC_ADMIN_MS / 1000);

	svc_call_error(call, &err);
}

/* ---------------------------------------------------------------- room for it */

static bool takes_room_alone(const Pb__Command *cmd)
{
	const struct mdm_command *command = mdm_command_of(cmd);

	return command->takes_room && command->takes_room(cmd);
}

/* The one of the command and its parts that takes room, or NULL. No family has two. */
static const Pb__Command *room_taker(const Pb__Command *cmd, const struct mdm_parts *parts)
{
	for (size_t i = 0; i < parts->count; i++)
		if (takes_room_alone(&parts->command[i]))
			return &parts->command[i];
	return takes_room_alone(cmd) ? cmd : NULL;
}

static bool takes_room(const Pb__Command *cmd)
{
	struct mdm_parts parts = mdm_parts_of(cmd->parts);

	return room_taker(cmd, &parts);
}

/* Room is looked for in the map as it is, and what a command under way takes is not in it yet: two
 * that come together would both get the same. Apply would not mind: it does not know what is in
 * use. */
static bool waits_for_room(struct svc_call *call)
{
	if (!takes_room(call->cmd) || !call->svc->taking_room)
		return false;
	if (call->poll != svc_admin_propose)
		call->deadline_ns = svc_now(call->svc) + SVC_ADMIN_MS * SVC_MS;
	call->poll = svc_admin_propose;
	call->give_up = svc_give_up;
	return true;
}

static void room_is_taken(struct mdm_service *svc)
{
	svc->taking_room = false;
	ledger_of(svc)->stale = true;
	if (svc_serves(svc) && !svc->closing)
		ledger_update(svc);
	ash_list_each_safe(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (svc->taking_room || svc->closing)
			return;
		if (!call->answered && call->poll == svc_admin_propose)
			svc_admin_propose(call);
	}
}

/* ---------------------------------------------------------------- the common way */

static void answer_applied(struct svc_call *call, const struct mdm_result *res)
{
	const struct mdm_command *command = mdm_command_of(call->cmd);

	call->result_id = res->id;
	memcpy(call->result_uuid, res->uuid, 16);
	call->made = true;
	if (command->applied)
		command->applied(call);
	else
		svc_admin_answer(call, "");
}

static void on_applied(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct svc_call *call = arg;
	bool took_room = takes_room(call->cmd);

	if (svc_call_passed(call, result, res))
		answer_applied(call, res);
	if (took_room)
		room_is_taken(svc);
}

void svc_admin_propose(struct svc_call *call)
{
	const Pb__Command *cmd = call->cmd;
	const struct mdm_command *command = mdm_command_of(cmd);
	bool wait = command->must_wait && command->must_wait(call);
	struct mdm_parts parts = mdm_parts_of(cmd->parts);
	struct ash_error err;

	if (waits_for_room(call))
		return;
	err = mdm_check(call->svc->st, cmd);
	wait |= err.cause == ASH_CAUSE_MIGRATING && migrations_give_way(call->svc, cmd);
	if (!ash_failed(&err) && command->check_leader)
		err = command->check_leader(call, &wait);
	if (!ash_failed(&err) && takes_room(cmd)) {
		err = drill_give_way(call->svc, room_taker(cmd, &parts));
		/* An SDS may have registered while the command waited for confirmation. */
		wait |= ash_failed(&err) || !room_known(call->svc);
	}
	if (!ash_failed(&err) && takes_room(cmd))
		err = ledger_admit_purging(call->svc, room_taker(cmd, &parts), &wait);
	if (!ash_failed(&err) && takes_room(cmd) &&
	    (!wait || svc_now(call->svc) >= call->deadline_ns)) {
		err = ledger_confirm(call->svc, room_taker(cmd, &parts),
				     call->asked_ns ^ (uintptr_t)call);
		wait = ash_failed(&err);
	}
	/* Who misses some heartbeats is soon heard again, or known to be dead. */
	if (wait && svc_now(call->svc) < call->deadline_ns) {
		call->poll = call->give_up = svc_admin_propose;
		return;
	}
	call->poll = NULL;
	call->give_up = svc_give_up;
	call->deadline_ns = svc_now(call->svc) + SVC_ADMIN_MS * SVC_MS; /* it may have waited */
	if (ash_failed(&err)) {
		if (command->advise && !call->principal.tenant)
			command->advise(call, &err);
		svc_call_error(call, &err);
		return;
	}
	call->svc->taking_room |= takes_room(cmd);
	svc_call_propose(call, call->cmd, on_applied);
}

/* ---------------------------------------------------------------- what is in use has to be known
 */

static void room_is_unknown(struct svc_call *call)
{
	struct ash_error err = ash_error_make(
		ASH_E_STATE, "not all SDSs have reported their usage to the MDM leader "
			     "yet; try again in a moment");

	svc_call_error(call, &err);
}

/* This may be a part of another command, so no hook can guard its new path. */
static bool changes_cache(const Pb__Command *cmd)
{
	return cmd->c_case == PB__COMMAND__C_CACHE_SET || (cmd->parts && cmd->parts->cache_set);
}

/* A new leader hears it with the first heartbeats. */
static void poll_room(struct svc_call *call)
{
	const struct mdm_command *command = mdm_command_of(call->cmd);

	if (takes_room(call->cmd) && !room_known(call->svc))
		return;
	call->poll = NULL;
	if (command->prepare)
		command->prepare(call);
	else if (changes_cache(call->cmd))
		admin_format_prepare(call);
	else
		svc_admin_propose(call);
}

void svc_admin(struct mdm_session *s, uint64_t id, const Pb__Admin *r)
{
	const struct mdm_command *command = r->command ? mdm_command_of(r->command) : NULL;
	struct mdm_service *svc = s->svc;
	Pb__Admin scoped = *r;
	struct svc_call *call;
	struct ash_error err;

	if (command && (r->command->parts || r->command->n_preconditions || r->command->step)) {
		err = ash_error_make(ASH_E_INVALID,
				     "preconditions and parts belong in the request");
		svc_reply_error(s, id, &err);
		return;
	}
	if (!command || command->internal) {
		err = ash_error_make(ASH_E_INVALID, r->command && !r->command->domain_add
							    ? "the request has no command"
							    : "not an administrative command");
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->asked_ns = svc_now(svc);
	call->deadline_ns = call->asked_ns + SVC_ADMIN_MS * SVC_MS;
	call->cmd = ash_pb_clone(r->command);
	scoped.tenant_id = s->principal.tenant;
	err = svc_resolve(svc, &scoped, call->cmd);
	svc_terms_move(call);
	if (!ash_failed(&err) && call->cmd->parts)
		err = mdm_check_combination(call->cmd);
	if (ash_failed(&err)) {
		svc_call_error(call, &err);
		return;
	}
	if (command->start) {
		command->start(call);
		return;
	}
	call->poll = poll_room;
	call->give_up = room_is_unknown;
	poll_room(call);
}
