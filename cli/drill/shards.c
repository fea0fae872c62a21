// SPDX-License-Identifier: MIT
/* What the target of a drill means for sealed data. No I/O. */

#include "cli/drill/drill.h"
#include "common/map/shard_layout.h"

static bool is_holder(const Pb__Pool *pool, uint64_t holder)
{
	for (size_t i = 0; pool->sealing && i < pool->sealing->n_holders; i++)
		if (pool->sealing->holders[i] == holder)
			return true;
	return false;
}

static struct ash_shard_place place_of(const Pb__Map *map, const Pb__Device *dev)
{
	const Pb__Sds *sds = cli_find(map->sdss, map->n_sdss, dev->sds);
	const Pb__FaultSet *set =
		sds ? cli_find(map->fault_sets, map->n_fault_sets, sds->fault_set) : NULL;

	return (struct ash_shard_place){.sds = dev->sds,
					.fault_set = set ? set->id : 0,
					.site = set ? ash_site_hash(set->site) : 0};
}

/* The most shards of one chunk that the devices inside, or outside, the target can hold. */
static unsigned count_places(const Pb__Map *map, const struct drill_plan *p, const Pb__Pool *pool,
			     bool inside)
{
	struct ash_sealing s = ash_pool_sealing(pool);
	struct ash_shard_layout layout = {.per_fault_set = s.shards_per_fault_set,
					  .per_site = s.shards_per_site};

	for (size_t i = 0; i < map->n_devices; i++) {
		const Pb__Device *dev = map->devices[i];
		struct ash_shard_place place = place_of(map, dev);

		if (drill_plan_hits(p, dev) == inside &&
		    (inside ? is_holder(pool, dev->pool)
			    : dev->pool == s.shard_pool && !dev->leaving))
			ash_layout_fill(&layout, &place, 1);
	}
	return layout.count;
}

void drill_plan_add_shards(const Pb__Map *map, struct drill_plan *p)
{
	for (size_t i = 0; i < map->n_pools; i++) {
		const Pb__Pool *pool = map->pools[i];
		struct ash_sealing s = ash_pool_sealing(pool);
		unsigned lost = s.in_use && pool->had_volume ? count_places(map, p, pool, true) : 0;

		if (!lost)
			continue;
		p->shards = true;
		/* A pool that is being unsealed no longer says what its code was. */
		p->loses_chunks |= lost > (s.data_shards ? s.parity_shards : 1U);
		if (s.data_shards)
			p->healable &= count_places(map, p, pool, false) >=
				       (unsigned)s.data_shards + s.parity_shards;
	}
}

struct ash_error drill_plan_check_shards(const struct drill_plan *p, const Pb__SealStatus *s)
{
	if (p->loses_chunks)
		return ash_error_make(ASH_E_STATE,
				      "sealed data could be unavailable: the target may "
				      "hold more shards of a chunk than it can lose");
	if (s && (s->degraded_chunks || s->unavailable_chunks))
		return ash_error_make(ASH_E_STATE, "sealed chunks are already degraded; a second "
						   "failure could lose data");
	if (s && p->shards && (s->misplaced_chunks || !s->current))
		return ash_error_make(ASH_E_STATE, "the shards of sealed data may still be moving; "
						   "first run `ashlar wait rebalanced`");
	return ash_error_ok();
}
