// SPDX-License-Identifier: MIT
#include "mdm/core/control/sealing/holder_space.h"

#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/coverage.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/state/sealing/sealing.h"

#define INTERVAL_NS 2000000000ull
#define OUTLIER_PCT 10 /* above the mean: a device may be closed to shards */

static bool takes_shards(const struct mdm_state *st, const Pb__Pool *pool, const Pb__Device *dev)
{
	return dev->pool == pool->id && dev->number && mdm_shard_state(st, dev) == ASH_SHARDS_OK;
}

bool holder_space_is_missing(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && !dev->leaving && mdm_device_holds_shards(st, dev) &&
		    !takes_shards(st, pool, dev))
			return true;
	return pool->raw_before_loss;
}

/* Whether every code in @pool could do without one more server, by using fewer data shards. */
static bool can_narrow(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, table) {
		struct ash_sealing code = ash_pool_sealing(table);

		if (code.data_shards && code.shard_pool == pool->id &&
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
 * The other devices of a server take a lost device's shards until they need their space for their
 * replicas' part of the pool. Only an outlier stops, so a repair that fills all devices alike is
 * never held back. With the devices of several units closed, no code might fit at all.
 */
void holder_space_limit(struct mdm_service *svc, const Pb__Pool *pool,
			const struct ledger_limits *limits)
{
	uint64_t shards = ledger_shards(svc, pool), small = 0, sealed = 0;
	double outlier = 0;
	bool narrow = ledger_narrowed_shards(svc, pool);
	bool missing = holder_space_is_missing(svc->st, pool);

	ASH_COVER_IF("narrow_chunks_outlast_failure", narrow && !missing);
	if (shards && (missing || narrow) && can_narrow(svc->st, pool)) {
		small = smallest_unit(svc->st, pool);
		outlier = mean_fill(svc, pool, shards) * (100 + OUTLIER_PCT) / 100;
		sealed = (ledger_named_shards(svc, pool) / ash_pool_replicas(pool) +
			  limits->beyond_shards) /
			 pool->pg_count;
		ASH_COVER_IF("smallest_unit_gets_shard_limit", small);
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct ledger_device *e = &svc_dev(svc, dev->id)->ledger;
		uint64_t most = dev->capacity / 100 * (100 - ash_kept_pct(0));
		uint64_t pgs = e->pgs[ASH_REPLICA_IN_SYNC] + e->pgs[ASH_REPLICA_BUILDING];
		uint64_t writes = pgs * (limits->pg_bytes - MIN(limits->pg_bytes, sealed));

		if (dev->pool != pool->id)
			continue;
		e->shard_limit_bytes = 0;
		if (small && mdm_unit_of(svc->st, dev->id) == small)
			e->shard_limit_bytes = MAX(most - MIN(most, writes),
						   (uint64_t)(outlier * (double)dev->capacity));
	}
}

static bool domain_seals(const struct mdm_service *svc, uint64_t domain)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->domain == domain && pool->sealing && pool->sealing->n_holders)
			return true;
	return false;
}

/* A little before the device refuses shards itself, so that primaries need not try. */
static bool is_closed(const Pb__Device *device, const struct svc_dev *d)
{
	return d->ledger.shard_limit_bytes &&
	       d->stats.shard_bytes + device->capacity / 100 >= d->ledger.shard_limit_bytes;
}

static bool is_closed_in(void *svc, const Pb__Device *device)
{
	return is_closed(device, svc_dev(svc, device->id));
}

const Pb__Device *holder_space_limiting(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct mdm_seal_change open = {
		.up_only = true, .is_excluded = is_closed_in, .arg = svc};
	char missing[MDM_SEAL_TEXT_BYTES];

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, device)
		if (device->pool == ash_pool_sealing(pool).shard_pool && is_closed_in(svc, device))
			return mdm_seal_shortfall(svc->st, pool, &open, missing) ? device : NULL;
	return NULL;
}

void holder_space_tell(struct mdm_service *svc, const Pb__Sds *sds, Pb__HeartbeatReply *reply)
{
	struct svc_sds *known = svc_sds(svc, sds->id);
	size_t room = svc->st->table[PB__KIND__KIND_DEVICE].count + 1, count = 0;

	if (known->heard_ns < known->holders_due_ns)
		return;
	known->holders_due_ns = known->heard_ns + INTERVAL_NS;
	if (!domain_seals(svc, sds->domain))
		return;
	reply->holder_numbers = ash_xcalloc(room, sizeof(*reply->holder_numbers));
	reply->holder_free_bytes = ash_xcalloc(room, sizeof(*reply->holder_free_bytes));
	reply->closed_holders = ash_xcalloc(room, sizeof(*reply->closed_holders));
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, device) {
		const struct svc_dev *d = ash_htab_get(&svc->devs, device->id);
		const Pb__Sds *host = mdm_sds(svc->st, device->sds);

		if (!device->number || !d || !d->reported || !host || host->domain != sds->domain)
			continue;
		if (is_closed(device, d))
			reply->closed_holders[reply->n_closed_holders++] = device->number;
		reply->holder_numbers[count] = device->number;
		reply->holder_free_bytes[count++] = d->ledger.shard_room;
	}
	reply->n_holder_numbers = reply->n_holder_free_bytes = count;
}
