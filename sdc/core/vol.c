// SPDX-License-Identifier: MIT
/* An open volume: what the map says of it, its end, its close. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "sdc/core/sdc_int.h"

#define WAITS_NS (ASH_SDC_WAITS_MS * MS)
#define TELL_NS (ASH_SDC_TELL_MS * MS)

struct sdc_vol *sdc_vol_new(struct sdc *sdc, const char *name)
{
	struct sdc_vol *vol = calloc(1, sizeof(*vol));

	if (!vol)
		return NULL;
	vol->sdc = sdc;
	snprintf(vol->name, sizeof(vol->name), "%s", name);
	ash_list_init(&vol->ready);
	ash_list_init(&vol->ios);
	sdc_io_init_vol(vol);
	vol->qos_timer.fn = sdc_io_qos_tick;
	vol->io_timer.fn = sdc_vol_io_tick;
	vol->renew_timer.fn = sdc_vol_renew_tick;
	ash_list_push_back(&sdc->vols, &vol->link);
	sdc->vol_count++;
	sdc->vols_without++;
	return vol;
}

void sdc_vol_free(struct sdc_vol *vol)
{
	struct ash_timers *timers = vol->sdc->port->timers;

	ash_timer_cancel(timers, &vol->qos_timer);
	ash_timer_cancel(timers, &vol->io_timer);
	ash_timer_cancel(timers, &vol->renew_timer);
	ash_list_remove(&vol->ready);
	ash_list_remove(&vol->link);
	vol->sdc->vol_count--;
	vol->sdc->vols_without--;
	sdc_flush_done_vol(vol);
	free(vol->permits.gen);
	free(vol);
}

void sdc_vol_refresh(struct sdc_vol *vol)
{
	struct sdc *sdc = vol->sdc;
	const struct ash_map_volume *v = ash_map_volume(sdc->map, vol->volume);
	const struct ash_map_mapping *m = ash_map_mapping(sdc->map, vol->node, sdc->id);
	uint64_t size = vol->size;
	bool read_only = vol->read_only;

	if (vol->dead)
		return;
	vol->pool = v ? ash_map_pool(sdc->map, v->pool) : NULL;
	if (v) {
		vol->first_pg = v->first_pg;
		vol->pg_shift = v->pg_shift;
		snprintf(vol->name, sizeof(vol->name), "%s", v->name);
	}
	vol->needs_flush = !vol->pool || ash_map_version(sdc->map) < vol->write_back_at ||
			   sdc_flush_needed(sdc, vol->pool);
	sdc_flush_follow(vol, v);
	/* A map from before the open says nothing about the open. */
	if (ash_map_version(sdc->map) >= vol->epoch) {
		if (!v || !m) {
			sdc_vol_die(vol, -ESHUTDOWN,
				    "the volume is not mapped to this SDC any more");
			return;
		}
		/* The former process's renewal of this open has reached the MDM late. */
		if (vol->resumed_epoch && m->renewed == vol->resumed_epoch && !vol->renewing)
			vol->epoch = m->epoch;
		if (m->epoch > vol->epoch && !vol->renewing) {
			sdc_vol_die(vol, -ESHUTDOWN,
				    "a newer open of this SDC has taken the volume");
			return;
		}
		vol->size = v->size;
		vol->mapping = m->id;
		vol->mapped_read_only = m->read_only;
		if (m->version > vol->epoch && m->version != vol->mapping_version)
			sdc_flush_mapping_changed(vol);
		vol->mapping_version = m->version;
	}
	vol->read_only = vol->asked_read_only || vol->mapped_read_only;
	vol->shared = !m || m->shared || ash_map_version(sdc->map) < vol->epoch;
	if (v && v->unaware_sdc == sdc->id)
		sdc_confirm_sharing(sdc);
	sdc_nearest_follow(vol);
	if (m)
		sdc_io_set_limits(vol, m);
	if (vol->size != size || vol->read_only != read_only)
		vol->changed = true;
}

void sdc_vol_die(struct sdc_vol *vol, int status, const char *why)
{
	struct sdc *sdc = vol->sdc;
	struct sdc_io *io;

	if (vol->dead)
		return;
	/* First of all: from here on nothing is sent for it. */
	vol->dead = -ESHUTDOWN;
	vol->changed = true;
	sdc_trace(sdc, ASH_LOG_ERROR, "event=volume_dead volume=%s epoch=%llu why=\"%s\"",
		  vol->name, (unsigned long long)vol->epoch, why);
	ash_list_remove(&vol->ready);
	for (unsigned kind = 0; kind < ASH_TURN_NONE; kind++)
		while ((io = queue_pop(&vol->qos[kind])))
			sdc_io_complete(io, status);
	while ((io = queue_pop(&vol->behind)))
		queue_push(&vol->queue, io);
	while ((io = queue_pop(&vol->queue))) {
		struct io_priv *p = io_priv(io);

		p->queued = false;
		p->cursor = io->bytes;
		p->status = p->status ? p->status : status;
		if (!p->pieces)
			sdc_io_complete(io, p->status);
	}
	/* Those in flight are not continued when their pieces end. */
	ash_list_each(l, &vol->ios) {
		struct io_priv *p = ash_container_of(l, struct io_priv, all);

		p->status = p->status ? p->status : status;
	}
	sdc_flush_fail(vol, status);
	for (uint32_t i = 0; i < sdc->reqs; i++)
		if (sdc->req[i].state != REQ_FREE && sdc->req[i].vol == vol)
			sdc_req_pull(&sdc->req[i], status);
	vol->pool = NULL; /* which may be deleted now, unheard by us */
	sdc_kick(sdc);
}

/* ------------------------------------------------------------ I/O that waits */

bool sdc_row_below_minimum(const struct ash_map_pool *pool, const struct ash_row *row)
{
	unsigned current = 0;

	for (unsigned i = 0; i < row->replicas; i++)
		current += row->replica[i].state == ASH_REPLICA_IN_SYNC ||
			   row->replica[i].returned == ASH_RETURN_PROMOTABLE;
	return current && current < pool->write_minimum;
}

bool sdc_req_awaits_minimum(const struct sdc_req *req)
{
	const struct ash_row *row = sdc_route_row(req->vol, req->offset, NULL);

	return req->write_like && row && sdc_row_below_minimum(req->vol->pool, row);
}

static void tell_waiting(struct sdc_vol *vol, const struct sdc_io *io, uint64_t waited_ns,
			 struct ash_stall_blame why)
{
	uint64_t now = sdc_now(vol->sdc);

	if (waited_ns < WAITS_NS || (vol->told_ns && now - vol->told_ns < TELL_NS))
		return;
	vol->told_ns = now;
	sdc_trace(vol->sdc, ASH_LOG_WARN,
		  "event=io_waits volume=%s for_ms=%llu kind=%u offset=%llu sds=%llu why=\"%s%s\"",
		  vol->name, (unsigned long long)(waited_ns / MS), io->kind,
		  (unsigned long long)io->offset, (unsigned long long)why.sds,
		  ash_stall_subject(why.cause), ash_stall_text(why.cause));
}

void sdc_vol_io_tick(struct ash_timer *timer)
{
	struct sdc_vol *vol = ash_container_of(timer, struct sdc_vol, io_timer);
	struct ash_stall_blame why;
	uint64_t next = sdc_stall_look(vol, &why);
	uint64_t timeout = vol->sdc->cfg.io_timeout_ms * MS, now = sdc_now(vol->sdc);
	struct io_priv *oldest = ash_list_first(&vol->ios, struct io_priv, all);

	if (ash_list_empty(&vol->ios))
		return;
	if (timeout && now >= oldest->admitted_ns + timeout) {
		vol->timed_out = vol->timed_out || !vol->dead;
		sdc_peer_leave_silent(vol);
		sdc_vol_die(vol, -EIO, "an I/O exceeded io_timeout");
		return;
	}
	tell_waiting(vol, io_of(oldest), now - oldest->admitted_ns, why);
	if (timeout && oldest->admitted_ns + timeout < next)
		next = oldest->admitted_ns + timeout;
	ash_timer_set(vol->sdc->port->timers, timer, next);
}

/* ------------------------------------------------------------ for users */

void sdc_vol_info(const struct sdc_vol *vol, struct sdc_vol_info *ret_info)
{
	const struct ash_map_mapping *m = ash_map_mapping(vol->sdc->map, vol->node, vol->sdc->id);

	*ret_info = (struct sdc_vol_info){
		.volume = vol->volume,
		.node = vol->node,
		.size_bytes = vol->size,
		.epoch = vol->epoch,
		.pool = vol->pool ? vol->pool->id : 0,
		.first_pg = vol->first_pg,
		.pg_shift = vol->pg_shift,
		.read_only = vol->read_only,
		.no_probe = !m || m->no_probe,
		.needs_flush = vol->needs_flush,
		.dead = vol->dead != 0,
		.timed_out = vol->timed_out,
		.mapping = vol->mapping,
		.iops_limit = vol->limit.ios.per_s,
		.bytes_per_s_limit = vol->limit.bytes.per_s,
		.burst = vol->limit.burst,
		.min_iops = vol->guarantee.marks.used.per_s,
		.permit_version = vol->permits.gen ? vol->permits.mapping_version : 0,
		.exclusive_version = sdc_exclusive_version(vol),
	};
	memcpy(ret_info->name, vol->name, sizeof(vol->name));
	memcpy(ret_info->serial, vol->serial, sizeof(vol->serial));
}

void sdc_vol_watch(struct sdc_vol *vol, void (*changed)(void *arg), void *arg)
{
	vol->watch = changed;
	vol->watch_arg = arg;
}

void sdc_end_limits(struct sdc_vol *vol)
{
	vol->unlimited = true;
	sdc_io_let_go(vol);
}

void sdc_abort(struct sdc_vol *vol)
{
	sdc_vol_die(vol, -ESHUTDOWN, "aborted by the application");
	sdc_kick(vol->sdc);
}

void sdc_close(struct sdc_vol *vol, void (*done)(void *arg), void *arg)
{
	vol->closing = true;
	vol->closed = done;
	vol->closed_arg = arg;
	sdc_end_limits(vol);
	sdc_kick(vol->sdc);
}

void sdc_vol_reap(struct sdc *sdc)
{
	ash_list_each_safe(l, &sdc->vols) {
		struct sdc_vol *vol = ash_container_of(l, struct sdc_vol, link);
		void (*closed)(void *) = vol->closed;
		void *arg = vol->closed_arg;

		if (!vol->closing || vol->outstanding || vol->reqs || vol->renewing)
			continue;
		/* An application may close at its first error, and a drill must still hear of that.
		 */
		if (vol->seen.errors && sdc_now(sdc) < sdc->watched_until_ns)
			sdc_io_report_send(sdc);
		sdc_stall_close(vol);
		sdc_vol_free(vol);
		if (closed)
			closed(arg);
	}
}
