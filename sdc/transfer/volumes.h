/* SPDX-License-Identifier: MIT */
/* What the map says about a volume. */
#ifndef ASHLAR_SDC_TRANSFER_VOLUMES_H
#define ASHLAR_SDC_TRANSFER_VOLUMES_H

#include <stdbool.h>

#include "proto/mgmt/ashlar.pb-c.h"

/* Without temporary ones. Clones count as volumes. */
struct ash_vtree_members {
	size_t volumes, snapshots;
	size_t peak; /* of both together, once their policies keep all that they may */
	bool shared; /* by several volumes or lineages */
};

/* These two return NULL if the map lacks the object. */
const Pb__Volume *ash_volume_with_id(const Pb__Map *map, uint64_t id);
const Pb__Pool *ash_volume_pool(const Pb__Map *map, const Pb__Volume *v);
bool ash_volume_is_mapped(const Pb__Map *map, uint64_t id);
bool ash_volume_is_migrating(const Pb__Map *map, const Pb__Volume *v);
/* @other is another member of the vtree, and not merely through deduplication. */
bool ash_volume_is_relative(const Pb__Volume *other, const Pb__Volume *v);
/* Such a vtree stores whole chunks and never seals them, even for its thin members. */
bool ash_vtree_is_thick(const Pb__Map *map, const Pb__Volume *v);
/* The most snapshots that its policy holds at a time. */
size_t ash_volume_policy_peak(const Pb__Map *map, const Pb__Volume *v);
/* Why the MDM would not let @v leave its vtree, such as "is thick"; or NULL. */
const char *ash_volume_tie(const Pb__Map *map, const Pb__Volume *v);
struct ash_vtree_members ash_vtree_members(const Pb__Map *map, uint64_t vtree);

#endif
