/* SPDX-License-Identifier: MIT */
/* Requests of and about target nodes. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_TARGETS_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_TARGETS_H

#include "mdm/core/control/targets/targets.h"
#include "mdm/core/request/request.h"

void svc_target_heartbeat(struct mdm_session *s, uint64_t id, const Pb__TargetHeartbeat *r);
/* What the nodes are sent. Valid until the state changes. */
const Pb__Targets *svc_targets_view(struct mdm_service *svc);
/* For a query: without secrets, and with the registrations of @volume. The caller frees it. */
Pb__Targets *svc_targets_list(struct mdm_service *svc, uint64_t volume);
bool svc_has_target_user(Pb__Initiator *const *initiators, size_t count);
/* ASH_E_STALE, which clients retry, while a former owner of a published volume is not fenced. */
struct ash_error svc_target_check_open(const struct mdm_state *st, uint64_t volume);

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
