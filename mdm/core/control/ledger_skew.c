// SPDX-License-Identifier: MIT
/*
 * While a device is missing, its shards go to the few devices that may take them, and with too few
 * servers they grow. That is what the spare is for, so it must not cost any device the room for
 * writes. See docs/internals/sealing-mdm.md.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/coverage.h"
#include "mdm/core/control/ledger.h"
#include "mdm/core/control/sealing.h"

#define EVEN_PCT 5     /* of a device: so much beyond its share is no skew */
#define OUTLIER_PCT 10 /* above the mean: a device may be closed to shards */

static bool seals_into(const Pb__Pool *table, const Pb__Pool *holder)
{
	return mdm_pool_seals(table) && ash_pool_sealing(table).shard_pool == holder->id;
}

/* A new leader cannot know whether a failure has preceded it, and assumes one. */
static bool may_be_skewed(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;

	return p->skewed || !p->skew_known;
}

static bool shards_are_reported(struct mdm_service *svc, const Pb__Pool *pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, table)
		if (mdm_sealing_in_use(table) && seals_into(table, pool) &&
		    !seal_is_current(seal_table(svc, table->id)))
			return false;
	return svc->ledger.known;
}

/* Outside a failure, narrow chunks await a wider code, whose savings must not count yet. */
uint64_t ledger_narrowed_shards(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t bytes = 0;

	if (!may_be_skewed(svc, pool))
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, table)
		if (mdm_sealing_in_use(table) && seals_into(table, pool))
			bytes += seal_table(svc, table->id)->sum.narrowed_bytes;
	return bytes;
}

static bool takes_shards(const struct mdm_state *st, const Pb__Pool *pool, const Pb__Device *dev)
{
	return dev->pool == pool->id && dev->number && mdm_shard_state(st, dev) == ASH_SHARDS_OK;
}

static uint32_t replicas_on(const struct svc_dev *d)
{
	return d->ledger.pgs[ASH_REPLICA_IN_SYNC] + d->ledger.pgs[ASH_REPLICA_BUILDING] +
	       d->ledger.pgs[ASH_REPLICA_ABSENT];
}

/* Until then the others hold its replicas, which makes its shards look like their share. */
static bool awaits_replicas(struct mdm_service *svc, const Pb__Pool *pool, const struct svc_dev *d)
{
	return pool->had_volume && (!replicas_on(d) || d->unsettled ||
				    svc_pool(svc, pool->id)->work[SVC_REBALANCE].left);
}

/* A device that returns still holds the shards that were replaced, and seems to have its share. */
static uint64_t live_shards(struct mdm_service *svc, const Pb__Pool *pool)
{
	double bytes = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__DeviceStats *stats = &svc_dev(svc, dev->id)->stats;
		double named = (double)seal_named(svc, dev), held = (double)stats->shards;

		if (dev->pool == pool->id && mdm_device_usable(svc->st, dev))
			bytes += (double)stats->shard_bytes * (named < held ? named / held : 1);
	}
	return (uint64_t)bytes;
}

static uint64_t share_per_replica(const Pb__Pool *pool, const struct ledger_limits *limits,
				  uint64_t shards)
{
	return (shards / ash_pool_replicas(pool) + limits->beyond_shards) / pool->pg_count;
}

/* It begins with a missing device, and lasts until the shards are wide and evenly spread again. */
static bool is_skewed(struct mdm_service *svc, const Pb__Pool *pool,
		      const struct ledger_limits *limits)
{
	bool was = may_be_skewed(svc, pool);
	uint64_t per_replica = was ? share_per_replica(pool, limits, live_shards(svc, pool)) : 0;

	if (svc_pool(svc, pool->id)->ledger.skewed && !shards_are_reported(svc, pool))
		return true;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *d = svc_dev(svc, dev->id);

		if (dev->pool != pool->id || !mdm_device_holds_shards(svc->st, dev) || dev->leaving)
			continue;
		if (!takes_shards(svc->st, pool, dev) || (was && awaits_replicas(svc, pool, d)))
			return true;
		if (was && d->stats.shard_bytes >
				   replicas_on(d) * per_replica + dev->capacity / 100 * EVEN_PCT)
			return true;
	}
	return pool->raw_before_loss || ledger_narrowed_shards(svc, pool);
}

/* Whether every code in @pool could do without one more server, by using fewer data shards. */
static bool can_narrow(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, table) {
		struct ash_sealing code = ash_pool_sealing(table);

		if (seals_into(table, pool) &&
		    (code.data_shards < 2 ||
		     mdm_seal_places(st, table, &(struct mdm_seal_change){.up_only = true}).shards <
			     (unsigned)code.data_shards + code.parity_shards))
			return false;
	}
	return true;
}

/* The fault unit with less working capacity than any other, or 0. */
static uint64_t smallest_unit(const struct mdm_state *st, const Pb__Pool *pool)
{
	uint64_t smallest = 0, least = UINT64_MAX, unit;
	struct ash_htab bytes = {0};
	void *sum;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!takes_shards(st, pool, dev) || !dev->capacity)
			continue;
		unit = mdm_unit_of(st, dev->id);
		if (ash_htab_put(&bytes, unit,
				 (void *)((uintptr_t)ash_htab_get(&bytes, unit) + dev->capacity)))
			abort();
	}
	for (size_t at = 0; (sum = ash_htab_next(&bytes, &at, &unit));) {
		if ((uintptr_t)sum <= least)
			smallest = (uintptr_t)sum < least ? unit : 0;
		least = MIN(least, (uintptr_t)sum);
	}
	ash_htab_done(&bytes);
	return smallest;
}

/* The share of the working devices' capacity that shards take. */
static double mean_fill(struct mdm_service *svc, const Pb__Pool *pool, uint64_t shards)
{
	double capacity = 1;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (takes_shards(svc->st, pool, dev))
			capacity += (double)dev->capacity;
	return (double)shards / capacity;
}

/*
 * Only an outlier stops early, so a repair that fills all devices alike is never held back.
 * @named: a replica's share of the live shards. The space of dead ones is about to take writes
 * again.
 */
static uint64_t shard_limit(const Pb__Device *dev, const struct svc_dev *d, uint64_t named,
			    double mean)
{
	uint64_t most = dev->capacity / 100 * (100 - ash_kept_pct(0));
	uint64_t writes =
		replicas_on(d) * (d->ledger.replica_bytes - MIN(d->ledger.replica_bytes, named));

	return MAX(most - MIN(most, writes),
		   (uint64_t)(mean * (double)dev->capacity * (100 + OUTLIER_PCT) / 100));
}

void ledger_limit_shards(struct mdm_service *svc, const Pb__Pool *pool,
			 const struct ledger_limits *limits)
{
	struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t shards = ledger_shards(svc, pool);
	uint64_t per_replica = share_per_replica(pool, limits, shards);
	uint64_t small = 0, named = 0;
	double mean = 0;

	p->skewed = shards && limits->pg_bytes && is_skewed(svc, pool, limits);
	p->skew_known = p->skew_known || shards_are_reported(svc, pool);
	ASH_COVER_IF("shards_are_skewed", p->skewed);
	/* With the devices of several units closed, no code might fit at all. */
	if (p->skewed && can_narrow(svc->st, pool)) {
		small = smallest_unit(svc->st, pool);
		mean = mean_fill(svc, pool, shards);
		named = share_per_replica(pool, limits, ledger_named_shards(svc, pool));
		ASH_COVER_IF("smallest_unit_gets_shard_limit", small);
		ASH_COVER_IF("equal_units_stay_open_for_widening",
			     !small && ledger_narrowed_shards(svc, pool));
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct svc_dev *d = svc_dev(svc, dev->id);

		if (dev->pool != pool->id)
			continue;
		d->ledger.replica_shard_bytes = d->ledger.shard_limit_bytes = 0;
		if (!p->skewed)
			continue;
		d->ledger.replica_bytes = limits->pg_bytes;
		d->ledger.replica_shard_bytes = MIN(MAX(per_replica, 1), limits->pg_bytes);
		if (small && mdm_unit_of(svc->st, dev->id) == small)
			d->ledger.shard_limit_bytes = shard_limit(dev, d, named, mean);
	}
}
