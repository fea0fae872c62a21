// SPDX-License-Identifier: MIT
/*
 * Who may take the last free extents of a device. Applications leave the pool's spare free, for
 * copies that have to be made anew; and what thick volumes have not written yet, for these were
 * promised their size. A copy that is being built takes whatever there is. So does a thick volume:
 * all of them together fit beside the spare, but a device may get more than its share of them.
 *
 * While replicas are missing or misplaced, the MDM's ledger replaces the spare by a limit for each
 * replica that the device holds. space_floor() is the only function that decides; the others count.
 * See docs/internals/capacity.md.
 */
#include <assert.h>
#include <sys/param.h>

#include "common/base/coverage.h"
#include "common/base/switches.h"
#include "common/map/replication.h"
#include "common/map/thick.h"
#include "sds/core/device/device.h"
#include "sds/core/store/store_seal.h"

#define LOOK_MS 1000
#define STEP_NS 100    /* about what a look costs per volume, and per device of a thick one */
#define GAP_FACTOR 200 /* early looks are this many times their cost apart */

#define LEDGER_LAG_MS 2000 /* until the ledger's limits reflect a rebuild */
#define PLAN_LAG_MS 90000  /* the oldest report that the planner is assumed to rely on */
#define DEFERRED_PART 8	   /* of a device's room for thin writes that space_defer() may withhold */

/* In a pool that seals, of each device and beyond what is kept: */
#define SEAL_MARGIN_PCT 3   /* new chunks leave this much to overwrites of sealed ones */
#define SEAL_PRESSURE_PCT 6 /* with less than this free, chunks are sealed whatever their age */

uint64_t space_spare(uint64_t extents, uint32_t spare_pct)
{
	return howmany(extents * ash_kept_pct(spare_pct), 100);
}

/* The layer whose extents the volume overwrites in place; 0 if it will need a new head. */
static uint64_t overwritten_layer(const struct sds *s, const struct ash_map_volume *vol)
{
	const struct ash_map_layer *layer = ash_map_layer(s->map, vol->layer);

	if (layer && layer->frozen)
		return 0;
	return layer && layer->merge_into ? layer->merge_into : vol->layer;
}

static bool has_in_sync(const struct ash_row *row, const struct sds_dev *dev)
{
	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].device == dev->id)
			return row->replica[i].state == ASH_REPLICA_IN_SYNC;
	return false;
}

static uint32_t parts_in(const struct sds_dev *dev, const struct ash_map_pool *pool)
{
	uint32_t parts = 0;

	if (!pool->vtree)
		return dev->parts - dev->table_parts;
	/* Until a migrating replica is in sync, the MDM reserves its space: space.incoming. */
	for (const struct ash_row *row = pool->rows; row < pool->rows + pool->pg_count; row++)
		parts += has_in_sync(row, dev);
	return parts;
}

/* The stores track what it has taken of its share, so a discard frees nothing for others. */
static void promise_to(struct sds *s, const struct ash_map_volume *vol)
{
	const struct ash_map_pool *pool = ash_map_pool(s->map, vol->pool);
	uint64_t head = overwritten_layer(s, vol), chunks = vol->size / ASH_CHUNK_BYTES;

	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		s->space_cost_ns += STEP_NS;
		if (dev->state != DEV_OPEN || !pool || !ash_map_pool_spans(pool, dev->label.pool))
			continue;
		sds_store_promise(dev->store, head, chunks * parts_in(dev, pool) / pool->pg_count);
		dev->space.remainders += ash_thick_remainder(chunks, pool->pg_count);
		if (pool->vtree)
			continue;
		dev->space.unwritten_new += chunks * dev->space.new_parts / pool->pg_count;
		dev->space.has_thick = true;
	}
}

void space_set_incoming(struct sds *s, const Pb__HeartbeatReply *reply)
{
	static const Pb__IncomingBytes none = PB__INCOMING_BYTES__INIT;

	if (reply->incoming_unknown)
		return;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		const Pb__IncomingBytes *entry = &none;
		struct dev_space *space = &dev->space;

		for (size_t i = 0; i < reply->n_incoming; i++)
			if (reply->incoming[i]->device == dev->id)
				entry = reply->incoming[i];
		if (entry->replica_bytes ||
		    s->port->turn_ns >= space->early_ns + LEDGER_LAG_MS * MS)
			space->early = 0;
		space->incoming = howmany(entry->bytes, ASH_CHUNK_BYTES);
		space->replica_bytes = entry->replica_bytes;
		space->replica_shard_bytes = entry->replica_shard_bytes;
		space->shard_limit_bytes = entry->shard_limit_bytes;
		space->strict = entry->strict;
		space->absent = entry->absent_replicas;
		if ((!reply->round_version || reply->round_version >= space->deferred_version) &&
		    !allowance_is_provisional(dev))
			space->deferred = 0;
	}
}

static uint64_t shard_extents(const struct sds_dev *dev)
{
	struct sds_seal_stats stats;

	sds_store_seal_stats(dev->store, &stats);
	return stats.shard_extents;
}

/* For @replicas, and for the shards beyond their share that stand in for a missing device's. */
static uint64_t replicas_limit(const struct sds_dev *dev, uint64_t replicas)
{
	const struct dev_space *space = &dev->space;
	uint64_t share = replicas * space->replica_shard_bytes / ASH_CHUNK_BYTES;
	uint64_t held = space->replica_shard_bytes ? shard_extents(dev) : 0;

	return replicas * space->replica_bytes / ASH_CHUNK_BYTES + held - MIN(held, share);
}

bool space_shards_at_limit(const struct sds_dev *dev)
{
	return dev->space.shard_limit_bytes &&
	       shard_extents(dev) * ASH_CHUNK_BYTES >= dev->space.shard_limit_bytes;
}

/* A replica that the device has got since the sweep may have taken them over. */
static uint64_t leftovers(const struct sds_dev *dev)
{
	return dev->parts <= dev->space.leftover_parts ? dev->space.leftovers : 0;
}

/* What data and thick reservations may fill. */
static uint64_t fill_limit(const struct sds_dev *dev, uint32_t spare_pct)
{
	const struct dev_space *space = &dev->space;
	uint64_t extents = dev->label.extents;
	uint64_t normal = extents - space_spare(extents, spare_pct);
	uint64_t replicas = dev->parts - dev->table_parts + space->absent, limit;

	if (space->strict)
		limit = replicas_limit(dev, replicas - space->new_parts) + space->arrived +
			space->unwritten_new;
	else
		limit = MAX(normal + space->early, replicas_limit(dev, replicas));
	limit += space->strays + leftovers(dev);
	return MIN(limit, ASH_RULE(SPARE_ONCE) ? extents - space_spare(extents, 0) : normal);
}

uint64_t space_floor(void *arg, enum sds_space_class class)
{
	const struct sds_dev *dev = arg;
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	uint64_t extents = dev->label.extents, margin = dev->space.thick_margin;
	uint64_t limit = fill_limit(dev, pool ? pool->spare_pct : 0);
	uint64_t spare = extents - limit, moving = space_spare(extents, 0);
	uint64_t kept = MAX(spare, margin) + dev->space.incoming;
	uint64_t sealing = pool && pool->sealing.data_shards ? extents : 0;
	uint64_t thin = kept + howmany(sealing * SEAL_MARGIN_PCT, 100) + dev->space.deferred;

	assert(limit <= extents);
	switch (class) {
	case SDS_SPACE_ANY:
		break;
	case SDS_SPACE_REPAIR:
		return margin; /* it may be owed more than its average share of the thick volumes */
	case SDS_SPACE_SALVAGE:
		return MAX(moving, margin);
	case SDS_SPACE_CONVERSION:
		/* The reservation is net of shards that are freed later, so it may use @moving. */
		return dev->space.incoming ? MAX(spare - MIN(spare, moving), margin) : kept;
	case SDS_SPACE_SEALED:
		return kept;
	case SDS_SPACE_THIN:
		return thin;
	case SDS_SPACE_RECEIVING:
		return thin + limit * (100 - ASH_RECEIVING_PCT) / 100;
	case SDS_SPACE_PRESSURE:
		return sealing ? kept + sealing * SEAL_PRESSURE_PCT / 100 : 0;
	}
	return 0;
}

static uint64_t free_extents(const struct sds_dev *dev)
{
	struct sds_store_stats st;

	sds_store_stats(dev->store, &st);
	return st.extents - MIN(st.extents, st.used + st.retired + st.mark_tables);
}

static uint64_t room_for(const struct sds_dev *dev, enum sds_space_class class)
{
	uint64_t free = free_extents(dev), floor = sds_store_floor(dev->store, class);

	return free - MIN(free, floor);
}

bool space_admits(const struct sds_dev *dev, enum sds_space_class class)
{
	return room_for(dev, class);
}

bool space_defer(struct sds_dev *dev, unsigned extents, uint64_t version)
{
	struct dev_space *space = &dev->space;

	if ((space->deferred + extents) * DEFERRED_PART > room_for(dev, SDS_SPACE_THIN))
		return false;
	if (!space->deferred)
		space->deferred_version = version;
	space->deferred += extents;
	return true;
}

/* A failed device is rebuilt at once, before the ledger's limits can have arrived. */
static void spend_spare_early(struct sds_dev *dev, uint64_t extents)
{
	if (dev->space.replica_bytes || !extents)
		return;
	dev->space.early += extents;
	dev->space.early_ns = dev->s->port->turn_ns;
}

unsigned space_whole_extents(uint32_t *carry, unsigned blocks)
{
	unsigned extents = (*carry + blocks) / ASH_CHUNK_BLOCKS;

	*carry = (*carry + blocks) % ASH_CHUNK_BLOCKS;
	return extents;
}

void space_arrived(struct sds_dev *dev)
{
	dev->space.arrived++;
	spend_spare_early(dev, 1);
}

/* The store does not count extents by PG, so a replica is taken to be of average size. */
static uint64_t average_replica(const struct sds_dev *dev)
{
	const struct dev_space *space = &dev->space;
	uint64_t others = shard_extents(dev) + space->strays + space->arrived;
	uint64_t replicas = dev->parts - dev->table_parts - space->new_parts + 1;
	struct sds_store_stats st;

	sds_store_stats(dev->store, &st);
	return MIN(howmany(st.used - MIN(st.used, others), replicas),
		   space->replica_bytes / ASH_CHUNK_BYTES);
}

void space_replica_moved(struct sds_dev *dev)
{
	ASH_COVER_IF("replica_leaves_limited_device",
		     dev->space.replica_bytes && !dev->space.strict);
	if (dev->state == DEV_OPEN)
		dev->space.strays += average_replica(dev);
}

void space_build_abandoned(struct sds_dev *dev, uint64_t arrived, uint64_t arrived_thick)
{
	dev->space.abandoned_thick += arrived_thick;
	if (arrived_thick)
		dev->space.unplanned_ns = dev->s->port->turn_ns + PLAN_LAG_MS * MS;
	if (dev->space.replica_bytes)
		dev->space.strays += arrived;
}

void space_strays_freed(struct sds_dev *dev, uint64_t extents)
{
	struct dev_space *space = &dev->space;

	space->strays -= MIN(space->strays, extents);
	space->leftovers -= MIN(space->leftovers, extents);
	if (extents != UINT64_MAX)
		return;
	space->swept = true;
	space->unswept_parts = 0;
	space->leftovers = space->counting;
	space->leftover_parts = space->counting_parts;
	space->abandoned_thick = MIN(space->abandoned_thick, space->leftovers);
}

void space_strays_kept(struct sds_dev *dev, uint64_t extents, bool first)
{
	if (first) {
		dev->space.counting = 0;
		dev->space.counting_parts = dev->parts;
	}
	dev->space.counting += extents;
}

void space_report(const struct sds_dev *dev, Pb__DeviceStats *stats)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	const struct dev_space *space = &dev->space;
	uint64_t used = stats->used / ASH_CHUNK_BYTES, strays = space->strays, expected;
	uint64_t arrived = space->arrived + space->arrived_thick, unswept = 0;

	assert(dev->parts >= dev->table_parts + space->new_parts);
	stats->pg_count = pool && dev_admitted(dev) ? pool->pg_count : 0;
	stats->held_replicas = dev->parts - dev->table_parts - space->new_parts + space->idle_parts;
	/* Leftovers are in none of those replicas either, and nothing is about to free them. */
	stats->arrived_bytes = (arrived + leftovers(dev)) * ASH_CHUNK_BYTES;
	/* Its replicas may have been rebuilt elsewhere while it was away. */
	expected = replicas_limit(dev, stats->held_replicas) + arrived;
	if (!space->swept && dev->strays_due && (space->replica_bytes || !stats->held_replicas))
		strays = MAX(strays, used - MIN(used, expected));
	if (space->unswept_parts)
		unswept = (used - MIN(used, shard_extents(dev))) * space->unswept_parts /
			  (stats->held_replicas + space->unswept_parts);
	/* A device that hangs frees nothing, so its replaced replicas are like leftovers. */
	if (dev_answers(dev))
		strays = MAX(strays, unswept);
	else
		stats->unlisted_bytes = unswept * ASH_CHUNK_BYTES;
	stats->arrived_bytes += stats->unlisted_bytes;
	stats->stray_bytes = strays * ASH_CHUNK_BYTES;
}

void space_omit_replaced(const struct sds_dev *dev, Pb__DeviceStats *stats, Pb__NodeUse *nodes,
			 size_t count)
{
	uint64_t held = stats->held_replicas, all = held + dev->space.unswept_parts;

	if (dev_answers(dev) || held == all)
		return;
	stats->stubs = stats->stubs * held / all;
	/* The leader takes a report without nodes for a short one. */
	for (size_t i = 0; i < count; i++)
		nodes[i].extents = MAX(nodes[i].extents * held / all, 1U);
}

/* The reactors of an SDS share no counters, so each gets an equal part. */
uint64_t space_entry_bytes(const struct sds *s)
{
	bool shared = s->cfg.reactors > 1 && dev_owners_differ(s);
	uint64_t bytes = 0;

	ash_list_each(l, &s->devs) {
		const struct sds_dev *other = ash_container_of(l, struct sds_dev, link);
		struct sds_seal_stats stats;

		if (other->state != DEV_OPEN)
			continue;
		sds_store_seal_stats(other->store, &stats);
		bytes += stats.entry_bytes;
	}
	return bytes * (shared ? s->cfg.reactors : 1);
}

static void watch_shards(struct sds_dev *dev, uint64_t now)
{
	uint64_t extents = shard_extents(dev);

	if (extents > dev->space.shards_seen)
		dev->space.unplanned_ns = now + PLAN_LAG_MS * MS;
	dev->space.shards_seen = extents;
}

static void renew_promises(struct sds *s, uint64_t now, bool outdated)
{
	const struct ash_map_volume *vol = NULL;
	uint64_t version = ash_map_version(s->map);
	uint64_t gap_ns = MIN(s->space_cost_ns * GAP_FACTOR, LOOK_MS * MS);
	uint64_t early_ns = outdated ? LOOK_MS * MS - gap_ns : 0, entry_bytes;

	if (now + early_ns < s->space_ns)
		return;
	s->space_ns = now + LOOK_MS * MS;
	s->space_version = version;
	s->space_cost_ns = 0;
	entry_bytes = space_entry_bytes(s);
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		dev->space.entry_bytes = entry_bytes;
		dev->space.unwritten_before = dev->space.unwritten_new;
		dev->space.unwritten_new = dev->space.remainders = 0;
		dev->space.promised_parts = dev->parts - dev->table_parts;
		dev->space.has_thick = false;
		if (dev->state != DEV_OPEN)
			continue;
		sds_store_forget_promises(dev->store);
		watch_shards(dev, now);
	}
	while ((vol = ash_map_next_volume(s->map, vol ? vol->id : 0))) {
		s->space_cost_ns += STEP_NS;
		if (!vol->thin)
			promise_to(s, vol);
	}
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		const struct ash_map_pool *pool = ash_map_pool(s->map, dev->label.pool);
		struct dev_space *space = &dev->space;

		if (space->unwritten_new > space->unwritten_before)
			spend_spare_early(dev, space->unwritten_new - space->unwritten_before);
		space->thick_margin =
			pool ? ash_thick_margin(space->remainders, dev->parts - dev->table_parts,
						pool->pg_count)
			     : 0;
	}
}

void space_follow_map(struct sds *s, uint64_t now)
{
	renew_promises(s, now, s->space_version != ash_map_version(s->map));
}

static bool promises_are_outdated(const struct sds_dev *dev)
{
	return dev->space.has_thick && dev->parts - dev->table_parts > dev->space.promised_parts;
}

/*
 * The planner has relied on a report, and shards or abandoned replicas may have taken the space
 * since. Otherwise its verdict stands: it knows how much of the thick volumes is unwritten, and the
 * device does not.
 */
uint16_t space_admits_replica(struct sds_dev *dev)
{
	const struct dev_space *space = &dev->space;
	uint64_t needed;

	if (promises_are_outdated(dev))
		renew_promises(dev->s, dev->s->port->turn_ns, true);
	if (promises_are_outdated(dev))
		return ASH_ST_RETRY;
	watch_shards(dev, dev->s->port->turn_ns);
	/* The store counts the extents of abandoned replicas towards its promises. */
	needed = sds_store_owed(dev->store) + space->abandoned_thick + space->thick_margin;
	if (dev->s->port->turn_ns < space->unplanned_ns && space->unwritten_new &&
	    free_extents(dev) < needed)
		return ASH_ST_NOSPACE;
	return ASH_ST_OK;
}
