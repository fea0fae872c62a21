/* SPDX-License-Identifier: MIT */
/* What follows from a volume's service class. See docs/internals/classes.md. */
#ifndef ASHLAR_MDM_CORE_STATE_CLASSES_H
#define ASHLAR_MDM_CORE_STATE_CLASSES_H

#include "common/map/classes.h"
#include "mdm/core/state/index.h"

/* Whether it has its class's minimum, and counts against class quotas. */
static inline bool mdm_counts_in_class(const Pb__Volume *vol)
{
	return !vol->owner && !vol->deleted_version &&
	       (vol->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT || vol->modified);
}

/* Of a new snapshot or clone. */
static inline uint64_t mdm_inherited_class(const struct mdm_state *st, const Pb__Volume *source)
{
	return source->class_id ?: mdm_pool(st, source->pool)->default_class;
}

/* Once the migration is complete. */
static inline uint64_t mdm_migrated_class(const Pb__Migration *m, const Pb__Volume *vol)
{
	return !vol->class_id || vol->class_id == m->source_class ? m->target_class : vol->class_id;
}

/* Field by field. Either may be NULL. */
Pb__Limits mdm_lower_limits(const Pb__Limits *a, const Pb__Limits *b);

/* Derives the fields of a volume and of its mappings from its class. Touches only what changes. */
void mdm_class_fold(struct mdm_state *st, Pb__Volume *vol);
/* Folds the volumes that the running command has changed, or whose mappings it has changed. */
void mdm_classes_settle(struct mdm_state *st);
/* Whether mdm_class_fold() would change nothing. */
bool mdm_class_is_folded(const struct mdm_state *st, const Pb__Volume *vol);

/* The minimums of the volumes that are in the pool, or are migrating to it. */
uint64_t mdm_reserved_iops(const struct mdm_state *st, uint64_t pool);

#endif
