/* SPDX-License-Identifier: MIT */
/* Kernel clients that wait for their agent. They report it through the SDSs. */
#ifndef ASHLAR_MDM_CORE_CONTROL_AGENTLESS_H
#define ASHLAR_MDM_CORE_CONTROL_AGENTLESS_H

#include "mdm/core/leader/leader.h"

/* Takes a heartbeat's report, which may be NULL, and raises an event for each new client in it. */
void agentless_heartbeat(struct mdm_service *svc, const Pb__DataAuthReport *report);

#endif
