// SPDX-License-Identifier: MIT
/*
 * Small chunks at open. Unsealed writes are verified, newest first, so that a block which several
 * of them have replaced returns to the last version that reached the disk. Each such write has
 * journalled all entries of its chunk, so a repeated open starts from the same images.
 *
 * After indexing, the chunks claim their cells, which yields the shared extents. Only a salvage
 * tolerates a contradiction: the newer entry keeps the cell, and the other's block becomes bad.
 */
#include <stdlib.h>

#include "common/base/log.h"
#include "sds/core/store/recovery_int.h"
#include "sds/core/store/small_int.h"

#define TRIES 3U /* one read of the extent, and two of the cell */

/* One block of an unsealed write. */
struct sds_cell_pend {
	uint64_t node, chunk;
	uint32_t head;
	struct sds_cell_write write;
};

struct sds_claimant {
	uint64_t seq;
	uint32_t head;
};

/* ------------------------------------------------------------ rollback */

int sds_small_replay(struct sds_store *s, const struct sds_jrec *rec)
{
	struct sds_small_recovery *r = &s->recovery->small;

	if (!sds_resize(&r->pends, r->pend_count + rec->count, sizeof(*r->pends)))
		return -ENOMEM;
	for (unsigned i = 0; i < rec->count; i++) {
		struct sds_cell_pend *p = &r->pends[r->pend_count++];

		*p = (struct sds_cell_pend){.node = rec->entry.node,
					    .chunk = rec->entry.chunk,
					    .head = s->marks.base + (rec->ext & ~SDS_JREC_SHARD),
					    .write = sds_jrec_cell_write(rec, i)};
		if (p->write.before.ext >= s->extents)
			return -EBADMSG;
		sds_space_cover(s, p->write.before.ext);
	}
	return 0;
}

/* Whether the block still has the cell of that write. */
static bool is_current(const struct sds_store *s, const struct sds_cell_pend *p,
		       struct sds_small *ret_small)
{
	const struct sds_cell *cell = &ret_small->cell[p->write.after.block];

	return p->head < sds_entries_end(s) && sds_is_small(s, p->head) &&
	       s->ext[p->head].e.node == p->node && (uint32_t)s->ext[p->head].e.chunk == p->chunk &&
	       sds_small_load(s, p->head, ret_small) &&
	       sds_is_data(ret_small, p->write.after.block) && cell->ext == p->write.after.ext &&
	       cell->at == p->write.after.at;
}

static void set_dirty(struct sds_store *s, uint32_t head)
{
	if (ASH_RULE(CELL_DIRTY))
		s->ext[head].e.flags |= SDS_EXT_UNSETTLED;
	sds_tblock_of(s, head)->changed = true;
}

static void roll_back(struct sds_store *s, const struct sds_cell_pend *p, struct sds_small *small)
{
	unsigned block = p->write.after.block;

	sds_entry_set_state(&small->states, block, p->write.state_before);
	small->cell[block] = p->write.before;
	if (sds_small_parts(small) > small->parts) /* entries of different ages, in a salvage */
		sds_entry_set_state(&small->states, block, ASH_BLK_BAD);
	sds_small_rewrite(s, p->head, small);
	if (sds_entry_empty(&small->states))
		s->ext[p->head].e.flags = 0;
	else
		set_dirty(s, p->head);
	s->recovery->rolled_back++;
}

static void verify_next(struct sds_store *s);

static void judge(struct sds_store *s, const struct sds_cell_pend *p, const uint8_t *data)
{
	struct sds_small small;

	if (is_current(s, p, &small) &&
	    !sds_block_matches(small.cell[p->write.after.block].crc, data))
		roll_back(s, p, &small);
}

/* An unreadable block may have been acknowledged. It keeps its cell, and its checksum guards it. */
static void cells_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	const struct sds_cell_pend *p;
	struct sds_small_recovery *r;

	if (sds_io_end(s, sds_io_of(d)))
		return;
	r = &s->recovery->small;
	p = &r->pends[r->pend_count - 1];
	if (result == -ENODEV) {
		s->recovery->check.done(s, result);
		return;
	}
	if (!result && !r->tries) {
		r->buffered = p->write.after.ext + 1;
	} else if (!result || ++r->tries == TRIES) {
		if (result)
			set_dirty(s, p->head);
		else
			judge(s, p, s->recovery->buf);
		s->recovery->unverified += result != 0;
		r->tries = 0;
		r->pend_count--;
	}
	verify_next(s);
}

/* Recent cells are adjacent, so their extent is read as a whole, unless that has failed. */
static void verify_next(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;
	struct sds_small small;

	for (; r->small.pend_count && ASH_RULE(CELL_ROLLBACK); r->small.pend_count--) {
		const struct sds_cell_pend *p = &r->small.pends[r->small.pend_count - 1];
		const struct sds_cell *cell = &p->write.after;

		if (r->small.buffered && r->small.buffered - 1 == cell->ext) {
			judge(s, p, r->buf + (size_t)cell->at * ASH_BLOCK_BYTES);
		} else if (is_current(s, p, &small)) {
			r->small.buffered = 0;
			r->io.d.buf_index = -1;
			sds_io_submit(s, &r->io, ASH_DISK_READ,
				      sds_data_offset(s, cell->ext, r->small.tries ? cell->at : 0),
				      r->buf, r->small.tries ? ASH_BLOCK_BYTES : ASH_CHUNK_BYTES,
				      false, cells_read);
			return;
		}
	}
	r->check.done(s, 0);
}

void sds_small_verify(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	s->recovery->check.done = done;
	verify_next(s);
}

/* ------------------------------------------------------------ claiming cells */

int sds_small_note_entry(struct sds_store *s, uint32_t ext)
{
	struct sds_small_recovery *r = &s->recovery->small;

	if (!sds_is_small(s, ext)) {
		r->parts++;
		return 0;
	}
	if (r->head_count == r->head_room) {
		r->head_room = r->head_room * 2 + SDS_ENTRIES_PER_BLOCK;
		if (!sds_resize(&r->heads, r->head_room, sizeof(*r->heads)))
			return -ENOMEM;
	}
	r->heads[r->head_count++] = (struct sds_claimant){s->ext[ext].e.seq, ext};
	return 0;
}

static int oldest_first(const void *a, const void *b)
{
	const struct sds_claimant *x = a, *y = b;

	if (x->seq != y->seq)
		return x->seq < y->seq ? -1 : 1;
	return (x->head > y->head) - (x->head < y->head);
}

/* A part may come from a stale table block, so a chunk's claims are as old as its oldest entry. */
static void date_claimants(struct sds_store *s, struct sds_small_recovery *r)
{
	for (struct sds_claimant *c = r->heads; c < r->heads + r->head_count; c++) {
		struct sds_small small;

		if (!sds_is_small(s, c->head))
			continue;
		sds_small_load(s, c->head, &small);
		for (unsigned i = 0; i < small.parts; i++)
			if (s->ext[small.part[i]].e.seq < c->seq)
				c->seq = s->ext[small.part[i]].e.seq;
	}
}

static bool claim_cells(struct sds_store *s, uint32_t head, uint64_t seq)
{
	struct sds_recovery *r = s->recovery;
	struct sds_small small;
	bool whole = sds_small_load(s, head, &small);

	sds_each_data(block, &small.states) {
		if (r->salvage)
			sds_salvage_yield(s, small.cell[block].ext, seq);
		if (sds_cell_claim(s, &small.cell[block], s->ext[head].e.seq))
			continue;
		sds_entry_set_state(&small.states, block, ASH_BLK_BAD);
		r->check.bad_blocks++;
		whole = false;
	}
	if (!whole && !r->salvage)
		return false;
	if (!whole)
		sds_small_rewrite(s, head, &small);
	for (unsigned i = 0; i < small.parts && r->salvage; i++)
		s->ext[small.part[i]].touched = true;
	sds_small_count(s, head, &small, 1);
	return true;
}

/* Frees the parts that no chunk links to, and rebuilds the free list. */
static void free_orphans(struct sds_store *s)
{
	s->marks.free_count = 0;
	for (uint32_t ext = s->marks.base + s->marks.high; ext-- > s->marks.base;) {
		if (s->ext[ext].e.flags == SDS_EXT_CELLS && !s->ext[ext].touched) {
			sds_entry_forget(&s->ext[ext].e);
			sds_tblock_of(s, ext)->changed = true;
		}
		s->ext[ext].touched = false;
		if (!s->ext[ext].e.flags)
			s->marks.free[s->marks.free_count++] = ext;
	}
}

static void unlist_shared_extents(struct sds_store *s)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < s->free_count; i++)
		if (!(s->ext[s->free[i]].e.flags & SDS_EXT_SHARED))
			s->free[kept++] = s->free[i];
	s->free_count = kept;
}

static int contradicts(struct sds_store *s, uint32_t ext)
{
	sds_store_trace(s, ASH_LOG_ERROR, "event=table_damaged small=%u", ext - s->marks.base);
	return s->recovery->unreadable ? -EIO : -EBADMSG;
}

int sds_small_index(struct sds_store *s)
{
	struct sds_small_recovery *r = &s->recovery->small;
	bool salvage = s->recovery->salvage;

	if (salvage && !r->sorted && r->head_count) {
		date_claimants(s, r);
		qsort(r->heads, r->head_count, sizeof(*r->heads), oldest_first);
	}
	r->sorted = true;
	for (uint32_t n = s->recovery->slice; r->head_count; n--) {
		uint32_t head = r->heads[r->head_count - 1].head;

		if (!n)
			return -EAGAIN;
		r->head_count--;
		if (sds_is_small(s, head) && !claim_cells(s, head, r->heads[r->head_count].seq))
			return contradicts(s, head);
	}
	if (salvage)
		free_orphans(s);
	else if (r->parts != s->smalls->parts)
		return contradicts(s, s->marks.base);
	if (s->smalls->extents)
		unlist_shared_extents(s);
	return 0;
}
