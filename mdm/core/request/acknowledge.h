/* SPDX-License-Identifier: MIT */
/* Health reasons that an operator has marked as seen. Kept by the leader, not replicated. */
#ifndef ASHLAR_MDM_CORE_ACKNOWLEDGE_H
#define ASHLAR_MDM_CORE_ACKNOWLEDGE_H

#include "mdm/core/request/request.h"

void svc_acknowledge(struct mdm_session *s, uint64_t id, const Pb__Acknowledge *r);

#endif
