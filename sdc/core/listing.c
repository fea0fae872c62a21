// SPDX-License-Identifier: MIT
/*
 * Finds the chunks that may have changed, or are in use, with one request per primary device.
 *
 * Each reply names the PGs that it speaks for, so a PG that changes its primary meanwhile is simply
 * asked for again in the next round. The first round sets the end: the lowest that a device
 * reached.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/shared/chunk_pg.h"
#include "sdc/core/sdc_int.h"

/* What decides the PG of a chunk. If it changes, the listing starts again. */
struct layout {
	uint64_t pool, first_pg;
	uint32_t pg_count, pg_shift;
};

struct listing {
	struct sdc_vol *vol;
	const struct sdc_vol *base;
	struct layout layout;
	uint64_t first, end;
	uint64_t *next; /* by PG: its first chunk that no reply has covered */
	uint64_t *chunks;
	size_t count;
	unsigned in_flight;
	uint8_t op;
	bool end_is_set;
	int status;
	sdc_chunks_fn *done;
	void *arg;
};

struct list_call {
	struct sdc_io io;
	struct listing *listing;
};

static struct listing *listing_of(const struct sdc_io *io)
{
	return ash_container_of(io, struct list_call, io)->listing;
}

static uint64_t first_chunk_of(const struct listing *l, uint32_t pg, uint64_t from)
{
	return ash_pg_chunk(l->layout.first_pg, from, l->end, pg, l->layout.pg_shift,
			    l->layout.pg_count);
}

uint8_t sdc_listing_op(const struct sdc_io *io)
{
	return listing_of(io)->op;
}

uint64_t sdc_listing_argument(const struct sdc_io *io)
{
	const struct listing *l = listing_of(io);

	/* Other replies may have lowered the end since the request was made. */
	if (l->op == ASH_OP_LIST_USED)
		return MAX(l->end, io->offset / ASH_CHUNK_BYTES + 1);
	return l->base ? l->base->node : 0;
}

static uint32_t entry(const uint8_t *entries, size_t i)
{
	ash_le32 value;

	memcpy(&value, entries + i * sizeof(value), sizeof(value));
	return ash_get32(value);
}

int sdc_listing_reply(struct sdc_req *req, const uint8_t *data, uint32_t bytes)
{
	struct listing *l = listing_of(req->io);
	uint64_t from = req->offset / ASH_CHUNK_BYTES, end;
	struct ash_wire_listing head;
	size_t pgs, chunks;

	if (bytes < sizeof(head))
		return -EPROTO;
	memcpy(&head, data, sizeof(head));
	data += sizeof(head);
	pgs = ash_get16(head.pgs);
	chunks = ash_get16(head.chunks);
	end = ash_get64(head.end_chunk);
	if (bytes != sizeof(head) + (pgs + chunks) * sizeof(ash_le32) || end <= from || !pgs)
		return -EPROTO;
	if (ash_get64(head.pool) != l->layout.pool ||
	    ash_get32(head.pg_count) != l->layout.pg_count) {
		sdc_want_map(req->sdc);
		return 0;
	}
	if (!l->end_is_set)
		l->end = MIN(l->end, end);
	for (size_t i = 0; i < pgs; i++) {
		uint32_t pg = entry(data, i);

		if (pg < l->layout.pg_count && l->next[pg] >= from && l->next[pg] < end)
			l->next[pg] = first_chunk_of(l, pg, end);
	}
	l->chunks = ash_xrealloc(l->chunks, (l->count + chunks + 1) * sizeof(*l->chunks));
	for (size_t i = 0; i < chunks; i++)
		if (entry(data, pgs + i) >= from && entry(data, pgs + i) < l->end)
			l->chunks[l->count++] = entry(data, pgs + i);
	return 0;
}

bool sdc_listing_base_is_dead(const struct sdc_io *io)
{
	const struct sdc_vol *base = listing_of(io)->base;

	return base && base->dead;
}

static int compare_chunks(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

static void finish(struct listing *l)
{
	size_t kept = 0;

	if (l->count)
		qsort(l->chunks, l->count, sizeof(*l->chunks), compare_chunks);
	for (size_t i = 0; i < l->count && l->chunks[i] < l->end; i++)
		if (!kept || l->chunks[i] != l->chunks[kept - 1])
			l->chunks[kept++] = l->chunks[i];
	l->done(l->arg, l->status, l->chunks, kept, l->end);
	free(l->chunks);
	free(l->next);
	free(l);
}

static void follow_layout(struct listing *l)
{
	const struct ash_map_pool *pool = l->vol->pool;
	struct layout now = {pool->id, l->vol->first_pg, pool->pg_count,
			     ash_map_pg_shift(pool, l->vol->pg_shift)};

	if (!memcmp(&now, &l->layout, sizeof(now)))
		return;
	l->layout = now;
	l->next = ash_xrealloc(l->next, now.pg_count * sizeof(*l->next));
	for (uint32_t pg = 0; pg < now.pg_count; pg++)
		l->next[pg] = first_chunk_of(l, pg, l->first);
}

static void run_round(struct listing *l);

static void call_done(struct sdc_io *io, int status)
{
	struct listing *l = listing_of(io);

	free(ash_container_of(io, struct list_call, io));
	if (!l->status)
		l->status = status;
	if (--l->in_flight)
		return;
	l->end_is_set = true;
	run_round(l);
}

static void ask(struct listing *l, uint64_t chunk)
{
	struct list_call *call = ash_xcalloc(1, sizeof(*call));

	call->listing = l;
	call->io = (struct sdc_io){.kind = LIST_INTERNAL,
				   .offset = chunk * ASH_CHUNK_BYTES,
				   .bytes = ASH_BLOCK_BYTES,
				   .done = call_done};
	l->in_flight++;
	if (l->op == ASH_OP_LIST_USED)
		sdc_io_submit_own(l->vol, &call->io);
	else
		sdc_submit(l->vol, &call->io);
}

/* Asks each device from the lowest chunk that it owes, so that its reply covers all its PGs. */
static void run_round(struct listing *l)
{
	struct ash_htab lowest = {0}; /* by device: an element of l->next */
	const uint64_t *chunk;

	if (!l->status && (l->vol->dead || !l->vol->pool))
		l->status = -ESHUTDOWN;
	if (!l->status)
		follow_layout(l);
	for (uint32_t pg = 0; !l->status && pg < l->layout.pg_count; pg++) {
		const struct ash_row *row = &l->vol->pool->rows[pg];
		uint64_t device =
			row->primary < row->replicas ? row->replica[row->primary].device : 0;

		chunk = ash_htab_get(&lowest, device);
		if (l->next[pg] < (chunk ? *chunk : l->end) &&
		    ash_htab_put(&lowest, device, &l->next[pg]))
			abort();
	}
	for (size_t at = 0; (chunk = ash_htab_next(&lowest, &at, NULL));)
		ask(l, *chunk);
	ash_htab_done(&lowest);
	if (!l->in_flight)
		finish(l);
}

bool sdc_can_list(const struct sdc_vol *vol)
{
	return ash_map_features(vol->sdc->map) & ASH_GATE_REPLICATION;
}

void sdc_changed_chunks(struct sdc_vol *vol, const struct sdc_vol *base, uint64_t first,
			uint64_t end, sdc_chunks_fn *done, void *arg)
{
	struct listing *l = ash_xcalloc(1, sizeof(*l));

	*l = (struct listing){.vol = vol,
			      .base = base,
			      .first = first,
			      .end = end,
			      .op = ASH_OP_LIST,
			      .done = done,
			      .arg = arg};
	run_round(l);
}

/* The SDSs may not have seen these changes yet. */
static void add_changes_in_flight(struct listing *l)
{
	const struct sdc *sdc = l->vol->sdc;

	l->chunks = ash_xrealloc(NULL, (l->vol->reqs + 1) * sizeof(*l->chunks));
	for (const struct sdc_req *r = sdc->req; r < sdc->req + sdc->reqs; r++)
		if (r->state != REQ_FREE && r->vol == l->vol && r->write_like &&
		    r->offset / ASH_CHUNK_BYTES >= l->first)
			l->chunks[l->count++] = r->offset / ASH_CHUNK_BYTES;
}

void sdc_used_chunks(struct sdc_vol *vol, uint64_t first, uint64_t end, sdc_chunks_fn *done,
		     void *arg)
{
	struct listing *l = ash_xcalloc(1, sizeof(*l));

	*l = (struct listing){.vol = vol,
			      .first = first,
			      .end = end,
			      .op = ASH_OP_LIST_USED,
			      .done = done,
			      .arg = arg};
	add_changes_in_flight(l);
	run_round(l);
}
