/* SPDX-License-Identifier: MIT */
/*
 * Room for copies that are to be made, and for what applications write. A replica has its reported
 * size, or else the average, until a primary says that it did not fit; and who refuses applications
 * is told of once, not with every write.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/map/map.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/pg_usage.h"
#include "mdm/core/control/repair_int.h"

#define SIZES_MS 60000	 /* a size is forgotten so long after it has last grown */
#define FULL_MS 30000	 /* until a copy that returned is tried again where it had no room */
#define REFUSED_MS 60000 /* without a refusal: there is room again */
#define STUCK_MS 4000	 /* without a place for a copy: worth an event */

/* ---------------------------------------------------------------- for copies */

static uint64_t recorded_size(const struct svc_pool *p, uint64_t pg, uint64_t now)
{
	if (now >= (uintptr_t)ash_htab_get(&p->size_deadlines, pg + 1))
		return 0;
	return (uintptr_t)ash_htab_get(&p->sizes, pg + 1);
}

void room_refused(struct mdm_service *svc, const Pb__PgChange *c)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, c->pool);
	struct svc_pool *p = svc_pool(svc, c->pool);
	struct svc_dev *dev = svc_dev(svc, c->device);
	bool known;
	uint64_t bytes =
		c->bytes ? c->bytes : 2 * ctl_pool_used(svc, c->pool, &known) / rows->pg_count + 1;
	uint64_t recorded = recorded_size(p, c->pg, svc_now(svc));

	/* A repeated refusal shows that the device reserves more than the planner assumes. The same
	 * attempt would fail for ever, and status would not show the rebuild as blocked. */
	if (c->bytes && bytes <= recorded)
		bytes = MAX(recorded, MIN(recorded + recorded / 4, bytes + dev->stats.free));
	/* A refusal at the start of a resync names only one chunk, and must not keep old sizes
	 * alive. */
	if (bytes > recorded) {
		p->sizes_ns = svc_now(svc) + SIZES_MS * SVC_MS;
		if (ash_htab_put(&p->sizes, c->pg + 1, (void *)(uintptr_t)bytes) ||
		    ash_htab_put(&p->size_deadlines, c->pg + 1, (void *)(uintptr_t)p->sizes_ns))
			abort();
	}
	dev->stats.free = 0; /* until the next heartbeat */
	if (mdm_row_find(&rows->row[c->pg], c->device) >= 0)
		dev->full_ns = svc_now(svc) + FULL_MS * SVC_MS;
	svc_trace(svc, ASH_LOG_WARN, "event=no_room device=%s pg=%u bytes=%llu",
		  mdm_name(svc->st, PB__KIND__KIND_DEVICE, c->device), c->pg,
		  (unsigned long long)bytes);
}

void room_forget(struct svc_pool *p, uint64_t now)
{
	if (!p->sizes.count || now < p->sizes_ns)
		return;
	ash_htab_done(&p->sizes);
	ash_htab_done(&p->size_deadlines);
}

uint64_t room_of_copy(const struct repair *r, const struct mdm_row *row)
{
	const struct svc_pool *p = svc_pool(r->svc, r->pool->id);
	uint64_t pg = (uint64_t)(row - mdm_rows(r->svc->st, r->pool->id)->row);
	uint64_t told = recorded_size(p, pg, r->now), bytes = r->copy_bytes;

	pg_usage_replica_bytes(r->svc, r->pool->id, (uint32_t)pg, &bytes);
	return MAX(told, bytes);
}

/* ---------------------------------------------------------------- for applications */

static bool has_thin(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool->id && vol->thin)
			return true;
	return false;
}

static bool is_closed(const struct mdm_service *svc, uint64_t device)
{
	const struct svc_dev *d = ash_htab_get(&svc->devs, device);

	return d && d->reported && d->stats.free <= d->stats.kept;
}

uint32_t room_closed_groups(const struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, pool->id);
	uint32_t n = 0;

	if (!has_thin(svc->st, pool))
		return 0;
	for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
		const struct mdm_row *row = &rows->row[pg];
		bool closed = false;

		for (unsigned i = 0; i < row->replicas; i++)
			closed |= row->replica[i].state == ASH_REPLICA_IN_SYNC &&
				  is_closed(svc, row->replica[i].device);
		n += closed;
	}
	return n;
}

bool room_known(const struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_device_usable(svc->st, dev) && !links_known(svc, dev->id))
			return false;
	return true;
}

/* ---------------------------------------------------------------- events */

const char *room_advice(const struct mdm_state *st, uint64_t pool)
{
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool && !vol->purgeable)
			return "add devices, purge retained volumes (`ashlar volume list-deleted`), "
			       "or delete volumes or snapshots";
	if (group_health_room_advice(st, pool))
		return group_health_room_advice(st, pool);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool && !vol->owner &&
		    vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
			return "add devices, or delete snapshots (`ashlar snapshot list`) or "
			       "volumes; discarding frees nothing that a snapshot holds";
	return "add devices, discard, or delete volumes";
}

static void tell_refused(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint32_t closed = room_closed_groups(svc, pool);
	char groups[40] =
		"some"; /* a server refuses before it has reported how full its disks are */

	if (closed)
		snprintf(groups, sizeof(groups), "%u of %u", closed, pool->pg_count);
	ctl_pool_event(svc, pool, PB__SEVERITY__SEV_CRITICAL, "POOL_FULL",
		       "writes that need new space are refused: %s PGs have only spare "
		       "capacity left; %s",
		       groups, room_advice(svc->st, pool->id));
}

static void tell_full(struct mdm_service *svc, const Pb__Pool *pool, struct svc_pool *p,
		      uint64_t now)
{
	bool full = p->refused_ns && now - p->refused_ns < REFUSED_MS * SVC_MS;

	if (full && !p->full_told)
		tell_refused(svc, pool);
	p->full_told = full;
}

static void tell_stuck(struct mdm_service *svc, const Pb__Pool *pool, struct svc_pool *p,
		       uint64_t now)
{
	if (!p->stuck) {
		if (p->stuck_told)
			ctl_pool_event(svc, pool, PB__SEVERITY__SEV_INFO, "PLACE_FOUND",
				       "the rebuild is no longer blocked");
		p->stuck_ns = 0;
		p->stuck_told = false;
		return;
	}
	if (!p->stuck_ns)
		p->stuck_ns = now;
	if (p->stuck_told || now - p->stuck_ns < STUCK_MS * SVC_MS)
		return;
	p->stuck_told = true;
	ctl_pool_event(svc, pool, PB__SEVERITY__SEV_ERROR, "NO_PLACE",
		       "rebuild of %u degraded PGs is blocked: no device in another fault "
		       "unit is up and has free space; restore the lost devices, add "
		       "devices, or delete volumes%s",
		       p->stuck, ledger_rebuild_advice(svc, pool));
}

void room_watch(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct svc_pool *p = svc_pool(svc, pool->id);
	uint64_t now = svc_now(svc);

	tell_full(svc, pool, p, now);
	tell_stuck(svc, pool, p, now);
}
