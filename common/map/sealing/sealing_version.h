/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_MAP_SEALING_VERSION_H
#define ASHLAR_COMMON_MAP_SEALING_VERSION_H

#include "common/map/map.h"

/*
 * The version of the last update that changed an SDS, a device, a fault set, a pool or the enabled
 * features, or that carried a seal request. Any of these may affect all sealed chunks.
 */
uint64_t ash_map_sealing_version(const struct ash_map *map);

#endif
