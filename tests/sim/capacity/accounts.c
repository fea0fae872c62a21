// SPDX-License-Identifier: MIT
/* Compares each device's accounts with a recount, and its logical limit with the documented rule.
 */
#include <sys/param.h>

#include "common/map/replication/replication.h"
#include "sds/core/pg/pg.h"
#include "sds/core/store/sealing/store_seal.h"
#include "tests/sim/capacity/capacity_int.h"

#define SCAN 256

static struct sim_world *world;

static bool is_in_sync_here(const struct sds_dev *dev, const struct sds_pg *pg)
{
	return pg && pg->dev == dev && pg->role != ROLE_BUILDING;
}

/* Return: false if the device has entries of deleted layers, which stay in their accounts. */
static bool recount(const struct sds_dev *dev, uint64_t table, struct ash_usage *u)
{
	struct sds_chunk_info info[SCAN];
	uint64_t cursor = 0;

	do {
		unsigned n = sds_store_scan(dev->store, cursor, info, SCAN, &cursor);

		for (const struct sds_chunk_info *c = info; c < info + n; c++) {
			const struct sds_pg *pg = pg_of(dev->s, c->node, c->chunk);
			bool thick = ash_htab_get(&dev->s->thick_heads, c->node);

			if (!pg)
				return false;
			if (!is_in_sync_here(dev, pg) || pg->pool->id != table)
				continue;
			if (sds_is_twin(c->node))
				u->n[ASH_USAGE_STUBS]++;
			else
				u->n[thick ? ASH_USAGE_THICK : ASH_USAGE_THIN] +=
					c->bytes / ASH_BLOCK_BYTES;
		}
	} while (cursor);
	return true;
}

static bool is_filed(const struct sds_dev *dev)
{
	return dev->state == DEV_OPEN && !dev->accounts.walking &&
	       dev->accounts.version == ash_map_version(dev->s->map);
}

static void check_books(const struct sds_dev *dev)
{
	const struct ash_map_pool *table = NULL;

	while ((table = ash_map_next_pool(dev->s->map, table ? table->id : 0))) {
		const uint64_t *n = accounts_of(dev, table->id)->sum[ACCOUNT_IN_SYNC].n;
		struct ash_usage u = {0};

		if (ash_map_pool_spans(table, dev->label.pool) && recount(dev, table->id, &u) &&
		    (n[ASH_USAGE_THIN] != u.n[ASH_USAGE_THIN] ||
		     n[ASH_USAGE_THICK] != u.n[ASH_USAGE_THICK] ||
		     n[ASH_USAGE_STUBS] + n[ASH_USAGE_EXEMPT] != u.n[ASH_USAGE_STUBS]))
			sim_fail(world, PROMISE_FREE,
				 "the accounts of device %llu differ from a recount",
				 (unsigned long long)dev->id);
	}
}

/* The share of @pgs, less the thick volumes and what the migrations have here or will bring. */
static double expected_limit(const struct sds_dev *dev, const struct ash_map_pool *pool,
			     uint32_t pgs)
{
	const Pb__PoolShare *share = dev->space.share;
	double part = (double)pgs / pool->pg_count, limit = part * (double)share->budget;
	const struct ash_map_pool *table = NULL;
	const struct ash_map_volume *vol = NULL;

	while ((vol = ash_map_next_volume(dev->s->map, vol ? vol->id : 0)))
		if (!vol->thin && ash_map_spans(dev->s->map, vol->pool, pool->id))
			limit -= part * (double)vol->size;
	for (size_t i = 0; i < share->n_inbound; i++)
		if (share->inbound[i]->queued)
			limit -= part * (double)(share->inbound[i]->bytes +
						 share->inbound[i]->thick_bytes);
	while ((table = ash_map_next_pool(dev->s->map, table ? table->id : 0))) {
		const Pb__InboundCharge *in = ASH_PB_FIND(share, inbound, vtree, table->vtree);
		const struct ash_usage *here = &accounts_of(dev, table->id)->sum[ACCOUNT_IN_SYNC];

		if (in && in->queued)
			limit += part * (double)(in->bytes + in->thick_bytes);
		if (in)
			limit -= MAX(part * (double)in->bytes,
				     (double)ash_own_charge(here, &pool->sealing, pool->replicas));
		else if (table->vtree)
			limit -= (double)here->n[ASH_USAGE_THIN] * ASH_BLOCK_BYTES;
	}
	return limit;
}

/* The store calls this instead of share_room(), before each allocation. */
static uint64_t checked_room(void *arg, enum sds_space_class class)
{
	const struct sds_dev *dev = arg;
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	uint64_t room = share_room(arg, class), charge;
	uint32_t pgs = 0;
	double left;

	if (class != SDS_SPACE_THIN || !is_filed(dev) || !dev->space.share)
		return room;
	for (uint32_t pg = 0; pg < pool->pg_count; pg++)
		pgs += is_in_sync_here(dev, pg_at(dev->s, pool->id, pg));
	if (room == UINT64_MAX && 2 * pgs < pool->pg_count &&
	    2ULL * pgs * dev->space.share->raw <=
		    dev->space.share->replicas * dev->label.extents * ASH_CHUNK_BYTES)
		return room;
	charge = ash_own_charge(&accounts_of(dev, pool->id)->sum[ACCOUNT_IN_SYNC], &pool->sealing,
				pool->replicas);
	left = MAX(expected_limit(dev, pool, pgs) - (double)charge, 0) / ASH_CHUNK_BYTES;
	if ((double)room > left + 0.001 || (double)room + 1 < left - 0.001)
		sim_fail(world, PROMISE_FREE, "device %llu admits %llu extents instead of %.2f",
			 (unsigned long long)dev->id, (unsigned long long)room, left);
	return room;
}

void accounts_check(struct capacity *k)
{
	world = k->w;
	MDM_EACH(capacity_state(k), PB__KIND__KIND_DEVICE, Pb__Device, each) {
		const struct sim_sds *s = sim_sds_of_device(k->c, each->id, NULL);
		struct sds_dev *dev = s->p && sim_store(s, each->id)
					      ? dev_by_id(sim_owner(s, each->id)->core, each->id)
					      : NULL;

		if (!dev)
			continue;
		sds_store_set_room(dev->store, checked_room);
		if (is_filed(dev))
			check_books(dev);
	}
}
