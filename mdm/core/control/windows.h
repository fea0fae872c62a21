/* SPDX-License-Identifier: MIT */
/* Opens and closes the pools' time windows by cluster time. */
#ifndef ASHLAR_MDM_CORE_CONTROL_WINDOWS_H
#define ASHLAR_MDM_CORE_CONTROL_WINDOWS_H

#include "mdm/core/control/control.h"

void ctl_windows(struct mdm_service *svc, uint64_t now);
/* Warns of windows that are too short. q->pools must be set. */
void windows_health(struct mdm_service *svc, Pb__QueryReply *q);

#endif
