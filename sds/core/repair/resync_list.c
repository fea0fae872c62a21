// SPDX-License-Identifier: MIT
/* The chunks of a PG on a device. The store indexes them by the hash that selects their PG. */
#include "common/shared/chunk_pg.h"
#include "sds/core/repair/repair.h"

#define HASH_VALUES (1U << 31)

/* A layer, or a volume that has no layer objects. */
struct holder {
	uint64_t pool, first_pg;
	uint32_t pg_shift;
};

static bool find_holder(const struct ash_map *map, uint64_t node, struct holder *ret)
{
	const struct ash_map_layer *l = ash_map_layer(map, sds_twin_layer(node));
	const struct ash_map_volume *v =
		l ? NULL : ash_map_volume_by_node(map, sds_twin_layer(node));

	if (l && (!l->frozen || ASH_RULE(LAYER_INVENTORY)))
		*ret = (struct holder){l->pool, l->first_pg, l->pg_shift};
	else if (v && !ash_map_layer(map, v->layer))
		*ret = (struct holder){v->pool, v->first_pg, v->pg_shift};
	else
		return false;
	return !sds_is_twin(node) || ASH_RULE(STUB_INVENTORY);
}

/* It stays the same when PGs are split, and when a volume migrates. */
static bool hash_chunk(const void *map, uint64_t node, uint64_t chunk, uint32_t *ret_hash)
{
	const struct ash_map_pool *pool;
	struct holder h;

	if (!find_holder(map, node, &h) || !(pool = ash_map_pool(map, h.pool)))
		return false;
	*ret_hash =
		ash_chunk_pg(h.first_pg, chunk, ash_map_pg_shift(pool, h.pg_shift), HASH_VALUES);
	return true;
}

bool sync_next(const struct sds_pg *pg, struct sds_store *store, struct sds_group_pos *pos,
	       unsigned *look, struct sds_chunk_info *ret_info)
{
	const struct sds_chunk_group group = {pg->pg, pg->pool->pgs, hash_chunk, pg->s->map};
	struct holder h;

	while (sds_store_next_in_group(store, &group, pos, look, ret_info))
		if (find_holder(pg->s->map, ret_info->node, &h) &&
		    pg_of(pg->s, ret_info->node, ret_info->chunk) == pg)
			return true;
	return false;
}
