/* SPDX-License-Identifier: MIT */
/* Requests of and about target nodes. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_TARGETS_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_TARGETS_H

#include "mdm/core/control/targets.h"
#include "mdm/core/request/request.h"

void svc_target_heartbeat(struct mdm_session *s, uint64_t id, const Pb__TargetHeartbeat *r);
/* The nodes and publications for a query, without secrets. The caller frees it. */
Pb__Targets *svc_targets_list(struct mdm_service *svc);
/* ASH_E_STALE, which clients retry, while a former owner of a published volume is not fenced. */
struct ash_error svc_target_check_open(const struct mdm_state *st, uint64_t volume);

/* Refuses options that would shut out a node which is up but too old for them. */
struct ash_error admin_publish_check(const struct svc_call *call, bool *ret_wait);
/* Answers a command on nodes or publications once the nodes have followed it. */
void admin_target_applied(struct svc_call *call);

#endif
