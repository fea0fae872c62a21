/* SPDX-License-Identifier: MIT */
/* Look-ups in the replicated records of server agents. Results are borrowed; NULL means none. */
#ifndef ASHLAR_MDM_CORE_STATE_AGENTS_H
#define ASHLAR_MDM_CORE_STATE_AGENTS_H

#include "common/map/agents/agent_roles.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/state.h"

#define MDM_AGENT_CHANGE(op) PB__AGENT_CHANGE__CHANGE_##op
#define MDM_AGENT_ADDRESS_TEXT 64
#define MDM_AGENT_CLIENT_PORT 6611 /* of the MDMs that agents start */
#define MDM_AGENT_RAFT_PORT 9011
#define MDM_AGENT_SDS_PORT 7072

#define MDM_EACH_AGENT(st, agent)                                                                  \
	for (Pb__Agent * (agent), **agent##_at = mdm_agents(st)->agents;                           \
	     agent##_at && agent##_at < mdm_agents(st)->agents + mdm_agents(st)->n_agents &&       \
	     ((agent) = *agent##_at);                                                              \
	     agent##_at++)

/* Never NULL. One record may have no key; it keeps the exclusions of forgotten servers. */
const Pb__Agents *mdm_agents(const struct mdm_state *st);
Pb__Agent *mdm_agent_by_key(const struct mdm_state *st, const uint8_t key[ASH_KEY_BYTES]);
/* The accepted server that runs the daemon of that role and present name. */
Pb__Agent *mdm_agent_of_daemon(const struct mdm_state *st, Pb__AgentRole role, const char *name);

/* The credential of @key, unless that is revoked. */
const Pb__Credential *mdm_valid_credential(const struct mdm_state *st,
					   const ProtobufCBinaryData *key);
/* It is accepted, and not revoked. @agent may be NULL. */
bool mdm_agent_is_active(const struct mdm_state *st, const Pb__Agent *agent);
/* Its pb.Sds or pb.MdmMember. */
const void *mdm_agent_object(const struct mdm_state *st, const Pb__Agent *agent,
			     Pb__AgentRole role);
/* The newest credential of an optional daemon, even if it is revoked. */
Pb__Credential *mdm_daemon_credential(const struct mdm_state *st, const Pb__AgentDaemon *d);
/* A pending optional daemon has enrolled since it was assigned. */
bool mdm_daemon_has_enrolled(const struct mdm_state *st, const Pb__AgentDaemon *d);
/* A pending daemon has this identity, so its agent can create tokens. */
bool mdm_agent_awaits(const struct mdm_state *st, unsigned kind, const char *name);
/* The valid credential of that name, except the former one of an SDS that is being reinstalled. */
const Pb__Credential *mdm_daemon_enrolled_as(const struct mdm_state *st, Pb__AgentRole role,
					     const char *name);
/* Whether a daemon of @role could enrol as @name without displacing another. */
bool mdm_daemon_name_is_free(const struct mdm_state *st, Pb__AgentRole role, const char *name);
/* On any server, also a forgotten one: it may join again, and disks may move. */
bool mdm_serial_is_excluded(const struct mdm_state *st, const char *serial);
/* By its serial number or its slot. */
bool mdm_disk_is_excluded(const struct mdm_state *st, const Pb__Agent *agent, const Pb__Disk *disk);
bool mdm_agent_excludes(const Pb__Agent *agent, const Pb__Disk *disk);
/* "IP:PORT" or "[IP]:PORT". Returns @text. */
char *mdm_agent_address(const Pb__Agent *agent, unsigned port, char text[MDM_AGENT_ADDRESS_TEXT]);

#endif
