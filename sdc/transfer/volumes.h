/* SPDX-License-Identifier: MIT */
/* What the map says about a volume. */
#ifndef ASHLAR_SDC_TRANSFER_VOLUMES_H
#define ASHLAR_SDC_TRANSFER_VOLUMES_H

#include <stdbool.h>

#include "proto/mgmt/ashlar.pb-c.h"

/* Without temporary ones. Clones count as volumes. */
struct ash_vtree_members {
	size_t volumes, snapshots;
};

/* These two return NULL if the map lacks the object. */
const Pb__Volume *ash_volume_with_id(const Pb__Map *map, uint64_t id);
const Pb__Pool *ash_volume_pool(const Pb__Map *map, const Pb__Volume *v);
bool ash_volume_is_mapped(const Pb__Map *map, uint64_t id);
bool ash_volume_is_migrating(const Pb__Map *map, const Pb__Volume *v);
/* Why the MDM would not let @v leave its vtree, such as "is thick"; or NULL. */
const char *ash_volume_tie(const Pb__Map *map, const Pb__Volume *v);
struct ash_vtree_members ash_vtree_members(const Pb__Map *map, uint64_t vtree);

#endif
