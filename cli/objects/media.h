/* SPDX-License-Identifier: MIT */
/* Media types, required encryption and caches in the verbs of pools and devices. */
#ifndef ASHLAR_CLI_OBJECTS_MEDIA_H
#define ASHLAR_CLI_OBJECTS_MEDIA_H

#include "cli/core/cli.h"

void cli_pool_media_show(json_t *row, const Pb__Map *map, const Pb__Pool *pool);
/* @stats may be empty. */
void cli_device_media_show(json_t *row, const Pb__Map *map, const Pb__Device *dev,
			   const Pb__DeviceStats *stats);
int cli_device_set(const struct cli_args *a);

#endif
