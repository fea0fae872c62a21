// SPDX-License-Identifier: MIT
/*
 * The logical limit: a device's in-sync replicas may together be charged their PGs' share of the
 * pool. See docs/internals/capacity.md.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/coverage.h"
#include "common/base/pb.h"
#include "common/map/replication/replication.h"
#include "sds/core/device/device.h"

const Pb__PoolShare *share_of(const struct sds *s, uint64_t pool)
{
	return s->shares ? ASH_PB_FIND(s->shares, shares, pool, pool) : NULL;
}

/* The part of a pool's @bytes that falls to @pgs of its PGs. */
static uint64_t part_of(uint64_t bytes, uint32_t pgs, const struct ash_map_pool *pool)
{
	return bytes / pool->pg_count * pgs + bytes % pool->pg_count * pgs / pool->pg_count;
}

/* ------------------------------------------------------------ from the leader */

static const struct ash_map_pool *table_of(const struct sds *s, uint64_t vtree)
{
	const struct ash_map_pool *table = NULL;

	do
		table = ash_map_next_pool(s->map, table ? table->id : 0);
	while (table && table->vtree != vtree);
	return table;
}

/* The map decides which migrations are running, so none counts twice as it begins or ends. */
static void find_budget(struct sds_dev *dev, const Pb__PoolShare *share)
{
	struct dev_space *space = &dev->space;
	uint64_t deducted = space->thick_bytes;

	space->inbounds = 0;
	for (size_t i = 0; i < share->n_inbound; i++) {
		const Pb__InboundCharge *in = share->inbound[i];
		const struct ash_map_pool *table = table_of(dev->s, in->vtree);

		if (table && space->inbounds < ASH_MIGRATIONS_ACTIVE_MAX)
			space->inbound[space->inbounds++] =
				(struct dev_inbound){table->id, in->bytes};
		else if (in->queued)
			deducted += in->bytes + in->thick_bytes;
	}
	space->budget = share->budget - MIN(share->budget, deducted);
}

/* A barrier stays until the promises and the accounts include the command that it has admitted. */
static void follow_barrier(struct sds_dev *dev, const Pb__PoolShare *share,
			   const struct ash_map_pool *pool)
{
	struct dev_space *space = &dev->space;
	uint64_t version = dev->accounts.version ?: dev->s->space_version;

	if (space->barrier == share->barrier || version < share->barrier_version)
		return;
	space->barrier = share->barrier;
	space->claim = howmany(part_of(share->claim, dev->parts - dev->table_parts, pool),
			       ASH_CHUNK_BYTES);
	space->claim_floor = space->claim ? sds_store_owed(dev->store) + space->claim : 0;
	dev->s->barrier_due |= share->barrier != 0;
}

void share_apply(struct sds_dev *dev)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);

	dev->space.share = pool && dev->state == DEV_OPEN ? share_of(dev->s, pool->id) : NULL;
	if (!dev->space.share) {
		dev->space.barrier = dev->space.claim = dev->space.claim_floor = 0;
		return;
	}
	find_budget(dev, dev->space.share);
	follow_barrier(dev, dev->space.share, pool);
}

void share_update(struct sds *s, const Pb__HeartbeatReply *reply)
{
	Pb__HeartbeatReply kept = PB__HEARTBEAT_REPLY__INIT;

	if (!reply->registered || (reply->incoming_unknown && s->shares))
		return;
	kept.shares = reply->shares;
	kept.n_shares = reply->n_shares;
	ash_pb_free(s->shares);
	s->shares = ash_pb_clone(&kept);
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		const Pb__IncomingBytes *entry = ASH_PB_FIND(reply, incoming, device, dev->id);

		dev->space.replica_bytes = entry ? entry->replica_bytes : 0;
		dev->space.shard_limit_bytes = entry ? entry->shard_limit_bytes : 0;
		share_apply(dev);
	}
}

/* ------------------------------------------------------------ the test */

/* An inbound vtree counts in full, and an outbound one with the mirrors that are still here. */
static uint64_t charge_of(const struct sds_dev *dev, const struct ash_map_pool *pool)
{
	const struct account_book *own = accounts_of(dev, pool->id);
	uint64_t bytes = ash_own_charge(&own->sum[ACCOUNT_IN_SYNC], &pool->sealing, pool->replicas);

	for (uint32_t i = 0; i < dev->accounts.books; i++)
		if (&dev->accounts.book[i] != own)
			bytes += dev->accounts.book[i].sum[ACCOUNT_IN_SYNC].n[ASH_USAGE_THIN] *
				 ASH_BLOCK_BYTES;
	for (unsigned i = 0; i < dev->space.inbounds; i++) {
		const struct dev_inbound *in = &dev->space.inbound[i];
		const struct ash_usage *here = &accounts_of(dev, in->table)->sum[ACCOUNT_IN_SYNC];
		uint64_t arrived = ash_own_charge(here, &pool->sealing, pool->replicas);
		uint64_t expected = part_of(in->bytes, own->pgs[ACCOUNT_IN_SYNC], pool);

		bytes += MAX(arrived, expected) - here->n[ASH_USAGE_THIN] * ASH_BLOCK_BYTES;
	}
	return bytes;
}

/* A few PGs say little about the pool. */
static bool has_half_its_replicas(const struct sds_dev *dev, const struct ash_map_pool *pool,
				  uint64_t pgs)
{
	const Pb__PoolShare *share = dev->space.share;

	return pgs && (2 * pgs >= pool->pg_count || 2 * pgs * (share->raw / ASH_CHUNK_BYTES) >=
							    share->replicas * dev->label.extents);
}

uint64_t share_room(void *arg, enum sds_space_class class)
{
	const struct sds_dev *dev = arg;
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	uint32_t pgs = accounts_of(dev, dev->label.pool)->pgs[ACCOUNT_IN_SYNC];
	uint64_t limit, charge, margin;

	if (class < SDS_SPACE_SEALED || !pool || !share_applies(dev) ||
	    !has_half_its_replicas(dev, pool, pgs))
		return UINT64_MAX;
	ASH_COVER_IF("limited_device_builds_thick_data",
		     accounts_sum(dev, ACCOUNT_BUILDING).n[ASH_USAGE_THICK]);
	ASH_COVER_IF("limited_device_has_strays",
		     accounts_sum(dev, ACCOUNT_STRAY).n[ASH_USAGE_THIN]);
	limit = part_of(dev->space.budget, pgs, pool);
	charge = charge_of(dev, pool);
	margin = pool->sealing.data_shards
			 ? dev->label.extents * ASH_CHUNK_BYTES / 100 * ASH_OVERWRITE_PCT
			 : 0;
	if (class == SDS_SPACE_SEALED)
		limit += margin;
	else if (class == SDS_SPACE_PRESSURE)
		charge += margin;
	else if (class == SDS_SPACE_RECEIVING)
		charge += part_of(dev->space.share->capacity, pgs, pool) / 100 *
			  (100 - ASH_RECEIVING_PCT);
	return (limit - MIN(limit, charge)) / ASH_CHUNK_BYTES;
}

/* The devices of its source cannot count what a migrating vtree adds to its goal. */
const Pb__PoolShare *share_full_goal(const struct sds_dev *dev, uint64_t vtree)
{
	const Pb__HeartbeatReply *all = dev->s->shares;

	for (size_t i = 0; all && i < all->n_shares; i++)
		if (all->shares[i]->full && all->shares[i] != dev->space.share &&
		    ASH_PB_FIND(all->shares[i], inbound, vtree, vtree))
			return all->shares[i];
	return NULL;
}

uint16_t share_admits_write(struct sds_dev *dev, uint64_t vtree)
{
	const Pb__PoolShare *goal = share_full_goal(dev, vtree);

	ASH_COVER_IF("other_pool_limits_growth", goal != NULL);
	if (goal) /* its purge may make room; one in this pool would not */
		return goal->claim ? ASH_ST_RETRY : ASH_ST_NOSPACE;
	/* The command may yet be refused. Without a leader it cannot be admitted. */
	if (dev->space.claim && dev->s->mdm_since_ns &&
	    share_room(dev, SDS_SPACE_THIN) <= dev->space.claim)
		return ASH_ST_RETRY;
	return ASH_ST_OK;
}
