// SPDX-License-Identifier: MIT
/*
 * An assigned daemon is enabled by its agent, enrols, and is then added to the cluster. Each step
 * follows from the replicated state, so a new leader continues where the last one stopped.
 */
#include <stdio.h>

#include "mdm/core/control/agents/agents.h"
#include "mdm/core/control/agents/server_health.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/state/security/security.h"

#define LOOK_MS 250
#define RETRY_MS 10000 /* also the time that an enabled daemon has to enrol with its token */
#define PENDING_MAX_MS (7 * 86400000ull)

void agent_propose_daemon(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentDaemon *d)
{
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	c.op = MDM_AGENT_CHANGE(DAEMON);
	c.key = agent->key;
	c.daemon = d;
	cmd.c_case = PB__COMMAND__C_AGENT;
	cmd.agent = &c;
	proposer_submit(svc, PROPOSER_AGENTS, &cmd, NULL, NULL);
}

void agent_assign(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role,
		  bool tie_breaker)
{
	Pb__AgentDaemon d = PB__AGENT_DAEMON__INIT;

	d.role = role;
	d.name = agent->name;
	d.tie_breaker = tie_breaker;
	d.pending = true;
	agent_propose_daemon(svc, agent, &d);
}

static void start_afresh(struct mdm_service *svc, struct agent_link *link)
{
	agent_order_cancel(svc, link->setup);
	link->setup = link->retry_ns = 0;
	*link->problem = '\0';
}

void agent_withdraw(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role)
{
	Pb__AgentDaemon d = PB__AGENT_DAEMON__INIT;

	d.role = role;
	d.name = agent->name;
	start_afresh(svc, agent_link(svc, agent));
	agent_propose_daemon(svc, agent, &d);
}

struct ash_error agent_check_address(const struct mdm_state *st, const Pb__Agent *agent)
{
	const Pb__Sds *sds =
		agent->adopted ? NULL : mdm_agent_object(st, agent, ASH_AGENT_ROLE(SDS));
	char address[ASH_ADDRESS_TEXT], host[ASH_ADDRESS_TEXT];
	uint8_t ip[16];

	if (!sds || !sds->n_endpoints || !census_parse_ip(agent->address, ip) ||
	    !memcmp(ip, sds->endpoints[0]->ip.data, sizeof(ip)))
		return ash_error_ok();
	census_host_of(ash_address_text(sds->endpoints[0]->ip.data, 0, address), host);
	return ash_error_make(
		ASH_E_STATE,
		"it joined with the address %s, but its SDS is at %s; on that server, "
		"run `ashlar join TOKEN --address %s`, and accept it again",
		agent->address, host, host);
}

bool agent_can_take(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role)
{
	const Pb__AgentService *service;
	bool vacant;

	if (agent->adopted || agent->client || ash_agent_daemon(agent, role))
		return false;
	service = ash_agent_service(agent_inventory(svc, agent), role);
	vacant = role == ASH_AGENT_ROLE(MDM) && agent->mdm_vacant;
	return service && (vacant || (!service->enabled && !service->running)) &&
	       mdm_agent_is_active(svc->st, agent) && agent_is_connected(svc, agent) &&
	       mdm_daemon_name_is_free(svc->st, role, agent->name) &&
	       !agent_check_address(svc->st, agent).code;
}

static void enable(struct mdm_service *svc, const Pb__Agent *agent, const Pb__AgentDaemon *d,
		   uint64_t now)
{
	struct agent_link *link = agent_link(svc, agent);
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;

	if (link->setup || now < link->retry_ns || !agent_is_connected(svc, agent))
		return;
	order.id = agent_order_id(svc);
	order.verb = AGENT_VERB(ENABLE);
	order.role = d->role;
	order.tie_breaker = d->tie_breaker;
	if (link->retry_ns && !*link->problem)
		snprintf(link->problem, sizeof(link->problem),
			 "ashlar-%s has not enrolled; see its log", ash_agent_role_name(d->role));
	if (!agent_order(svc, agent, &order).code)
		link->setup = order.id;
}

static void collect_result(struct mdm_service *svc, const Pb__Agent *agent, uint64_t now)
{
	struct agent_link *link = agent_link(svc, agent);
	Pb__AgentResult *result = link->setup ? agent_order_take(svc, agent, link->setup) : NULL;

	if (!result)
		return;
	link->setup = 0;
	link->retry_ns = now + RETRY_MS * SVC_MS;
	if (result->code)
		snprintf(link->problem, sizeof(link->problem), "%s", result->message);
	ash_pb_free(result);
}

static bool add_sds(struct mdm_service *svc, const Pb__Agent *agent, const Pb__Credential *holder)
{
	Pb__CmdSdsAdd c = PB__CMD_SDS_ADD__INIT;
	char address[MDM_AGENT_ADDRESS_TEXT];
	Pb__Command cmd = PB__COMMAND__INIT;
	struct ash_error err;

	c.name = agent->name;
	c.domain = agent->domain;
	c.fault_set = agent->fault_set;
	c.control_address = mdm_agent_address(agent, MDM_AGENT_SDS_PORT, address);
	c.uuid = holder->uuid;
	cmd.c_case = PB__COMMAND__C_SDS_ADD;
	cmd.sds_add = &c;
	err = mdm_check(svc->st, &cmd);
	if (ash_failed(&err))
		memcpy(agent_link(svc, agent)->problem, err.message, sizeof(err.message));
	else
		proposer_submit(svc, PROPOSER_AGENTS, &cmd, NULL, NULL);
	return !ash_failed(&err);
}

/* A gateway can enrol and then fail to listen. An MDM is listed before Raft reaches it. */
static bool is_ready(struct mdm_service *svc, const Pb__Agent *agent, const Pb__AgentDaemon *d)
{
	const Pb__AgentService *s = ash_agent_service(agent_inventory(svc, agent), d->role);
	const void *member = mdm_agent_object(svc->st, agent, d->role);

	if (d->role == ASH_AGENT_ROLE(GATEWAY))
		return s && s->running;
	if (d->role != ASH_AGENT_ROLE(MDM) || !member)
		return true;
	*agent_link(svc, agent)->problem = '\0';
	return census_mdm_is_up(svc, member);
}

/* True if it proposed a change. MDMs are added by request/agents/svc_agent_quorum.c. */
static bool advance(struct mdm_service *svc, const Pb__Agent *agent, const Pb__AgentDaemon *d,
		    uint64_t now)
{
	const Pb__Credential *holder = d->key.len
					       ? mdm_valid_credential(svc->st, &d->key)
					       : mdm_daemon_enrolled_as(svc->st, d->role, d->name);
	Pb__AgentDaemon next = *d;

	if (!d->key.len && !holder) {
		enable(svc, agent, d, now);
		return false;
	}
	if (holder && !is_ready(svc, agent, d))
		return false;
	if (!d->key.len)
		next.key = holder->key;
	else if (!holder || d->role == ASH_AGENT_ROLE(GATEWAY) ||
		 mdm_credential_object(svc->st, holder))
		next.pending = false; /* a daemon that was revoked is not set up again */
	else
		return d->role == ASH_AGENT_ROLE(SDS) && add_sds(svc, agent, holder);
	start_afresh(svc, agent_link(svc, agent));
	agent_propose_daemon(svc, agent, &next);
	return true;
}

static bool set_up(struct mdm_service *svc, const Pb__Agent *agent, uint64_t now)
{
	const Pb__MdmMember *member;

	for (size_t i = 0; i < agent->n_daemons; i++) {
		if (!agent->daemons[i]->pending ||
		    ash_agent_role_is_optional(agent->daemons[i]->role))
			continue;
		collect_result(svc, agent, now);
		return mdm_agent_is_active(svc->st, agent) &&
		       advance(svc, agent, agent->daemons[i], now);
	}
	if (ash_agent_daemon(agent, ASH_AGENT_ROLE(GATEWAY)))
		return false;
	member = mdm_agent_object(svc->st, agent, ASH_AGENT_ROLE(MDM));
	if (!member || member->role != PB__MDM_ROLE__MDM_MANAGER ||
	    !agent_can_take(svc, agent, ASH_AGENT_ROLE(GATEWAY)))
		return false;
	agent_assign(svc, agent, ASH_AGENT_ROLE(GATEWAY), false);
	return true;
}

/* True if it proposed to forget a server that nobody has accepted. A `--no-mdm` never expires. */
static bool expire(struct mdm_service *svc, const Pb__Agent *agent)
{
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	if (agent->accepted || !agent->key.len || !(agent->mdm_eligible || agent->adopted) ||
	    svc_unix_ms(svc) < agent->joined_unix_ms + PENDING_MAX_MS)
		return false;
	c.op = MDM_AGENT_CHANGE(REMOVE);
	c.name = agent->name;
	cmd.c_case = PB__COMMAND__C_AGENT;
	cmd.agent = &c;
	proposer_submit(svc, PROPOSER_AGENTS, &cmd, NULL, NULL);
	return true;
}

void ctl_agents(struct mdm_service *svc, uint64_t now)
{
	if (!mdm_agents(svc->st)->n_agents || now < agents_of(svc)->setup_ns)
		return;
	agents_of(svc)->setup_ns = now + LOOK_MS * SVC_MS;
	agents_sweep(svc, now);
	if (!proposer_is_ready(svc, PROPOSER_AGENTS, now))
		return;
	MDM_EACH_AGENT(svc->st, agent) {
		if (expire(svc, agent) || set_up(svc, agent, now) ||
		    host_roles_set_up(svc, agent, now)) {
			agents_of(svc)->setup_ns = now;
			return;
		}
	}
	if (server_health_record(svc))
		agents_of(svc)->setup_ns = now;
}
