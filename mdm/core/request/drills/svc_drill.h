/* SPDX-License-Identifier: MIT */
/* Requests about drills: the members of the command's descriptor, and polls and reports. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_DRILL_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_DRILL_H

#include "mdm/core/request/admin.h"
#include "mdm/core/request/hooks.h"

unsigned admin_drill_rights(const Pb__Command *cmd);
struct ash_error admin_drill_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd);
void admin_drill_prepare(struct svc_call *call);
struct ash_error admin_drill_check(const struct svc_call *call, bool *ret_wait);

void svc_fault_poll(struct mdm_session *s, uint64_t id, const Pb__FaultPoll *r);
void svc_client_io(struct mdm_session *s, uint64_t id, const Pb__ClientIo *r);

#endif
