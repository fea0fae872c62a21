// SPDX-License-Identifier: MIT
/*
 * The range discard. A long discard or write-zeroes first asks the primaries which of its chunks
 * are in use, and sends ordinary requests for only those. It does so window by window.
 *
 * A reply shows what is durable on all replicas, so a skipped chunk needs no flush. Changes of this
 * client that have yet to reach their SDS are added to the list, and later ones wait for the
 * cursor.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "sdc/core/sdc_int.h"

/* A listing costs a request and a cache flush per device, and a pass over the PGs here. */
#define CHUNKS_MIN 64
#define CHUNKS_PER_DEVICE 2
#define PGS_PER_CHUNK 64

struct sdc_sparse {
	uint64_t *used; /* chunks of the window, ascending */
	size_t count, at;
	uint64_t end; /* of the window, in chunks */
	bool listing;
};

static uint64_t cursor_chunk(struct sdc_io *io)
{
	return (io->offset + io_priv(io)->cursor) / ASH_CHUNK_BYTES;
}

static bool is_worth_listing(const struct sdc_vol *vol, uint64_t chunks)
{
	const struct ash_map_device *d = NULL;
	uint64_t devices = 0;

	if (vol->sdc->cfg.lists_short_discards)
		return chunks;
	if (chunks < MAX(CHUNKS_MIN, vol->pool->pg_count / PGS_PER_CHUNK))
		return false;
	while (devices * CHUNKS_PER_DEVICE <= chunks &&
	       (d = ash_map_next_device(vol->sdc->map, d ? d->id : 0)))
		devices += ash_map_pool_spans(vol->pool, d->pool);
	return !d;
}

void sdc_sparse_begin(struct sdc_io *io)
{
	struct io_priv *p = io_priv(io);
	const struct sdc_vol *vol = p->vol;

	if ((io->kind == SDC_DISCARD || !io->no_unmap) && vol->pool &&
	    ash_map_features(vol->sdc->map) & ASH_GATE_LARGE_CLUSTERS &&
	    is_worth_listing(vol, io->bytes / ASH_CHUNK_BYTES))
		p->sparse = ash_xcalloc(1, sizeof(*p->sparse));
}

void sdc_sparse_end(struct sdc_io *io)
{
	struct io_priv *p = io_priv(io);

	free(p->sparse->used);
	free(p->sparse);
	p->sparse = NULL;
}

bool sdc_sparse_skip(struct sdc_io *io)
{
	struct io_priv *p = io_priv(io);
	struct sdc_sparse *s = p->sparse;
	uint64_t chunk = cursor_chunk(io), next;

	if (p->cursor >= io->bytes)
		return true;
	while (s->at < s->count && s->used[s->at] < chunk)
		s->at++;
	next = s->at < s->count ? s->used[s->at] : s->end;
	if (next > chunk) {
		p->vol->sdc->stats.skipped_chunks += next - chunk;
		p->cursor = MIN(next * ASH_CHUNK_BYTES - io->offset, io->bytes);
	}
	return p->cursor >= io->bytes || s->at < s->count;
}

static void listed(void *arg, int status, const uint64_t *chunks, size_t count, uint64_t end)
{
	struct sdc_io *io = arg;
	struct sdc_sparse *s = io_priv(io)->sparse;

	if (status) {
		sdc_sparse_end(io); /* the chunks' own requests will succeed, or tell why not */
	} else {
		s->used = ash_xrealloc(s->used, (count + 1) * sizeof(*chunks));
		if (count)
			memcpy(s->used, chunks, count * sizeof(*chunks));
		*s = (struct sdc_sparse){.used = s->used, .count = count, .end = end};
	}
	sdc_io_piece_done(io, 0);
}

void sdc_sparse_list(struct sdc_io *io)
{
	struct io_priv *p = io_priv(io);

	if (p->sparse->listing)
		return;
	p->sparse->listing = true;
	p->pieces++;
	sdc_used_chunks(p->vol, cursor_chunk(io),
			(io->offset + io->bytes - 1) / ASH_CHUNK_BYTES + 1, listed, io);
}
