/* SPDX-License-Identifier: MIT */
/* Requests of and about target nodes. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_TARGETS_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_TARGETS_H

#include "mdm/core/control/targets/targets.h"
#include "mdm/core/request/hooks.h"
#include "mdm/core/request/request.h"

void svc_target_heartbeat(struct mdm_session *s, uint64_t id, const Pb__TargetHeartbeat *r);
/* What the nodes are sent. Valid until the state changes. */
const Pb__Targets *svc_targets_view(struct mdm_service *svc);
bool svc_has_target_user(Pb__Initiator *const *initiators, size_t count);

/* admin_targets.c */
struct ash_error admin_publish_resolve(struct mdm_service *svc, const Pb__Admin *r,
				       Pb__Command *cmd);
/* These refuse what would shut out a node which is up but too old for it. */
struct ash_error admin_publish_check(const struct svc_call *call, bool *ret_wait);
struct ash_error admin_host_group_check(const struct svc_call *call, bool *ret_wait);
/* Refuses to clear reservations that the owner does not report. */
struct ash_error admin_publication_check(const struct svc_call *call, bool *ret_wait);
/* Answers a command on nodes or publications once the nodes have followed it. */
void admin_target_applied(struct svc_call *call);

/* admin_floating.c */
void admin_floating_applied(struct svc_call *call);

#endif
