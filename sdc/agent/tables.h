/* SPDX-License-Identifier: MIT */
/* Tells the module of PG splits and migrations. @ctl is the agent's descriptor. */
#ifndef ASHLAR_SDC_AGENT_TABLES_H
#define ASHLAR_SDC_AGENT_TABLES_H

#include "common/map/map.h"
#include "proto/uapi/ashlar_ctl.h"

/* False for a module of release 0.2.0 or older. */
bool tables_supported(int ctl);
struct ash_ctl_table tables_describe(const struct ash_map_pool *pool);
/* Routes every device by the table that @map gives its volume. Return: 0 or -errno. */
int tables_move_devices(int ctl, const struct ash_map *map);
/* Return: false while a device still uses it. */
bool tables_forget(int ctl, uint64_t pool);

#endif
