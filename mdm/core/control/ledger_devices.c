// SPDX-License-Identifier: MIT
/*
 * Enforcement. Thin writes do not ask the MDM, so the ledger gives each device an entry, which its
 * SDS turns into extents that thin volumes may not take (sds/core/device/space.c).
 */
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/map/thick.h"
#include "mdm/core/control/ledger.h"
#include "mdm/core/control/node_use.h"
#include "mdm/core/state/tables.h"

#define LIMITS_MS 250
#define CHARGES_MS 1000 /* they take a pass over the volumes */
#define HOLD_MS 3000
#define DOUBT_MS 20000
#define UNEVEN_PART 8	       /* of a conversion, by which a device may exceed its share */
#define MIGRATION_MARGIN_PCT 3 /* of the capacity at most: it is withheld, but not charged */
#define EXCESS_PCT 1	       /* of the capacity, by which the charges may exceed it */

/* ---------------------------------------------------------------- migrations */

static bool has_in_sync(const struct mdm_row *row, uint64_t device)
{
	int i = mdm_row_find(row, device);

	return i >= 0 && row->replica[i].state == ASH_REPLICA_IN_SYNC;
}

/* Spreads @bytes over the devices of @pool, except for the PGs that they have in @table, if any. */
static void spread(struct mdm_service *svc, uint64_t pool, uint64_t table, uint64_t bytes)
{
	const struct mdm_rows *goal = mdm_rows(svc->st, pool);
	const struct mdm_rows *rows = table ? mdm_rows(svc->st, table) : NULL;
	uint32_t pgs = rows ? rows->pg_count : goal->pg_count;

	for (uint32_t pg = 0; pg < pgs; pg++) {
		const struct mdm_row *to = &goal->row[pg & (goal->pg_count - 1)];

		for (unsigned i = 0; i < to->replicas; i++) {
			struct ledger_device *e = &svc_dev(svc, to->replica[i].device)->ledger;

			if (rows && has_in_sync(&rows->row[pg], to->replica[i].device))
				continue;
			e->incoming += bytes / pgs;
		}
	}
}

static void reserve_migrations(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t margin = svc_pool(svc, pool->id)->ledger.capacity / 100 * MIGRATION_MARGIN_PCT;
	uint64_t queued = 0;

	MDM_EACH_MIGRATION(svc->st, source, m) {
		bool is_goal = (m->cancelled ? source->id : m->target) == pool->id;
		uint64_t bytes;

		if (!is_goal && (source != pool || !m->table))
			continue;
		bytes = m->table ? svc_pool(svc, m->table)->ledger.table.bytes
				 : ledger_allocated(svc, m->vtree, 0) +
					   ledger_unwritten(svc, m->vtree);
		if (is_goal) /* PGs differ in size; the balancer wants a margin */
			bytes += MIN(bytes / 4, margin);
		if (m->table)
			spread(svc, pool->id, m->table, bytes);
		else
			queued += bytes;
	}
	if (queued)
		spread(svc, pool->id, 0, queued);
}

/* The chunks of a device that is away wait for it, and take their space there. */
static bool takes_conversions(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Device *dev)
{
	return dev->pool == pool->id && !dev->leaving && ledger_counts_on(svc, dev);
}

static bool is_cold_pool(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, user)
		if (user->sealing && user->sealing->cold_pool == pool->id)
			return true;
	return false;
}

/*
 * The part of the smallest servers that shards will fill after @flow, if conversions need more
 * there than a share by capacity; else 0. The rationing bounds only the pool's total, and
 * would let the seals of other pools take that space.
 */
static double final_shard_fill(struct mdm_service *svc, const Pb__Pool *pool,
			       const struct ledger_account *a, const struct ledger_flow *flow)
{
	const struct ledger_limits *l = &a->limits;

	if (!ledger_is_code_limited(l) || l->spare_spent || !is_cold_pool(svc->st, pool))
		return 0;
	return (double)(a->shards - MIN(a->shards, flow->saved)) /
	       ((double)l->configured.data * l->shard_share);
}

/* New extents and shards arrive by capacity, but a device frees only the shards that it has. */
static void reserve_conversions(struct mdm_service *svc, const Pb__Pool *pool,
				const struct ledger_account *a)
{
	struct ledger_flow flow = ledger_conversions(svc, pool);
	double replicas = ash_pool_replicas(pool), capacity = 1, shards = 1;
	uint64_t needed = flow.growth + flow.growth / UNEVEN_PART + flow.replaced;
	double fill;

	if (!needed && !flow.recodes)
		return;
	fill = final_shard_fill(svc, pool, a, &flow);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!takes_conversions(svc, pool, dev))
			continue;
		capacity += (double)dev->capacity;
		shards += (double)svc_dev(svc, dev->id)->stats.shard_bytes;
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct svc_dev *d = svc_dev(svc, dev->id);
		double taken = (double)needed * (double)dev->capacity / capacity;
		double freed = (double)flow.replaced * (double)d->stats.shard_bytes / shards;
		double lacking = fill * (double)dev->capacity - (double)d->stats.shard_bytes;

		/* At least an extent: a chunk takes its new space before it frees the old. */
		if (takes_conversions(svc, pool, dev))
			d->ledger.incoming += (uint64_t)MAX(
				MAX((taken - freed) * replicas, lacking), ASH_CHUNK_BYTES);
	}
}

static void count_thick(const struct mdm_state *st, const Pb__Pool *pool, struct ledger_pool *p)
{
	p->remainders = 0;
	p->has_thick = false;
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (vol->thin || !mdm_volume_counts_in(st, vol, pool->id))
			continue;
		p->remainders += ash_thick_remainder(vol->size / ASH_CHUNK_BYTES, pool->pg_count);
		p->has_thick = true;
	}
}

uint64_t ledger_margin(struct mdm_service *svc, const Pb__Pool *pool, uint32_t pgs, uint64_t claim)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t added = ash_thick_remainder(claim / ASH_CHUNK_BYTES, pool->pg_count);

	return MIN(ash_thick_margin(p->remainders + added, pgs, pool->pg_count) * ASH_CHUNK_BYTES,
		   p->unwritten + claim);
}

static void note_committed(struct svc_pool *pool, uint64_t bytes, uint64_t now)
{
	struct ledger_pool *p = &pool->ledger;

	if (p->replicas != pool->copies_there)
		p->hold_ns = now + HOLD_MS * SVC_MS;
	p->replicas = pool->copies_there;
	p->committed = now < p->hold_ns ? MAX(bytes, p->committed) : bytes;
}

static uint64_t stray_bytes(struct mdm_service *svc, const Pb__Pool *pool)
{
	double bytes = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__DeviceStats *stats = &svc_dev(svc, dev->id)->stats;

		if (dev->pool == pool->id)
			bytes += groups_weight(svc, dev) *
				 (double)MIN(stats->stray_bytes, svc_mirrored_bytes(stats));
	}
	return (uint64_t)bytes / ash_pool_replicas(pool);
}

/*
 * The usage that a resync may yet disprove. The standard error of a sample of n chunks is about
 * 1 / sqrt(n). A resync can be slow or paused, so writes wait for it only for DOUBT_MS.
 */
static uint64_t doubtful_bytes(struct mdm_service *svc, const Pb__Pool *pool, uint64_t now)
{
	struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t chunks = (uint64_t)LEDGER_ESTIMATE_PART * LEDGER_ESTIMATE_PART;
	uint64_t bytes = node_use_doubtful(svc, pool, chunks * ASH_CHUNK_BYTES);

	if (!bytes || !p->ration.on || p->ration.extents)
		p->doubt_ns = now + DOUBT_MS * SVC_MS;
	return now < p->doubt_ns ? bytes : 0;
}

static void find_room(struct mdm_service *svc, const Pb__Pool *pool, struct ledger_account a,
		      uint64_t now)
{
	struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t error = a.used / LEDGER_ESTIMATE_PART;
	uint64_t passing = stray_bytes(svc, pool) + doubtful_bytes(svc, pool, now);

	ledger_charge_unreported(svc, pool, &a);
	p->room = a.most - MIN(a.most, a.taken);
	p->freeing = passing > error && a.taken + error < a.most + passing;
}

/*
 * The devices' limits add up to the capacity, and so suffice while every device is within its
 * own. A thick volume or a large replica can take one beyond it, and moves change the limits.
 * What is written while a replica is absent counts against no limit until that replica returns.
 * If small servers limit a code, the large ones' limits add up to more than the pool can seal.
 */
static bool is_overdrawn(struct mdm_service *svc, const Pb__Pool *pool,
			 const struct ledger_limits *limits)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	struct mdm_capacity volumes = {0};
	bool uneven = p->has_thick || ledger_is_code_limited(limits);
	bool cold = is_cold_pool(svc->st, pool), raised = cold && p->skewed;
	uint64_t open = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *d = svc_dev(svc, dev->id);

		/* An SDS before 0.5.0 does not say what a new replica has received. */
		if (dev->pool == pool->id && d->ledger.pgs[ASH_REPLICA_BUILDING] && d->reported &&
		    !d->stats.listed_round)
			return false;
		if (dev->pool != pool->id)
			continue;
		raised |= d->unsettled;
		if (!d->ledger.pgs[ASH_REPLICA_IN_SYNC])
			continue;
		raised |= d->ledger.replica_bytes != 0;
		uneven |= d->stats.free < d->stats.kept;
		open += d->stats.free - MIN(d->stats.free, d->stats.kept);
	}
	if (!p->capacity || !(raised || (uneven && open > p->room * ash_pool_replicas(pool))))
		return false;
	if (cold)
		return true;
	mdm_capacity_add_volumes(svc->st, pool, &volumes);
	svc->ledger.leaky |= volumes.thin <= p->room;
	return volumes.thin > p->room;
}

static void update_charges(struct mdm_service *svc, uint64_t now)
{
	svc->ledger.leaky = false;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		svc_dev(svc, dev->id)->ledger.incoming = 0;
	MDM_EACH_MIGRATION(svc->st, source, m)
		if (m->table)
			ledger_sample(svc, m, now);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
		struct ledger_account a;

		if (pool->table)
			continue;
		a = ledger_account(svc, pool);
		count_thick(svc->st, pool, p);
		p->taken = a.taken;
		p->reserved = a.taken - a.used;
		p->unwritten = a.unwritten;
		note_committed(svc_pool(svc, pool->id), a.used + a.unwritten, now);
		p->overcommitted = a.taken > a.limits.capacity / 100 * (100 + EXCESS_PCT);
		find_room(svc, pool, a, now);
		p->overdrawn = is_overdrawn(svc, pool, &a.limits);
		reserve_migrations(svc, pool);
		reserve_conversions(svc, pool, &a);
	}
}

/* ---------------------------------------------------------------- limits */

/* A silent SDS counts: when it fails, writes resume before new limits could arrive. */
static bool is_losing_devices(struct mdm_service *svc, const Pb__Pool *pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && (dev->leaving || svc_is_silent(svc, dev->sds)) &&
		    groups_naming(svc, dev->id))
			return true;
	return false;
}

/* Replicas have to be built, and will need the space that their devices have free now. */
static bool owes_replicas(struct mdm_service *svc, const Pb__Pool *pool,
			  const struct ledger_limits *limits)
{
	const struct svc_pool *p = svc_pool(svc, pool->id);

	return limits->lost_replicas || p->ledger.short_pgs || is_losing_devices(svc, pool) ||
	       (mdm_pool_is_stretched(pool) && p->work[SVC_REBALANCE].left);
}

/* The in-sync replicas on the devices of a site, or of a pool without sites. */
struct site_load {
	uint64_t replicas, mib;
};

static struct site_load *load_at(struct mdm_service *svc, const Pb__Pool *pool,
				 const Pb__Device *dev, struct site_load loads[MDM_SITES_MAX])
{
	return &loads[MAX(mdm_pool_site_of(svc->st, pool, dev->id), 0)];
}

static void count_loads(struct mdm_service *svc, const Pb__Pool *pool,
			struct site_load loads[MDM_SITES_MAX])
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct site_load *load;

		if (dev->pool != pool->id || dev->leaving || !mdm_device_usable(svc->st, dev))
			continue;
		load = load_at(svc, pool, dev, loads);
		load->replicas += svc_dev(svc, dev->id)->ledger.pgs[ASH_REPLICA_IN_SYNC];
		load->mib += dev->capacity >> 20;
	}
}

/* A few PGs say little about the pool. */
static bool has_half_its_share(const Pb__Pool *pool, const Pb__Device *dev, const struct svc_dev *d,
			       const struct site_load *load)
{
	uint64_t twice = 2ull * d->ledger.pgs[ASH_REPLICA_IN_SYNC];

	if (dev->leaving)
		return twice >= d->had_groups;
	return twice >= pool->pg_count ||
	       twice * load->mib >= load->replicas * (dev->capacity >> 20);
}

static void limit_devices(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct ledger_limits limits = ledger_limits(svc, pool, NULL);
	struct svc_pool *p = svc_pool(svc, pool->id);
	struct site_load loads[MDM_SITES_MAX] = {0};
	bool owes = pool->had_volume && owes_replicas(svc, pool, &limits);
	bool unsettled = owes || limits.spare_spent || p->work[SVC_REBALANCE].left;

	p->ledger.capacity = limits.capacity;
	ledger_note_shards(svc, pool);
	count_loads(svc, pool, loads);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct svc_dev *d = svc_dev(svc, dev->id);
		struct ledger_device *e = &d->ledger;
		uint64_t normal = dev->capacity / 100 * (100 - ash_kept_pct(pool->spare_pct));
		uint32_t named = e->pgs[ASH_REPLICA_IN_SYNC];

		if (dev->pool != pool->id)
			continue;
		named += e->pgs[ASH_REPLICA_BUILDING] + e->pgs[ASH_REPLICA_ABSENT];
		/* Rounding alone gives a device up to one replica more than its share. */
		e->replica_bytes = unsettled || named * limits.pg_bytes > normal + limits.pg_bytes
					   ? limits.pg_bytes
					   : 0;
		e->strict = owes && limits.pg_bytes &&
			    has_half_its_share(pool, dev, d, load_at(svc, pool, dev, loads));
	}
	ledger_limit_shards(svc, pool, &limits);
}

/* The devices because of which is_overdrawn() may hold whatever their usage. */
static size_t count_irregular(struct mdm_service *svc)
{
	size_t count = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		count += svc_dev(svc, dev->id)->unsettled ||
			 svc_dev(svc, dev->id)->ledger.replica_bytes;
	return count;
}

static bool all_reported(struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *d = svc_dev(svc, dev->id);

		if (mdm_device_usable(svc->st, dev) && svc_mirrored_bytes(&d->stats) &&
		    !d->uses.count)
			return false;
	}
	return room_known(svc);
}

void ledger_tick(struct mdm_service *svc, uint64_t now)
{
	struct svc_ledger *l = &svc->ledger;
	size_t migrations = 0, silent = 0, irregular;

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		silent += svc_is_silent(svc, sds->id);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		migrations += pool->n_migrations;
	l->stale |= ledger_round_is_due(svc, now) || migrations != l->migrations;
	/* Writes resume when a silent SDS fails, so the rationing must have begun by then. */
	l->stale |= silent != l->silent_sdss;
	if (now < l->limits_ns && !l->stale)
		return;
	l->silent_sdss = silent;
	l->limits_ns = now + LIMITS_MS * SVC_MS;
	groups_count(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!pool->table)
			limit_devices(svc, pool);
	irregular = count_irregular(svc);
	l->stale |= irregular > l->irregular_devices;
	l->irregular_devices = irregular;
	if (now < l->charges_ns && l->known && !l->stale)
		return;
	l->stale = false;
	l->charges_ns = now + CHARGES_MS * SVC_MS;
	l->migrations = migrations;
	l->known = l->known || all_reported(svc);
	update_charges(svc, now);
	/* In the same tick in which a new leader stops saying `incoming_unknown`. */
	if (ledger_round_is_due(svc, now))
		ledger_begin_round(svc, now);
	else
		ledger_skip_round(svc, now);
}

uint32_t ledger_unreported_pgs(const struct svc_dev *d)
{
	uint32_t in_sync = d->ledger.pgs[ASH_REPLICA_IN_SYNC];

	return in_sync - MIN(in_sync, d->ledger.reported_pgs);
}

void ledger_tell_sds(struct mdm_service *svc, const Pb__Heartbeat *beat, Pb__HeartbeatReply *reply)
{
	Pb__IncomingBytes *next = NULL;

	reply->incoming_unknown = !svc->ledger.known;
	for (size_t i = 0; i < beat->n_devices; i++) {
		struct svc_dev *d = ash_htab_get(&svc->devs, beat->devices[i]->device);

		if (d)
			d->ledger.reported_pgs = d->ledger.pgs[ASH_REPLICA_IN_SYNC];
		if (d && beat->devices[i]->listed_round > 1)
			d->ledger.round = beat->devices[i]->listed_round;
		if (!d || (!d->ledger.incoming && !d->ledger.replica_bytes))
			continue;
		if (!next) {
			reply->incoming = (Pb__IncomingBytes **)ash_xcalloc(
				beat->n_devices, sizeof(void *) + sizeof(*next));
			next = (Pb__IncomingBytes *)(reply->incoming + beat->n_devices);
		}
		pb__incoming_bytes__init(next);
		next->device = d->id;
		next->bytes = d->ledger.incoming;
		next->replica_bytes = d->ledger.replica_bytes;
		next->replica_shard_bytes = d->ledger.replica_shard_bytes;
		next->shard_limit_bytes = d->ledger.shard_limit_bytes;
		next->strict = d->ledger.strict;
		next->absent_replicas = d->ledger.pgs[ASH_REPLICA_ABSENT];
		reply->incoming[reply->n_incoming++] = next++;
	}
}
