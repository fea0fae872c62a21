/* SPDX-License-Identifier: MIT */
/* Requests of and about server agents. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_AGENT_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_AGENT_H

#include "mdm/core/control/agents/agents.h"
#include "mdm/core/request/hooks.h"
#include "mdm/core/request/request.h"

/* svc_agent.c */
void svc_agent(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r);
/* For the descriptor of pb.CmdAgent. */
unsigned admin_agent_rights(const Pb__Command *cmd);
struct ash_error admin_agent_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd);

/* svc_agent_relay.c */
void svc_agent_relay(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r);

#endif
