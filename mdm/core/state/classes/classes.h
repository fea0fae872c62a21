/* SPDX-License-Identifier: MIT */
/* What follows from a volume's service class. See docs/internals/classes.md. */
#ifndef ASHLAR_MDM_CORE_STATE_CLASSES_H
#define ASHLAR_MDM_CORE_STATE_CLASSES_H

#include "common/map/classes.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"

/* Whether it has its class's minimum, and counts against class quotas. */
static inline bool mdm_counts_in_class(const Pb__Volume *vol)
{
	return !vol->owner && !vol->deleted_version &&
	       (vol->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT || vol->modified);
}

/* Once the migration is complete. */
static inline uint64_t mdm_migrated_class(const Pb__Migration *m, const Pb__Volume *vol)
{
	return !vol->class_id || vol->class_id == m->source_class ? m->target_class : vol->class_id;
}

/* Derives the fields of a volume and of its mappings from its class. Touches only what changes. */
void mdm_class_fold(struct mdm_state *st, Pb__Volume *vol);

/* The minimums of the volumes that are in the pool, or are migrating to it. */
uint64_t mdm_reserved_iops(const struct mdm_state *st, uint64_t pool);

#endif
