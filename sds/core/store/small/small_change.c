// SPDX-License-Identifier: MIT
/*
 * Changes of small chunks, and the choice between cells and an extent.
 *
 * Every write goes to new cells and counts as a first write: its data is written in parallel with
 * its record, which names the cells that it replaces. Recovery restores those if the write is
 * unsealed and its data is missing. Like any entry of a mark table, the chunk becomes dirty with
 * each change.
 */
#include "common/base/check.h"
#include "sds/core/store/small_int.h"

#define FRAGMENTS_MAX 24U  /* bounds the requests of a read and of a growth */
#define OVERWRITES_MAX 32U /* each costs a record, which an extent saves */
#define STREAM_BLOCKS 4U   /* written in sequence from the chunk's start */

enum fit { FITS_CELLS, PREFERS_EXTENT, NEEDS_EXTENT };

/* An operation, and the block states that it leaves. */
struct change {
	struct sds_store_op *op;
	uint32_t head;
	struct sds_small small;
	struct sds_entry before;
	unsigned replaced; /* data blocks in its range */
};

void sds_store_set_policy(struct sds_store *s, sds_store_policy_fn *fn, void *arg)
{
	s->smalls->policy = fn;
	s->smalls->policy_arg = arg;
}

static bool is_enabled(const struct sds_store *s)
{
	uint64_t incompat = ASH_RULE(CELL_LABEL) ? s->durable_incompat : s->label.label.incompat;

	return s->smalls->policy && (incompat & SDS_INCOMPAT_SMALL);
}

enum sds_small_policy sds_small_policy(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	return is_enabled(s) ? s->smalls->policy(s->smalls->policy_arg, node, chunk)
			     : SDS_SMALL_NEVER;
}

/* ------------------------------------------------------------ the form */

bool sds_store_is_small(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	return s->smalls->chunks && sds_is_small(s, sds_index_find(s, node, chunk));
}

static unsigned state_after(const struct sds_store_op *op, unsigned state)
{
	switch (op->kind) {
	case SDS_STORE_WRITE:
		return ASH_BLK_DATA;
	case SDS_STORE_ZERO:
	case SDS_STORE_MASK:
		return ASH_BLK_ZERO;
	case SDS_STORE_BAD:
		return ASH_BLK_BAD;
	case SDS_STORE_STRIP:
		return state == ASH_BLK_ZERO ? ASH_BLK_ZERO : ASH_BLK_INHERIT;
	default:
		return ASH_BLK_INHERIT;
	}
}

static unsigned first_of(const struct sds_store_op *op)
{
	return op->kind == SDS_STORE_DROP ? 0 : op->first_block;
}

static unsigned end_of(const struct sds_store_op *op)
{
	return op->kind == SDS_STORE_DROP ? ASH_CHUNK_BLOCKS : op->first_block + op->blocks;
}

static void plan_change(const struct sds_store *s, struct sds_store_op *op, uint32_t head,
			struct change *c)
{
	unsigned seen = 0;

	c->op = op;
	c->head = head;
	c->replaced = 0;
	sds_small_load(s, head, &c->small);
	c->before = c->small.states;
	for (unsigned b = first_of(op); b < end_of(op); b++) {
		unsigned state = sds_entry_state(&c->before, b);

		seen |= 1U << state;
		c->replaced += state == ASH_BLK_DATA;
		sds_entry_set_state(&c->small.states, b, state_after(op, state));
	}
	op->first_only = seen == 1U << ASH_BLK_INHERIT;
	op->zero_only = seen == 1U << ASH_BLK_ZERO;
}

static bool is_stream(const struct change *c)
{
	const struct sds_entry *after = &c->small.states;
	unsigned end = end_of(c->op);

	return end >= STREAM_BLOCKS && c->replaced < c->op->blocks &&
	       sds_entry_data_blocks(after) == end && sds_next_data(after, end) == ASH_CHUNK_BLOCKS;
}

static bool is_worn_out(const struct sds_store *s, struct change *c)
{
	struct sds_entry after = c->small.states;
	unsigned fragments;

	if (s->ext[c->head].overwrites >= OVERWRITES_MAX)
		return true;
	if (c->small.counted < FRAGMENTS_MAX)
		return false;
	c->small.states = c->before;
	fragments = sds_small_fragments(&c->small);
	c->small.states = after;
	return fragments >= FRAGMENTS_MAX;
}

static enum fit fit_of(const struct sds_store *s, struct change *c)
{
	const struct sds_store_op *op = c->op;
	bool small = sds_is_small(s, c->head);
	enum sds_small_policy policy;

	if (sds_entry_stored_blocks(&c->small.states) > SDS_SMALL_BLOCKS_MAX)
		return NEEDS_EXTENT;
	if (op->kind == SDS_STORE_ZERO) /* one that cannot be undone is not worth the reserve */
		return op->first_only || op->zero_only ? NEEDS_EXTENT : PREFERS_EXTENT;
	if (op->kind != SDS_STORE_WRITE || op->form == SDS_FORM_SMALL)
		return FITS_CELLS;
	policy = op->form == SDS_FORM_EXTENT ? SDS_SMALL_NEVER
					     : sds_small_policy(s, op->node, op->chunk);
	if (policy == SDS_SMALL_NEVER || is_stream(c))
		return PREFERS_EXTENT;
	if (small)
		return is_worn_out(s, c) ? PREFERS_EXTENT : FITS_CELLS;
	return policy == SDS_SMALL_NEW ? FITS_CELLS : PREFERS_EXTENT;
}

enum sds_write_needs sds_store_write_needs(const struct sds_store *s, uint64_t node, uint64_t chunk,
					   unsigned first, unsigned blocks)
{
	uint32_t ext = sds_index_find(s, node, chunk);
	struct sds_store_op op = {.kind = SDS_STORE_WRITE,
				  .node = node,
				  .chunk = chunk,
				  .first_block = (uint16_t)first,
				  .blocks = (uint16_t)blocks};
	struct change c;

	if (ext != SDS_NONE && !sds_is_mark(s, ext))
		return SDS_NEEDS_NOTHING;
	if (!is_enabled(s) && !sds_is_small(s, ext))
		return SDS_NEEDS_EXTENT;
	plan_change(s, &op, ext, &c);
	if (c.replaced == blocks)
		return SDS_NEEDS_NOTHING;
	return fit_of(s, &c) == FITS_CELLS ? SDS_NEEDS_CELLS : SDS_NEEDS_EXTENT;
}

/* ------------------------------------------------------------ resources */

/* The functions that return false here have queued or ended the operation. */

static void grow(struct sds_store *s, const struct change *c)
{
	c->op->all |= c->op->existed;
	if (sds_change_can_allocate(s, c->op) && !sds_move_grow(s, c->op, c->head, true))
		sds_queue_add(&s->q_moves, c->op);
}

static bool may_take_extent(struct sds_store *s, const struct change *c)
{
	return sds_space_is_above_floor(s, c->op->node, c->op->chunk) &&
	       !sds_discard_has_next_extent(s);
}

static bool tries_growth(struct sds_store *s, const struct change *c)
{
	return !(sds_opx(c->op)->flags & SDS_X_GROWN) && !s->ext[c->head].stays &&
	       s->moves < SDS_MOVES && may_take_extent(s, c) &&
	       sds_move_grow(s, c->op, c->head, false);
}

/*
 * New blocks are admitted like a new extent, so a full device refuses them in every form. A write
 * that a refusal elsewhere could not undo may use the reserve.
 */
static bool is_admitted(struct sds_store *s, const struct change *c)
{
	struct sds_store_op *op = c->op;

	if (op->kind != SDS_STORE_WRITE || c->replaced == op->blocks)
		return true;
	op->all |= op->existed;
	return ((op->all || op->rebuild) && s->smalls->free >= op->blocks + SDS_SPARE_CELLS) ||
	       sds_change_can_allocate(s, op);
}

static void wait_for_cells(struct sds_store *s, struct sds_store_op *op)
{
	assert(s->vacating);
	sds_queue_add(&s->q_cells, op);
	sds_kick(s);
}

/* New blocks leave enough cells for any overwrite, which gives back as many as it takes. */
static bool has_cells(struct sds_store *s, const struct change *c)
{
	struct sds_store_op *op = c->op;
	bool overwrites = c->replaced == op->blocks;
	unsigned spare = overwrites ? 0 : SDS_SPARE_CELLS;
	bool admitted = !overwrites && !sds_space_check(s, op) && !sds_discard_has_next_extent(s);

	if (sds_cells_want_extent(s, op->blocks, spare) && (admitted || may_take_extent(s, c)))
		sds_cells_add_extent(s);
	if (s->smalls->free >= op->blocks + spare)
		return true;
	if (s->vacating) {
		wait_for_cells(s, op);
		return false;
	}
	op->all |= overwrites;
	if (!(overwrites && sds_space_free(s) > s->held && !sds_discard_has_next_extent(s)) &&
	    !sds_change_can_allocate(s, op))
		return false;
	sds_cells_add_extent(s);
	return true;
}

static size_t record_bytes(const struct change *c)
{
	return sds_small_record_bytes(&c->small) +
	       (c->op->kind == SDS_STORE_WRITE ? sds_jrec_cells_bytes(c->op->blocks) : 0);
}

static bool has_room(struct sds_store *s, const struct change *c)
{
	if (!sds_cells_can_vacate(s, c->replaced)) {
		wait_for_cells(s, c->op);
		return false;
	}
	return sds_change_room(s, c->op, record_bytes(c)) &&
	       (c->op->kind != SDS_STORE_WRITE || has_cells(s, c));
}

/* ------------------------------------------------------------ changes */

static void vacate_replaced(struct sds_store *s, const struct change *c)
{
	for (unsigned b = sds_next_data(&c->before, first_of(c->op)); b < end_of(c->op);
	     b = sds_next_data(&c->before, b + 1))
		sds_cell_vacate(s, &c->small.cell[b]);
}

static void journal_write(struct sds_store *s, struct change *c)
{
	struct sds_cell_write blocks[SDS_SMALL_BLOCKS_MAX] = {0};
	struct sds_store_op *op = c->op;
	struct sds_cell *cell = c->small.cell + op->first_block;

	for (unsigned i = 0; i < op->blocks; i++) {
		blocks[i].state_before = (uint8_t)sds_entry_state(&c->before, op->first_block + i);
		if (blocks[i].state_before == ASH_BLK_DATA)
			blocks[i].before = cell[i];
	}
	ASH_ASSERT_RULE(CELL_LABEL, s->durable_incompat & SDS_INCOMPAT_SMALL);
	sds_cells_take(s, &c->small, op->first_block, end_of(op));
	for (size_t i = 0; i < op->blocks; i++) {
		cell[i].crc = sds_stored_checksum(s, op->crc[i], op->data + i * ASH_BLOCK_BYTES);
		blocks[i].after = cell[i];
	}
	sds_journal_cells(s, c->head, op->first_block, op->blocks, blocks);
	sds_opx(op)->ticket = s->smalls->vacated_end;
	for (unsigned i = 0; i < op->blocks; i++)
		if (blocks[i].state_before == ASH_BLK_DATA)
			sds_cell_vacate(s, &blocks[i].before);
}

static void write_begin(struct sds_store *s, struct change *c)
{
	struct sds_store_op *op = c->op;
	struct sds_opx *x = sds_opx(op);

	memcpy(x->before_lo, c->before.lo, sizeof(x->before_lo));
	memcpy(x->before_hi, c->before.hi, sizeof(x->before_hi));
	journal_write(s, c);
	sds_small_save(s, c->head, &c->small);
	if (c->replaced && s->ext[c->head].overwrites < OVERWRITES_MAX)
		s->ext[c->head].overwrites++;
	x->flags |= SDS_X_FIRST | (c->replaced == op->blocks ? SDS_X_OVERWRITE : 0);
	sds_journal_fw_begin(s, x, false);
	s->stats.writes++;
	s->stats.write_bytes += (uint64_t)op->blocks * ASH_BLOCK_BYTES;
	sds_change_record_mark(s, op, c->head);
	sds_cells_transfer(s, op);
}

static void apply(struct sds_store *s, struct change *c)
{
	struct sds_store_op *op = c->op;
	uint64_t seq;

	sds_journal_together(s, record_bytes(c));
	seq = s->j.next_seq;
	if (c->head == SDS_NONE)
		c->head = sds_marks_take(s, op->node, op->chunk);
	if (op->kind == SDS_STORE_WRITE || op->kind == SDS_STORE_ZERO)
		sds_space_used(s, op->node, op->chunk);
	s->ext[c->head].gathered = false;
	op->small = true;
	if (op->kind == SDS_STORE_WRITE) {
		write_begin(s, c);
	} else {
		vacate_replaced(s, c);
		sds_small_save(s, c->head, &c->small);
		if (sds_entry_empty(&c->small.states))
			sds_change_free(s, op, c->head);
		else
			sds_change_record_mark(s, op, c->head);
	}
	ASH_ASSERT_RULE(MARK_MOVE, s->j.next_seq == seq);
}

/* Return: the operation has ended without a change. */
static bool ends_at_once(struct sds_store *s, const struct change *c)
{
	struct sds_store_op *op = c->op;
	bool clears = state_after(op, ASH_BLK_DATA) == ASH_BLK_INHERIT;

	op->existed = clears || (!op->first_only && !op->zero_only);
	if (op->kind == SDS_STORE_STRIP && !op->building && !sds_stub_covers(s, op, &c->before) &&
	    ASH_RULE(STRIP_COVERED))
		sds_op_done(s, op, -ESTALE);
	else if (clears && op->first_only)
		sds_op_done(s, op, 0);
	else
		return false;
	return true;
}

/* Return: as sds_marks_check(). */
static int check_entries(struct sds_store *s, const struct change *c)
{
	unsigned parts = sds_small_parts(&c->small);

	return sds_marks_check_many(s,
				    parts - sds_min(parts, c->small.parts) + (c->head == SDS_NONE));
}

static bool may_begin_small(const struct sds_store *s, const struct sds_store_op *op)
{
	return (op->kind == SDS_STORE_WRITE ||
		(op->kind == SDS_STORE_BAD && op->form == SDS_FORM_SMALL)) &&
	       is_enabled(s);
}

bool sds_small_change(struct sds_store *s, struct sds_store_op *op, uint32_t ext)
{
	bool small = sds_is_small(s, ext);
	struct change c;
	enum fit fit;
	int err;

	if (ext < s->marks.base || (!small && !may_begin_small(s, op)))
		return false;
	plan_change(s, op, ext, &c);
	fit = fit_of(s, &c);
	if (!small && fit != FITS_CELLS)
		return false;
	if (ends_at_once(s, &c) || (fit == PREFERS_EXTENT && tries_growth(s, &c)))
		return true;
	if (fit != NEEDS_EXTENT && !is_admitted(s, &c))
		return true;
	err = fit == NEEDS_EXTENT ? -ENOSPC : check_entries(s, &c);
	if (err == -EAGAIN)
		sds_queue_add(&s->q_marks, op);
	else if (err && small)
		grow(s, &c);
	else if (!err && has_room(s, &c))
		apply(s, &c);
	return small || err != -ENOSPC;
}

/* ------------------------------------------------------------ a failed write */

/* Its new cells are free at once: if this record is lost, recovery rolls the write back. */
bool sds_small_undo(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	uint64_t position = x->ticket;
	struct sds_entry before;
	struct sds_small small;

	sds_small_load(s, x->ext, &small);
	if (!sds_journal_room(s, SDS_J_INTERNAL, sds_small_record_bytes(&small)))
		return false;
	sds_journal_together(s, sds_small_record_bytes(&small));
	memcpy(before.lo, x->before_lo, sizeof(before.lo));
	memcpy(before.hi, x->before_hi, sizeof(before.hi));
	for (unsigned b = op->first_block; b < end_of(op); b++) {
		assert(sds_is_data(&small, b));
		sds_cell_give(s, &small.cell[b]);
		sds_entry_set_state(&small.states, b, sds_entry_state(&before, b));
		if (!sds_is_data(&small, b))
			continue;
		assert(position >= s->smalls->vacated_first);
		small.cell[b] = sds_vacated_at(s, position)->cell;
		sds_vacated_at(s, position++)->cell.ext = SDS_NONE;
	}
	sds_small_save(s, x->ext, &small);
	return true;
}
