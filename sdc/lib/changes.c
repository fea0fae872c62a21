// SPDX-License-Identifier: MIT
/* Changed-block listing: finds the chunks that may differ, then asks for their blocks. */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/map/map.h"
#include "proto/wire/wire.h"
#include "sdc/lib/ashlar_int.h"

#define PIECE_BYTES (32ULL << 20) /* the reactor looks at each block of a piece in one turn */
#define PAGE_CHUNKS 2048
#define PIECES_IN_FLIGHT 32

struct changes {
	struct ash_change *list;
	size_t count;
};

struct piece {
	struct page *page;
	uint64_t offset, bytes;
	struct changes changes;
};

/* Lives on the caller's stack while the reactor works on it. */
struct page {
	struct ash_task task;
	struct wait wait;
	const struct sdc *sdc;
	struct sdc_vol *vol;
	const struct sdc_vol *base;
	enum ash_change_kind unlisted;
	uint64_t offset, end; /* @end is lowered to what the page covers */
	struct piece *pieces; /* ascending; the rest of the page is @unlisted */
	size_t count, started, in_flight;
	int status;
};

static void append(struct changes *c, uint64_t bytes, enum ash_change_kind kind)
{
	if (!bytes)
		return;
	if (c->count && c->list[c->count - 1].kind == kind) {
		c->list[c->count - 1].bytes += bytes;
		return;
	}
	if (!(c->count & (c->count - 1)))
		c->list = ash_xrealloc(c->list, MAX(2 * c->count, 1) * sizeof(*c->list));
	c->list[c->count++] = (struct ash_change){bytes, kind};
}

static void start_pieces(struct page *p);

static void on_blocks(void *arg, int status, const struct sdc_extent *ext, unsigned n)
{
	struct piece *piece = arg;
	struct page *p = piece->page;

	for (unsigned i = 0; i < n; i++) {
		enum ash_change_kind kind = ext[i].data ? ASH_CHANGED_DATA : p->unlisted;

		append(&piece->changes, ext[i].bytes, ext[i].zeroed ? ASH_CHANGED_ZERO : kind);
	}
	if (!p->status)
		p->status = status;
	p->in_flight--;
	start_pieces(p);
}

static void start_pieces(struct page *p)
{
	while (!p->status && p->started < p->count && p->in_flight < PIECES_IN_FLIGHT) {
		struct piece *piece = &p->pieces[p->started++];

		p->in_flight++;
		sdc_changed_blocks(p->vol, p->base, piece->offset, piece->bytes, on_blocks, piece);
	}
	if (!p->in_flight)
		wait_over(&p->wait, p->status);
}

static void add_piece(struct page *p, uint64_t offset, uint64_t end)
{
	struct piece *last = &p->pieces[p->count ? p->count - 1 : 0];

	if (p->count && last->offset + last->bytes == offset && last->bytes < PIECE_BYTES)
		last->bytes += end - offset;
	else
		p->pieces[p->count++] = (struct piece){p, offset, end - offset, {0}};
}

static void on_chunks(void *arg, int status, const uint64_t *chunks, size_t count, uint64_t end)
{
	struct page *p = arg;

	p->status = status;
	p->end = MIN(p->end, (count > PAGE_CHUNKS ? chunks[PAGE_CHUNKS] : end) * ASH_CHUNK_BYTES);
	count = MIN(count, PAGE_CHUNKS);
	p->pieces = ash_xcalloc(count + 1, sizeof(*p->pieces));
	for (size_t i = 0; i < count; i++)
		add_piece(p, MAX(p->offset, chunks[i] * ASH_CHUNK_BYTES),
			  MIN(p->end, (chunks[i] + 1) * ASH_CHUNK_BYTES));
	start_pieces(p);
}

/* Reverted blocks appear in no list of changes, so any block may differ from copies of the base. */
static void drop_damaged_base(struct page *p)
{
	struct sdc_vol_info info;

	sdc_vol_info(p->base, &info);
	if (!ash_map_volume_by_node(sdc_map(p->sdc), info.node)->damaged)
		return;
	p->base = NULL;
	p->unlisted = ASH_CHANGED_ZERO;
}

static void start_page(struct ash_task *task)
{
	struct page *p = ash_container_of(task, struct page, task);

	p->status = p->base ? sdc_check_base(p->vol, p->base) : 0;
	if (!p->status && p->base)
		drop_damaged_base(p);
	if (!p->status && p->end - p->offset > PIECE_BYTES && sdc_can_list(p->vol)) {
		sdc_changed_chunks(p->vol, p->base, p->offset / ASH_CHUNK_BYTES,
				   howmany(p->end, ASH_CHUNK_BYTES), on_chunks, p);
		return;
	}
	p->end = MIN(p->end, p->offset + PIECE_BYTES);
	p->pieces = ash_xcalloc(1, sizeof(*p->pieces));
	add_piece(p, p->offset, p->end);
	start_pieces(p);
}

/* Appends the changes of a part of the range, and advances *@offset. */
static int list_page(struct ash_volume *volume, struct ash_volume *base, uint64_t *offset,
		     uint64_t end, struct changes *all)
{
	struct page p = {.task.fn = start_page,
			 .sdc = volume->cluster->client.sdc,
			 .vol = volume->vol,
			 .base = base ? base->vol : NULL,
			 .unlisted = ASH_UNCHANGED,
			 .offset = *offset,
			 .end = end};
	int status;

	wait_begin(&p.wait);
	ash_reactor_send(volume->cluster->client.reactor, &p.task);
	status = wait_end(volume->cluster, &p.wait);
	for (const struct piece *piece = p.pieces; piece < p.pieces + p.count; piece++) {
		append(all, piece->offset - *offset, p.unlisted);
		for (size_t i = 0; i < piece->changes.count; i++)
			append(all, piece->changes.list[i].bytes, piece->changes.list[i].kind);
		*offset = piece->offset + piece->bytes;
		free(piece->changes.list);
	}
	append(all, p.end - *offset, p.unlisted);
	*offset = p.end;
	free(p.pieces);
	return status;
}

static int check_range(struct ash_volume *volume, const struct ash_volume *base, uint64_t offset,
		       uint64_t bytes)
{
	struct ash_volume_info info;

	if (base && base->cluster != volume->cluster)
		return -EXDEV;
	if (must_not_wait(volume->cluster))
		return -EDEADLK;
	ash_volume_info(volume, &info);
	if (info.dead)
		return -ESHUTDOWN;
	if (!bytes || (offset | bytes) % ASH_SECTOR_BYTES || offset > info.size_bytes ||
	    bytes > info.size_bytes - offset)
		return -EINVAL;
	return 0;
}

static int list(struct ash_volume *volume, struct ash_volume *base, uint64_t offset, uint64_t bytes,
		bool whole, struct ash_change **ret_changes, size_t *ret_count)
{
	int status = check_range(volume, base, offset, bytes);
	uint64_t end = offset + bytes;
	struct changes all = {0};

	while (!status && offset < end && (whole || !all.count))
		status = list_page(volume, base, &offset, end, &all);
	if (status) {
		free(all.list);
		return status;
	}
	*ret_changes = all.list;
	*ret_count = all.count;
	return 0;
}

int ash_changed_blocks(struct ash_volume *volume, struct ash_volume *base, uint64_t offset,
		       uint64_t bytes, struct ash_change **ret_changes, size_t *ret_count)
{
	return list(volume, base, offset, bytes, true, ret_changes, ret_count);
}

int ash_changed_blocks_page(struct ash_volume *volume, struct ash_volume *base, uint64_t offset,
			    uint64_t bytes, struct ash_change **ret_changes, size_t *ret_count)
{
	return list(volume, base, offset, bytes, false, ret_changes, ret_count);
}
