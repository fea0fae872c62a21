// SPDX-License-Identifier: MIT
/*
 * Sets up the optional daemons. Each advances by itself, so one that fails holds up neither the
 * others nor the growth of the quorum.
 */
#include <sys/param.h>

#include "mdm/core/control/agents/agents.h"
#include "mdm/core/state/targets/targets.h"

#define ROLE ASH_AGENT_ROLE
#define RETRY_MS 15000ull
#define DOUBLINGS_MAX 5U /* an attempt may compile the kernel module */

static struct role_setup *setup_of(struct mdm_service *svc, const Pb__Agent *agent,
				   const Pb__AgentDaemon *d)
{
	struct role_setup *s = &agent_link(svc, agent)->roles[d->role];

	if (s->assigned_unix_ms != d->assigned_unix_ms) {
		if (s->order)
			agent_order_cancel(svc, s->order);
		*s = (struct role_setup){.assigned_unix_ms = d->assigned_unix_ms};
	}
	return s;
}

static void note_problem(struct role_setup *s, const Pb__AgentDaemon *d, const char *why)
{
	snprintf(s->problem, sizeof(s->problem), "cannot set up ashlar-%.16s: %.400s",
		 ash_agent_role_name(d->role), why);
}

static void collect_result(struct mdm_service *svc, const Pb__Agent *agent,
			   const Pb__AgentDaemon *d, struct role_setup *s)
{
	Pb__AgentResult *result = s->order ? agent_order_take(svc, agent, s->order) : NULL;

	if (!result)
		return;
	s->order = 0;
	s->obeyed = !result->code;
	s->retry_ns = svc_now(svc) + (RETRY_MS << MIN(s->attempts, DOUBLINGS_MAX)) * SVC_MS;
	s->attempts++;
	if (result->code)
		note_problem(s, d, result->message);
	ash_pb_free(result);
}

static void order_setup(struct mdm_service *svc, const Pb__Agent *agent, const Pb__AgentDaemon *d,
			struct role_setup *s)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;

	order.id = agent_order_id(svc);
	order.verb = mdm_daemon_has_enrolled(svc->st, d) ? AGENT_VERB(INSPECT) : AGENT_VERB(ENABLE);
	order.role = d->role;
	order.guid = d->guid;
	order.listen = d->listen;
	if (s->attempts > 1 && !*s->problem)
		note_problem(s, d, "it has not enrolled, or is not running; see its log");
	if (!agent_order(svc, agent, &order).code)
		s->order = order.id;
}

static bool add_target_node(struct mdm_service *svc, const Pb__Sdc *sdc, const Pb__AgentDaemon *d,
			    struct role_setup *s)
{
	Pb__CmdTargetNode c = PB__CMD_TARGET_NODE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct ash_error err;

	c.op = PB__TARGET_NODE_OP__NODE_ADD;
	c.sdc = sdc->id;
	cmd.c_case = PB__COMMAND__C_TARGET_NODE;
	cmd.target_node = &c;
	err = mdm_check(svc->st, &cmd);
	if (ash_failed(&err))
		note_problem(s, d, err.message);
	else
		proposer_submit(svc, PROPOSER_AGENTS, &cmd, NULL, NULL);
	return !ash_failed(&err);
}

/* A daemon that is set up again may keep its credentials, so then the order's result decides. */
static bool advance(struct mdm_service *svc, const Pb__Agent *agent, const Pb__AgentDaemon *d,
		    uint64_t now)
{
	const Pb__AgentService *service = ash_agent_service(agent_inventory(svc, agent), d->role);
	const Pb__Sdc *sdc = d->guid.len ? mdm_find_sdc_guid(svc->st, &d->guid) : NULL;
	const Pb__Credential *holder = mdm_daemon_credential(svc->st, d);
	struct role_setup *s = setup_of(svc, agent, d);
	Pb__AgentDaemon next = *d;
	bool ready;

	collect_result(svc, agent, d, s);
	ready = holder && !holder->revoked && service && service->running &&
		(s->obeyed || mdm_daemon_has_enrolled(svc->st, d));
	if (ready && sdc && d->role == ROLE(SDT) && !mdm_target_node(svc->st, sdc->id))
		return add_target_node(svc, sdc, d, s);
	if (ready || (d->guid.len && !sdc)) {
		next.pending = false;
		next.key = ready ? holder->key : (ProtobufCBinaryData){0};
		agent_propose_daemon(svc, agent, &next);
		return true;
	}
	if (!s->order && now >= s->retry_ns && agent_is_connected(svc, agent))
		order_setup(svc, agent, d, s);
	return false;
}

static bool is_being_set_up(const Pb__AgentDaemon *d)
{
	return d->pending && ash_agent_role_is_optional(d->role);
}

bool host_roles_set_up(struct mdm_service *svc, const Pb__Agent *agent, uint64_t now)
{
	for (size_t i = 0; i < agent->n_daemons; i++)
		if (is_being_set_up(agent->daemons[i]) &&
		    advance(svc, agent, agent->daemons[i], now))
			return true;
	return false;
}

char *host_roles_problem(struct mdm_service *svc, const Pb__Agent *agent, uint32_t *ret_roles)
{
	for (size_t i = 0; i < agent->n_daemons; i++) {
		const Pb__AgentDaemon *d = agent->daemons[i];
		struct role_setup *s = is_being_set_up(d) ? setup_of(svc, agent, d) : NULL;

		if (!s || !*s->problem)
			continue;
		*ret_roles = 1U << d->role;
		return s->problem;
	}
	return NULL;
}

void host_role_retry(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role)
{
	struct role_setup *s = &agent_link(svc, agent)->roles[role];

	s->retry_ns = s->attempts = 0;
	*s->problem = '\0';
}

struct ash_error host_role_check_installed(struct mdm_service *svc, const Pb__Agent *agent,
					   Pb__HostRole host_role)
{
	const Pb__Inventory *inventory = agent_inventory(svc, agent);
	const Pb__AgentService *own = ash_agent_service(inventory, ROLE(AGENT));

	if (!own || agent->client)
		return ash_error_ok();
	if (strverscmp(agent_link(svc, agent)->version, "0.6.0") < 0)
		return ash_error_make(
			ASH_E_STATE,
			"the agent of server \"%s\" is too old for that; see `ashlar upgrade start --help`",
			agent->name);
	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++)
		if (ash_host_role_includes(host_role, role) && !ash_agent_service(inventory, role))
			return ash_error_make(
				ASH_E_STATE,
				"ashlar-%s is not installed on server \"%s\"; its agent notices a new package within a minute",
				ash_agent_role_name(role), agent->name);
	return ash_error_ok();
}
