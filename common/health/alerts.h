/* SPDX-License-Identifier: MIT */
/* Groups the MDM's health reasons by their cause, and says what to do next. Pure; any thread. */
#ifndef ASHLAR_COMMON_HEALTH_ALERTS_H
#define ASHLAR_COMMON_HEALTH_ALERTS_H

#include "common/health/states.h"
#include "proto/mgmt/alert.pb-c.h"

#define ASH_ALERT_SEVERITIES "critical|degraded|warning"
/* To the data, the greatest first. */
#define ASH_ALERT_RISKS "outage|last-replica|damage|redundancy|latent|none"

/**
 * ash_alerts_new() - every reason of @status, in exactly one alert. Free it with ash_pb_free().
 * @map: with the tables of migrations. If it is NULL, reasons are grouped only by their code.
 * @states: of the same @status and @map.
 * @current: false while no MDM leads, when no countdown runs.
 */
Pb__Alerts *ash_alerts_new(const Pb__QueryReply *status, const Pb__Map *map,
			   const struct ash_states *states, bool current);

#endif
