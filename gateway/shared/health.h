/* SPDX-License-Identifier: MIT */
/* What common/health derives, for the console and the native API. */
#ifndef ASHLAR_GATEWAY_SHARED_HEALTH_H
#define ASHLAR_GATEWAY_SHARED_HEALTH_H

#include "common/health/alerts.h"
#include "gateway/request.h"

/* After gw_load_cluster(). Free them with ash_pb_free(). NULL: the error response is set. */
Pb__Alerts *gw_alerts(struct gw_request *r);

/* Writes the members "alerts" and "states". @targets may be NULL. @current: an MDM leads. */
void gw_health_write(FILE *out, const Pb__QueryReply *status, const Pb__Map *map,
		     const Pb__Targets *targets, const struct ash_states *states, bool current);

#endif
