/* SPDX-License-Identifier: MIT */
/*
 * What the leader knows of server agents, and the orders that wait for them. None of it is
 * replicated: a new leader asks for the inventories again, and every order may be repeated.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_AGENTS_H
#define ASHLAR_MDM_CORE_CONTROL_AGENTS_H

#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/agents/agents.h"

/* After this timeout, the previous inventory of an agent is used. */
#define AGENT_INSPECT_MS 8000

#define AGENT_VERB(name) PB__AGENT_VERB__VERB_##name
#define AGENT_POLL_MS 5000 /* the leader holds a poll for so long */

/**
 * struct role_setup - this leader's attempts to set up one optional daemon.
 * @assigned_unix_ms: identifies the assignment that the other fields are about.
 * @order: in flight, or 0. @obeyed: the last one succeeded.
 */
struct role_setup {
	uint64_t assigned_unix_ms, order, retry_ns;
	unsigned attempts;
	bool obeyed;
	char problem[ASH_ERROR_TEXT];
};

/**
 * struct agent_link - one agent, by its key.
 * @orders: oldest first. The agent works on the first one that has no result.
 * @judged: the devices' records agree with the health of the disks in @inventory.
 * @has_package: this leader has uploaded one without a failure, and it is not installed yet.
 * @setup: the order that enables a daemon, or 0. @retry_ns: when the next one may be given.
 * @stopped_ns: by role, when an inventory first showed that service as stopped; or 0.
 * @problem: why an assigned daemon has not joined yet.
 * @backup: from its last poll; NULL if it keeps no MDM backup.
 * @offered_id, @offered_ns: the backup that it was last offered, and when.
 * @prompted_ns: a poll that is older is answered at once, so that the agent sends another.
 */
struct agent_link {
	struct ash_list node, orders;
	uint8_t key[ASH_KEY_BYTES];
	uint64_t heard_ns, inventory_ns, stopped_ns[ASH_AGENT_ROLES];
	char version[32];
	Pb__Inventory *inventory;
	bool judged, has_package;
	uint64_t setup, retry_ns;
	struct role_setup roles[ASH_AGENT_ROLES];
	Pb__MdmBackupHeld *backup;
	uint64_t offered_id, offered_ns, prompted_ns;
	char problem[ASH_ERROR_TEXT];
};

/**
 * struct svc_agents
 * @since_ns: when this leader began to listen.
 * @session: of the leader itself, for request/agents/svc_agent_quorum.c; owned. NULL until needed.
 * @switching: a change of the quorum is in flight.
 */
struct svc_agents {
	struct ash_list links;
	uint64_t exclusions; /* their number when the disks were judged */
	uint64_t since_ns, last_order, setup_ns, quorum_ns;
	struct mdm_session *session;
	bool switching;
};

CONTROLLER_STATE(agents, svc_agents)

/* ---------------------------------------------------------------- agents.c */

/* Created when needed. It lives until its server is removed or the leadership ends. */
struct agent_link *agent_link(struct mdm_service *svc, const Pb__Agent *agent);
/* NULL until the agent has reported to this leader. */
const Pb__Inventory *agent_inventory(struct mdm_service *svc, const Pb__Agent *agent);
/* It has polled recently, or is working on an order. */
bool agent_is_connected(struct mdm_service *svc, const Pb__Agent *agent);
/* It has been silent for longer than any inspection takes. */
bool agent_is_down(struct mdm_service *svc, const Pb__Agent *agent);

/* The cluster notices the loss of the other daemons by itself. */
static inline bool agent_service_has_stopped(const Pb__AgentService *s)
{
	return s->enabled && !s->running &&
	       (s->role == ASH_AGENT_ROLE(GATEWAY) || s->role == ASH_AGENT_ROLE(SDR) ||
		s->role == ASH_AGENT_ROLE(SNMP));
}

/* An id for agent_order(), which other leaders are unlikely to use. */
uint64_t agent_order_id(struct mdm_service *svc);
/* Queues a copy of @order, whose id is set. Its result is an error if the agent stays silent. */
struct ash_error agent_order(struct mdm_service *svc, const Pb__Agent *agent,
			     const Pb__AgentOrder *order);
/* NULL until it has ended. Then the caller gets the result, once, and frees it. */
Pb__AgentResult *agent_order_take(struct mdm_service *svc, const Pb__Agent *agent, uint64_t id);
/* Whether any agent has yet to finish an order with @id. */
bool agent_order_is_open(struct mdm_service *svc, uint64_t id);
/* Drops the orders with @id, and their results. An agent may still carry one out. */
void agent_order_cancel(struct mdm_service *svc, uint64_t id);

/* Takes what an active agent has sent with a poll. */
void agent_heard(struct mdm_service *svc, const Pb__Agent *agent, const Pb__AgentRequest *poll);
/* The order to send to it now, or NULL; borrowed. */
Pb__AgentOrder *agent_next_order(struct mdm_service *svc, const Pb__Agent *agent);
/* Expires orders, and drops the links of removed servers. */
void agents_sweep(struct mdm_service *svc, uint64_t now);

/* ---------------------------------------------------------------- ctl_agents.c */

/* Brings the assigned daemons into the cluster, and assigns gateways. */
void ctl_agents(struct mdm_service *svc, uint64_t now);
/* Proposes a pending daemon under the server's name. PROPOSER_AGENTS must be ready. */
void agent_assign(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role,
		  bool tie_breaker);
/* Proposes to replace the record of that daemon. */
void agent_propose_daemon(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentDaemon *d);
/* Proposes to drop a pending daemon. */
void agent_withdraw(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role);
/* Fails if its SDS has moved to another address, where a new daemon would listen too. */
struct ash_error agent_check_address(const struct mdm_state *st, const Pb__Agent *agent);
/* The server has that program installed, and has no daemon of @role and no clash of names. */
bool agent_can_take(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role);

/* ---------------------------------------------------------------- ctl_host_roles.c */

/* Advances the pending optional daemons. True if it proposed a change. */
bool host_roles_set_up(struct mdm_service *svc, const Pb__Agent *agent, uint64_t now);
/* Why one of them has failed, or NULL; borrowed. */
char *host_roles_problem(struct mdm_service *svc, const Pb__Agent *agent, uint32_t *ret_roles);
/* Forgets its failures, so that the next attempt starts at once. */
void host_role_retry(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role);
/* Fails if the host is known to lack a program that @host_role needs. */
struct ash_error host_role_check_installed(struct mdm_service *svc, const Pb__Agent *agent,
					   Pb__HostRole host_role);

/* ---------------------------------------------------------------- agent_reports.c */

/* The caller frees it. */
Pb__AgentStatus *agent_status(struct mdm_service *svc, const Pb__Agent *agent);
/* For the status: warnings, and of each accepted server the name and the health of its disks. */
void agents_health(struct mdm_service *svc, Pb__QueryReply *q);

#endif
