// SPDX-License-Identifier: MIT
/*
 * The overwritten data of a purgeable snapshot counts as free, but shares its layer with data that
 * is still read. Each device therefore scans its extent table for what the merge would free. It
 * counts only chunks that fit into an older extent, so the result is never too high.
 */
#include <sys/param.h>

#include "sds/core/repair/merge.h"
#include "sds/core/repair/repair.h"

#define SCAN_ENTRIES 2048U /* per device and tick */
#define PASS_PAUSE_MS 250U
#define PAUSE_PER_PASS 4 /* a large table is scanned a fifth of the time */

static bool has_older_extent(const struct sds_dev *dev, const struct ash_map_layer *layer,
			     uint64_t chunk)
{
	struct sds_chunk_info info;

	for (const struct ash_map_layer *l = layer; l && l->merges_on_purge; l = l->parent)
		if (sds_store_lookup(dev->store, l->parent_id, chunk, &info) &&
		    info.bytes == ASH_CHUNK_BYTES)
			return true;
	return false;
}

static uint64_t freed_by_merge(const struct sds_dev *dev, const struct sds_chunk_info *info)
{
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, info->node);

	if (!layer || !layer->merges_on_purge || !merge_led_pg(dev, layer->id, info->chunk))
		return 0;
	return has_older_extent(dev, layer, info->chunk) ? info->bytes : 0;
}

/* Return: the last result may be outdated. */
static bool begin_pass(struct sds_dev *dev, uint64_t now)
{
	struct sds_overlap_state *o = &dev->overlap;
	uint64_t version = ash_map_version(dev->s->map);
	struct sds_store_stats stats;

	if (now < o->next_ns)
		return false;
	sds_store_stats(dev->store, &stats);
	if (version == o->version && stats.used == o->used)
		return false;
	*o = (struct sds_overlap_state){
		.begun_ns = now, .version = version, .used = stats.used, .bytes = o->bytes};
	return true;
}

void overlap_tick(struct sds_dev *dev)
{
	struct sds_overlap_state *o = &dev->overlap;
	uint64_t now = dev->s->port->turn_ns;
	unsigned budget = SCAN_ENTRIES;
	struct sds_chunk_info info;

	if (!dev->s->repair->merges.on_purge || dev->state != DEV_OPEN) {
		*o = (struct sds_overlap_state){0};
		return;
	}
	if (!o->cursor && !begin_pass(dev, now))
		return;
	while (sds_store_next(dev->store, &o->cursor, &budget, &info))
		o->counted += freed_by_merge(dev, &info);
	if (o->cursor)
		return;
	o->bytes = o->counted;
	o->next_ns = now + MAX(PASS_PAUSE_MS * MS, PAUSE_PER_PASS * (now - o->begun_ns));
}
