// SPDX-License-Identifier: MIT
/* What the census and the samples need to know of a chunk, without I/O. */
#include "sds/core/seal/survey.h"

#include <string.h>

#include "sds/core/seal/plan.h"

bool survey_is_worth_sealing(const struct ash_sealing *sealing, uint32_t overlay_bytes,
			     unsigned blocks)
{
	struct seal_overlay overlay = {.blocks = blocks, .small = overlay_bytes < ASH_CHUNK_BYTES};

	return overlay_bytes && blocks && seal_after_ns(sealing, &overlay) != SEAL_NEVER;
}

bool survey_look(const struct sds_dev *dev, uint64_t layer, uint64_t chunk,
		 struct survey_chunk *ret_chunk)
{
	uint8_t states[ASH_CHUNK_BLOCKS];
	struct sds_chunk_info info;
	bool has_stub;

	memset(ret_chunk, 0, sizeof(*ret_chunk));
	has_stub = sds_store_stub(dev->store, layer, chunk, &ret_chunk->stub);
	if (!sds_store_lookup(dev->store, layer, chunk, &info))
		return has_stub;
	ret_chunk->overlay_bytes = info.bytes;
	sds_store_present(dev->store, layer, chunk, ret_chunk->present);
	sds_store_states(dev->store, layer, chunk, 0, ASH_CHUNK_BLOCKS, states);
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++)
		ret_chunk->data[b / 64] |=
			(uint64_t)(states[b] == ASH_BLK_DATA || states[b] == ASH_BLK_BAD) << b % 64;
	return true;
}

bool survey_has(const struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	uint64_t present[SURVEY_WORDS];

	return sds_store_present(dev->store, layer, chunk, present) ||
	       sds_store_stub(dev->store, layer, chunk, NULL);
}

bool survey_represents(const struct sds_dev *dev, const struct sds_chunk_info *info)
{
	return sds_is_twin(info->node) ||
	       !sds_store_stub(dev->store, info->node, info->chunk, NULL);
}

static bool leads(const struct sds_dev *dev, const struct sds_pg *pg)
{
	return pg && pg->role == ROLE_PRIMARY && pg->dev == dev && !pg->pool->gone;
}

const struct sds_pg *survey_led_pg(const struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	const struct sds_pg *pg = pg_of(dev->s, layer, chunk);

	return leads(dev, pg) ? pg : NULL;
}

uint32_t survey_led_pgs(const struct sds_dev *dev)
{
	uint32_t count = 0;

	ash_list_each(l, &dev->s->local_pgs) {
		const struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);

		count += leads(dev, pg) && pg->pool->id == dev->label.pool;
	}
	return count;
}

uint32_t survey_plain_stream(const uint64_t *blocks)
{
	uint32_t bytes = survey_count(blocks) * ASH_BLOCK_BYTES;

	for (unsigned frame = 0; frame < SHARD_FRAMES; frame++)
		bytes += shard_frame_blocks(blocks, frame) ? ASH_SECTOR_BYTES : 0;
	return bytes;
}
