// SPDX-License-Identifier: MIT
/* The plans and steps that take a whole server into maintenance, and out of it. */
#include "mdm/core/control/agents/operation_int.h"
#include "mdm/core/state/targets/targets.h"

/* ---------------------------------------------------------------- plans */

static bool in_maintenance(const Pb__Server *server)
{
	return server->hold && server->hold->maintenance;
}

static void plan_entry(Pb__CmdOperation *c, const Pb__Server *server)
{
	Pb__Operation *op = plan_begin(c, ASH_PROCEDURE(MAINTENANCE_ENTRY));
	bool first = true;

	if (!in_maintenance(server))
		plan_step(op, ASH_STEP(BEGIN_HOLD), 0, "hold server \"%s\"", server->name);
	SERVER_EACH(server, SDS, d) {
		Pb__OperationStep *step;

		if (!daemon_is_member(d))
			continue;
		step = plan_step(op, ASH_STEP(ENTER_MAINTENANCE), d->id,
				 "put SDS \"%s\" into maintenance", d->name);
		step->protect = c->protect;
		/* Each may be a fault unit of its own. The hold has checked them together. */
		step->force = c->force || !first;
		first = false;
	}
	SERVER_EACH(server, TARGET, d)
		plan_step(op, ASH_STEP(DRAIN_TARGET_NODE), d->id, "drain target node \"%s\"",
			  d->name);
	SERVER_EACH(server, MDM, d)
		plan_step(op, ASH_STEP(HAND_OVER), d->id, "move the leadership off MDM \"%s\"",
			  d->name);
	plan_step(op, ASH_STEP(CONFIRM_STOP), 0, "confirm that server \"%s\" can stop",
		  server->name);
}

static struct ash_error plan_exit(const struct mdm_state *st, Pb__CmdOperation *c,
				  const Pb__Server *server)
{
	Pb__Operation *op = plan_begin(c, ASH_PROCEDURE(MAINTENANCE_EXIT));
	bool any = in_maintenance(server);

	if (!c->force)
		plan_step(op, ASH_STEP(AWAIT_DAEMONS), 0, "wait for the daemons of server \"%s\"",
			  server->name);
	for (size_t i = 0; any && i < server->hold->n_drained; i++)
		plan_step(op, ASH_STEP(RESUME_TARGET_NODE), server->hold->drained[i],
			  "resume target node \"%s\"",
			  mdm_name(st, PB__KIND__KIND_SDC, server->hold->drained[i]));
	if (any)
		plan_step(op, ASH_STEP(END_HOLD), 0, "release server \"%s\"", server->name);
	SERVER_EACH(server, SDS, d) {
		if (!daemon_is_member(d) || !mdm_sds(st, d->id)->maintenance)
			continue;
		plan_step(op, ASH_STEP(END_MAINTENANCE), d->id, "resynchronize SDS \"%s\"",
			  d->name);
		any = true;
	}
	SERVER_EACH(server, SDS, d)
		if (daemon_is_member(d) && !c->force)
			plan_step(op, ASH_STEP(AWAIT_REBUILD), 0,
				  "restore full redundancy in the pools of SDS \"%s\"", d->name)
				->sds = d->id;
	return any ? ash_error_ok()
		   : ash_error_make(ASH_E_STATE, "server \"%s\" is not in maintenance",
				    server->name);
}

struct ash_error operation_plan_maintenance(struct mdm_service *svc, Pb__CmdOperation *c)
{
	census_auto struct census census = census_take(svc);
	const Pb__Server *server;
	struct ash_error err = census_find(&census, c->old_server, c->old_name, &server);

	if (ash_failed(&err))
		return err;
	if (c->op == MDM_OPERATION_OP(ENTER_MAINTENANCE))
		plan_entry(c, server);
	else
		err = plan_exit(svc->st, c, server);
	c->plan->subject = server->id;
	mdm_set_string(&c->plan->subject_name, server->name);
	for (size_t i = 0; i < c->plan->n_steps; i++)
		c->plan->steps[i]->server = server->id;
	return err;
}

struct ash_error operation_check_entry(struct mdm_service *svc, const Pb__Operation *op,
				       uint64_t since_ns, bool *ret_wait)
{
	census_auto struct census census = census_take(svc);
	const Pb__Server *server;
	struct ash_error err = census_find(&census, op->subject, "", &server);
	Pb__Hold *hold;

	if (ash_failed(&err))
		return err;
	hold = server_hold_for(server);
	err = server_check_stop(svc, hold, since_ns, ret_wait);
	ash_pb_free(hold);
	return err;
}

/* ---------------------------------------------------------------- steps */

struct step_verdict maintenance_begin_hold(const struct step_context *x)
{
	Pb__CmdServer c = PB__CMD_SERVER__INIT;

	if (x->issued)
		return FINISHED;
	c.op = MDM_SERVER_OP(HOLD);
	c.server = x->step->server;
	c.hold_s = MDM_HOLD_MAX_S;
	return step_command(PB__COMMAND__C_SERVER, &c);
}

struct step_verdict maintenance_end_hold(const struct step_context *x)
{
	const Pb__Hold *hold = mdm_maintenance_hold(x->st, x->op);
	Pb__CmdServer c = PB__CMD_SERVER__INIT;

	if (!hold || x->issued)
		return FINISHED;
	c.op = MDM_SERVER_OP(RELEASE);
	c.name = hold->server_name;
	return step_command(PB__COMMAND__C_SERVER, &c);
}

struct step_verdict maintenance_hand_over(const struct step_context *x)
{
	Pb__MdmChange transfer = PB__MDM_CHANGE__INIT;

	if (x->step->object != x->svc->own_id)
		return FINISHED;
	transfer.op = (char *)"transfer";
	MDM_EACH(x->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (m->id != x->svc->own_id && m->role == PB__MDM_ROLE__MDM_MANAGER &&
		    census_mdm_is_up(x->svc, m) &&
		    !mdm_hold_covering(x->st, MDM_DAEMON(MDM), m->id))
			transfer.member = m;
	return transfer.member ? step_request(PB__REQUEST__R_MDM_CHANGE, &transfer)
			       : VERDICT(TROUBLE, "no other MDM manager is reachable");
}

/* A protected maintenance takes long, and a failure meanwhile may have made the server necessary.
 */
struct step_verdict maintenance_confirm_stop(const struct step_context *x)
{
	const Pb__Hold *hold = mdm_maintenance_hold(x->st, x->op);
	struct ash_error err;
	bool wait = false;

	if (!hold)
		return VERDICT(REFUSE, "the hold on server \"%s\" has ended", x->op->subject_name);
	err = operation_check_entry(x->svc, x->op, 0, &wait);
	return ash_failed(&err) ? VERDICT(TROUBLE, "%s", err.message) : FINISHED;
}

struct step_verdict maintenance_await_daemons(const struct step_context *x)
{
	census_auto struct census census = census_take(x->svc);
	const Pb__Server *server = NULL;
	const Pb__Daemon *down;

	census_find(&census, x->step->server, "", &server);
	down = rolling_daemon_down(server);
	return down ? VERDICT(WAIT, "%s \"%s\" is down", rolling_daemon_noun(down), down->name)
		    : FINISHED;
}

struct step_verdict maintenance_resume_target_node(const struct step_context *x)
{
	const Pb__TargetNode *node = mdm_target_node(x->st, x->step->object);
	Pb__CmdTargetNode c = PB__CMD_TARGET_NODE__INIT;

	if (x->issued || !node || !node->drained)
		return FINISHED;
	c.op = PB__TARGET_NODE_OP__NODE_RESUME;
	c.sdc = node->sdc;
	return step_command(PB__COMMAND__C_TARGET_NODE, &c);
}
