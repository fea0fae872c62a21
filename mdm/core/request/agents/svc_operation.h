/* SPDX-License-Identifier: MIT */
/* Servers and operations: administrators' requests, and the leader that runs the steps. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_OPERATION_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_OPERATION_H

#include "mdm/core/request/admin.h"
#include "mdm/core/request/hooks.h"

/* These are members of struct mdm_command. */

/* admin_operation.c */
unsigned admin_operation_rights(const Pb__Command *cmd);
struct ash_error admin_operation_resolve(struct mdm_service *svc, const Pb__Admin *r,
					 Pb__Command *cmd);
struct ash_error admin_operation_check(const struct svc_call *call, bool *ret_wait);
void admin_operation_prepare(struct svc_call *call);
void admin_operation_applied(struct svc_call *call);

/* admin_server.c */
unsigned admin_server_rights(const Pb__Command *cmd);
struct ash_error admin_server_resolve(struct mdm_service *svc, const Pb__Admin *r,
				      Pb__Command *cmd);
void admin_server_prepare(struct svc_call *call);
struct ash_error admin_server_check(const struct svc_call *call, bool *ret_wait);
void admin_server_applied(struct svc_call *call);

#endif
