// SPDX-License-Identifier: MIT
/* `server can-stop`, and the holds. */
#include "mdm/core/access/access.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/request/agents/svc_operation.h"
#include "mdm/core/state/agents/operations.h"

#define OP MDM_SERVER_OP
#define REASON_BYTES 200

unsigned admin_server_rights(const Pb__Command *cmd)
{
	if (cmd->server->op == OP(CAN_STOP))
		return MDM_READ;
	return cmd->server->op == OP(HOLD) || cmd->server->op == OP(RELEASE) ? MDM_BACKEND : 0;
}

/* A hold outlasts a server whose daemons have all been removed. */
static const Pb__Hold *hold_named(const struct mdm_state *st, const char *name)
{
	const Pb__ServerRecords *all = mdm_server_records(st);

	for (size_t i = 0; i < all->n_holds; i++)
		if (!strcmp(all->holds[i]->server_name, name))
			return all->holds[i];
	return NULL;
}

static struct ash_error resolve_sdss(const struct mdm_state *st, const struct census *census,
				     Pb__CmdServer *c)
{
	if (c->op != OP(CAN_STOP))
		return ash_error_invalid("servers_of", "a hold is on one server");
	c->hold = server_hold_for_sdss(st, census, c->servers_of);
	return c->hold ? ash_error_ok()
		       : ash_error_make(ASH_E_NOT_FOUND, "there is no such SDS or fault set");
}

struct ash_error admin_server_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	census_auto struct census census = census_take(svc);
	Pb__CmdServer *c = cmd->server;
	const Pb__Server *server;
	char reason[REASON_BYTES + 1];
	struct ash_error err;

	if (!admin_server_rights(cmd) || c->hold || c->n_daemons)
		return ash_error_make(ASH_E_INVALID, "not an administrative command");
	if (c->servers_of)
		return resolve_sdss(svc->st, &census, c);
	c->hold = c->op == OP(RELEASE) ? ash_pb_clone(hold_named(svc->st, c->name)) : NULL;
	err = c->hold ? ash_error_ok() : census_find(&census, c->server, c->name, &server);
	if (c->hold || ash_failed(&err))
		return err;
	c->hold = server_hold_for(server);
	c->server = server->id;
	mdm_set_string(&c->name, server->name);
	mdm_set_string(&c->reason, access_escape(c->reason, reason, sizeof(reason)));
	mdm_set_string(&c->hold->reason, c->reason);
	return err;
}

struct ash_error admin_server_check(const struct svc_call *call, bool *ret_wait)
{
	const Pb__CmdServer *c = call->cmd->server;

	if (c->op == OP(RELEASE))
		return ash_error_ok();
	return server_check_stop(call->svc, c->hold, call->asked_ns, ret_wait);
}

void admin_server_applied(struct svc_call *call)
{
	census_auto struct census census = census_take(call->svc);
	const Pb__Server *server;
	struct ash_error err = census_find(&census, call->cmd->server->server, "", &server);
	char note[ASH_ERROR_TEXT] = "";

	if (!ash_failed(&err) && call->cmd->server->op != OP(RELEASE))
		server_describe_stop(call->svc->st, server, note, sizeof(note));
	call->result_id = call->cmd->server->server;
	svc_admin_answer(call, note);
}

static void answer_question(struct svc_call *call)
{
	struct ash_error err = mdm_check(call->svc->st, call->cmd);
	bool wait = false;

	if (!ash_failed(&err))
		err = admin_server_check(call, &wait);
	call->poll = call->give_up = answer_question;
	if (!svc_serves(call->svc))
		err = svc_not_leader(call->svc);
	else if (wait && svc_now(call->svc) < call->deadline_ns)
		return;
	if (ash_failed(&err))
		svc_call_error(call, &err);
	else
		admin_server_applied(call);
}

void admin_server_prepare(struct svc_call *call)
{
	Pb__CmdServer *c = call->cmd->server;
	const Pb__Operation *op =
		call->cmd->step ? mdm_operation(call->svc->st, call->cmd->step->operation) : NULL;
	char actor[ACCESS_ACTOR_TEXT];

	mdm_set_string(&c->hold->held_by, access_actor(&call->principal, actor));
	if (op && op->kind == ASH_PROCEDURE(MAINTENANCE_ENTRY)) {
		c->hold->maintenance = true;
		mdm_set_string(&c->hold->held_by, op->started_by);
	} else if (op) {
		server_hold_for_restart(call->svc->st, c->hold);
	}
	if (c->op == OP(CAN_STOP))
		answer_question(call);
	else
		svc_admin_propose(call);
}
