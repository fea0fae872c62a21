// SPDX-License-Identifier: MIT
/* The steps of a restart or an upgrade. Orders may be repeated, so none of them is recorded. */
#include <inttypes.h>

#include "mdm/core/control/operation_int.h"
#include "mdm/core/state/drills.h"

#define ROLE ASH_AGENT_ROLE

static const Pb__Inventory *inventory_of(const struct step_context *x)
{
	const Pb__Inventory *inventory = agent_inventory(x->svc, x->agent);

	return inventory && !*inventory->error && agent_is_connected(x->svc, x->agent) ? inventory
										       : NULL;
}

static struct step_verdict await_agent(const struct step_context *x)
{
	return VERDICT(TROUBLE,
		       "the agent of server \"%s\" is not ready; see `ashlar server agents`",
		       x->agent->name);
}

static struct step_verdict order(const struct step_context *x, Pb__AgentVerb verb,
				 const char *instance)
{
	struct step_verdict v = VERDICT(ORDER, "its agent is at work");

	pb__agent_order__init(&v.order);
	v.agent = x->agent;
	v.order.verb = verb;
	v.order.role = x->step->role;
	v.order.instance = (char *)instance;
	return v;
}

/* A package manager that failed halfway may already show the version, so it is always ordered. */
struct step_verdict rolling_install(const struct step_context *x)
{
	const Pb__Inventory *inventory = inventory_of(x);

	if (!inventory)
		return await_agent(x);
	if (!x->obeyed)
		return order(x, AGENT_VERB(INSTALL), "");
	if (strcmp(inventory->version, x->op->replacement) != 0)
		return VERDICT(REFUSE, "another release, %s, was uploaded and installed",
			       inventory->version);
	return FINISHED;
}

/* ---------------------------------------------------------------- the server's state */

/* STEP_TROUBLE if one of its daemons is down. */
static struct step_verdict check_daemons(const struct step_context *x)
{
	census_auto struct census census = census_take(x->svc);
	const Pb__Server *server = NULL;
	const Pb__Daemon *down;

	census_find(&census, x->step->server, "", &server);
	down = rolling_daemon_down(server);
	return down ? VERDICT(TROUBLE, "%s \"%s\" is down", rolling_daemon_noun(down), down->name)
		    : FINISHED;
}

static struct step_verdict check_redundancy(const struct step_context *x)
{
	struct step_context all = *x;

	all.sds = NULL;
	return step_await_rebuild(&all);
}

struct step_verdict rolling_hold(const struct step_context *x)
{
	const Pb__ServerRecords *records = mdm_server_records(x->st);
	const Pb__Drill *drill = mdm_drill_running(x->st);
	Pb__CmdServer c = PB__CMD_SERVER__INIT;
	struct step_verdict v;

	if (x->issued)
		return FINISHED;
	if (records->n_holds)
		return VERDICT(WAIT, "server \"%s\" is held by %s", records->holds[0]->server_name,
			       records->holds[0]->held_by);
	if (drill)
		return VERDICT(WAIT, "drill %" PRIu64 " is running", drill->id);
	/* On resuming, the missing replicas may be those of this very server. */
	v = check_redundancy(x);
	if (v.action != STEP_FINISH && check_daemons(x).action == STEP_FINISH)
		return v;
	c.op = MDM_SERVER_OP(HOLD);
	c.server = x->step->server;
	c.hold_s = MDM_HOLD_MAX_S;
	return step_command(PB__COMMAND__C_SERVER, &c);
}

struct step_verdict rolling_release(const struct step_context *x)
{
	Pb__CmdServer c = PB__CMD_SERVER__INIT;
	const Pb__Hold *hold = mdm_operation_hold(x->st, x->op);

	if (!hold || x->issued)
		return FINISHED;
	c.op = MDM_SERVER_OP(RELEASE);
	c.name = hold->server_name;
	return step_command(PB__COMMAND__C_SERVER, &c);
}

struct step_verdict rolling_enter_maintenance(const struct step_context *x)
{
	const Pb__Sds *sds = mdm_sds(x->st, x->step->object);
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	if (!sds)
		return VERDICT(SKIP, "the SDS was removed");
	if (x->issued && !mdm_sds_is_away(sds))
		return VERDICT(REFUSE, "another command has ended it");
	if (x->issued)
		return maintain_left(x->svc, PB__KIND__KIND_SDS, sds->id)
			       ? VERDICT(WAIT, "I/O is moving off it")
			       : FINISHED;
	if (sds->maintenance)
		return VERDICT(WAIT, "an earlier maintenance of the SDS has not ended");
	c.kind = PB__KIND__KIND_SDS;
	c.id = sds->id;
	c.mode = PB__MAINTENANCE__MAINTENANCE_INSTANT;
	return step_command(PB__COMMAND__C_MAINTAIN, &c);
}

/* ---------------------------------------------------------------- its services */

static struct step_verdict not_running(const struct step_context *x, Pb__AgentRole role)
{
	return VERDICT(TROUBLE, "ashlar-%s is not running on server \"%s\"; see its log",
		       ash_agent_role_name(role), x->agent->name);
}

static bool has_successor(const struct step_context *x)
{
	MDM_EACH(x->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (m->id != x->svc->own_id && m->role == PB__MDM_ROLE__MDM_MANAGER)
			return true;
	return false;
}

struct step_verdict rolling_restart(const struct step_context *x)
{
	const Pb__Inventory *inventory = inventory_of(x);
	const Pb__AgentService *s = ash_agent_service(inventory, x->step->role);
	Pb__MdmChange transfer = PB__MDM_CHANGE__INIT;

	if (!inventory)
		return await_agent(x);
	if (!s || !s->running)
		return not_running(x, x->step->role);
	if (strcmp(s->instance, x->step->instance) != 0 && !s->outdated)
		return FINISHED;
	if (x->step->object != x->svc->own_id || !has_successor(x))
		return order(x, AGENT_VERB(RESTART), s->instance);
	transfer.op = (char *)"transfer";
	return step_request(PB__REQUEST__R_MDM_CHANGE, &transfer);
}

static struct step_verdict check_services(const struct step_context *x)
{
	const Pb__Inventory *inventory = inventory_of(x);

	if (!inventory)
		return await_agent(x);
	for (size_t i = 0; i < x->op->n_steps; i++) {
		const Pb__OperationStep *step = x->op->steps[i];
		const Pb__AgentService *s = ash_agent_service(inventory, step->role);

		if (step->kind == ASH_STEP(RESTART) && !strcmp(step->agent, x->step->agent) &&
		    (!s || !s->running))
			return not_running(x, step->role);
	}
	return FINISHED;
}

/* Devices that were down before, or have been removed, do not count. */
static struct step_verdict check_devices(const struct step_context *x)
{
	if (!x->sds || rolling_devices_up(x->st, x->sds->id) >= x->step->devices_up)
		return FINISHED;
	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == x->sds->id && dev->state != PB__DEVICE_STATE__DEVICE_UP)
			return VERDICT(TROUBLE,
				       "device \"%s\" is not up; see `ashlar device show %s`",
				       dev->name, dev->name);
	return FINISHED;
}

static struct step_verdict blame_other_sds(const struct step_context *x, struct step_verdict v)
{
	MDM_EACH(x->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (!sds->up)
			return VERDICT(TROUBLE, "SDS \"%s\" is down, and data lacks redundancy",
				       sds->name);
	return v;
}

struct step_verdict rolling_await_health(const struct step_context *x)
{
	struct step_verdict v = check_daemons(x);

	if (v.action == STEP_FINISH)
		v = check_services(x);
	if (v.action == STEP_FINISH)
		v = check_devices(x);
	if (v.action != STEP_FINISH)
		return v;
	v = check_redundancy(x);
	if (v.action != STEP_FINISH)
		return blame_other_sds(x, v);
	v.settle_s = x->op->settle_s;
	return v;
}
