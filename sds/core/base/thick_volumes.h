/* SPDX-License-Identifier: MIT */
/* The map's thick volumes by vtree. Most vtrees have at most one. */
#ifndef ASHLAR_SDS_CORE_BASE_THICK_VOLUMES_H
#define ASHLAR_SDS_CORE_BASE_THICK_VOLUMES_H

#include "common/base/htab.h"
#include "common/map/map.h"

struct thick_volume {
	uint64_t id, vtree;
	struct thick_volume *next; /* of the same vtree */
};

/* Zeroed memory is an empty index. */
struct thick_volumes {
	struct ash_htab by_id, by_vtree;
};

/* Call it for each volume that @map has added, changed or removed. */
void thick_volumes_follow(struct thick_volumes *index, const struct ash_map *map, uint64_t id);
void thick_volumes_done(struct thick_volumes *index);

static inline const struct thick_volume *thick_volumes_of(const struct thick_volumes *index,
							  uint64_t vtree)
{
	return ash_htab_get(&index->by_vtree, vtree);
}

#endif
