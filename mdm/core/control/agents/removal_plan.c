// SPDX-License-Identifier: MIT
/* Plans the removal of a server that has no successor, and refuses one that weakens the quorum. */
#include <stdio.h>

#include "mdm/core/apply/agents/servers.h"
#include "mdm/core/control/agents/operation_int.h"

/* ---------------------------------------------------------------- its MDM */

/* Whether an MDM other than that of the old server runs in the fault set of @agent. */
static bool has_mdm_nearby(const struct exchange *x, const struct census *census,
			   const Pb__Agent *agent)
{
	const Pb__Sds *own = mdm_agent_object(x->st, agent, ASH_AGENT_ROLE(SDS));

	for (size_t i = 0; i < census->count; i++) {
		const Pb__Server *server = census->servers[i];
		bool near = agent_runs_on(x->st, agent, server);

		SERVER_EACH(server, SDS, d)
			near |= own && own->fault_set && daemon_is_member(d) &&
				mdm_sds(x->st, d->id)->fault_set == own->fault_set;
		SERVER_EACH(server, MDM, d)
			if (near && server != x->old)
				return true;
	}
	return false;
}

/* A server whose agent can start the MDM, in a fault unit that has none. */
static const Pb__Server *find_successor(const struct exchange *x, const struct census *census)
{
	if (x->st->system->n_mdm_sites)
		return NULL;
	for (size_t i = 0; i < census->count; i++) {
		const Pb__Server *server = census->servers[i];
		const Pb__Agent *agent = plan_agent_of(x, server);

		if (server != x->old && agent && census_has_members(server) && !server->hold &&
		    !server->operation && !rolling_daemon_down(server) &&
		    plan_can_start_mdm(x, agent) && !has_mdm_nearby(x, census, agent))
			return server;
	}
	return NULL;
}

static struct ash_error refuse_without_successor(const struct exchange *x)
{
	const Pb__MdmMember *keeper = NULL;
	char others[200] = "";

	MDM_EACH(x->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (m != x->old_mdm && m->role == PB__MDM_ROLE__MDM_MANAGER &&
		    (!keeper || m->id == x->svc->own_id))
			keeper = m;
	MDM_EACH(x->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (keeper && m != keeper)
			snprintf(others + strlen(others), sizeof(others) - strlen(others),
				 " --remove %s", m->name);
	return ash_error_make(
		ASH_E_IN_USE,
		"no other server can take over MDM \"%s\"; add a server first, or move that MDM "
		"(`ashlar mdm replace --help`)%s%s%s",
		x->old_mdm->name,
		keeper ? ". To continue with one MDM, which must not fail, run `ashlar mdm switch "
			 "--to 1"
		       : "",
		others, keeper ? "`" : "");
}

/* The count of members stays odd, and falls only from five to three. */
static struct ash_error plan_mdm_departure(struct exchange *x, const struct census *census)
{
	size_t members = x->st->table[PB__KIND__KIND_MDM].count;

	if (!x->old_mdm)
		return ash_error_ok();
	x->new = find_successor(x, census);
	if (x->new)
		return plan_mdm(x);
	if (members == 5 && plan_partner_of(x))
		plan_mdm_pair_removal(x, plan_partner_of(x));
	else if (members % 2 == 0)
		OLD_STEP(x, REPLACE_MDM, x->old_mdm->id, "remove MDM \"%s\"", x->old_mdm->name);
	else
		return refuse_without_successor(x);
	return ash_error_ok();
}

/* ---------------------------------------------------------------- its other daemons */

static struct ash_error check_targets(const struct exchange *x)
{
	Pb__Hold *hold = server_hold_for(x->old);
	struct ash_error err;
	bool wait = false;

	hold->n_sdss = hold->n_mdms = 0;
	err = hold->n_target_nodes ? server_check_stop(x->svc, hold, 0, &wait) : ash_error_ok();
	ash_pb_free(hold);
	return err;
}

static void plan_sds_removals(const struct exchange *x)
{
	SERVER_EACH(x->old, SDS, d) {
		if (!daemon_is_member(d))
			continue;
		plan_sds_removal(x, mdm_sds(x->st, d->id))->force = x->c->force;
		MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			if (dev->sds == d->id)
				plan_claim(x->c->plan, dev->id);
	}
}

/* @running: of those that are up. An administrator may be using its gateway, so that goes last. */
static void plan_revocations(const struct exchange *x, bool running)
{
	for (size_t i = 0; i < x->old->n_daemons; i++) {
		const Pb__Daemon *d = x->old->daemons[i];

		if (d->kind > MDM_DAEMON(TARGET) && d->up == running)
			plan_revocation(x, d);
	}
	plan_agent_removal(x, running);
}

static struct ash_error plan_members(struct exchange *x, const struct census *census)
{
	struct ash_error err = plan_find_mdm(x);

	if (!ash_failed(&err))
		err = check_targets(x);
	if (ash_failed(&err))
		return err;
	/* First, since it is refused if the data does not fit. */
	plan_sds_removals(x);
	SERVER_EACH(x->old, TARGET, d)
		plan_target_node_removal(x, d);
	/* The MDM's removal starts a CA rotation, which would wait for absent holders. */
	plan_revocations(x, false);
	plan_role_revocations(x);
	err = plan_mdm_departure(x, census);
	SERVER_EACH(x->old, SDS, d)
		if (daemon_is_member(d))
			OLD_STEP(x, AWAIT_REMOVAL, d->id, "move the replicas off SDS \"%s\"",
				 d->name);
	plan_revocations(x, true);
	return err;
}

/* A server that is pending, or whose daemons have been removed one by one. */
static struct ash_error plan_agent_alone(const struct exchange *x, const char *name,
					 struct ash_error unknown)
{
	const Pb__Agent *agent = *name ? mdm_agent_named(x->st, name) : NULL;

	if (!agent)
		return unknown;
	if (agent->client)
		return ash_error_make(ASH_E_INVALID,
				      "\"%s\" is a client; to revoke its agent, run `ashlar server "
				      "forget %s`",
				      name, name);
	mdm_set_string(&x->c->plan->subject_name, name);
	mdm_set_string(&plan_step(x->c->plan, ASH_STEP(FORGET_AGENT), 0,
				  "revoke the agent of server \"%s\"", name)
				->agent,
		       name);
	return ash_error_ok();
}

struct ash_error operation_plan_removal(struct mdm_service *svc, Pb__CmdOperation *c)
{
	Pb__Operation *op = plan_begin(c, ASH_PROCEDURE(SERVER_REMOVAL));
	census_auto struct census census = census_take(svc);
	struct exchange x = {.svc = svc, .st = svc->st, .c = c};
	struct ash_error err = census_find(&census, c->old_server, c->old_name, &x.old);

	if (c->mdm)
		return ash_error_invalid("mdm", "a removal chooses the new MDM itself");
	if (ash_failed(&err))
		return plan_agent_alone(&x, c->old_name, err);
	op->subject = x.old->id;
	mdm_set_string(&op->subject_name, x.old->name);
	err = mdm_check_no_overlap(x.st, op);
	if (ash_failed(&err))
		return err;
	if (x.old->cloned)
		return ash_error_make(ASH_E_STATE,
				      "several machines have the /etc/machine-id of server \"%s\"; "
				      "give each its own, and restart their daemons",
				      x.old->name);
	err = plan_members(&x, &census);
	if (ash_failed(&err) || op->n_steps)
		return err;
	return ash_error_make(ASH_E_STATE, "server \"%s\" has no daemon in the cluster",
			      x.old->name);
}
