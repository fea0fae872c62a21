/* SPDX-License-Identifier: MIT */
/* What the MDM tells a tenant. Each function leaves the operator's replies unchanged. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_TENANT_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_TENANT_H

#include "mdm/core/request/hooks.h"
#include "mdm/core/request/request.h"

struct ash_error admin_tenant_resolve(struct mdm_service *svc, const Pb__Admin *r,
				      Pb__Command *cmd);

#endif
