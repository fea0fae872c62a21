// SPDX-License-Identifier: MIT
/*
 * Which chunks of a group are on a device. Where they can be follows from the map: one in so many
 * chunks of each volume as the pool has groups. So only those are looked for, and a server that
 * goes through all its groups has looked about once at what its devices hold, not once per group.
 */
#include "common/shared/chunk_pg.h"
#include "sds/core/repair/repair.h"

/* A layer, or a volume that has no layer objects. */
struct holder {
	uint64_t node, pool, first_pg;
	uint32_t pg_shift;
};

/* Volumes come first: one that gets its root layer meanwhile is then listed twice, not missed. */
static bool next_volume(const struct sds *s, struct sync_pos *pos)
{
	const struct ash_map_volume *v =
		pos->in_layers ? NULL : ash_map_next_volume(s->map, pos->volume);
	const struct ash_map_layer *l;

	if (v) {
		*pos = (struct sync_pos){.volume = v->id};
		return true;
	}
	l = ash_map_next_layer(s->map, pos->in_layers ? pos->volume : 0);
	*pos = (struct sync_pos){.volume = l ? l->id : 0, .in_layers = l};
	return l;
}

static bool holder_at(const struct sds *s, const struct sync_pos *pos, struct holder *ret)
{
	const struct ash_map_volume *v =
		pos->in_layers ? NULL : ash_map_volume(s->map, pos->volume);
	const struct ash_map_layer *l = pos->in_layers ? ash_map_layer(s->map, pos->volume) : NULL;

	if (l && (!l->frozen || ASH_RULE(LAYER_INVENTORY)))
		*ret = (struct holder){l->id, l->pool, l->first_pg, l->pg_shift};
	else if (v && !ash_map_layer(s->map, v->layer))
		*ret = (struct holder){v->node, v->pool, v->first_pg, v->pg_shift};
	else
		return false;
	if (pos->in_stubs)
		ret->node = sds_twin(ret->node);
	return true;
}

/* Moves from a holder's own chunks to its stubs, or on to the next holder. Return: there is one. */
static bool next_node(const struct sds *s, const struct sds_store *store, struct sync_pos *pos)
{
	if (pos->in_stubs || !sds_store_has_stubs(store) || !ASH_RULE(STUB_INVENTORY))
		return next_volume(s, pos);
	pos->in_stubs = true;
	pos->chunk = 0;
	return true;
}

/* Moves to the next place in the volume where the device may have a chunk. Return: there is one. */
static bool next_place(const struct sds_pg *pg, const struct sds_store *store,
		       const struct holder *v, uint64_t *chunk)
{
	const struct ash_map_pool *pool = ash_map_pool(pg->s->map, pg->pool->id);
	uint64_t end = pool && v->pool == pool->id ? sds_store_chunks_end(store, v->node) : 0;

	if (*chunk < end)
		*chunk = ash_pg_chunk(v->first_pg, *chunk, end, pg->pg,
				      ash_map_pg_shift(pool, v->pg_shift), pool->pg_count);
	return *chunk < end;
}

bool sync_next(const struct sds_pg *pg, const struct sds_store *store, struct sync_pos *pos,
	       unsigned *look, struct sds_chunk_info *ret_info)
{
	const struct sds *s = pg->s;

	if (!pos->volume && !next_volume(s, pos))
		return false;
	for (; *look; --*look) {
		struct holder v;

		if (holder_at(s, pos, &v) && next_place(pg, store, &v, &pos->chunk)) {
			if (sds_store_lookup(store, v.node, pos->chunk++, ret_info)) {
				--*look;
				return true;
			}
		} else if (!next_node(s, store, pos)) {
			return false;
		}
	}
	return false;
}
