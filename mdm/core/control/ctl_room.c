/* SPDX-License-Identifier: MIT */
/*
 * Room for copies that are to be made, and for what applications write. A copy is taken to be of
 * average size until a primary says that it did not fit; and who refuses applications is told of
 * once, not with every write.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "common/map/map.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/control/group_health.h"
#include "mdm/core/control/regroup.h"
#include "mdm/core/control/repair_int.h"
#include "mdm/core/control/snapshots.h"

#define SIZES_MS 60000	 /* sizes are forgotten so long after the last one was told */
#define FULL_MS 30000	 /* until a copy that returned is tried again where it had no room */
#define REFUSED_MS 60000 /* without a refusal: there is room again */
#define STUCK_MS 4000	 /* without a place for a copy: worth an event */

/* ---------------------------------------------------------------- for copies */

void room_refused(struct mdm_service *svc, const Pb__PgChange *c)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, c->pool);
	struct svc_pool *p = svc_pool(svc, c->pool);
	struct svc_dev *dev = svc_dev(svc, c->device);
	bool known;
	uint64_t bytes =
		c->bytes ? c->bytes : 2 * ctl_pool_used(svc, c->pool, &known) / rows->pg_count + 1;

	p->sizes_ns = svc_now(svc);
	if (ash_htab_put(&p->sizes, c->pg + 1, (void *)(uintptr_t)bytes))
		abort();
	dev->stats.free = 0; /* until the next heartbeat */
	if (mdm_row_find(&rows->row[c->pg], c->device) >= 0)
		dev->full_ns = p->sizes_ns + FULL_MS * SVC_MS;
	svc_trace(svc, ASH_LOG_WARN, "event=no_room device=%s pg=%u bytes=%llu",
		  mdm_name(svc->st, PB__KIND__KIND_DEVICE, c->device), c->pg,
		  (unsigned long long)bytes);
}

void room_forget(struct svc_pool *p, uint64_t now)
{
	if (p->sizes.count && now - p->sizes_ns >= SIZES_MS * SVC_MS)
		ash_htab_done(&p->sizes);
}

uint64_t room_of_copy(const struct repair *r, const struct mdm_row *row)
{
	const struct svc_pool *p = svc_pool(r->svc, r->pool->id);
	uint64_t pg = (uint64_t)(row - mdm_rows(r->svc->st, r->pool->id)->row);
	uint64_t told = (uintptr_t)ash_htab_get(&p->sizes, pg + 1);

	return told > r->copy_bytes ? told : r->copy_bytes;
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

void room_allocated(struct mdm_service *svc, uint64_t pool, const struct ash_htab *by_node)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);
		double share;

		if (!d || (pool && dev->pool != pool))
			continue;
		share = groups_weight(svc, dev) * ASH_CHUNK_BYTES /
			ash_pool_replicas(mdm_pool(svc->st, dev->pool));
		for (size_t i = 0; i < d->node_count; i++) {
			uint64_t *bytes = ash_htab_get(by_node, d->nodes[i]);

			if (bytes)
				*bytes += (uint64_t)((double)d->extents[i] * share);
		}
	}
}

/* What thick volumes of the pool were promised and have not written. */
static uint64_t unwritten(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct mdm_state *st = svc->st;
	uint64_t *used = ash_xcalloc(st->table[PB__KIND__KIND_VOLUME].count + 1, sizeof(*used));
	struct ash_htab by_node = {0};
	uint64_t sum = 0;

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool->id && !vol->thin && !mdm_volume_frozen(st, vol) &&
		    ash_htab_put(&by_node, mdm_volume_layer(vol), &used[vol_i]))
			abort();
	if (by_node.count)
		room_allocated(svc, pool->id, &by_node);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool->id && !vol->thin && vol->size > used[vol_i])
			sum += vol->size - used[vol_i];
	ash_htab_done(&by_node);
	free(used);
	return sum;
}

bool room_known(const struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_device_usable(svc->st, dev) && !links_known(svc, dev->id))
			return false;
	return true;
}

uint64_t room_taken(struct mdm_service *svc, const Pb__Pool *pool, bool *ret_known)
{
	return ctl_pool_used(svc, pool->id, ret_known) + unwritten(svc, pool) +
	       layer_use_promised(svc, pool->id) + migrate_incoming(svc, pool);
}

/*
 * Thick volumes get room that nobody uses and nobody was promised. Only the leader knows what is in
 * use, so they are refused here, and not when they are applied. Whoever replays the log has to come
 * to the state that the others have.
 */
struct ash_error room_check_volume(struct mdm_service *svc, const Pb__Command *cmd)
{
	const Pb__CmdVolumeAdd *add =
		cmd->c_case == PB__COMMAND__C_VOLUME_ADD ? cmd->volume_add : NULL;
	const Pb__CmdVolumeSet *set =
		cmd->c_case == PB__COMMAND__C_VOLUME_SET ? cmd->volume_set : NULL;
	const Pb__Volume *vol = set ? mdm_volume(svc->st, set->volume) : NULL;
	const Pb__Pool *pool = mdm_pool(svc->st, add ? add->pool : vol ? vol->pool : 0);
	uint64_t more = add ? add->size : vol && set->size > vol->size ? set->size - vol->size : 0;
	char size[24], usable[24], text[24];
	struct mdm_capacity cap;
	uint64_t taken;
	bool known;

	if (!pool || !more || (add ? add->thin : vol->thin))
		return ash_error_ok();
	groups_capacity(svc, pool, pool->spare_pct, PB__KIND__KIND_NONE, 0, &cap);
	taken = room_taken(svc, pool, &known);
	if (taken <= cap.writable && more <= cap.writable - taken)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_CAPACITY,
		"volume \"%s\": %s more do not fit into storage pool \"%s\": %s are usable "
		"(%u %% are kept free), and %s of that are in use or reserved for thick "
		"volumes; create it thin, %s",
		add ? add->name : vol->name, ash_size_exact(more, size, sizeof(size)), pool->name,
		ash_size_format(cap.writable, usable, sizeof(usable)),
		ash_kept_pct(pool->spare_pct), ash_size_format(taken, text, sizeof(text)),
		room_advice(svc->st, pool->id));
}

/* Data servers refuse applications what belongs to the spare, from one moment to the next. So what
 * the pool holds has to fit beside it. */
struct ash_error room_check_spare(struct mdm_service *svc, const Pb__Command *cmd)
{
	const Pb__CmdPoolSet *set = cmd->c_case == PB__COMMAND__C_POOL_SET ? cmd->pool_set : NULL;
	const Pb__Pool *pool = set && set->has_spare ? mdm_pool(svc->st, set->pool) : NULL;
	struct mdm_capacity cap;
	char usable[24], text[24];
	uint64_t taken;
	bool known;

	if (!pool || set->spare_pct <= pool->spare_pct)
		return ash_error_ok();
	groups_capacity(svc, pool, set->spare_pct, PB__KIND__KIND_NONE, 0, &cap);
	taken = room_taken(svc, pool, &known);
	if (!known || taken <= cap.writable)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_CAPACITY,
		"storage pool \"%s\": with %u %% spare %s would be usable, and %s are in "
		"use or reserved for thick volumes, so that writes that need new space "
		"would fail; choose less spare, %s",
		pool->name, set->spare_pct, ash_size_format(cap.writable, usable, sizeof(usable)),
		ash_size_format(taken, text, sizeof(text)), room_advice(svc->st, pool->id));
}

struct ash_error room_check_layout(struct mdm_service *svc, const Pb__CmdPoolSet *set)
{
	const Pb__Pool *pool = mdm_pool(svc->st, set->pool);
	char usable[24], text[24], shortfall[MDM_SHORTFALL_BYTES];
	struct mdm_capacity cap;
	uint64_t taken;
	Pb__Pool then;
	bool known;

	if (!pool || !pool->had_volume || !mdm_layout_needs_more(pool, set->layout))
		return ash_error_ok();
	then = mdm_pool_with_layout(pool, set->layout);
	groups_capacity(svc, &then, set->has_spare ? set->spare_pct : pool->spare_pct,
			PB__KIND__KIND_NONE, 0, &cap);
	if (mdm_capacity_shortfall(&then, &cap, shortfall))
		return ash_error_make(
			ASH_E_CAPACITY,
			"without its lost devices, storage pool \"%s\" has %s; restore or replace them first",
			pool->name, shortfall);
	taken = room_taken(svc, pool, &known);
	if (!known || taken <= cap.writable)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_CAPACITY,
		"storage pool \"%s\": with %s replicas%s %s would be usable, and %s are in use or "
		"reserved for thick volumes; add devices or delete volumes first",
		pool->name, mdm_replicas_word(&then),
		mdm_pool_is_stretched(&then) ? " across its sites" : "",
		ash_size_format(cap.writable, usable, sizeof(usable)),
		ash_size_format(taken, text, sizeof(text)));
}

/* ---------------------------------------------------------------- events */

const char *room_advice(const struct mdm_state *st, uint64_t pool)
{
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool)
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
		       p->stuck,
		       mdm_pool_is_stretched(pool)
			       ? "; if a site is lost for good, see `ashlar pool set --sites none`"
			       : "");
}

void room_watch(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct svc_pool *p = svc_pool(svc, pool->id);
	uint64_t now = svc_now(svc);

	tell_full(svc, pool, p, now);
	tell_stuck(svc, pool, p, now);
}

struct ash_error room_check_fault_set(struct mdm_service *svc, const Pb__CmdSdsFaultSet *c)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct mdm_capacity now, then;
		char used[24], usable[24];
		bool known;
		uint64_t taken = room_taken(svc, pool, &known);

		mdm_capacity(svc->st, pool, pool->spare_pct, &now);
		mdm_capacity_moved(svc->st, pool, PB__KIND__KIND_SDS, c->sds,
				   c->fault_set ? c->fault_set : c->sds, &then);
		if (then.writable < now.writable && taken > then.writable)
			return ash_error_make(
				ASH_E_CAPACITY,
				"storage pool \"%s\" holds %s, and only %s could be mirrored across the new fault units; add devices first",
				pool->name, ash_size_format(taken, used, sizeof(used)),
				ash_size_format(then.writable, usable, sizeof(usable)));
	}
	return ash_error_ok();
}
