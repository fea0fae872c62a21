/* SPDX-License-Identifier: MIT */
/* The AgentX subagent. net-snmp has global state, so there is one, used from one thread. */
#ifndef ASHLAR_GATEWAY_SNMP_AGENT_H
#define ASHLAR_GATEWAY_SNMP_AGENT_H

#include "common/base/err.h"
#include "gateway/snmp/watch.h"

/* Connects to the master at @address, now or later. @root is a numeric OID. Call before any
 * thread starts. */
struct ash_error snmp_agent_start(const char *address, const char *root);
/* Answers requests and sends traps for a fraction of a second. */
void snmp_agent_turn(struct snmp_watch *watch);
void snmp_agent_stop(void);

#endif
