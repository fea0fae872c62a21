// SPDX-License-Identifier: MIT
/*
 * The ledger limits a pool's data and thick volumes. This counts the chunks in the primaries'
 * stores, so it depends on no report and holds while replicas move.
 */
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/htab.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "sds/core/shard/codec.h"
#include "sds/core/store/sealing/store_seal.h"
#include "tests/sim/capacity/capacity_int.h"

#define SCAN 256
#define EXCESS_PCT                                                                                 \
	8 /* of the usable capacity; these PGs hold a few chunks each, and are uneven              \
	   */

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

/* A migrating chunk can have replicas in both pools, so each in-sync replica counts for its part.
 */
static uint64_t bytes_counted_at(struct capacity *k, uint64_t device,
				 const struct sds_chunk_info *info)
{
	const struct mdm_state *st = capacity_state(k);
	struct ash_map_pool *table;
	const struct ash_row *row;
	uint32_t pg;

	if (ash_map_locate(k->c->map, info->node, info->chunk, &table, &pg) || !table->vtree)
		return is_led_by(k, device, info) ? info->bytes : 0;
	row = &table->rows[pg];
	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].device == device &&
		    row->replica[i].state == ASH_REPLICA_IN_SYNC)
			return info->bytes /
			       ash_pool_replicas(mdm_pool(st, mdm_device(st, device)->pool));
	return 0;
}

static void count_device(struct capacity *k, uint64_t device, struct ash_htab *by_node)
{
	const struct sim_sds *s = sim_sds_of_device(k->c, device, NULL);
	struct sds_store *store = s->p ? sim_store(s, device) : NULL;
	struct sds_chunk_info info[SCAN];
	uint64_t cursor = 0;

	while (store) {
		unsigned n = sds_store_scan(store, cursor, info, SCAN, &cursor);

		for (const struct sds_chunk_info *c = info; c < info + n; c++) {
			uint64_t bytes = bytes_counted_at(k, device, c);
			uintptr_t sum = (uintptr_t)ash_htab_get(by_node, c->node) + bytes;

			if (bytes && ash_htab_put(by_node, c->node, (void *)sum))
				abort();
		}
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

/* Half the spare stays out of it, so that a ledger that lets the devices fill up is noticed. */
uint64_t charges_limit(const Pb__Pool *pool, uint64_t usable)
{
	uint64_t kept = usable * ash_kept_pct(pool->spare_pct / 2) /
			MAX(100 - ash_kept_pct(pool->spare_pct), 1U);

	return usable + MIN(usable * EXCESS_PCT / 100, kept);
}

/* A migrating thin volume counts with the chunks that are in the pool, a thick one in full. */
static void check_pool(struct capacity *k, uint64_t id, bool claimed)
{
	const struct mdm_state *st = capacity_state(k);
	struct ash_htab by_node = {0};
	struct mdm_capacity cap;
	uint64_t chunks, usable;
	const Pb__Pool *pool;

	if (k->w->failed)
		return;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == id)
			count_device(k, dev->id, &by_node);
	chunks = charged_chunks(st, id, &by_node);
	ash_htab_done(&by_node);
	pool = mdm_pool(st, id);
	mdm_capacity(st, pool, pool->spare_pct, &cap);
	usable = MAX(cap.data, pool->raw_before_loss / ash_pool_replicas(pool)) *
		 (100 - ash_kept_pct(pool->spare_pct)) / 100;
	if (chunks * ASH_CHUNK_BYTES > (claimed ? usable : charges_limit(pool, usable)))
		sim_fail(k->w, claimed ? PROMISE_FIT : PROMISE_REBUILD,
			 "%s has taken or reserved %llu MiB, but %llu are usable", pool->name,
			 (unsigned long long)chunks,
			 (unsigned long long)(usable / ASH_CHUNK_BYTES));
}

void charges_check(struct capacity *k)
{
	if (!k->w->failed)
		accounts_check(k);
	for (unsigned i = 0; i < k->c->shape.pools; i++)
		check_pool(k, k->c->pool[i], false);
}

void charges_check_claim(struct capacity *k, uint64_t pool)
{
	check_pool(k, pool, true);
}

uint64_t charges_of_vtree(struct capacity *k, uint64_t vtree, uint64_t pool)
{
	const struct mdm_state *st = capacity_state(k);
	struct ash_htab by_node = {0};
	uint64_t bytes = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool)
			count_device(k, dev->id, &by_node);
	MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		if (layer->vtree == vtree)
			bytes += (uintptr_t)ash_htab_get(&by_node, layer->id);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->vtree == vtree && !mdm_layer(st, vol->layer))
			bytes += (uintptr_t)ash_htab_get(&by_node, vol->layer ?: vol->node);
	ash_htab_done(&by_node);
	return bytes;
}

static unsigned shards_in(struct capacity *k, const struct sds_stub *stub, uint64_t pool)
{
	unsigned count = 0;

	for (unsigned i = 0; i < stub->k + stub->m; i++) {
		const struct ash_map_device *d =
			ash_map_device_by_number(k->c->map, stub->device[i]);

		count += d && d->pool == pool;
	}
	return count;
}

uint64_t charges_live_shards(struct capacity *k, uint64_t pool)
{
	uint64_t bytes = 0;

	MDM_EACH(capacity_state(k), PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct sim_sds *s = sim_sds_of_device(k->c, dev->id, NULL);
		const struct sds_store *store = s->p ? sim_store(s, dev->id) : NULL;
		struct sds_chunk_info info;
		unsigned look = UINT_MAX;
		struct sds_stub stub;
		uint64_t cursor = 0;

		while (store && sds_store_next_stub(store, &cursor, &look, &info, &stub)) {
			info.node &= ~SDS_TWIN_BIT;
			if (is_led_by(k, dev->id, &info))
				bytes += (uint64_t)shard_bytes(&stub) * shards_in(k, &stub, pool);
		}
	}
	return bytes;
}
