// SPDX-License-Identifier: MIT
/*
 * FLUSH in rounds, one per volume at a time. A round asks every SDS that is primary of a PG with a
 * copy on a write-back device (or of those written since the last round, if nobody else can have
 * written); flushes submitted meanwhile share the next round.
 *
 * The rules for the PGs of a round, its completion, the FUA shortcut and lost caches are in
 * common/shared/client/flush_round.h.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/switches.h"
#include "common/shared/chunk_pg.h"
#include "sdc/core/sdc_int.h"

bool sdc_flush_needed(const struct sdc *sdc, const struct ash_map_pool *pool)
{
	const struct ash_map_device *d = NULL;
	bool any = false;

	while ((d = ash_map_next_device(sdc->map, d ? d->id : 0))) {
		if (!ash_map_pool_spans(pool, d->pool))
			continue;
		any = true;
		if (d->write_back)
			return true;
	}
	return !any; /* not told: the safe assumption */
}

/* A volume's chunks keep their hash, so PGs that agree in the low bits have the same chunks. */
static void regroup_bits(uint64_t **bits, uint32_t from, uint32_t to)
{
	uint64_t *regrouped = ash_xcalloc(ASH_BITMAP_WORDS(to), sizeof(uint64_t));

	for (uint32_t i = 0; from && ASH_RULE(LAYOUT_DIRTY) && (i < from || i < to); i++)
		if (ash_bit_get(*bits, i & (from - 1)))
			ash_bit_set(regrouped, i & (to - 1));
	free(*bits);
	*bits = regrouped;
}

static void regroup(struct flush *f, uint32_t pgs)
{
	regroup_bits(&f->dirty, f->pgs, pgs);
	regroup_bits(&f->flushing, f->pgs, pgs);
	regroup_bits(&f->taken, f->pgs, pgs);
	f->pgs = pgs;
}

/* A split marks every part of a PG, also those in which a small volume has no chunk. */
static bool may_have_unflushed(const struct sdc_vol *vol, const struct ash_map_pool *pool,
			       uint32_t pg)
{
	uint64_t chunks = (vol->size + ASH_CHUNK_BYTES - 1) / ASH_CHUNK_BYTES;

	if (!ash_bit_get(vol->flush.dirty, pg) && !ash_bit_get(vol->flush.flushing, pg))
		return false;
	return ash_pg_chunk(vol->first_pg, 0, chunks, pg, ash_map_pg_shift(pool, vol->pg_shift),
			    pool->pg_count) < chunks;
}

/* The old rows are gone, so any loss that is newer than the previous map counts. */
static void change_pool(struct sdc_vol *vol)
{
	struct flush *f = &vol->flush;

	for (uint32_t pg = 0; pg < f->pgs; pg++) {
		ash_bit_set(f->taken, pg);
		if (vol->pool->rows[pg].cold_at > f->seen || f->cold_at > f->seen)
			f->loss.found |= may_have_unflushed(vol, vol->pool, pg);
	}
	f->pool = vol->pool->id;
}

void sdc_flush_follow(struct sdc_vol *vol, const struct ash_map_volume *v)
{
	struct flush *f = &vol->flush;
	bool was_cold;

	if (!vol->pool)
		return;
	was_cold = v->cold_at != f->cold_at; /* it may have left and returned */
	f->cold_at = v->cold_at;
	if (f->pgs != vol->pool->pg_count)
		regroup(f, vol->pool->pg_count);
	if (f->pool != vol->pool->id || was_cold)
		change_pool(vol);
	f->seen = ash_map_version(vol->sdc->map);
}

/* The volume may have been shared meanwhile, even if no map that arrived here said so. */
void sdc_flush_mapping_changed(struct sdc_vol *vol)
{
	ash_flush_reach_reset(&vol->flush.reach);
}

void sdc_flush_done_vol(struct sdc_vol *vol)
{
	free(vol->flush.dirty);
	free(vol->flush.flushing);
	free(vol->flush.taken);
	free(vol->flush.slot);
}

bool sdc_flush_before(struct sdc_vol *vol, const struct sdc_io *io)
{
	struct flush *f = &vol->flush;

	f->commits = ash_commits_after_change(f->commits);
	/* Where a flush asks everybody anyway there is nothing to gain. */
	return io->fua || (ash_commits_predict_flush(f->commits) && io->kind == SDC_WRITE &&
			   io->bytes <= ASH_CHUNK_BYTES && vol->needs_flush && f->reach.covered &&
			   !vol->shared);
}

void sdc_flush_wrote(struct sdc_req *req, int status)
{
	struct flush *f = &req->vol->flush;
	const struct ash_row *row;
	uint32_t pg;

	if (!status && req->op == ASH_OP_WRITE && req->io && io_priv(req->io)->durable)
		return; /* durable already */
	row = sdc_route_row(req->vol, req->offset, &pg);
	if (row && pg < f->pgs)
		/* Even one that failed may have changed something. */
		ash_bit_set(f->dirty, pg);
	else
		ash_flush_reach_reset(&f->reach); /* not to be noted: the next asks everybody */
	if (!status && row && (req->gen < row->cold_at || req->gen < f->cold_at))
		f->loss.found = true; /* the acknowledge came later than the news of the loss */
}

static uint64_t primary_of(const struct ash_row *row)
{
	return row && row->primary < row->replicas ? row->replica[row->primary].device : 0;
}

void sdc_flush_row(struct sdc *sdc, const struct ash_map_pool *pool, uint32_t pg,
		   const struct ash_row *old)
{
	const struct ash_row *row = &pool->rows[pg];
	bool cold = row->cold_at > (old ? old->cold_at : 0);
	bool taken = primary_of(row) != primary_of(old);

	if (!cold && !taken)
		return;
	ash_list_each(l, &sdc->vols) {
		struct sdc_vol *vol = ash_container_of(l, struct sdc_vol, link);
		struct flush *f = &vol->flush;

		if (!vol->pool || f->pool != pool->id)
			continue;
		if (f->pgs < pool->pg_count) /* rows are reported before the volume is refreshed */
			regroup(f, pool->pg_count);
		if (taken)
			ash_bit_set(f->taken, pg);
		if (cold && may_have_unflushed(vol, pool, pg))
			f->loss.found = true;
	}
}

void sdc_flush_row_ahead(struct sdc *sdc, const struct ash_map_pool *pool,
			 const struct ash_row *row)
{
	if (!sdc_row_write_back(sdc->map, row))
		return;
	ash_list_each(l, &sdc->vols) {
		struct sdc_vol *vol = ash_container_of(l, struct sdc_vol, link);

		if (vol->pool != pool)
			continue;
		vol->needs_flush = true;
		if (row->gen > vol->write_back_at)
			vol->write_back_at = row->gen;
	}
}

/* ------------------------------------------------------------ whom to ask */

static struct flush_slot *slot_of(struct flush *f, struct sdc_peer *peer)
{
	if (peer->slot_hint < f->slots && f->slot[peer->slot_hint].peer == peer)
		return &f->slot[peer->slot_hint];
	for (unsigned i = 0; i < f->slots; i++)
		if (f->slot[i].peer == peer) {
			peer->slot_hint = i;
			return &f->slot[i];
		}
	if (f->slots == f->room) {
		f->room = f->room ? 2 * f->room : 16;
		f->slot = ash_xrealloc(f->slot, f->room * sizeof(*f->slot));
	}
	peer->slot_hint = f->slots;
	f->slot[f->slots] = (struct flush_slot){.peer = peer};
	return &f->slot[f->slots++];
}

bool sdc_row_write_back(const struct ash_map *map, const struct ash_row *row)
{
	for (unsigned i = 0; i < row->replicas; i++) {
		const struct ash_map_device *d;

		if (row->replica[i].state == ASH_REPLICA_ABSENT)
			continue;
		d = ash_map_device(map, row->replica[i].device);
		/* Opened again since, it may have its cache switched on. */
		if (!d || d->write_back || d->incarnation < row->replica[i].incarnation)
			return true;
	}
	return row->replicas == 0;
}

static void need(struct flush *f, struct flush_slot *s, const struct ash_row *row, uint32_t pg)
{
	ash_flush_need(&s->target, row->gen, ash_bit_get(f->taken, pg));
	ash_bit_clear(f->taken, pg);
}

/* Marks the slots that are needed. False: a PG is served by nobody, so the round cannot end. */
static bool mark_needed(struct sdc_vol *vol)
{
	struct flush *f = &vol->flush;
	bool served = true;

	for (unsigned i = 0; i < f->slots; i++)
		f->slot[i].target.needed = false;
	for (uint32_t pg = 0; pg < f->pgs; pg++) {
		const struct ash_row *row = &vol->pool->rows[pg];
		struct sdc_peer *peer;

		if (!f->reach.whole && !ash_bit_get(f->flushing, pg)) {
			if (pg % 64 == 0 && !f->flushing[pg / 64])
				pg += 63;
			continue;
		}
		if (row->gen == 0)
			continue; /* never placed: nothing can have been written */
		peer = sdc_route_primary(vol->sdc, row);
		/* A PG without a primary names its members as absent. */
		if (peer && !sdc_row_write_back(vol->sdc->map, row))
			continue;
		if (peer)
			need(f, slot_of(f, peer), row, pg);
		else
			served = false;
	}
	return served;
}

/* ------------------------------------------------------------ rounds */

static void round_begin(struct sdc_vol *vol);

static void slot_cancel(struct flush_slot *s)
{
	struct sdc_req *req = s->req;

	s->req = NULL;
	s->target.state = ASH_FLUSH_UNSENT;
	if (req)
		sdc_req_pull(req, -ECANCELED);
}

/* Tells of a loss, once. */
static int take_loss(struct sdc_vol *vol)
{
	if (!ash_cache_loss_report(&vol->flush.loss))
		return 0;
	sdc_trace(vol->sdc, ASH_LOG_ERROR,
		  "event=unflushed_lost volume=%s why=\"all replicas of a PG lost their "
		  "volatile caches; what was written since the last flush may be gone\"",
		  vol->name);
	return -EIO;
}

static void round_end(struct sdc_vol *vol, int status)
{
	struct flush *f = &vol->flush;
	struct sdc_io *io;
	int loss = status ? 0 : take_loss(vol);

	status = status ? status : loss;
	if (vol->stall.flush_marked)
		sdc_stall_flush_ends(vol);
	for (unsigned i = 0; i < f->slots; i++)
		if (f->slot[i].req)
			slot_cancel(&f->slot[i]);
	for (uint32_t i = 0; i < ASH_BITMAP_WORDS(f->pgs); i++) {
		/* What was not made durable must not be forgotten. */
		f->dirty[i] |= status ? f->flushing[i] : 0;
		f->flushing[i] = 0;
	}
	if (!status)
		ash_flush_reach_succeeded(&f->reach);
	f->active = f->starved = false;
	while ((io = queue_pop(&f->now)))
		sdc_io_complete(io, status);
	/* Those that came while it was found out have not heard of it either. */
	while (loss && (io = queue_pop(&f->next)))
		sdc_io_complete(io, loss);
	if (f->next.first && !vol->dead)
		round_begin(vol);
}

static void slot_ask(struct sdc_vol *vol, struct flush_slot *s)
{
	struct sdc_req *req = sdc_req_new(vol, ASH_OP_FLUSH, true);

	if (!req) {
		vol->flush.starved = true;
		return;
	}
	req->peer = s->peer;
	req->gen = s->target.gen;
	s->req = req;
	ash_flush_sent(&s->target);
	sdc_req_start(req);
}

void sdc_flush_eval(struct sdc_vol *vol)
{
	struct flush *f = &vol->flush;
	bool complete;

	if (!f->active || vol->dead || !vol->pool)
		return;
	f->starved = false;
	complete = mark_needed(vol);
	for (unsigned i = 0; i < f->slots; i++) {
		struct flush_slot *s = &f->slot[i];
		enum ash_flush_step step =
			ash_flush_next(&s->target, ash_map_version(vol->sdc->map));

		if (step == ASH_FLUSH_CANCEL)
			slot_cancel(s);
		else if (step == ASH_FLUSH_SEND)
			slot_ask(vol, s);
		if (step == ASH_FLUSH_SEND || step == ASH_FLUSH_WAIT)
			complete = false;
	}
	if (ash_map_version(vol->sdc->map) < f->need_version) {
		sdc_want_map(vol->sdc);
		complete = false;
	}
	if (complete)
		round_end(vol, 0);
}

static void round_begin(struct sdc_vol *vol)
{
	struct flush *f = &vol->flush;

	f->now = f->next;
	if (!f->now.first)
		f->now.last = &f->now.first;
	queue_init(&f->next);
	f->active = true;
	f->slots = 0;
	f->need_version = 0;
	ash_flush_reach_begin(&f->reach, vol->shared && ASH_RULE(FLUSH_WHOLE));
	for (uint32_t i = 0; i < ASH_BITMAP_WORDS(f->pgs); i++) {
		f->flushing[i] |= f->dirty[i];
		f->dirty[i] = 0;
		f->taken[i] = 0; /* nobody has been asked yet */
	}
	sdc_flush_eval(vol);
}

/*
 * Without volatile caches, what has been written is durable, and no later loss concerns it. A PG
 * without a primary may yet return from a disk that had one.
 */
static void flush_locally(struct sdc_vol *vol)
{
	struct flush *f = &vol->flush;

	for (uint32_t i = 0; i < ASH_BITMAP_WORDS(f->pgs); i++) {
		for (uint64_t left = f->dirty[i]; left; left &= left - 1) {
			uint32_t pg = i * 64 + (uint32_t)__builtin_ctzll(left);

			if (primary_of(&vol->pool->rows[pg]))
				ash_bit_clear(f->dirty, pg);
		}
	}
	ash_flush_reach_reset(&f->reach);
}

void sdc_flush_submit(struct sdc_vol *vol, struct sdc_io *io)
{
	struct flush *f = &vol->flush;

	f->commits = ash_commits_after_flush(f->commits);
	if (!vol->needs_flush) {
		flush_locally(vol);
		sdc_io_complete(io, take_loss(vol));
		return;
	}
	queue_push(&f->next, io);
	if (!f->active)
		round_begin(vol);
}

void sdc_flush_reply(struct sdc_req *req, int status, uint64_t place_version)
{
	struct sdc_vol *vol = req->vol;
	struct flush *f = &vol->flush;
	bool out = false;

	vol->stall.flushed_ns = vol->sdc->port->turn_ns;
	for (unsigned i = 0; i < f->slots; i++) {
		struct flush_slot *s = &f->slot[i];

		if (s->req != req) {
			out |= s->target.needed && s->req;
			continue;
		}
		s->req = NULL;
		ash_flush_replied(&s->target, place_version);
		if (!vol->sdc->rows_moved) /* else they are looked at in this turn */
			ash_flush_validate(&s->target, ash_map_version(vol->sdc->map));
		if (status) {
			round_end(vol, status);
			return;
		}
	}
	if (place_version > f->need_version)
		f->need_version = place_version;
	if (!out)
		sdc_flush_eval(vol);
}

void sdc_flush_fail(struct sdc_vol *vol, int status)
{
	struct flush *f = &vol->flush;
	struct sdc_io *io;

	if (f->active)
		round_end(vol, status);
	while ((io = queue_pop(&f->next)))
		sdc_io_complete(io, status);
}
