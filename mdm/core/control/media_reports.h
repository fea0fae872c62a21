/* SPDX-License-Identifier: MIT */
/* What heartbeats say about media and caches, and the health reasons that follow from it. */
#ifndef ASHLAR_MDM_CORE_CONTROL_MEDIA_REPORTS_H
#define ASHLAR_MDM_CORE_CONTROL_MEDIA_REPORTS_H

#include "mdm/core/leader/leader.h"

/* After @from was copied to the device's record: keeps its cache counters and proposes any news. */
void media_reports_take(struct mdm_service *svc, const Pb__Device *dev,
			const Pb__DeviceStats *from);
void media_reports_reasons(const struct mdm_state *st, Pb__QueryReply *q);

#endif
