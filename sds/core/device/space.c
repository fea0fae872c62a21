// SPDX-License-Identifier: MIT
/*
 * Who may take the last free extents of a device. Applications leave the pool's spare free, for
 * copies that have to be made anew; and what thick volumes have not written yet, for these were
 * promised their size. A copy that is being built takes whatever there is. So does a thick volume:
 * all of them together fit beside the spare, but a device may get more than its share of them.
 */
#include "sds/core/device/device.h"

#define LOOK_MS 1000

uint64_t space_spare(uint64_t extents, uint32_t spare_pct)
{
	return extents * ash_kept_pct(spare_pct) / 100;
}

uint64_t space_unwritten(uint64_t chunks, uint32_t copies, uint32_t groups, uint64_t written)
{
	uint64_t share = chunks * copies / groups;

	return share > written ? share - written : 0;
}

/* The layer whose extents the volume overwrites in place; 0 if it will need a new head. */
static uint64_t overwritten_layer(const struct sds *s, const struct ash_map_volume *vol)
{
	const struct ash_map_layer *layer = ash_map_layer(s->map, vol->layer);

	if (layer && layer->frozen)
		return 0;
	return layer && layer->merge_into ? layer->merge_into : vol->layer;
}

static uint32_t parts_in(const struct sds_dev *dev, const struct ash_map_pool *pool)
{
	uint32_t parts = 0;

	if (!pool->vtree)
		return dev->parts - dev->table_parts;
	/* Until a migrating replica is in sync, the MDM reserves its space: dev->incoming. */
	for (const struct ash_row *row = pool->rows; row < pool->rows + pool->pg_count; row++)
		for (unsigned i = 0; i < row->replicas; i++)
			parts += row->replica[i].device == dev->id &&
				 row->replica[i].state == ASH_REPLICA_IN_SYNC;
	return parts;
}

/* Adds what the volume was promised and has not taken on the devices of its pool. */
static void keep_for(struct sds *s, const struct ash_map_volume *vol)
{
	const struct ash_map_pool *pool = ash_map_pool(s->map, vol->pool);
	uint64_t head = overwritten_layer(s, vol);

	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN && pool && ash_map_pool_spans(pool, dev->label.pool))
			dev->keep += space_unwritten(
				vol->size / ASH_CHUNK_BYTES, parts_in(dev, pool), pool->pg_count,
				head ? sds_store_extents_of(dev->store, head) : 0);
	}
}

void space_set_incoming(struct sds *s, const Pb__HeartbeatReply *reply)
{
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		dev->incoming = 0;
		for (size_t i = 0; i < reply->n_incoming; i++)
			if (reply->incoming[i]->device == dev->id)
				dev->incoming = reply->incoming[i]->bytes / ASH_CHUNK_BYTES;
	}
}

void space_tick(struct sds *s, uint64_t now)
{
	const struct ash_map_volume *vol = NULL;

	if (now < s->space_ns)
		return;
	s->space_ns = now + LOOK_MS * MS;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		const struct ash_map_pool *pool = ash_map_pool(s->map, dev->label.pool);

		if (dev->state == DEV_OPEN)
			dev->keep = space_spare(dev->label.extents, pool ? pool->spare_pct : 0) +
				    dev->incoming;
	}
	while ((vol = ash_map_next_volume(s->map, vol ? vol->id : 0)))
		if (!vol->thin)
			keep_for(s, vol);
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN)
			sds_store_keep(dev->store, dev->keep);
	}
}
