// SPDX-License-Identifier: MIT
/*
 * Relocation of a chunk: from cells to an extent, from an extent to cells, or to other cells. The
 * chunk's operations are paused, its blocks are read, verified, written and flushed, and then one
 * journal block swaps the entries. Until then no entry names the new place, so a crash or an error
 * leaves the chunk as it was. Contents, stamp and dirty flag never change.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "common/base/log.h"
#include "sds/core/store/corrupt.h"
#include "sds/core/store/small_int.h"

#define READS_MAX 3U		   /* by one required growth */
#define PATIENCE_NS 50000000000ULL /* with read errors, which may pass */

enum step {
	IDLE,
	DRAIN, /* the chunk's operations in flight */
	BUSY,  /* an operation of its own is in flight */
	PAGE,  /* waits to write the checksum page */
	SWAP,  /* waits for room in the journal and the mark tables */
	SWAPPED,
};

static uint8_t *block_of(const struct sds_move *m, unsigned block)
{
	return m->data + (size_t)block * ASH_BLOCK_BYTES;
}

static void submit(struct sds_store *s, struct sds_move *m, unsigned kind,
		   void (*done)(struct sds_store_op *op, int status))
{
	m->step = BUSY;
	m->op.kind = (uint8_t)kind;
	m->op.done = done;
	sds_op_start(s, &m->op,
		     m->kind == SDS_MOVE_SHEAF && kind == SDS_STORE_READ ? SDS_X_MOVE | SDS_X_SWATHS
									 : SDS_X_MOVE);
}

bool sds_move_pauses(struct sds_store *s, struct sds_store_op *op)
{
	if ((sds_opx(op)->flags & SDS_X_MOVE) || !ASH_RULE(MOVE_PAUSE))
		return false;
	for (const struct sds_move *m = s->smalls->move; m < s->smalls->move + SDS_MOVES; m++) {
		if (m->step == IDLE || m->step == SWAPPED || m->op.node != op->node ||
		    m->op.chunk != op->chunk)
			continue;
		sds_queue_add(&s->q_moves, op);
		return true;
	}
	return false;
}

/* ------------------------------------------------------------ the end */

static void end(struct sds_store *s, struct sds_move *m, int status)
{
	struct sds_store_op *op = m->trigger;

	m->step = IDLE;
	s->moves--;
	s->ops--;
	s->wake_moves = s->again = true;
	if (m->kind == SDS_MOVE_SHEAF) {
		sds_sheaf_end(s);
	} else {
		s->ext[m->from].stays |= op && status;
		s->ext[m->from].gathered |= m->contiguous && !status;
		sds_ext_unpin(s, m->from);
	}
	if (!op) {
		sds_tidy_move_ended(s);
		return;
	}
	sds_opx(op)->flags |= SDS_X_GROWN;
	op->small = !status;
	if (!status || !m->required) {
		sds_op_begin(s, op);
		return;
	}
	if (op->kind == SDS_STORE_WRITE || op->kind == SDS_STORE_ZERO)
		sds_space_used(s, op->node, op->chunk);
	op->bad_block = op->first_block;
	op->too_early = status == -EBADMSG; /* see bears_damage() */
	sds_op_done(s, op, status == -EBADMSG ? -EIO : status);
}

static void cancel(struct sds_store *s, struct sds_move *m, int status)
{
	if (m->extent != SDS_NONE) {
		s->ext[m->extent].io--;
		s->ext[m->extent].e =
			(struct sds_entry){.seq = s->j.durable,
					   .birth = s->j.durable,
					   .flags = status == -EIO ? SDS_EXT_RETIRED : 0};
		sds_table_dirty(s, m->extent);
		sds_pack_release(s, m->extent);
	} else if (m->placed) {
		sds_each_data(block, &m->to.states)
			sds_cell_give(s, &m->to.cell[block]);
	}
	end(s, m, s->failed ? -ENODEV : status);
}

/* ------------------------------------------------------------ swapping entries */

static void swap_durable(struct sds_store *s, struct sds_jwait *wait)
{
	struct sds_move *m = ash_container_of(wait, struct sds_move, wait);

	if (m->kind == SDS_MOVE_SHRINK && !s->failed) {
		s->ext[m->from].free_durable = true;
		sds_retain(s, m->from);
	}
	sds_note_changed(s);
	end(s, m, 0);
}

/* Frees the chunk's entry. @small: its cells, if it has any. Return: the entry as it was. */
static struct sds_ext free_old(struct sds_store *s, struct sds_move *m, struct sds_small *small)
{
	struct sds_ext old = s->ext[m->from];

	if (small) {
		sds_each_data(block, &small->states)
			sds_cell_vacate(s, &small->cell[block]);
		small->states = (struct sds_entry){0};
		sds_small_save(s, m->from, small);
	}
	sds_health_reads(&s->health, sds_jrec_number(s, m->from), 0, ASH_CHUNK_BLOCKS);
	sds_change_forget(s, m->from);
	sds_journal_entry(s, SDS_JF_FREE, m->from, 0, ASH_CHUNK_BLOCKS, NULL, NULL);
	return old;
}

static void record_new(struct sds_store *s, uint32_t ext, const struct sds_ext *old)
{
	if (ASH_RULE(MOVE_STATE)) {
		s->ext[ext].e.stamp = old->e.stamp;
		if (old->e.flags & SDS_EXT_UNSETTLED)
			sds_change_set_unsettled(s, ext);
	}
	s->ext[ext].changed = old->changed;
	s->ext[ext].touched = true;
	sds_journal_entry(s, 0, ext, 0, 0, NULL, NULL);
}

static void swap_to_extent(struct sds_store *s, struct sds_move *m, struct sds_small *small)
{
	struct sds_entry *e = &s->ext[m->extent].e;
	struct sds_ext old;

	*e = (struct sds_entry){.node = m->op.node,
				.chunk = m->op.chunk,
				.birth = m->birth,
				.intact = (uint32_t)m->birth,
				.flags = SDS_EXT_USED};
	memcpy(e->lo, small->states.lo, sizeof(e->lo));
	memcpy(e->hi, small->states.hi, sizeof(e->hi));
	old = free_old(s, m, small);
	s->ext[m->from].free_durable = true; /* it holds no data, and a reuse is journalled later */
	sds_node_took(s, m->extent);
	sds_index_add(s, m->extent);
	record_new(s, m->extent, &old);
	for (unsigned block = 0; block < ASH_CHUNK_BLOCKS; block++)
		if (ash_bit_get(m->damaged, block))
			sds_health_damaged(&s->health, m->extent, block);
	s->ext[m->extent].io--;
	m->extent = SDS_NONE;
	s->stats.grown++;
}

static void swap_to_cells(struct sds_store *s, struct sds_move *m)
{
	struct sds_ext old = free_old(s, m, NULL);
	uint32_t head = sds_marks_take(s, m->op.node, m->op.chunk);

	sds_small_save(s, head, &m->to);
	record_new(s, head, &old);
	s->stats.shrunk++;
}

static void swap_cells(struct sds_store *s, struct sds_move *m, struct sds_small *small)
{
	sds_each_data(block, &m->to.states) {
		sds_cell_vacate(s, &small->cell[block]);
		small->cell[block] = m->to.cell[block];
		s->stats.moved_cells++;
	}
	sds_small_save(s, m->from, small);
	sds_journal_entry(s, 0, m->from, 0, 0, NULL, NULL);
}

static void await_swap(struct sds_store *s, struct sds_move *m, uint64_t seq)
{
	m->step = SWAPPED;
	s->wake_moves = true;
	m->wait.fn = swap_durable;
	sds_journal_wait(s, &m->wait, seq);
}

static void swap_sheaf(struct sds_store *s, struct sds_move *m)
{
	if (!sds_sheaf_swap(s, m))
		return;
	if (sds_journal_durable(&s->j, s->j.entry_seq))
		swap_durable(s, &m->wait);
	else
		await_swap(s, m, s->j.entry_seq);
}

static void swap(struct sds_store *s, struct sds_move *m)
{
	static const char *const events[] = {[SDS_MOVE_GROW] = "chunk_grown",
					     [SDS_MOVE_SHRINK] = "chunk_shrunk",
					     [SDS_MOVE_CELLS] = "cells_moved"};
	bool shrinks = m->kind == SDS_MOVE_SHRINK;
	struct sds_small small;
	size_t bytes;
	int err;

	sds_small_load(s, shrinks ? SDS_NONE : m->from, &small);
	bytes = sds_small_record_bytes(shrinks ? &m->to : &small) + sds_jrec_entry_bytes(0);
	err = shrinks ? sds_marks_check_many(s, 1 + sds_small_parts(&m->to)) : 0;
	/* A drop goes through the tables once, and would miss an entry that moves. */
	if (err == -ENOSPC || (shrinks && sds_jobs_are_dropping(s))) {
		cancel(s, m, -ENOSPC);
		return;
	}
	if (err || !sds_cells_can_vacate(s, small.counted) ||
	    !sds_journal_room(s, SDS_J_PEER, bytes))
		return;
	ASH_ASSERT_RULE(MOVE_PAUSE, s->ext[m->from].slot == SDS_NONE);
	sds_store_trace(s, ASH_LOG_DEBUG, "event=%s node=%llu chunk=%llu", events[m->kind],
			(unsigned long long)m->op.node, (unsigned long long)m->op.chunk);
	sds_journal_together(s, bytes);
	if (m->kind == SDS_MOVE_GROW) {
		swap_to_extent(s, m, &small);
		s->j.growth_seq = s->j.next_seq;
		end(s, m, 0); /* the records of the chunk's next changes follow these */
		return;
	}
	if (shrinks)
		swap_to_cells(s, m);
	else
		swap_cells(s, m, &small);
	await_swap(s, m, s->j.next_seq);
}

/* ------------------------------------------------------------ writing */

static void flushed(struct sds_store_op *op, int status)
{
	struct sds_move *m = ash_container_of(op, struct sds_move, op);

	if (status)
		cancel(op->owner, m, status);
	else
		m->step = SWAP;
}

static void flush(struct sds_store *s, struct sds_move *m)
{
	if (ASH_RULE(MOVE_FLUSH))
		submit(s, m, SDS_STORE_FLUSH, flushed);
	else
		m->step = SWAP;
}

static void page_written(struct ash_disk_op *d, int result)
{
	struct sds_move *m = ash_container_of(sds_io_of(d), struct sds_move, page_io);
	struct sds_store *s = d->owner;

	if (sds_io_end(s, &m->page_io))
		return;
	s->ext[m->extent].page_busy = false;
	if (result == -ENODEV)
		sds_fail(s, result, "checksum page");
	else if (result && result != -ENOSPC)
		sds_ill(s, SDS_ILL_WRITE, m->extent, 0);
	if (result)
		cancel(s, m, result == -ENOSPC ? -ENOSPC : -EIO);
	else
		flush(s, m);
	sds_store_turn(s);
}

/* Its birth is a durable journal block, so no later owner of the extent can have the same. */
static void write_page(struct sds_store *s, struct sds_move *m)
{
	struct sds_csum page = {.node = m->op.node,
				.chunk = m->op.chunk,
				.birth = s->j.durable,
				.seq = s->j.durable,
				.incarnation = s->label.label.incarnation};

	sds_each_data(block, &m->to.states) {
		ash_bit_set(page.known, block);
		page.crc[block] = m->to.cell[block].crc;
		if (ash_bit_get(m->damaged, block)) /* see find_damage() */
			page.corrupt[block] = sds_corrupt_field(block_of(m, block));
	}
	sds_csum_encode(&page, block_of(m, ASH_CHUNK_BLOCKS));
	m->birth = page.birth;
	m->step = BUSY;
	s->ext[m->extent].page_busy = true;
	m->page_io.d.buf_index = -1;
	sds_io_submit(s, &m->page_io, ASH_DISK_WRITE, sds_csum_offset(s, m->extent),
		      block_of(m, ASH_CHUNK_BLOCKS), ASH_BLOCK_BYTES, false, page_written);
}

static void written(struct sds_store_op *op, int status)
{
	struct sds_move *m = ash_container_of(op, struct sds_move, op);

	if (status)
		cancel(op->owner, m, status);
	else if (m->kind == SDS_MOVE_GROW)
		m->step = PAGE;
	else
		flush(op->owner, m);
}

/* A shrink frees an extent, and a rescue cannot wait. Only they may use the reserve. */
static bool take_cells(struct sds_store *s, struct sds_move *m)
{
	unsigned count = sds_entry_data_blocks(&m->to.states);
	bool lacking = s->smalls->free < count + SDS_SPARE_CELLS, wanted = lacking;
	bool allowed = sds_space_is_above_floor(s, m->op.node, m->op.chunk);

	if (m->contiguous)
		wanted |= !sds_cells_are_contiguous(s, count);
	else if (m->kind == SDS_MOVE_SHRINK)
		wanted |= sds_cells_want_extent(s, count, 0);
	if (lacking && (m->kind == SDS_MOVE_SHRINK || m->rescue))
		allowed = sds_space_has_any(s);
	if (wanted && allowed && !sds_discard_has_next_extent(s))
		sds_cells_add_extent(s);
	else if (lacking || (wanted && m->contiguous))
		return false;
	sds_cells_take(s, &m->to, 0, ASH_CHUNK_BLOCKS);
	m->placed = true;
	return true;
}

/* ------------------------------------------------------------ reading */

/* A damaged block keeps its checksum, by which another replica can repair it. */
static bool find_damage(struct sds_move *m)
{
	bool any = false;

	sds_each_data(block, &m->to.states) {
		bool damaged = !sds_block_matches(m->to.cell[block].crc, block_of(m, block));

		ash_bits_assign(m->damaged, block, 1, damaged);
		if (damaged) /* it may hold another volume's data */
			memset(block_of(m, block), 0, ASH_BLOCK_BYTES);
		any |= damaged;
	}
	return any;
}

static bool is_verified(struct sds_store *s, struct sds_move *m, int status)
{
	if (m->kind != SDS_MOVE_SHRINK) {
		memset(m->damaged, 0, sizeof(m->damaged));
		return !status || !find_damage(m);
	}
	if (status || (m->op.unknown && ASH_RULE(MOVE_VERIFIED)))
		return false;
	sds_each_data(block, &m->to.states)
		m->to.cell[block].crc = sds_stored_checksum(s, m->crc[block], block_of(m, block));
	return true;
}

static bool replaces_the_damage(const struct sds_move *m)
{
	uint64_t others[SDS_BITMAP_WORDS], any = 0;

	memcpy(others, m->damaged, sizeof(others));
	ash_bits_assign(others, m->trigger->first_block, m->trigger->blocks, false);
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		any |= others[i];
	return !any;
}

/* Notes a failed attempt. Return: the errors have lasted so long that the blocks are given up. */
static bool errors_persist(struct sds_store *s, const struct sds_move *m)
{
	struct ash_htab *unreadable = &s->smalls->unreadable;
	uint64_t now = s->port->turn_ns + 1;
	bool all = true;

	sds_each_data(block, &m->to.states) {
		uint64_t key = sds_cell_key(&m->to.cell[block]);
		uint64_t since = (uintptr_t)ash_htab_get(unreadable, key);

		if (!ash_bit_get(m->damaged, block))
			continue;
		if (!since)
			ash_htab_put(unreadable, key, (void *)(uintptr_t)now);
		all &= since && now >= since + PATIENCE_NS;
	}
	return all;
}

static void was_read(struct sds_store_op *op, int status);

/* Return: the relocation goes on, without the damaged blocks. */
static bool bears_damage(struct sds_store *s, struct sds_move *m, int status)
{
	if (m->rescue)
		sds_stranded_note_chunk(s, m->op.node, m->op.chunk);
	if (m->required && ++m->reads < READS_MAX)
		submit(s, m, SDS_STORE_READ, was_read);
	else if (!m->required ||
		 (status == -EIO && !replaces_the_damage(m) && !errors_persist(s, m)))
		cancel(s, m, -EBADMSG);
	else
		return true;
	return false;
}

/* A hard disk writes the gaps sooner than it seeks over them, but a cache would have to hold them.
 */
static void place_in_extent(const struct sds_store *s, struct sds_move *m)
{
	m->with_gaps = s->disk->rotational && !s->label.label.cache.binding;
	for (unsigned block = m->op.first_block; block < m->op.first_block + m->op.blocks; block++)
		if (sds_is_data(&m->to, block)) {
			m->to.cell[block].ext = m->extent;
			m->to.cell[block].at = (uint8_t)block;
		} else if (m->with_gaps) {
			memset(block_of(m, block), 0, ASH_BLOCK_BYTES);
		}
}

static void was_read(struct sds_store_op *op, int status)
{
	struct sds_move *m = ash_container_of(op, struct sds_move, op);
	struct sds_store *s = op->owner;

	if (s->failed) {
		cancel(s, m, -ENODEV);
		return;
	}
	if (!is_verified(s, m, status) && !bears_damage(s, m, status))
		return;
	ASH_ASSERT_RULE(MOVE_VERIFIED, !op->unknown);
	if (m->kind == SDS_MOVE_GROW) {
		place_in_extent(s, m);
	} else if (!take_cells(s, m)) {
		cancel(s, m, -ENOSPC);
		return;
	}
	submit(s, m, SDS_STORE_WRITE, written);
}

static void sheaf_read(struct sds_store_op *op, int status)
{
	struct sds_move *m = ash_container_of(op, struct sds_move, op);
	struct sds_store *s = op->owner;

	if (s->failed || !sds_sheaf_verify(s, m, status))
		cancel(s, m, -EBADMSG);
	else if (!sds_sheaf_place(s, m))
		cancel(s, m, -ENOSPC);
	else
		submit(s, m, SDS_STORE_WRITE, written);
}

/* A failed write that was still in flight may have taken blocks, or the whole chunk, away. */
static void drained(struct sds_store *s, struct sds_move *m)
{
	unsigned first, end = 1;

	if (m->kind == SDS_MOVE_GROW && !sds_is_small(s, m->from)) {
		m->required = false;
		cancel(s, m, -EAGAIN);
		return;
	}
	if (m->kind == SDS_MOVE_GROW)
		sds_small_load(s, m->from, &m->to);
	sds_each_data(block, &m->to.states)
		end = block + 1;
	first = sds_min(sds_next_data(&m->to.states, 0), end - 1);
	m->op.first_block = (uint16_t)first;
	m->op.blocks = (uint16_t)(end - first);
	m->op.data = block_of(m, first);
	m->op.crc = m->crc + first;
	submit(s, m, SDS_STORE_READ, m->kind == SDS_MOVE_SHEAF ? sheaf_read : was_read);
}

void sds_moves_run(struct sds_store *s)
{
	for (struct sds_move *m = s->smalls->move; m < s->smalls->move + SDS_MOVES; m++) {
		if (m->step == IDLE || m->step == BUSY || m->step == SWAPPED)
			continue;
		if (s->failed)
			cancel(s, m, -ENODEV);
		else if (m->step == DRAIN && (m->kind == SDS_MOVE_SHEAF || s->ext[m->from].io == 1))
			drained(s, m);
		else if (m->step == PAGE && !s->ext[m->extent].page_busy &&
			 !sds_revert_holds_pages(s))
			write_page(s, m);
		else if (m->step == SWAP && m->kind == SDS_MOVE_SHEAF)
			swap_sheaf(s, m);
		else if (m->step == SWAP)
			swap(s, m);
	}
}

/* ------------------------------------------------------------ the beginning */

static struct sds_move *take_slot(struct sds_store *s, enum sds_move_kind kind)
{
	struct sds_move *m = s->smalls->move;

	if (s->moves == SDS_MOVES)
		return NULL;
	while (m->step != IDLE)
		m++;
	if (!m->data) /* once; the store keeps it */
		m->data = sds_aligned(ASH_CHUNK_BYTES + ASH_BLOCK_BYTES);
	if (!m->data)
		abort();
	m->op = (struct sds_store_op){
		.uncached = kind != SDS_MOVE_GROW, .buf_index = -1, .owner = s};
	m->kind = kind;
	m->step = DRAIN;
	m->from = m->extent = SDS_NONE;
	m->trigger = NULL;
	m->reads = 0;
	m->required = m->contiguous = m->rescue = m->placed = m->with_gaps = false;
	s->moves++;
	s->ops++;
	sds_kick(s);
	return m;
}

static struct sds_move *begin(struct sds_store *s, uint32_t from, enum sds_move_kind kind)
{
	struct sds_move *m = take_slot(s, kind);

	if (!m)
		return NULL;
	m->op.node = s->ext[from].e.node;
	m->op.chunk = s->ext[from].e.chunk;
	m->from = from;
	s->ext[from].io++;
	return m;
}

/* Its node is 0, so it pauses nothing. */
struct sds_move *sds_move_sheaf(struct sds_store *s, uint64_t chunk)
{
	struct sds_move *m = take_slot(s, SDS_MOVE_SHEAF);

	assert(m);
	m->op.chunk = chunk;
	return m;
}

bool sds_move_grow(struct sds_store *s, struct sds_store_op *op, uint32_t head, bool required)
{
	struct sds_move *m = begin(s, head, SDS_MOVE_GROW);

	if (!m)
		return false;
	m->trigger = op;
	m->required = required;
	m->extent = sds_space_pop_reserved(s, op->node, op->chunk);
	s->ext[m->extent].io++;
	return true;
}

struct sds_move *sds_move_to_cells(struct sds_store *s, uint32_t ext,
				   const struct sds_entry *blocks)
{
	bool small = sds_is_small(s, ext);
	struct sds_move *m;

	assert(!s->ext[ext].io && s->ext[ext].slot == SDS_NONE && sds_entry_data_blocks(blocks));
	m = begin(s, ext, small ? SDS_MOVE_CELLS : SDS_MOVE_SHRINK);
	if (m) {
		sds_small_load(s, small ? ext : SDS_NONE, &m->to);
		m->to.states = *blocks;
	}
	return m;
}
