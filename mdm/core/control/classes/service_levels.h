/* SPDX-License-Identifier: MIT */
/* Throttling, missed guarantees and active mappings, from the SDSs' I/O reports. Leader only. */
#ifndef ASHLAR_MDM_CORE_CONTROL_SERVICE_LEVELS_H
#define ASHLAR_MDM_CORE_CONTROL_SERVICE_LEVELS_H

#include "mdm/core/leader/leader.h"

/* @report may be NULL. */
void service_levels_take(struct mdm_service *svc, const Pb__IoReport *report);
/* Call periodically. Raises events, and divides minimums among the active mappings. */
void service_levels_watch(struct mdm_service *svc);
/* Adds health reasons, and completes the volumes and pools that @q has. */
void service_levels_report(struct mdm_service *svc, Pb__QueryReply *q);

#endif
