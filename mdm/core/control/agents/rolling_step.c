// SPDX-License-Identifier: MIT
/* The steps of a restart or an upgrade. Orders may be repeated, so none of them is recorded. */
#include <inttypes.h>

#include "common/base/hash.h"
#include "common/base/plural.h"
#include "mdm/core/control/agents/operation_int.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/drills/drills.h"
#include "mdm/core/state/redundancy.h"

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

struct step_verdict rolling_without_agent(const struct step_context *x)
{
	census_auto struct census census = census_take(x->svc);
	const Pb__Server *server = NULL;

	census_find(&census, x->step->server, "", &server);
	if (!server || !census_has_members(server))
		return VERDICT(SKIP, "the server has left the cluster");
	return VERDICT(REFUSE, "the server has no agent; let it join again, replace it, or cancel "
			       "this operation");
}

/* STEP_TROUBLE if one of its daemons is down. */
static struct step_verdict check_daemons(const struct step_context *x)
{
	census_auto struct census census = census_take(x->svc);
	const Pb__Server *server = NULL;
	const Pb__Daemon *down;

	census_find(&census, x->step->server, "", &server);
	if (x->step->server && !server)
		return VERDICT(TROUBLE, "the server was reinstalled, or its daemons were removed; "
					"cancel this operation, and start another");
	down = rolling_daemon_down(server);
	return down ? VERDICT(TROUBLE, "%s \"%s\" is down", rolling_daemon_noun(down), down->name)
		    : FINISHED;
}

static struct step_verdict blame_other_sds(const struct step_context *x, struct step_verdict v)
{
	MDM_EACH(x->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (!sds->up)
			return VERDICT(TROUBLE, "SDS \"%s\" is down, and data lacks redundancy",
				       sds->name);
	return v;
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
	/* The maintenance of a server that is down would only delay the rebuild. */
	v = check_daemons(x);
	if (v.action != STEP_FINISH)
		return v;
	if (!inventory_of(x))
		return await_agent(x);
	v = step_await_rebuild(x);
	if (v.action != STEP_FINISH)
		return blame_other_sds(x, v);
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
	c.mode = x->step->protect ? PB__MAINTENANCE__MAINTENANCE_PROTECTED
				  : PB__MAINTENANCE__MAINTENANCE_INSTANT;
	if (mdm_sds_is_away(sds) && sds->maintenance < c.mode)
		return VERDICT(REFUSE, "it is already in maintenance, without an extra replica");
	/* A server's maintenance includes one that an administrator has begun. */
	if (x->issued || (mdm_sds_is_away(sds) && !ash_operation_is_rolling(x->op)))
		return maintain_left(x->svc, PB__KIND__KIND_SDS, sds->id) ||
				       seal_shards_to_protect(x->svc, PB__KIND__KIND_SDS, sds->id)
			       ? VERDICT(WAIT, "I/O is moving off it")
			       : FINISHED;
	if (sds->maintenance)
		return VERDICT(WAIT, "an earlier maintenance of the SDS has not ended");
	c.kind = PB__KIND__KIND_SDS;
	c.id = sds->id;
	c.force = x->step->force;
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

static bool takes_hold(const struct step_context *x)
{
	for (size_t i = 0; i < x->op->n_steps; i++)
		if (x->op->steps[i]->kind == ASH_STEP(HOLD) &&
		    !strcmp(x->op->steps[i]->agent, x->step->agent))
			return true;
	return false;
}

/* The plan has no maintenance for an SDS that was added later, also in place of a removed one. */
static bool sds_differs_from_plan(const struct step_context *x)
{
	for (size_t i = 0; i < x->op->n_steps; i++)
		if (x->op->steps[i]->kind == ASH_STEP(ENTER_MAINTENANCE) &&
		    !strcmp(x->op->steps[i]->agent, x->step->agent))
			return !mdm_sds(x->st, x->op->steps[i]->object);
	return mdm_agent_object(x->st, x->agent, ROLE(SDS));
}

/* A failure since the hold was taken may have made the daemon necessary. */
static struct step_verdict check_can_stop(const struct step_context *x)
{
	const Pb__Hold *hold = mdm_operation_hold(x->st, x->op);
	struct ash_error err;
	bool wait = false;
	Pb__Hold part;

	if (!hold)
		return takes_hold(x) ? VERDICT(REFUSE, "the hold on the server has ended")
				     : FINISHED;
	part = *hold;
	part.n_sdss *= x->step->role == ROLE(SDS);
	part.n_mdms *= x->step->role == ROLE(MDM);
	part.n_target_nodes *= x->step->role == ROLE(SDT);
	if (!part.n_sdss && !part.n_mdms && !part.n_target_nodes)
		return FINISHED;
	err = server_check_stop(x->svc, &part, 0, &wait);
	return ash_failed(&err) ? VERDICT(TROUBLE, "%s", err.message) : FINISHED;
}

struct step_verdict rolling_restart(const struct step_context *x)
{
	const Pb__Inventory *inventory = inventory_of(x);
	const Pb__AgentService *s = ash_agent_service(inventory, x->step->role);
	Pb__MdmChange transfer = PB__MDM_CHANGE__INIT;
	struct step_verdict v;

	if (x->step->role == ROLE(SDS) && sds_differs_from_plan(x))
		return VERDICT(SKIP, "the SDS was removed or added after the operation began");
	if (!inventory)
		return await_agent(x);
	if (!s || !s->running)
		return not_running(x, x->step->role);
	if (strcmp(s->instance, x->step->instance) != 0 && !s->outdated)
		return FINISHED;
	v = check_can_stop(x);
	if (v.action != STEP_FINISH)
		return v;
	if (x->step->object != x->svc->own_id || !has_successor(x))
		return order(x, AGENT_VERB(RESTART), s->instance);
	transfer.op = (char *)"transfer";
	return step_request(PB__REQUEST__R_MDM_CHANGE, &transfer);
}

/* *@ret_instances changes whenever one of the restarted services starts again. */
static struct step_verdict check_services(const struct step_context *x, uint64_t *ret_instances)
{
	const Pb__Inventory *inventory = inventory_of(x);
	uint64_t instances = 0;

	if (!inventory)
		return await_agent(x);
	for (size_t i = 0; i < x->op->n_steps; i++) {
		const Pb__OperationStep *step = x->op->steps[i];
		const Pb__AgentService *s = ash_agent_service(inventory, step->role);

		if (step->kind != ASH_STEP(RESTART) || strcmp(step->agent, x->step->agent) != 0)
			continue;
		if (!s || !s->running)
			return not_running(x, step->role);
		instances = 31 * instances + ash_hash64(s->instance, strlen(s->instance));
	}
	*ret_instances = instances;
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

static bool lacks_replica_on(const struct mdm_state *st, const struct mdm_row *row, uint64_t sds)
{
	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].state != ASH_REPLICA_IN_SYNC &&
		    mdm_belongs(st, mdm_device(st, row->replica[i].device), PB__KIND__KIND_SDS,
				sds))
			return true;
	return false;
}

/*
 * Only its own replicas count. The repair of others may need an eviction, which the hold prevents;
 * the next server's hold waits for those.
 */
static struct step_verdict check_replicas(const struct step_context *x)
{
	uint32_t pgs = 0;

	MDM_EACH(x->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct mdm_rows *rows = mdm_rows(x->st, pool->id);

		for (uint32_t pg = 0; x->sds && pool->had_volume && pg < rows->pg_count; pg++)
			pgs += !mdm_row_is_protected(pool, &rows->row[pg]) &&
			       lacks_replica_on(x->st, &rows->row[pg], x->sds->id);
	}
	if (!pgs)
		return FINISHED;
	return blame_other_sds(x, VERDICT(WAIT, "it is out of sync in %u PG%s; see `ashlar status`",
					  ASH_PLURAL(pgs)));
}

struct step_verdict rolling_await_health(const struct step_context *x)
{
	struct step_verdict v = check_daemons(x);
	uint64_t instances = 0;

	if (v.action == STEP_FINISH)
		v = check_services(x, &instances);
	if (v.action == STEP_FINISH)
		v = check_devices(x);
	if (v.action == STEP_FINISH)
		v = check_replicas(x);
	if (v.action != STEP_FINISH)
		return v;
	v.agent = x->agent;
	v.settle_s = x->agent->client ? 0 : x->op->settle_s; /* no I/O depends on its services */
	v.instances = instances;
	return v;
}
