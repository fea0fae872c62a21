// SPDX-License-Identifier: MIT
/* What an alert means for the data. Its severity only says what it means for I/O. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/health/health_int.h"
#include "common/map/replication/replication.h"
#include "common/map/sealing/sealing.h"

#define AILING "DISK_FAILING|DISK_BAD_SECTORS|DEVICE_ERRORS"
#define DAMAGE "BLOCKS_LOST|SHARDS_LOST|COPIES_DIFFER|COPIES_DIFFERED"
#define REDUNDANCY "PG_DEGRADED|PG_MAINTENANCE|SHARDS_DEGRADED"
#define LATENT                                                                                     \
	AILING "|DISK_WORN|CACHE_ERRORS|CACHE_FILE_DELETED|DEVICE_FILE_DELETED|BACKUP_DAMAGED|"    \
	       "BACKUP_MISSING|VOLUME_BACKUP_OVERDUE|VOLUME_BACKUP_INCOMPLETE|"                    \
	       "REPLICATION_RPO_VIOLATED|REPLICATION_DIFFERS|REPLICATION_POINTS_DAMAGED"

bool health_is_ailing(const Pb__ReasonDetail *detail)
{
	return health_is(&(struct health_reason){.detail = detail}, AILING);
}

static bool has(const struct health_group *g, const char *codes)
{
	for (size_t i = 0; i < g->count; i++)
		if (health_is(g->reason[i], codes))
			return true;
	return false;
}

static bool names_device(const struct health_group *g, uint64_t device)
{
	for (size_t i = 0; i < g->count; i++)
		if ((g->reason[i]->detail->device ?: g->reason[i]->id) == device)
			return true;
	return false;
}

/* Disks with a few errors are unlikely to lose the same block, but failing ones can all die. */
static bool depends_on(const struct health_group *g, const Pb__Row *row)
{
	unsigned current = 0;

	for (size_t i = 0; i < row->n_replicas; i++) {
		if (row->replicas[i]->state != PB__REPLICA_STATE__REPLICA_IN_SYNC)
			continue;
		if (!names_device(g, row->replicas[i]->device))
			return false;
		current++;
	}
	return current == 1 || (current && has(g, "DISK_FAILING"));
}

static size_t pgs_at_stake(const struct health *h, const struct health_group *g)
{
	size_t pgs = 0;

	for (size_t i = 0; h->map && has(g, AILING) && i < h->map->n_rows; i++) {
		const Pb__Row *row = h->map->rows[i];
		const Pb__Pool *pool =
			depends_on(g, row) ? ASH_PB_FIND(h->map, pools, id, row->pool) : NULL;

		pgs += pool && pool->had_volume;
	}
	return pgs;
}

static bool may_hold_shards_of(const Pb__Pool *pool, const Pb__Device *device)
{
	for (size_t i = 0; pool->sealing && i < pool->sealing->n_holders; i++)
		if (pool->sealing->holders[i] == device->pool)
			return true;
	return false;
}

/* A server holds at most one shard of a chunk. */
static size_t servers_with_shards(const struct health *h, const struct health_group *g,
				  const Pb__Pool *pool)
{
	ash_auto_free uint64_t *servers = NULL;
	size_t count = 0;

	for (size_t i = 0; i < h->status->n_devices; i++) {
		const Pb__DeviceStats *stats = h->status->devices[i];
		const Pb__Device *device = stats->shards && names_device(g, stats->device)
						   ? ASH_PB_FIND(h->map, devices, id, stats->device)
						   : NULL;

		if (device && device->state == PB__DEVICE_STATE__DEVICE_UP &&
		    may_hold_shards_of(pool, device))
			health_add_id(&servers, &count, device->sds);
	}
	return count;
}

/*
 * The sealed chunks that could not spare the shards of these disks. The reports do not say which
 * chunks have one there, so this is an upper bound. The rule for several disks is depends_on()'s.
 */
static uint64_t chunks_at_stake(const struct health *h, const struct health_group *g)
{
	uint64_t chunks = 0;

	for (size_t i = 0; h->map && has(g, AILING) && i < h->status->n_pools; i++) {
		const Pb__PoolStatus *status = h->status->pools[i];
		const Pb__SealStatus *s = status->sealing;
		const Pb__Pool *pool = s ? ASH_PB_FIND(h->map, pools, id, status->pool) : NULL;
		size_t servers = pool ? servers_with_shards(h, g, pool) : 0;

		if (!servers)
			continue;
		if (servers == 1 || !has(g, "DISK_FAILING"))
			chunks += s->at_risk_chunks;
		else if (servers > ash_pool_sealing(pool).parity_shards)
			chunks += s->sealed_chunks;
		else
			chunks += MAX(s->degraded_chunks, s->at_risk_chunks);
	}
	return chunks;
}

static void describe_last_replicas(size_t pgs, uint64_t chunks, Pb__Alert *alert)
{
	char text[HEALTH_TEXT_BYTES];

	if (pgs)
		snprintf(text, sizeof(text), "%s, and %zu PG%s no other current replica",
			 alert->title, pgs, pgs == 1 ? " has" : "s have");
	else
		snprintf(text, sizeof(text),
			 "%s, and up to %" PRIu64 " sealed chunk%s cannot spare the shards there",
			 alert->title, chunks, chunks == 1 ? "" : "s");
	free(alert->title);
	alert->title = ash_xstrdup(text);
	if (alert->next_step != protobuf_c_empty_string)
		free(alert->next_step);
	snprintf(text, sizeof(text),
		 "Do not pull the disk or stop its server. Bring back what is down, or %s.",
		 pgs ? "replace the device with a disk in another slot: those PGs are then copied "
		       "at once"
		     : "let the rebuild restore the missing shards: shorten the pool's rebuild "
		       "grace period if it waits for that. Then replace the device");
	alert->next_step = ash_xstrdup(text);
}

void health_assess_risk(const struct health *h, const struct health_group *g, bool critical,
			Pb__Alert *alert)
{
	size_t pgs = pgs_at_stake(h, g);
	uint64_t chunks = chunks_at_stake(h, g);
	bool damage = has(g, DAMAGE);

	for (size_t i = 0; i < g->count; i++)
		damage |= g->reason[i]->detail->advisory != 0;
	if (pgs || chunks)
		describe_last_replicas(pgs, chunks, alert);
	alert->risk = ash_xstrdup(critical	       ? "outage"
				  : pgs || chunks      ? "last-replica"
				  : damage	       ? "damage"
				  : has(g, REDUNDANCY) ? "redundancy"
				  : has(g, LATENT)     ? "latent"
						       : "none");
}
