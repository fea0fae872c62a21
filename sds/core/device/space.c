// SPDX-License-Identifier: MIT
/*
 * The physical limit: the free extents that each class must leave, above all what thick volumes
 * have yet to write. share.c has the logical limit. See docs/internals/capacity.md.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/base/switches.h"
#include "common/map/replication/replication.h"
#include "common/map/thick.h"
#include "sds/core/device/device.h"
#include "sds/core/store/sealing/store_seal.h"
#include "sds/core/store/store_usage.h"

#define LOOK_MS 1000
#define STEP_NS 100	    /* about what a look costs per volume, and per device of a thick one */
#define GAP_FACTOR 200	    /* early looks are this many times their cost apart */
#define WALK_ENTRIES 16384U /* that are filed in one tick */

/* Of the device, beyond the thick volumes' space. */
static const uint8_t floor_pct[] = {
	[SDS_SPACE_SALVAGE] = 1,
	[SDS_SPACE_CONVERSION] = 1,
	[SDS_SPACE_SEALED] = 1,
	[SDS_SPACE_THIN] = ASH_MOVING_PCT,
	[SDS_SPACE_RECEIVING] = ASH_MOVING_PCT,
	[SDS_SPACE_SHARDS] = 3,
	[SDS_SPACE_PRESSURE] = 8,
};

/* ------------------------------------------------------------ floors */

uint64_t space_spare(uint64_t extents, uint32_t spare_pct)
{
	return howmany(extents * ash_kept_pct(spare_pct), 100);
}

/* The device's part of the spare that does not replace lost devices. */
static uint64_t unspent_spare(const struct sds_dev *dev, const struct ash_map_pool *pool)
{
	const Pb__PoolShare *share = dev->space.share;
	uint64_t extents = dev->label.extents, spare = space_spare(extents, pool->spare_pct);
	uint64_t per_replica = share ? share->capacity / pool->pg_count : dev->space.replica_bytes;
	uint64_t filled = (dev->parts - dev->table_parts) * per_replica / ASH_CHUNK_BYTES;

	if (share && share->raw)
		filled = MAX(filled, (uint64_t)((double)extents * pool->replicas *
						(double)share->capacity / (double)share->raw));
	return ASH_RULE(SPARE_ONCE) ? MIN(spare, extents - MIN(extents, filled)) : spare;
}

static uint64_t thick_extents(const struct sds_dev *dev, enum account_role role)
{
	return dev->space.thick_bytes
		       ? accounts_sum(dev, role).n[ASH_USAGE_THICK] / ASH_CHUNK_BLOCKS
		       : 0;
}

/* What is owed beyond the store's figure, which counts strays towards its promises. */
static uint64_t further_owed(const struct sds_dev *dev)
{
	uint64_t owed = sds_store_owed(dev->store), all = MAX(owed, dev->space.claim_floor);
	uint64_t written =
		thick_extents(dev, ACCOUNT_IN_SYNC) + thick_extents(dev, ACCOUNT_BUILDING);

	if (thick_extents(dev, ACCOUNT_STRAY) && dev->accounts.version)
		all = MAX(all, dev->space.promised - MIN(dev->space.promised, written));
	return all - owed;
}

uint64_t space_floor(void *arg, enum sds_space_class class)
{
	const struct sds_dev *dev = arg;
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	uint64_t floor = howmany(dev->label.extents * floor_pct[class], 100);
	uint64_t margin = dev->space.thick_margin;

	if (class == SDS_SPACE_PRESSURE && !(pool && pool->sealing.data_shards))
		return 0;
	if (class >= SDS_SPACE_SEALED && pool && !(share_applies(dev) && ASH_RULE(SPARE_ONCE)))
		floor += MAX(unspent_spare(dev, pool), space_spare(dev->label.extents, 0)) -
			 space_spare(dev->label.extents, 0);
	if (class > SDS_SPACE_REPLICA)
		margin += ash_seal_reserve(dev->label.extents);
	/* If not all replicas of a pool fit, sealing is a way out and must be able to start. */
	if (class == SDS_SPACE_REPLICA && dev->space.share && dev->space.share->overcommitted)
		margin += ASH_FIRST_SEAL_EXTENTS;
	return MAX(floor, margin) + further_owed(dev);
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
	uint64_t logical = share_room((void *)dev, class);

	return MIN(free - MIN(free, floor), logical);
}

bool space_admits(const struct sds_dev *dev, enum sds_space_class class)
{
	/* The store does not know this class, so it has reserved extents beyond its limit. */
	uint64_t reserved = class == SDS_SPACE_RECEIVING ? sds_store_reserved(dev->store) : 0;

	return room_for(dev, class) >= MAX(reserved, 1);
}

static uint64_t shard_bytes_held(const struct sds_dev *dev)
{
	struct sds_seal_stats stats;

	sds_store_seal_stats(dev->store, &stats);
	return stats.shard_extents * ASH_CHUNK_BYTES;
}

bool space_shards_at_limit(const struct sds_dev *dev)
{
	return dev->space.shard_limit_bytes &&
	       shard_bytes_held(dev) >= dev->space.shard_limit_bytes;
}

bool space_is_down_to_spare(const struct sds_dev *dev)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);

	return pool && free_extents(dev) <= sds_store_owed(dev->store) + unspent_spare(dev, pool);
}

void space_report(struct sds_dev *dev, Pb__DeviceStats *stats, bool listed)
{
	Pb__UsageReport *report = stats->usage = ash_xcalloc(1, sizeof(*report));
	uint64_t room = room_for(dev, SDS_SPACE_THIN), filed = shard_bytes_held(dev);

	stats->kept = MAX(free_extents(dev) - room, sds_store_floor(dev->store, SDS_SPACE_THIN)) *
		      ASH_CHUNK_BYTES;
	pb__usage_report__init(report);
	accounts_report(dev, report, listed);
	report->barrier = listed && report->version ? dev->space.barrier : 0;
	report->shard_room_bytes = room_for(dev, SDS_SPACE_SHARDS) * ASH_CHUNK_BYTES;
	if (!report->version)
		return;
	report->mergeable_bytes = dev->overlap.bytes;
	report->merges_idle_as_of = dev->merge.idle_version;
	for (enum account_role role = 0; role < ACCOUNT_ROLES; role++) {
		struct ash_usage sum = accounts_sum(dev, role);

		filed += ash_usage_mirrored_bytes(&sum);
		if (role == ACCOUNT_STRAY)
			stats->stray_bytes = ash_usage_mirrored_bytes(&sum);
	}
	report->overhead_bytes = stats->used - MIN(stats->used, filed);
	if (dev->space.claim) /* writes in flight were admitted before the barrier */
		report->overhead_bytes += sds_store_reserved(dev->store) * ASH_CHUNK_BYTES;
}

/* The reactors of an SDS share no counters, so each gets an equal part. */
struct space_entries space_entries(const struct sds *s)
{
	uint32_t parts = s->cfg.reactors > 1 && dev_owners_differ(s) ? s->cfg.reactors : 1;
	struct space_entries sum = {.parts = parts};

	ash_list_each(l, &s->devs) {
		const struct sds_dev *other = ash_container_of(l, struct sds_dev, link);
		struct sds_seal_stats stats;

		if (other->state != DEV_OPEN)
			continue;
		sds_store_seal_stats(other->store, &stats);
		sum.bytes += stats.entry_bytes * parts;
		sum.overlay_bytes += stats.overlay_bytes * parts;
	}
	return sum;
}

/* ------------------------------------------------------------ thick volumes */

/* Return: the layer whose extents the volume overwrites in place; 0 if it will need a new head. */
static uint64_t note_heads(struct sds *s, const struct ash_map_volume *vol)
{
	const struct ash_map_layer *layer = ash_map_layer(s->map, vol->layer);
	uint64_t head = layer && layer->merge_into ? layer->merge_into : vol->layer;

	if (layer && layer->frozen)
		return 0;
	if (ash_htab_put(&s->thick_heads, vol->layer, s) || ash_htab_put(&s->thick_heads, head, s))
		abort();
	return head;
}

/* The device's part of @chunks that @table places. */
static uint64_t part_in(const struct sds_dev *dev, const struct ash_map_pool *table,
			uint64_t chunks)
{
	const uint32_t *pgs = accounts_of(dev, table->id)->pgs;

	return chunks * (pgs[ACCOUNT_IN_SYNC] + pgs[ACCOUNT_BUILDING]) / table->pg_count;
}

/* The stores track what it has taken of its share, so a discard frees nothing for others. */
static void promise_to(struct sds *s, const struct ash_map_volume *vol)
{
	const struct ash_map_pool *table = ash_map_pool(s->map, vol->pool);
	uint64_t head = note_heads(s, vol), chunks = vol->size / ASH_CHUNK_BYTES;

	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		uint64_t extents;

		s->space_cost_ns += STEP_NS;
		if (dev->state != DEV_OPEN || !table || !ash_map_pool_spans(table, dev->label.pool))
			continue;
		extents = part_in(dev, table, chunks);
		/* A migration can end in either pool. */
		if (table->vtree && ash_map_pool(s->map, dev->label.pool))
			extents = MAX(extents,
				      part_in(dev, ash_map_pool(s->map, dev->label.pool), chunks));
		sds_store_promise(dev->store, head, extents);
		dev->space.promised += extents;
		dev->space.thick_bytes += vol->size;
		dev->space.remainders += ash_thick_remainder(chunks, table->pg_count);
	}
}

static void look_at_map(struct sds *s, uint64_t now)
{
	const struct ash_map_volume *vol = NULL;
	uint64_t entry_bytes = space_entries(s).bytes;

	s->space_ns = now + LOOK_MS * MS;
	s->space_version = ash_map_version(s->map);
	s->space_cost_ns = 0;
	ash_htab_done(&s->thick_heads);
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		dev->space.entry_bytes = entry_bytes;
		dev->space.thick_bytes = dev->space.promised = dev->space.remainders = 0;
		dev->space.promised_parts = dev->parts;
		if (dev->state == DEV_OPEN)
			sds_store_forget_promises(dev->store);
	}
	while ((vol = ash_map_next_volume(s->map, vol ? vol->id : 0))) {
		s->space_cost_ns += STEP_NS;
		if (!vol->thin)
			promise_to(s, vol);
	}
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		const struct ash_map_pool *pool = ash_map_pool(s->map, dev->label.pool);

		if (dev->state != DEV_OPEN || !pool)
			continue;
		dev->space.thick_margin = ash_thick_margin(
			dev->space.remainders, dev->parts - dev->table_parts, pool->pg_count);
		accounts_review(dev);
		share_apply(dev);
	}
}

static bool may_look_early(const struct sds *s, uint64_t now)
{
	return now + LOOK_MS * MS >= s->space_ns + s->space_cost_ns * GAP_FACTOR;
}

static bool look_is_due(const struct sds *s, uint64_t now)
{
	if (now >= s->space_ns)
		return true;
	if (s->space_version == ash_map_version(s->map))
		return false;
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN && accounts_layout_has_changed(dev))
			return true;
	}
	return may_look_early(s, now);
}

void space_follow_map(struct sds *s, uint64_t now)
{
	unsigned look = WALK_ENTRIES;

	if (look_is_due(s, now))
		look_at_map(s, now);
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN)
			accounts_walk(dev, &look);
	}
}

/* The planner has relied on a report, and shards or other replicas may have taken the space since.
 */
uint16_t space_admits_replica(struct sds_dev *dev)
{
	const struct dev_space *space = &dev->space;
	uint64_t now = dev->s->port->turn_ns, unwritten, margin, there;

	if (!space->thick_bytes)
		return ASH_ST_OK;
	if (dev->parts > space->promised_parts && !may_look_early(dev->s, now))
		return ASH_ST_RETRY;
	if (dev->parts > space->promised_parts)
		look_at_map(dev->s, now);
	unwritten = space->share ? howmany(space->share->thick_unwritten, ASH_CHUNK_BYTES)
				 : sds_store_owed(dev->store);
	margin = MIN(space->thick_margin, unwritten);
	there = thick_extents(dev, ACCOUNT_IN_SYNC) + thick_extents(dev, ACCOUNT_BUILDING);
	if (dev->accounts.version != dev->s->space_version) /* they may include former heads */
		there = space->promised - MIN(space->promised, sds_store_owed(dev->store));
	return free_extents(dev) + there < space->promised + margin ? ASH_ST_NOSPACE : ASH_ST_OK;
}

void space_free(struct sds *s)
{
	ash_htab_done(&s->thick_heads);
	ash_pb_free(s->shares);
	s->shares = NULL;
}
