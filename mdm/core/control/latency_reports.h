/* SPDX-License-Identifier: MIT */
/* Devices on which applications alone exceed the bound of a latency-target policy. */
#ifndef ASHLAR_MDM_CORE_CONTROL_LATENCY_REPORTS_H
#define ASHLAR_MDM_CORE_CONTROL_LATENCY_REPORTS_H

#include "mdm/core/leader/leader.h"

/* After a heartbeat has updated the record of @dev: raises the event, if it is due. */
void latency_reports_take(struct mdm_service *svc, const Pb__Device *dev);

#endif
