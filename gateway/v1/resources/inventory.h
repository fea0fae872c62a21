/* SPDX-License-Identifier: MIT */
/* The reads of the system that serve user interfaces, and what they take from other resources. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_INVENTORY_H
#define ASHLAR_GATEWAY_V1_RESOURCES_INVENTORY_H

#include "gateway/v1/v1.h"

extern const struct v1_resource v1_status, v1_alert, v1_volume_migration;

/* inventory.c */
extern const struct ash_attr v1_inventory_params[], v1_inventory_result[];
bool v1_read_inventory(struct v1_call *c);

/* history.c */
extern const struct ash_attr v1_history_params[], v1_history_result[], v1_forecast_attrs[];
bool v1_read_history(struct v1_call *c);
/* Of the pools that have enough history. */
json_t *v1_forecasts(const struct v1_call *c);

/* value.c */
extern const struct ash_attr v1_value_params[], v1_value_result[];
bool v1_parse_value(struct v1_call *c);

/* io_rates.c */
extern const struct ash_attr v1_io_rate_attrs[];
/* Of the pools, SDSs, devices, volumes and SDCs that are not idle. */
json_t *v1_all_io_rates(const struct v1_call *c);

#endif
