// SPDX-License-Identifier: MIT
#include "mdm/core/state/classes/classes.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/shared/limiter.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/sums.h"

#define KIND(name) PB__KIND__KIND_##name

/* 0 is no limit. */
static uint64_t lower(uint64_t a, uint64_t b)
{
	return a && b ? MIN(a, b) : MAX(a, b);
}

Pb__Limits mdm_lower_limits(const Pb__Limits *a, const Pb__Limits *b)
{
	Pb__Limits l = ash_limits_or_none(a), other = ash_limits_or_none(b);

	l.iops = lower(l.iops, other.iops);
	l.bytes_per_s = lower(l.bytes_per_s, other.bytes_per_s);
	l.iops_per_gib = lower(l.iops_per_gib, other.iops_per_gib);
	l.bytes_per_s_per_gib = lower(l.bytes_per_s_per_gib, other.bytes_per_s_per_gib);
	return l;
}

/* ---------------------------------------------------------------- volumes */

/* A shallow copy. Temporary volumes have no class, so no class slows a transfer or a backup. */
static Pb__Volume folded_volume(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__ServiceClass *cls = vol->owner ? NULL : mdm_class(st, vol->class_id);
	size_t mappings = mdm_index_count(st, MDM_MAPPINGS_BY_VOLUME, vol->id);
	Pb__Volume folded = *vol;

	folded.class_id = cls ? cls->id : 0;
	folded.weight = cls ? cls->weight : 0;
	folded.min_iops = cls && mdm_counts_in_class(vol) ? cls->min_iops : 0;
	folded.active_mappings =
		folded.min_iops ? (uint32_t)MIN(vol->active_mappings, mappings) : 0;
	return folded;
}

static bool volume_is_folded(const struct mdm_state *st, const Pb__Volume *vol)
{
	Pb__Volume folded = folded_volume(st, vol);

	return vol->class_id == folded.class_id && vol->weight == folded.weight &&
	       vol->min_iops == folded.min_iops && vol->active_mappings == folded.active_mappings;
}

/* ---------------------------------------------------------------- mappings */

struct terms {
	Pb__Limits limits;
	Pb__MappingService service; /* borrows the mapping's own limits */
};

/* @vol is folded, and has a class. */
static struct terms terms_of(const struct mdm_state *st, const Pb__Volume *vol,
			     const Pb__Mapping *m)
{
	const Pb__ServiceClass *cls = mdm_class(st, vol->class_id);
	struct terms t = {mdm_lower_limits(cls->limits, ash_own_limits(m)),
			  PB__MAPPING_SERVICE__INIT};
	uint64_t limit =
		ash_limit_for(t.limits.iops, t.limits.iops_per_gib, vol->size, ASH_LIMIT_IOPS_MIN);

	t.service.own_limits = ash_own_limits(m);
	t.service.burst_iops = cls->burst_iops;
	t.service.burst_bytes_per_s = cls->burst_bytes_per_s;
	t.service.burst_seconds = cls->burst_seconds ?: ASH_CLASS_BURST_DEFAULT_S;
	t.service.min_iops = MIN(vol->min_iops / MAX(vol->active_mappings, 1), limit ?: UINT64_MAX);
	return t;
}

static bool mapping_is_folded(const struct mdm_state *st, const Pb__Volume *vol,
			      const Pb__Mapping *m)
{
	const Pb__MappingService *s = m->service;
	Pb__Limits l = ash_limits_or_none(m->limits);
	struct terms t;

	if (!vol->class_id || !s)
		return !vol->class_id && !s;
	t = terms_of(st, vol, m);
	return l.iops == t.limits.iops && l.bytes_per_s == t.limits.bytes_per_s &&
	       l.iops_per_gib == t.limits.iops_per_gib &&
	       l.bytes_per_s_per_gib == t.limits.bytes_per_s_per_gib &&
	       s->burst_iops == t.service.burst_iops &&
	       s->burst_bytes_per_s == t.service.burst_bytes_per_s &&
	       s->burst_seconds == t.service.burst_seconds && s->min_iops == t.service.min_iops;
}

static void fold_mapping(struct mdm_state *st, const Pb__Volume *vol, Pb__Mapping *m)
{
	Pb__Mapping old = *m;

	if (vol->class_id) {
		struct terms t = terms_of(st, vol, &old);

		m->limits = ash_pb_clone(&t.limits);
		m->service = ash_pb_clone(&t.service);
	} else {
		m->limits = ash_pb_clone(ash_own_limits(&old));
		m->service = NULL;
	}
	ash_pb_free(old.limits);
	ash_pb_free(old.service);
	mdm_touch(st, KIND(MAPPING), m);
}

/* ---------------------------------------------------------------- both */

void mdm_class_fold(struct mdm_state *st, Pb__Volume *vol)
{
	if (!volume_is_folded(st, vol)) {
		*vol = folded_volume(st, vol);
		mdm_touch(st, KIND(VOLUME), vol);
	}
	MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, vol->id, Pb__Mapping, m)
		if (!mapping_is_folded(st, vol, m))
			fold_mapping(st, vol, m);
}

bool mdm_class_is_folded(const struct mdm_state *st, const Pb__Volume *vol)
{
	if (!volume_is_folded(st, vol))
		return false;
	MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, vol->id, Pb__Mapping, m)
		if (!mapping_is_folded(st, vol, m))
			return false;
	return true;
}

void mdm_classes_settle(struct mdm_state *st)
{
	struct mdm_objects volumes, mappings;

	if (!mdm_gate_enabled(st, ASH_GATE_CLASSES))
		return;
	volumes = mdm_changed_since(st, KIND(VOLUME), st->version);
	mappings = mdm_changed_since(st, KIND(MAPPING), st->version);
	for (size_t i = 0; i < mappings.count; i++)
		mdm_objects_add(&volumes, mdm_volume(st, ((Pb__Mapping *)mappings.obj[i])->volume));
	mdm_objects_sort(&volumes);
	for (size_t i = 0; i < volumes.count; i++)
		mdm_class_fold(st, volumes.obj[i]);
	free((void *)volumes.obj);
	free((void *)mappings.obj);
}

/* ---------------------------------------------------------------- reservations */

static uint64_t arriving_iops(const struct mdm_state *st, const Pb__Migration *m)
{
	uint64_t sum = 0;

	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, m->vtree, Pb__Volume, vol) {
		const Pb__ServiceClass *cls = mdm_class(st, mdm_migrated_class(m, vol));

		sum += cls && mdm_counts_in_class(vol) ? cls->min_iops : 0;
	}
	return sum;
}

uint64_t mdm_reserved_iops(const struct mdm_state *st, uint64_t pool)
{
	uint64_t sum = 0;

	if (!st->table[KIND(CLASS)].count)
		return 0;
	if (!mdm_sums_min_iops(st, pool, &sum))
		MDM_EACH(st, KIND(VOLUME), Pb__Volume, vol)
			sum += vol->pool == pool ? vol->min_iops : 0;
	MDM_EACH(st, KIND(POOL), Pb__Pool, source)
		for (size_t i = 0; i < source->n_migrations; i++)
			if (source->migrations[i]->target == pool)
				sum += arriving_iops(st, source->migrations[i]);
	return sum;
}
