/* SPDX-License-Identifier: MIT */
/* What heartbeats say about media and caches. */
#ifndef ASHLAR_MDM_CORE_CONTROL_MEDIA_REPORTS_H
#define ASHLAR_MDM_CORE_CONTROL_MEDIA_REPORTS_H

#include "mdm/core/leader/leader.h"

/* After @from was copied to the device's record: keeps its cache counters and proposes any news. */
void media_reports_take(struct mdm_service *svc, const Pb__Device *dev,
			const Pb__DeviceStats *from);

#endif
