// SPDX-License-Identifier: MIT
/*
 * Who may take the last free extents of a device. Applications leave the pool's spare free, for
 * copies that have to be made anew; and what thick volumes have not written yet, for these were
 * promised their size. A copy that is being built takes whatever there is. So does a thick volume:
 * all of them together fit beside the spare, but a device may get more than its share of them.
 *
 * While replicas are missing or misplaced, the MDM's ledger replaces the spare by a limit for each
 * replica that the device holds. See docs/internals/capacity.md.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/switches.h"
#include "common/map/replication.h"
#include "common/map/thick.h"
#include "sds/core/device/device.h"
#include "sds/core/store/store_seal.h"

#define LOOK_MS 1000
#define CHANGE_MS 100  /* between two looks while the map or the ledger changes */
#define STEP_NS 100    /* about what a look costs per volume, and per device of a thick one */
#define ROW_NS 10      /* and per row of a migration */
#define GAP_FACTOR 200 /* early looks are this many times their cost apart */

#define LEDGER_LAG_MS 2000 /* until the ledger's limits reflect a rebuild */

/* In a pool that seals, of each device and beyond what is kept: */
#define SEAL_MARGIN_PCT 3   /* new chunks leave this much to overwrites of sealed ones */
#define SEAL_PRESSURE_PCT 6 /* with less than this free, chunks are sealed whatever their age */

uint64_t space_spare(uint64_t extents, uint32_t spare_pct)
{
	return extents * ash_kept_pct(spare_pct) / 100;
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
static void keep_for(struct sds *s, const struct ash_map_volume *vol)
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
		if (!pool->vtree)
			dev->space.unwritten_new += chunks * dev->space.new_parts / pool->pg_count;
	}
}

/* The bytes that would come back to the device if its pool's migrations were cancelled. */
static uint64_t returning_bytes(struct sds *s, const struct sds_dev *dev,
				const struct ash_map_pool *pool)
{
	uint64_t sum = 0, id;
	void *bytes;

	for (size_t at = 0; (bytes = ash_htab_next(&s->table_sizes, &at, &id));) {
		const struct ash_map_pool *table = ash_map_pool(s->map, id);

		if (!table || table->source != pool->id)
			continue;
		s->space_cost_ns += (uint64_t)table->pg_count * ROW_NS;
		for (uint32_t pg = 0; pg < table->pg_count; pg++)
			if (has_in_sync(&pool->rows[pg & (pool->pg_count - 1)], dev) &&
			    !has_in_sync(&table->rows[pg], dev))
				sum += (uintptr_t)bytes / table->pg_count;
	}
	return sum;
}

static void set_table_sizes(struct sds *s, const Pb__HeartbeatReply *reply)
{
	for (size_t i = 0; i < reply->n_migrations; i++)
		if (reply->migrations[i]->bytes !=
		    (uintptr_t)ash_htab_get(&s->table_sizes, reply->migrations[i]->table))
			s->space_version = 0;
	ash_htab_done(&s->table_sizes);
	for (size_t i = 0; i < reply->n_migrations; i++) {
		const Pb__MigrationSize *m = reply->migrations[i];

		if (m->table && m->bytes &&
		    ash_htab_put(&s->table_sizes, m->table, (void *)(uintptr_t)m->bytes))
			abort();
	}
}

static void set_growth_limits(struct sds *s, const Pb__HeartbeatReply *reply)
{
	ash_htab_done(&s->growth_limits);
	for (size_t i = 0; i < reply->n_growth; i++) {
		uintptr_t extents = reply->growth[i]->bytes / ASH_CHUNK_BYTES;

		if (reply->growth[i]->vtree &&
		    ash_htab_put(&s->growth_limits, reply->growth[i]->vtree, (void *)(extents + 1)))
			abort();
	}
}

void space_set_incoming(struct sds *s, const Pb__HeartbeatReply *reply)
{
	static const Pb__IncomingBytes none = PB__INCOMING_BYTES__INIT;

	if (reply->incoming_unknown)
		return;
	set_table_sizes(s, reply);
	set_growth_limits(s, reply);
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		const Pb__IncomingBytes *entry = &none;
		struct dev_space *space = &dev->space;
		uint64_t incoming;

		for (size_t i = 0; i < reply->n_incoming; i++)
			if (reply->incoming[i]->device == dev->id)
				entry = reply->incoming[i];
		incoming = (entry->bytes + ASH_CHUNK_BYTES - 1) / ASH_CHUNK_BYTES;
		if (space->incoming != incoming || space->replica_bytes != entry->replica_bytes ||
		    space->strict != !!entry->strict || space->absent != entry->absent_replicas ||
		    space->replica_shard_bytes != entry->replica_shard_bytes)
			s->space_version = 0;
		if (entry->replica_bytes ||
		    s->port->turn_ns >= space->early_ns + LEDGER_LAG_MS * MS)
			space->early = 0;
		space->incoming = incoming;
		space->returning = entry->returning_bytes;
		space->replica_bytes = entry->replica_bytes;
		space->replica_shard_bytes = entry->replica_shard_bytes;
		space->shard_limit_bytes = entry->shard_limit_bytes;
		space->strict = entry->strict;
		space->absent = entry->absent_replicas;
	}
}

/* Not left to the next look: until then a thin volume could take the extent. */
void space_departed(struct sds_dev *dev, uint64_t pool)
{
	const struct sds *s = dev->s;
	const struct ash_map_pool *table = ash_map_pool(s->map, pool);

	if (table && table->source == dev->label.pool &&
	    s->space_version != ash_map_version(s->map))
		sds_store_keep(dev->store, ++dev->space.keep);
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

/* What data and thick reservations may fill. */
static uint64_t fill_limit(const struct sds_dev *dev)
{
	const struct dev_space *space = &dev->space;
	uint64_t extents = dev->label.extents;
	uint64_t normal = extents - space_spare(extents, space->spare_pct);
	uint64_t replicas = dev->parts - dev->table_parts + space->absent, limit;

	if (space->strict)
		limit = replicas_limit(dev, replicas - space->new_parts) + space->arrived +
			space->unwritten_new;
	else
		limit = MAX(normal + space->early, replicas_limit(dev, replicas));
	limit += space->strays;
	return MIN(limit, ASH_RULE(SPARE_ONCE) ? extents - space_spare(extents, 0) : normal);
}

/* A failed device is rebuilt at once, before the ledger's limits can have arrived. */
static void spend_spare_early(struct sds_dev *dev, uint64_t extents)
{
	if (dev->space.replica_bytes || !extents)
		return;
	dev->space.early += extents;
	dev->space.early_ns = dev->s->port->turn_ns;
}

/* Not left to the next look: until then the extent would count both as used and as kept. */
void space_arrived(struct sds_dev *dev)
{
	struct dev_space *space = &dev->space;

	space->arrived++;
	spend_spare_early(dev, 1);
	if (space->keep > space->keep_min &&
	    (space->strict || space->keep + fill_limit(dev) > space->keep_plus_limit))
		sds_store_keep(dev->store, --space->keep);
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
	if (dev->state == DEV_OPEN)
		dev->space.strays += average_replica(dev);
}

void space_build_abandoned(struct sds_dev *dev, uint64_t arrived)
{
	if (dev->space.replica_bytes)
		dev->space.strays += arrived;
}

void space_strays_freed(struct sds_dev *dev, uint64_t extents)
{
	struct dev_space *space = &dev->space;
	uint64_t before;

	if (!space->strays)
		return;
	before = fill_limit(dev);
	space->strays -= MIN(space->strays, extents);
	space->keep += before - fill_limit(dev);
	sds_store_keep(dev->store, space->keep);
}

/* Until the next update, the remaining replicas could otherwise grow into its share. */
void space_replica_left(struct sds_dev *dev)
{
	struct dev_space *space = &dev->space;

	if (dev->state != DEV_OPEN || !space->replica_bytes || space->strict)
		return;
	space->keep = MAX(space->keep, dev->label.extents - fill_limit(dev) + space->incoming);
	sds_store_keep(dev->store, space->keep);
}

static void set_keep(struct sds *s, struct sds_dev *dev, const struct ash_map_pool *pool)
{
	struct dev_space *space = &dev->space;
	uint64_t limit = fill_limit(dev);
	uint64_t spare = dev->label.extents - limit, moving = space_spare(dev->label.extents, 0);
	uint64_t sealing = pool && pool->sealing.data_shards ? dev->label.extents : 0;
	uint64_t margin = pool ? ash_thick_margin(space->remainders, dev->parts - dev->table_parts,
						  pool->pg_count)
			       : 0;
	uint64_t returning = pool ? returning_bytes(s, dev, pool) : 0;
	uint64_t incoming =
		space->incoming + (returning - MIN(returning, space->returning)) / ASH_CHUNK_BYTES;

	space->thick_margin = margin;
	space->keep = MAX(spare, margin) + incoming;
	space->keep_plus_limit = dev->label.extents + incoming;
	space->keep_reserved = MAX(spare - MIN(spare, moving), margin);
	space->keep_receiving = limit * (100 - ASH_RECEIVING_PCT) / 100;
	space->keep_min = MAX(moving, margin) + incoming;
	sds_store_keep(dev->store, space->keep);
	sds_store_set_promise_margin(dev->store, margin);
	sds_store_set_margins(dev->store, sealing * SEAL_MARGIN_PCT / 100,
			      sealing * SEAL_PRESSURE_PCT / 100);
}

static bool has_more_free(const struct sds_dev *dev, uint64_t extents)
{
	struct sds_store_stats st;

	sds_store_stats(dev->store, &st);
	return st.used + st.retired + st.mark_tables + extents < st.extents;
}

bool space_stops_receiving(const struct sds_dev *dev)
{
	return !has_more_free(dev, sds_store_withheld(dev->store) + dev->space.keep_receiving);
}

/* The reservation is net of the shards that are freed later, so the space for moves is added. */
bool space_has_reserved(const struct sds_dev *dev)
{
	return dev->space.incoming &&
	       has_more_free(dev, dev->space.keep_reserved + sds_store_owed(dev->store));
}

bool space_is_exhausted(const struct sds_dev *dev)
{
	uint64_t moving = space_spare(dev->label.extents, 0);

	return !has_more_free(dev,
			      MAX(moving, dev->space.thick_margin) + sds_store_owed(dev->store));
}

/* A device that has taken its average share of the thick volumes may still be owed the margin. */
bool space_only_promised_left(const struct sds_dev *dev)
{
	uint64_t promised = sds_store_owed(dev->store) + dev->space.thick_margin;

	return promised && !has_more_free(dev, promised);
}

void space_tick(struct sds *s, uint64_t now)
{
	const struct ash_map_volume *vol = NULL;
	uint64_t version = ash_map_version(s->map);
	uint64_t gap_ns = MIN(MAX(CHANGE_MS * MS, s->space_cost_ns * GAP_FACTOR), LOOK_MS * MS);
	uint64_t early_ns = s->space_version != version ? LOOK_MS * MS - gap_ns : 0;

	if (now + early_ns < s->space_ns)
		return;
	s->space_ns = now + LOOK_MS * MS;
	s->space_version = version;
	s->space_cost_ns = 0;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		dev->space.unwritten_before = dev->space.unwritten_new;
		dev->space.unwritten_new = dev->space.remainders = 0;
		if (dev->state == DEV_OPEN)
			sds_store_forget_promises(dev->store);
	}
	while ((vol = ash_map_next_volume(s->map, vol ? vol->id : 0))) {
		s->space_cost_ns += STEP_NS;
		if (!vol->thin)
			keep_for(s, vol);
	}
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		const struct ash_map_pool *pool = ash_map_pool(s->map, dev->label.pool);

		dev->space.spare_pct = pool ? pool->spare_pct : 0;
		if (dev->space.unwritten_new > dev->space.unwritten_before)
			spend_spare_early(dev,
					  dev->space.unwritten_new - dev->space.unwritten_before);
		if (dev->state == DEV_OPEN)
			set_keep(s, dev, pool);
	}
}
