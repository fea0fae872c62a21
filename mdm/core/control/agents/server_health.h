/* SPDX-License-Identifier: MIT */
/* What the reports of agents and gateways say about disks, daemons and the servers themselves. */
#ifndef ASHLAR_MDM_CORE_CONTROL_SERVER_HEALTH_H
#define ASHLAR_MDM_CORE_CONTROL_SERVER_HEALTH_H

#include "mdm/core/control/agents/agents.h"
#include "mdm/core/control/hooks.h"

/* True if it proposed to record the condition of a device's disk. PROPOSER_AGENTS must be ready. */
bool server_health_record(struct mdm_service *svc);
/* Warns of disks, of little space for the daemons' state, and of mixed releases. */
void server_health_warn(struct mdm_service *svc, Pb__QueryReply *q);
/* Fails with a daemon's own reason for not running, or if its new MDM cannot be reached. */
struct ash_error server_health_check_services(struct mdm_service *svc, const Pb__Agent *agent);
/* Fails, blaming a firewall, if the agent says that the MDM runs which is silent at @port. */
struct ash_error server_health_blame_port(struct mdm_service *svc, const Pb__Agent *agent,
					  unsigned port);

#endif
