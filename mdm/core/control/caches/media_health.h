/* SPDX-License-Identifier: MIT */
/* Health reasons about SSD caches, deleted files, and paths that another disk has taken. */
#ifndef ASHLAR_MDM_CORE_CONTROL_MEDIA_HEALTH_H
#define ASHLAR_MDM_CORE_CONTROL_MEDIA_HEALTH_H

#include "mdm/core/control/hooks.h"
#include "mdm/core/leader/leader.h"

/* After a heartbeat about @dev: raises an event for a file that is newly reported as deleted. */
void media_health_announce(struct mdm_service *svc, const Pb__Device *dev);

#endif
