/* SPDX-License-Identifier: MIT */
/* The event POOL_SATURATED. A busy pool is healthy, so it is not a health reason. */
#ifndef ASHLAR_MDM_CORE_CONTROL_SATURATION_H
#define ASHLAR_MDM_CORE_CONTROL_SATURATION_H

#include "mdm/core/leader/leader.h"

/* Call periodically. Raises the event once per episode, and at most hourly. */
void saturation_watch(struct mdm_service *svc, const Pb__Pool *pool);

#endif
