// SPDX-License-Identifier: MIT
#include "sdc/transfer/volumes.h"

const Pb__Volume *ash_volume_with_id(const Pb__Map *map, uint64_t id)
{
	for (size_t i = 0; i < map->n_volumes; i++)
		if (map->volumes[i]->id == id)
			return map->volumes[i];
	return NULL;
}

const Pb__Pool *ash_volume_pool(const Pb__Map *map, const Pb__Volume *v)
{
	for (size_t i = 0; i < map->n_pools; i++)
		if (map->pools[i]->id == v->pool)
			return map->pools[i];
	return NULL;
}

bool ash_volume_is_mapped(const Pb__Map *map, uint64_t id)
{
	for (size_t i = 0; i < map->n_mappings; i++)
		if (map->mappings[i]->volume == id)
			return true;
	return false;
}

bool ash_volume_is_migrating(const Pb__Map *map, const Pb__Volume *v)
{
	const Pb__Pool *pool = ash_volume_pool(map, v);

	for (size_t i = 0; pool && i < pool->n_migrations; i++)
		if (pool->migrations[i]->vtree == v->vtree)
			return true;
	return false;
}

bool ash_volume_is_relative(const Pb__Volume *other, const Pb__Volume *v)
{
	return other != v && other->vtree == v->vtree && other->lineage == v->lineage;
}

bool ash_vtree_is_thick(const Pb__Map *map, const Pb__Volume *v)
{
	for (size_t i = 0; i < map->n_layers; i++)
		if (map->layers[i]->id == v->layer)
			return map->layers[i]->thick;
	return !v->thin;
}

size_t ash_volume_policy_peak(const Pb__Map *map, const Pb__Volume *v)
{
	for (size_t i = 0; i < map->n_snapshot_policies; i++) {
		const Pb__SnapshotPolicy *policy = map->snapshot_policies[i];
		size_t peak = 1; /* the newest is taken before the oldest expires */

		if (policy->id != v->source_policy)
			continue;
		for (size_t level = 0; level < policy->n_keep; level++)
			peak += policy->keep[level];
		return peak;
	}
	return 0;
}

const char *ash_volume_tie(const Pb__Map *map, const Pb__Volume *v)
{
	if (!v->thin)
		return "is thick";
	if (v->replication_record.len)
		return "is replicated";
	return ash_volume_is_migrating(map, v) ? "is migrating" : NULL;
}

struct ash_vtree_members ash_vtree_members(const Pb__Map *map, uint64_t vtree)
{
	struct ash_vtree_members members = {0};
	const Pb__Volume *first = NULL;

	for (size_t i = 0; i < map->n_volumes; i++) {
		const Pb__Volume *v = map->volumes[i];

		if (v->vtree != vtree || v->owner)
			continue;
		if (v->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
			members.snapshots++;
		else
			members.volumes++;
		first = first ?: v;
		members.shared |= members.volumes > 1 || v->lineage != first->lineage;
		members.peak += (!v->policy || v->locked) + ash_volume_policy_peak(map, v);
	}
	return members;
}
