// SPDX-License-Identifier: MIT
/* Which chunks the store may keep small. See docs/internals/formats.md. */
#include "sds/core/op/op.h"
#include "sds/core/shard/memory_limit.h"

/* Sealing frees the entries of small chunks, so they must not use up its memory. */
#define MEMORY_PCT 95

static bool has_memory(const struct sds_dev *dev)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);

	return pool && dev->space.entry_bytes <
			       shard_memory_limit(dev->s, &pool->sealing) / 100 * MEMORY_PCT;
}

enum sds_small_policy overlay_policy(void *arg, uint64_t node, uint64_t chunk)
{
	const struct sds_dev *dev = arg;
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, node);
	const struct ash_map_volume *vol = layer ? NULL : ash_map_volume_by_node(dev->s->map, node);
	bool overlay;

	if (layer ? layer->thick : !vol || !vol->thin)
		return SDS_SMALL_NEVER;
	overlay = (layer && layer->parent_id) || sds_store_stub(dev->store, node, chunk, NULL);
	return overlay && has_memory(dev) ? SDS_SMALL_NEW : SDS_SMALL_COPIES;
}

uint8_t overlay_form(const struct sds_op *op)
{
	if (op->of_peer && op_is_transfer(op))
		return op->h.flags & ASH_F_NO_EXTENT ? SDS_FORM_SMALL : SDS_FORM_EXTENT;
	return (op->h.flags & ASH_F_MERGE) && (op->of_peer || !op->ses) ? SDS_FORM_SPARSE
									: SDS_FORM_AUTO;
}
