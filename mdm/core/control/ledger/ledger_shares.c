// SPDX-License-Identifier: MIT
/* Thin writes do not ask the MDM. The SDSs limit them by each pool's share
 * (sds/core/device/share.c). */
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/coverage.h"
#include "common/base/pb.h"
#include "common/map/replication/replication.h"
#include "common/map/thick.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/pg_usage.h"
#include "mdm/core/control/sealing/holder_space.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/sums.h"

#define UPDATE_MS 250

uint64_t ledger_margin(struct mdm_service *svc, const Pb__Pool *pool, uint32_t pgs, uint64_t claim)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t added = ash_thick_remainder(claim / ASH_CHUNK_BYTES, pool->pg_count);

	return MIN(ash_thick_margin(p->remainders + added, pgs, pool->pg_count) * ASH_CHUNK_BYTES,
		   p->unwritten + claim);
}

static void count_thick(struct mdm_service *svc, const Pb__Pool *pool, struct ledger_pool *p)
{
	struct mdm_capacity volumes = {0};

	mdm_capacity_add_volumes(svc->st, pool, &volumes);
	p->has_thick = volumes.thick;
	p->remainders = pg_usage_thick(svc, pool->id)->remainders;
	MDM_EACH_MIGRATION(svc->st, source, m)
		if (m->table && (source == pool || m->target == pool->id))
			p->remainders += pg_usage_thick(svc, m->table)->remainders;
}

/* A new leader cannot tell why chunks are narrow, and assumes a failure. */
static void watch_code(struct mdm_service *svc, const Pb__Pool *pool, struct ledger_pool *p)
{
	const struct device_totals *devices = pg_usage_devices(svc, pool->id);
	unsigned data_shards = ash_pool_sealing(pool).data_shards;

	if (p->share && data_shards > p->data_shards)
		p->widened_version = svc->st->version;
	p->data_shards = data_shards;
	if (p->widened_version &&
	    (devices->lacks_accounts || devices->filed_version >= p->widened_version) &&
	    !pg_usage_of(svc, pool).n[ASH_USAGE_NARROW])
		p->widened_version = 0;
}

static void count_devices(struct mdm_service *svc, Pb__PoolShare *share)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->pool != share->pool || !mdm_device_usable(svc->st, dev))
			continue;
		share->raw += mdm_is_away(svc->st, dev->id) ? 0 : dev->capacity;
		share->replicas += svc_dev(svc, dev->id)->ledger.pgs[ASH_REPLICA_IN_SYNC];
	}
}

static uint64_t thin_bytes_in(const struct mdm_state *st, uint64_t vtree, uint64_t pool)
{
	uint64_t bytes = 0;

	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol)
		bytes += vol->thin && mdm_volume_counts_in(st, vol, pool) ? vol->size : 0;
	return bytes;
}

static uint64_t inbound_growth(const struct mdm_state *st, const Pb__PoolShare *share,
			       uint64_t free)
{
	uint64_t all = mdm_sums_thin_bytes(st, share->pool), inbound = 0;

	MDM_EACH_MIGRATION(st, source, m)
		if (m->target == share->pool && source->id != share->pool)
			all += thin_bytes_in(st, m->vtree, share->pool);
	for (size_t i = 0; i < share->n_inbound; i++)
		inbound += thin_bytes_in(st, share->inbound[i]->vtree, share->pool);
	return all > free ? inbound : 0;
}

static void update_pool(struct mdm_service *svc, const Pb__Pool *pool, uint64_t now)
{
	struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	Pb__PoolShare *share = ash_pb_clone(&(Pb__PoolShare)PB__POOL_SHARE__INIT), *old = p->share;
	struct ledger_account a;

	watch_code(svc, pool, p);
	count_thick(svc, pool, p);
	share->pool = pool->id;
	a = ledger_account_if(svc, pool, &(struct ledger_what_if){0}, share);
	count_devices(svc, share);
	share->lent = ledger_follow_loan(svc, pool, a.limits.pg_bytes);
	p->share = share;
	p->has_data = ledger_has_data(svc->st, pool);
	p->capacity = share->capacity;
	p->reserved = a.taken - a.used;
	p->incoming =
		a.migrations + ledger_pending_cuts(svc, pool) + ledger_pending_transfers(svc, pool);
	p->free = a.free;
	p->unwritten = a.unwritten;
	p->inbound_growth = share->n_inbound ? inbound_growth(svc->st, share, a.free) : 0;
	p->committed = a.used + a.unwritten;
	p->overcommitted = a.taken > a.limits.capacity / 100 * (100 + ASH_MOVING_PCT);
	/* The capacity falls only as the rebuild begins, and the SDSs must know before then. */
	share->overcommitted = p->overcommitted || a.taken * ash_pool_replicas(pool) > share->raw;
	holder_space_limit(svc, pool, &a.limits);
	ledger_review_barrier(svc, pool, now);
	/* Space that an administrator has made is writable at once. */
	if (old && p->has_data && (ledger_of(svc)->stale || share->raw > old->raw) &&
	    (share->budget != old->budget || share->n_inbound != old->n_inbound))
		svc_request_heartbeats(svc, pool->domain);
	ash_pb_free(old);
}

void ledger_update(struct mdm_service *svc)
{
	ledger_of(svc)->known = ledger_of(svc)->known || room_known(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!pool->table)
			update_pool(svc, pool, svc_now(svc));
	ledger_of(svc)->stale = false;
}

void ledger_tick(struct mdm_service *svc, uint64_t now)
{
	if (now < ledger_of(svc)->update_ns && !ledger_of(svc)->stale)
		return;
	ledger_of(svc)->update_ns = now + UPDATE_MS * SVC_MS;
	ledger_update(svc);
	drill_record_loans(svc);
	ledger_follow_spares(svc);
	ledger_follow_cancellations(svc);
}

uint32_t ledger_unreported_pgs(const struct svc_dev *d)
{
	uint32_t in_sync = d->ledger.pgs[ASH_REPLICA_IN_SYNC];

	return in_sync - MIN(in_sync, d->ledger.reported_pgs);
}

static uint64_t growth_per_move(struct mdm_service *svc, const Pb__Pool *table,
				const struct svc_dev *to)
{
	const struct ledger_pool *p = &svc_pool(svc, mdm_device(svc->st, to->id)->pool)->ledger;

	return table->table ? p->inbound_growth / table->pg_count : 0;
}

bool ledger_admits_move(struct mdm_service *svc, const Pb__Pool *table, const struct svc_dev *to)
{
	uint64_t growth = growth_per_move(svc, table, to), earlier = to->ledger.unreported_growth;
	uint64_t space = mdm_device(svc->st, to->id)->capacity / 100 * ASH_MOVING_PCT;
	bool waits = growth && earlier && earlier + growth > space;

	ASH_COVER_IF("move_awaits_usage_report", waits);
	return !waits;
}

void ledger_note_move(struct mdm_service *svc, const Pb__Pool *table, struct svc_dev *to)
{
	to->ledger.unreported_growth += growth_per_move(svc, table, to);
}

/* An SDS before 0.6.0 keeps its spare free, unless its usage and its part of the rest need more. */
static void limit_older_sds(struct mdm_service *svc, const Pb__Pool *pool, const struct svc_dev *d,
			    Pb__IncomingBytes *entry)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t pgs = d->ledger.pgs[ASH_REPLICA_IN_SYNC];

	entry->bytes = p->incoming / pool->pg_count * pgs;
	if (pgs && p->has_data && p->free)
		entry->replica_bytes =
			d->stats.used / pgs + (p->reserved + p->free) / pool->pg_count;
}

static void tell_devices(struct mdm_service *svc, const Pb__Heartbeat *beat,
			 Pb__HeartbeatReply *reply)
{
	Pb__IncomingBytes *next;

	reply->incoming = (Pb__IncomingBytes **)ash_xcalloc(beat->n_devices + 1,
							    sizeof(void *) + sizeof(*next));
	next = (Pb__IncomingBytes *)(reply->incoming + beat->n_devices);
	for (size_t i = 0; i < beat->n_devices; i++) {
		const Pb__Device *dev = mdm_device(svc->st, beat->devices[i]->device);
		struct svc_dev *d = dev ? svc_dev(svc, dev->id) : NULL;

		if (!d)
			continue;
		d->ledger.reported_pgs = d->ledger.pgs[ASH_REPLICA_IN_SYNC];
		pb__incoming_bytes__init(next);
		next->device = d->id;
		next->shard_limit_bytes = d->ledger.shard_limit_bytes;
		if (!d->ledger.has_accounts)
			limit_older_sds(svc, mdm_pool(svc->st, dev->pool), d, next);
		if (next->shard_limit_bytes || next->bytes || next->replica_bytes)
			reply->incoming[reply->n_incoming++] = next++;
	}
}

void ledger_tell_sds(struct mdm_service *svc, const Pb__Sds *sds, const Pb__Heartbeat *beat,
		     Pb__HeartbeatReply *reply)
{
	reply->incoming_unknown = !ledger_of(svc)->known;
	tell_devices(svc, beat, reply);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;

		if (pool->domain != sds->domain || !p->has_data)
			continue;
		/* Without any device the pool is unavailable, which says nothing about its space.
		 */
		if (!p->share->raw && !p->share->capacity)
			continue;
		p->share->barrier = p->barrier.id;
		p->share->claim = ledger_barrier_claim(svc, pool);
		p->share->barrier_version = p->barrier.version;
		reply->shares =
			(Pb__PoolShare **)mdm_list_grow((void *)reply->shares, reply->n_shares);
		reply->shares[reply->n_shares++] = p->share;
	}
}

const struct controller ledger_controller = {
	.state_bytes = sizeof(struct svc_ledger),
	.tick = ledger_tick,
};
