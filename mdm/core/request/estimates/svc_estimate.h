/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_ESTIMATE_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_ESTIMATE_H

#include "mdm/core/request/request.h"

/* Answers when the estimate is done, or with its progress after a second. */
void svc_estimate(struct mdm_session *s, uint64_t id, const Pb__EstimateRequest *r);

#endif
