// SPDX-License-Identifier: MIT
/* Which chunks the store may keep small. See docs/internals/formats.md. */
#include "common/base/gate.h"
#include "sds/core/op/op.h"
#include "sds/core/shard/memory_limit.h"

/* Sealing frees the entries of small chunks, so they must stop before it does. */
#define CEILING_PCT 97

static bool has_memory(const struct sds_dev *dev)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);

	return pool && dev->space.entry_bytes <
			       shard_memory_ceiling(shard_memory_limit(dev->s, &pool->sealing)) /
				       100 * CEILING_PCT;
}

enum sds_small_policy overlay_policy(void *arg, uint64_t node, uint64_t chunk)
{
	const struct sds_dev *dev = arg;
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, node);
	const struct ash_map_volume *vol = layer ? NULL : ash_map_volume_by_node(dev->s->map, node);
	bool overlay;

	if (!(ash_map_features(dev->s->map) & ASH_GATE_SMALL_OVERLAYS) ||
	    (layer ? layer->thick : !vol || !vol->thin))
		return SDS_SMALL_NEVER;
	overlay = (layer && layer->parent_id) || sds_store_stub(dev->store, node, chunk, NULL);
	return overlay && has_memory(dev) ? SDS_SMALL_NEW : SDS_SMALL_COPIES;
}

uint64_t overlay_lineage(void *arg, uint64_t node)
{
	const struct sds_dev *dev = arg;
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, node);

	return layer && layer->frozen ? layer->parent_id : 0;
}

bool overlay_may_be_small(struct sds_op *op)
{
	uint8_t states[ASH_CHUNK_BLOCKS];
	unsigned stored = 0;

	if (!sds_store_states(op->dev->store, op_layer(op), op->chunk, 0, ASH_CHUNK_BLOCKS, states))
		return false;
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++)
		stored += overlay_is_stored(states[b]);
	return stored && stored <= SDS_SMALL_BLOCKS_MAX &&
	       overlay_policy(op->dev, op_layer(op), op->chunk) != SDS_SMALL_NEVER;
}

uint8_t overlay_form(const struct sds_op *op)
{
	bool merges = (op->h.flags & ASH_F_MERGE) && (op->of_peer || !op->ses);

	if (!merges && !(op->of_peer && op_is_transfer(op)))
		return SDS_FORM_AUTO;
	return op->h.flags & ASH_F_NO_EXTENT ? SDS_FORM_SMALL : SDS_FORM_EXTENT;
}
