/* SPDX-License-Identifier: MIT */
/* What the MDM tells a tenant. Each function leaves the operator's replies unchanged. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_TENANT_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_TENANT_H

#include "mdm/core/request/request.h"

/* Answers the current request of @s with the part of @q that its principal may see. */
void svc_reply_query(struct mdm_session *s, uint64_t id, Pb__QueryReply *q);
/* Adds the usage of @tenant, or with 0 of every tenant. */
void svc_tenants_report(const struct mdm_state *st, uint64_t tenant, Pb__QueryReply *q);

/* These replace a text that quotes a hidden object or the capacity of a pool. */
struct ash_error svc_tenant_error(const struct svc_call *call, const struct ash_error *err);
const char *svc_tenant_note(const struct svc_call *call, const char *note);

struct ash_error admin_tenant_resolve(struct mdm_service *svc, const Pb__Admin *r,
				      Pb__Command *cmd);

#endif
