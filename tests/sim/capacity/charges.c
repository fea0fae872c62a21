// SPDX-License-Identifier: MIT
/*
 * A pool's data, thick volumes and migrations fit into its capacity. This counts the chunks in the
 * primaries' stores, so it depends on no report and holds while replicas move.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/htab.h"
#include "mdm/core/state/vtree.h"
#include "sds/core/store/store_seal.h"
#include "tests/sim/capacity/capacity_int.h"

#define SCAN 256

static bool is_led_by(struct capacity *k, uint64_t device, const struct sds_chunk_info *info)
{
	struct ash_map_pool *pool;
	const struct ash_row *row;
	uint32_t pg;

	if (ash_map_locate(k->c->map, info->node, info->chunk, &pool, &pg))
		return false;
	row = &pool->rows[pg];
	return row->primary != ASH_NO_PRIMARY && row->replica[row->primary].device == device;
}

static void count_device(struct capacity *k, uint64_t device, struct ash_htab *by_node)
{
	const struct sim_sds *s = sim_sds_of_device(k->c, device, NULL);
	struct sds_store *store = s->p ? sim_store(s, device) : NULL;
	struct sds_chunk_info info[SCAN];
	uint64_t cursor = 0;

	while (store) {
		unsigned n = sds_store_scan(store, cursor, info, SCAN, &cursor);

		for (const struct sds_chunk_info *c = info; c < info + n; c++)
			if (c->bytes && is_led_by(k, device, c) &&
			    ash_htab_put(
				    by_node, c->node,
				    (void *)((uintptr_t)ash_htab_get(by_node, c->node) + c->bytes)))
				abort();
		if (!cursor)
			break;
	}
}

/* Whether the vtree is in @pool, or is migrating to it. */
static bool needs_pool(const struct mdm_state *st, uint64_t vtree, uint64_t pool)
{
	const Pb__Volume *vol = mdm_vtree_volume(st, vtree);
	const Pb__Migration *m = vol ? mdm_migration(mdm_pool(st, vol->pool), vtree) : NULL;

	return vol && (vol->pool == pool || (m && !m->cancelled && m->target == pool));
}

static uint64_t charged_chunks(const struct mdm_state *st, uint64_t pool,
			       const struct ash_htab *by_node)
{
	uint64_t sum = 0; /* bytes, as in @by_node */

	/* During a merge, the two layers hold the same chunks. */
	MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		if (!layer->merge_into && needs_pool(st, layer->vtree, pool))
			sum += (uintptr_t)ash_htab_get(by_node, layer->id);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		const Pb__Layer *layer = mdm_layer(st, vol->layer);
		uint64_t head = (uintptr_t)ash_htab_get(by_node, vol->layer ?: vol->node);

		if (!needs_pool(st, vol->vtree, pool))
			continue;
		sum += layer ? 0 : head;
		if (!vol->thin && !(layer && layer->merge_into))
			sum += vol->size - MIN(head, vol->size);
	}
	return sum / ASH_CHUNK_BYTES;
}

void charges_check(struct capacity *k)
{
	const struct mdm_state *st = capacity_state(k);
	struct ash_htab by_node = {0};

	if (k->w->failed)
		return;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		count_device(k, dev->id, &by_node);
	for (unsigned i = 0; i < k->c->shape.pools && !k->w->failed; i++) {
		const Pb__Pool *pool = mdm_pool(st, k->c->pool[i]);
		uint64_t chunks = charged_chunks(st, pool->id, &by_node), most;
		struct mdm_capacity cap;

		mdm_capacity(st, pool, pool->spare_pct, &cap);
		most = MAX(cap.data, pool->raw_before_loss / ash_pool_replicas(pool)) *
		       (100 - ash_kept_pct(pool->spare_pct)) / 100 / ASH_CHUNK_BYTES;
		if (chunks > most)
			sim_fail(k->w, "ledger", "%s has taken or promised %llu of its %llu MiB",
				 pool->name, (unsigned long long)chunks, (unsigned long long)most);
	}
	ash_htab_done(&by_node);
}
