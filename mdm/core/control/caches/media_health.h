/* SPDX-License-Identifier: MIT */
/* Health reasons about SSD caches, deleted files, and paths that another disk has taken. */
#ifndef ASHLAR_MDM_CORE_CONTROL_MEDIA_HEALTH_H
#define ASHLAR_MDM_CORE_CONTROL_MEDIA_HEALTH_H

#include "mdm/core/leader/leader.h"

/* A cache has one reason for all its devices. Its object is the first device that it affects. */
void media_health_report(const struct mdm_service *svc, Pb__QueryReply *q);
/* After a heartbeat about @dev: raises an event for a file that is newly reported as deleted. */
void media_health_announce(struct mdm_service *svc, const Pb__Device *dev);
/* The end of the reason for a device that needs a cache which was removed by force. */
void media_health_former_cache(const struct mdm_state *st, const Pb__Device *dev, char *text,
			       size_t room);

#endif
