// SPDX-License-Identifier: MIT
/*
 * Operations that change blocks.
 *
 * A change of state is made in memory and appended to the journal in one go, so that the images in
 * the journal follow each other as the operations did. First-write data goes out alongside its
 * record; data over valid blocks only when the chunk's activity-log record is durable and the
 * blocks are sealed.
 */
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "sds/core/store/corrupt.h"
#include "sds/core/store/store_int.h"

static void data_start(struct sds_store *s, struct sds_store_op *op);

static enum sds_jclass class_of(const struct sds_store_op *op)
{
	return op->rebuild || op->kind == SDS_STORE_UNDO || op->kind == SDS_STORE_DROP
		       ? SDS_J_PEER
		       : SDS_J_CLIENT;
}

bool sds_change_room(struct sds_store *s, struct sds_store_op *op, size_t bytes)
{
	enum sds_jclass cls = class_of(op);

	if (sds_journal_room(s, cls, bytes))
		return true;
	sds_queue_add(&s->q_journal[cls == SDS_J_PEER], op);
	return false;
}

static bool stamp_wanted(const struct sds_entry *e, const struct sds_store_op *op)
{
	if (!ASH_RULE(STAMP))
		return false;
	return op->stamp_exact ? e->stamp != op->gen : e->stamp < op->shrunk_at;
}

/* ------------------------------------------------------------ the end of an operation */

static void unpin_all(struct sds_store *s, struct sds_opx *x)
{
	if (x->page)
		sds_page_unpin(s, x->page);
	if (x->slot)
		sds_al_unpin(s, x->slot);
	sds_ext_unpin(s, x->ext);
}

static void healed(struct sds_store *s, const struct sds_store_op *op)
{
	bool whole = op->kind == SDS_STORE_DROP;
	const struct sds_opx *x = (const struct sds_opx *)(const void *)op->priv;

	if (sds_health_written(&s->health, sds_jrec_number(s, x->ext), whole ? 0 : op->first_block,
			       whole ? ASH_CHUNK_BLOCKS : op->blocks))
		sds_label_soon(s);
}

/* A chunk that is undone or dropped was never acknowledged here, or no longer belongs here. */
static void free_is_durable(struct sds_store *s, const struct sds_store_op *op, uint32_t ext)
{
	if (s->failed || !s->ext[ext].freeing)
		return;
	s->ext[ext].free_durable = true;
	if (op->kind != SDS_STORE_WRITE && op->kind != SDS_STORE_UNDO && op->kind != SDS_STORE_DROP)
		sds_retain(s, ext);
}

static uint32_t checksum_at(const struct sds_store *s, const struct sds_store_op *op, size_t i)
{
	return sds_stored_checksum(s, op->crc[i], op->data + i * ASH_BLOCK_BYTES);
}

static void finish(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	bool awaits_checksums = false, awaits_anchor;

	if (x->flags & (SDS_X_DATA | SDS_X_JOURNAL))
		return;
	if (s->failed)
		x->status = -ENODEV;
	/* One that failed is over when that is in the journal, not before: a seal says for good
	 * that what it covers was written. */
	else if ((x->flags & SDS_X_FIRST) && (x->flags & SDS_X_FAILED))
		sds_journal_fw_done(s, x);
	if (x->page && x->status == 0) {
		for (unsigned i = 0; i < op->blocks; i++)
			x->page->crc[op->first_block + i] = checksum_at(s, op, i);
		sds_page_written(x->page, op->first_block, op->blocks);
		x->page->dirty = x->page->ext != SDS_NONE;
		sds_sums_append(s, op, x->page);
		if (!(x->flags & SDS_X_FIRST))
			sds_redo_overwritten(s, op, x->ext);
		awaits_checksums = x->page->corrupt && sds_corrupt_overwrite(x->page, op);
	}
	if (op->kind == SDS_STORE_WRITE && x->status == 0 && s->label.label.lost.count)
		sds_lost_clear(s, op);
	for (unsigned i = 0; op->kind == SDS_STORE_BAD && x->status == 0 && i < op->blocks; i++)
		sds_store_note_lost(s, op->node, op->chunk, op->first_block + i);
	if (x->flags & SDS_X_FREE)
		free_is_durable(s, op, x->ext);
	if (x->status == 0 && s->health.places && op->kind != SDS_STORE_BAD)
		healed(s, op);
	awaits_anchor = x->status == 0 && sds_redo_needs_anchor(s, op);
	unpin_all(s, x);
	if (awaits_anchor) /* that block has its checksums too */
		sds_redo_await_anchor(s, op);
	else if (awaits_checksums)
		sds_corrupt_await_checksums(s, op);
	else
		sds_op_done(s, op, x->status);
}

static void record_durable(struct sds_store *s, struct sds_jwait *wait)
{
	struct sds_opx *x = ash_container_of(wait, struct sds_opx, wait);
	struct sds_store_op *op = sds_op_of(x);

	assert(x->flags & SDS_X_JOURNAL);
	x->flags &= ~SDS_X_JOURNAL;
	if (x->flags & SDS_X_DEFERRED) {
		x->flags &= ~SDS_X_DEFERRED;
		if (!s->failed) {
			data_start(s, op);
			return;
		}
		x->flags &= ~SDS_X_DATA;
	}
	if ((x->flags & SDS_X_FAILED) && !s->failed && !(x->flags & (SDS_X_DATA | SDS_X_SINGLE)))
		sds_change_undo(s, op);
	else
		finish(s, op);
}

/* ------------------------------------------------------------ data */

void sds_change_written(struct sds_store *s, struct sds_store_op *op, int result)
{
	struct sds_opx *x = sds_opx(op);

	x->flags &= ~SDS_X_DATA;
	if (s->j.seal.leader == x)
		s->j.seal.leader = NULL;
	if (result && result != -ENODEV) {
		x->status = result == -ENOSPC ? -ENOSPC : -EIO;
		x->flags |= SDS_X_FAILED;
		op->bad_block = op->first_block;
	} else if (!result && (x->flags & SDS_X_FIRST)) {
		sds_journal_fw_done(s, x);
	}
	if ((x->flags & SDS_X_FAILED) && !s->failed && !(x->flags & SDS_X_JOURNAL))
		sds_change_undo(s, op);
	else
		finish(s, op);
}

static void data_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_opx *x = ash_container_of(sds_io_of(d), struct sds_opx, io);
	struct sds_store_op *op = sds_op_of(x);

	if (sds_io_end(s, &x->io) || sds_io_again(s, &x->io, result))
		return;
	assert(x->flags & SDS_X_DATA);
	/* That ends operations that only wait for a record. This one must not be among them. */
	if (result == -ENODEV)
		sds_fail(s, -ENODEV, "data");
	else if (result && result != -ENOSPC)
		sds_ill(s, SDS_ILL_WRITE, x->ext, op->first_block);
	sds_change_written(s, op, result);
	sds_store_turn(s);
}

static void data_start(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	assert(x->slot->inflight > 0 && s->ext[x->ext].io > 0);
	ASH_ASSERT_SLOW(sds_regions_covered(x->slot, op));
	x->flags |= SDS_X_DATA;
	sds_io_submit(s, &x->io, ASH_DISK_WRITE, sds_data_offset(s, x->ext, op->first_block),
		      op->data, (uint64_t)op->blocks * ASH_BLOCK_BYTES,
		      op->fua && s->disk->write_back, data_done);
}

/* ------------------------------------------------------------ records */

void sds_change_forget(struct sds_store *s, uint32_t ext)
{
	struct sds_ext *e = &s->ext[ext];

	sds_index_remove(s, ext);
	sds_al_drop(s, ext);
	sds_page_drop(s, ext);
	sds_evidence_forget(s, ext);
	e->page_was_valid = e->page_lost = false;
	if (e->e.flags & SDS_EXT_UNSETTLED)
		s->stats.unsettled--;
	e->e.flags &= SDS_EXT_RETIRED;
	e->freeing = true;
	sds_node_gave(s, ext);
	s->pending_free += !sds_is_mark(s, ext);
	if (!ASH_RULE(REUSE)) {
		e->free_durable = true;
		sds_space_release(s, ext);
	}
}

/* Appends the record of a change already made in memory, and waits for it. */
static void record(struct sds_store *s, struct sds_store_op *op, unsigned flags,
		   const struct sds_entry *before)
{
	struct sds_opx *x = sds_opx(op);
	bool whole = op->kind == SDS_STORE_DROP;
	uint32_t checksums[ASH_CHUNK_BLOCKS];
	uint64_t seq;

	for (unsigned i = 0; (flags & SDS_JF_FIRST) && i < op->blocks; i++)
		checksums[i] = checksum_at(s, op, i);
	seq = sds_journal_entry(s, flags, x->ext, whole ? 0 : op->first_block,
				whole ? ASH_CHUNK_BLOCKS : op->blocks, checksums, before);
	sds_redo_record(s, op);
	if (x->slot) {
		sds_al_recorded(s, x->slot, seq, x->slot->open_seq == 0);
		if (x->flags & SDS_X_STAMP)
			x->slot->stamp_seq = seq;
	}
	x->flags |= SDS_X_JOURNAL;
	x->wait.fn = record_durable;
	sds_journal_wait(s, &x->wait, seq);
}

static void free_extent(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	x->flags |= SDS_X_FREE;
	sds_change_forget(s, x->ext);
	record(s, op, SDS_JF_FREE, NULL);
}

/* A write failed: the first-written blocks become what they were, the extent is not used again. */
static bool undo_in_extent(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	struct sds_entry *e = &s->ext[x->ext].e;

	if (!sds_journal_room(s, SDS_J_INTERNAL, sds_jrec_entry_bytes(0)))
		return false;
	if (x->flags & SDS_X_FIRST)
		for (unsigned b = op->first_block; b < (unsigned)op->first_block + op->blocks; b++)
			sds_entry_set_state(
				e, b,
				(unsigned)((x->before_lo[b / 64] >> (b % 64) & 1) |
					   (x->before_hi[b / 64] >> (b % 64) & 1) << 1));
	if (x->status != -ENOSPC)
		e->flags |= SDS_EXT_RETIRED;
	return true;
}

void sds_change_undo(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	bool small = sds_is_mark(s, x->ext);

	assert((x->flags & SDS_X_FAILED) && !(x->flags & (SDS_X_DATA | SDS_X_JOURNAL)));
	if (!(small ? sds_small_undo(s, op) : undo_in_extent(s, op))) {
		sds_queue_add(&s->q_journal[1], op);
		return;
	}
	x->flags |= SDS_X_SINGLE; /* taken back: the record's end is the operation's */
	if (!sds_is_small(s, x->ext) && sds_entry_empty(&s->ext[x->ext].e)) {
		if (x->slot)
			sds_al_unpin(s, x->slot);
		x->slot = NULL;
		free_extent(s, op);
	} else {
		record(s, op, small ? 0 : SDS_JF_OPEN, NULL);
	}
}

/* ------------------------------------------------------------ WRITE */

struct plan {
	uint32_t ext; /* SDS_NONE: allocate */
	unsigned fresh, valid, zero;
	bool open, stamp, all_inherit;
	bool recorded; /* WRITE: it has the record of a first write */
	bool leaving;  /* the chunk's leave record is not durable yet */
};

static void plan_blocks(const struct sds_store *s, const struct sds_store_op *op, struct plan *p)
{
	const struct sds_entry *e = &s->ext[p->ext].e;
	unsigned end = (unsigned)op->first_block + op->blocks, run;

	p->all_inherit = true;
	for (unsigned b = op->first_block; b < end; b += run) {
		unsigned state = sds_entry_state(e, b);

		run = sds_entry_run(e, b, end);
		p->valid += state == ASH_BLK_DATA ? run : 0;
		p->zero += state == ASH_BLK_ZERO ? run : 0;
		p->all_inherit &= state == ASH_BLK_INHERIT;
	}
	p->fresh = op->blocks - p->valid;
}

static void use_reservation(struct sds_store *s, const struct sds_store_op *op)
{
	if (op->kind == SDS_STORE_WRITE || op->kind == SDS_STORE_ZERO)
		sds_space_used(s, op->node, op->chunk);
}

bool sds_change_can_allocate(struct sds_store *s, struct sds_store_op *op)
{
	int err = sds_space_check(s, op);

	if (err == -EAGAIN) {
		sds_queue_add(&s->q_space, op);
		sds_kick(s);
		return false;
	}
	if (err) {
		/* Another write had the extent, which was freed since: its place is left. */
		use_reservation(s, op);
		sds_op_done(s, op, err);
		return false;
	}
	if (sds_discard_has_next_extent(s)) {
		sds_queue_add(&s->q_discard, op); /* the next extent is being discarded */
		return false;
	}
	return true;
}

void sds_change_set_unsettled(struct sds_store *s, uint32_t ext)
{
	s->stats.unsettled += !(s->ext[ext].e.flags & SDS_EXT_UNSETTLED);
	s->ext[ext].e.flags |= SDS_EXT_UNSETTLED;
	s->ext[ext].e.clean = 0;
	s->ext[ext].changed = s->mark;
	s->ext[ext].touched = true;
	s->ext[ext].aged = false;
	ash_bit_set(s->unsettled, ext / SDS_ENTRIES_PER_BLOCK);
}

#define MOVE_BYTES (2 * sds_jrec_entry_bytes(0))

static void move_freed(struct sds_store *s, struct sds_jwait *wait)
{
	struct sds_opx *x = ash_container_of(wait, struct sds_opx, wait);

	free_is_durable(s, sds_op_of(x), x->moved);
	sds_ext_unpin(s, x->moved);
	record_durable(s, wait);
}

/*
 * Frees the entry @from, and gives its zero marks to a new one of the other kind. The caller
 * appends the record of that one next, which then is in the same journal block.
 */
static uint32_t move_entry(struct sds_store *s, struct sds_store_op *op, uint32_t from)
{
	struct sds_entry before = s->ext[from].e, *e;
	uint32_t to;

	sds_journal_together(s, MOVE_BYTES);
	s->ext[from].io++;
	sds_change_forget(s, from);
	sds_journal_entry(s, SDS_JF_FREE, from, 0, ASH_CHUNK_BLOCKS, NULL, NULL);
	to = sds_is_mark(s, from) ? sds_space_take(s, op) : sds_marks_take(s, op->node, op->chunk);
	e = &s->ext[to].e;
	e->stamp = before.stamp;
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		e->hi[i] = before.hi[i] & ~before.lo[i];
	sds_change_set_unsettled(s, to);
	return to;
}

/*
 * Gives a chunk of a mark table an extent. A refused write is undone by clearing its blocks or by
 * zeroing them, so one that covers both kinds may use the reserve instead.
 */
static bool give_extent(struct sds_store *s, struct sds_store_op *op, uint32_t mark)
{
	struct plan p = {.ext = mark};

	plan_blocks(s, op, &p);
	op->zero_only = p.zero == op->blocks;
	op->existed = !p.all_inherit && !op->zero_only;
	op->all |= op->existed;
	if (!sds_change_can_allocate(s, op) || !sds_change_room(s, op, MOVE_BYTES))
		return false;
	sds_journal_entry(s, 0, move_entry(s, op, mark), 0, 0, NULL, NULL);
	s->ext[mark].free_durable = true; /* it holds no data, and a reuse is journalled later */
	sds_ext_unpin(s, mark);
	return true;
}

/* Looks up or checks for space; false if the operation ended or waits. */
static bool plan(struct sds_store *s, struct sds_store_op *op, struct plan *p)
{
	memset(p, 0, sizeof(*p));
	p->ext = sds_index_find(s, op->node, op->chunk);
	if (p->ext >= s->marks.base && sds_small_change(s, op, p->ext)) /* also SDS_NONE */
		return false;
	if (sds_is_mark(s, p->ext)) {
		if (!give_extent(s, op, p->ext))
			return false;
		p->ext = sds_index_find(s, op->node, op->chunk);
	}
	op->existed = p->ext != SDS_NONE;
	if (p->ext == SDS_NONE) {
		if (!sds_change_can_allocate(s, op))
			return false;
		p->fresh = op->blocks;
		p->open = p->all_inherit = true;
	} else {
		plan_blocks(s, op, p);
		p->leaving = s->ext[p->ext].slot != SDS_NONE &&
			     s->al.slots[s->ext[p->ext].slot].state == SDS_SLOT_GONE;
		p->open = s->ext[p->ext].slot == SDS_NONE || p->leaving ||
			  !sds_regions_covered(&s->al.slots[s->ext[p->ext].slot], op);
		p->stamp = !op->defers_stamp && stamp_wanted(&s->ext[p->ext].e, op);
	}
	op->first_only = p->all_inherit;
	op->zero_only = p->zero == op->blocks;
	if (!sds_al_can_get(s, p->ext)) {
		sds_queue_add(&s->q_al, op);
		sds_kick(s);
		return false;
	}
	return true;
}

/* Takes what the plan found to be there. */
static void hold(struct sds_store *s, struct sds_store_op *op, const struct plan *p)
{
	struct sds_opx *x = sds_opx(op);
	bool fresh = p->ext == SDS_NONE, open;

	x->ext = fresh ? sds_space_take(s, op) : p->ext;
	use_reservation(s, op);
	assert(!sds_is_mark(s, x->ext) && !s->ext[x->ext].freeing);
	s->ext[x->ext].io++;
	if (!fresh) /* a peer may still have a former extent of the chunk: no region is clean */
		sds_regions_change(s, x->ext, op);
	s->ext[x->ext].changed = s->mark;
	s->ext[x->ext].touched = true;
	s->ext[x->ext].aged = false;
	x->slot = sds_al_get(s, x->ext, &open);
	if (open || !sds_regions_covered(x->slot, op)) {
		sds_regions_cover(s, x->slot, op);
		x->slot->open_seq = 0;
	}
	if (fresh)
		x->slot->regions = ASH_REGIONS_ALL;
	if (fresh || p->valid)
		sds_al_set_streaming(s, x->slot, fresh);
	if (op->kind == SDS_STORE_WRITE)
		x->page = sds_page_get(s, x->ext, fresh);
	if ((fresh || !op->defers_stamp) && stamp_wanted(&s->ext[x->ext].e, op)) {
		s->ext[x->ext].e.stamp = op->gen;
		x->flags |= SDS_X_STAMP;
	}
}

static bool seal_missing(struct sds_store *s, struct sds_store_op *op, const struct plan *p)
{
	struct sds_slot *slot;
	uint64_t need;

	if (p->ext == SDS_NONE || !p->valid || s->ext[p->ext].slot == SDS_NONE)
		return false;
	slot = &s->al.slots[s->ext[p->ext].slot];
	need = sds_al_unsealed(s, slot, op->first_block, op->blocks);
	if (!need)
		return false;
	sds_journal_want_overwrite(s, need);
	sds_queue_add(&s->q_seal, op);
	sds_kick(s);
	return true;
}

/* Valid blocks are overwritten only once the activity log covers them durably. */
static bool data_waits(const struct sds_store *s, const struct sds_opx *x, const struct plan *p)
{
	return p->valid && !sds_journal_durable(&s->j, x->slot->open_seq) && ASH_RULE(AL_COVER);
}

static void first_write(struct sds_store *s, struct sds_store_op *op, const struct plan *p)
{
	struct sds_opx *x = sds_opx(op);
	struct sds_entry *e = &s->ext[x->ext].e, before = *e;
	struct sds_slot *slot = x->slot;

	memcpy(x->before_lo, e->lo, sizeof(x->before_lo));
	memcpy(x->before_hi, e->hi, sizeof(x->before_hi));
	if (slot->fw_no <= sds_journal_overwritable(s))
		memset(slot->unsealed, 0, sizeof(slot->unsealed));
	for (unsigned b = op->first_block; b < (unsigned)op->first_block + op->blocks; b++) {
		if (sds_entry_state(e, b) != ASH_BLK_DATA)
			slot->unsealed[b / 64] |= 1ull << (b % 64);
		sds_entry_set_state(e, b, ASH_BLK_DATA);
	}
	x->flags |= SDS_X_FIRST;
	record(s, op, SDS_JF_OPEN | SDS_JF_FIRST, &before);
	sds_journal_fw_begin(s, x, data_waits(s, x, p));
	slot->fw_no = x->fw_no;
}

/*
 * A PG keeps stamping after its replicas have returned, so each chunk's next overwrite has a
 * record. No resync needs that stamp, and a hard disk does not seek for it.
 */
static bool awaits_stamp(const struct sds_store *s, const struct sds_store_op *op)
{
	return !sds_zones_are_enabled(s) || (!op->none_absent && ASH_RULE(ZONE_STAMP));
}

/* Appends the record of an overwrite. It is lazy if an earlier one already covers the chunk. */
static void record_overwrite(struct sds_store *s, struct sds_store_op *op, const struct plan *p)
{
	struct sds_opx *x = sds_opx(op);
	struct sds_slot *slot = x->slot;
	uint64_t covered_seq = p->open ? sds_zones_cover(s, x->ext, p->leaving) : slot->open_seq;
	uint64_t seq;

	if (p->stamp)
		seq = slot->stamp_seq = sds_journal_entry(s, SDS_JF_OPEN, x->ext, op->first_block,
							  op->blocks, NULL, NULL);
	else
		seq = sds_journal_hot(s, x->ext);
	sds_al_recorded(s, slot, seq, !covered_seq);
	if (covered_seq) {
		slot->open_seq = covered_seq;
		sds_journal_defer(s);
	}
	s->stats.cold_overwrites += p->open;
}

/* All blocks are valid: a record only if the chunk is cold or its stamp is old. */
static void overwrite(struct sds_store *s, struct sds_store_op *op, const struct plan *p)
{
	struct sds_opx *x = sds_opx(op);
	uint64_t seq;

	if (p->stamp && awaits_stamp(s, op)) {
		record(s, op, SDS_JF_OPEN, NULL);
		s->stats.cold_overwrites += p->open;
		return;
	}
	if (p->stamp || (p->open && ASH_RULE(AL_COVER)))
		record_overwrite(s, op, p);
	/* Another operation may have recorded what this one relies on. */
	seq = MAX(x->slot->open_seq, awaits_stamp(s, op) ? x->slot->stamp_seq : 0);
	if (sds_journal_durable(&s->j, seq))
		return;
	x->flags |= SDS_X_JOURNAL;
	x->wait.fn = record_durable;
	sds_journal_wait(s, &x->wait, seq);
}

static size_t record_bytes(const struct sds_store_op *op, const struct plan *p)
{
	if (p->recorded)
		return sds_jrec_entry_bytes(op->blocks);
	if (p->stamp)
		return sds_jrec_entry_bytes(0) + SDS_JREC_ZONE_BYTES;
	return p->open ? SDS_JREC_HOT_BYTES + SDS_JREC_ZONE_BYTES : 0;
}

static void write_begin(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	struct plan p;
	size_t bytes;

	if (!plan(s, op, &p))
		return;
	if (!sds_page_can_get(s, p.ext)) {
		sds_queue_add(&s->q_page, op);
		sds_kick(s); /* restored pages may hold the cache */
		return;
	}
	if (seal_missing(s, op, &p))
		return;
	p.recorded = p.fresh || sds_redo_needs_record(s, op);
	bytes = record_bytes(op, &p);
	if ((bytes || op->defers_stamp) && !sds_change_room(s, op, bytes))
		return;
	hold(s, op, &p);
	s->stats.writes++;
	s->stats.write_bytes += (uint64_t)op->blocks * ASH_BLOCK_BYTES;
	x->flags |= p.fresh ? 0 : SDS_X_OVERWRITE;
	if (p.recorded)
		first_write(s, op, &p);
	else
		overwrite(s, op, &p);
	if (data_waits(s, x, &p))
		x->flags |= SDS_X_DEFERRED | SDS_X_DATA;
	else
		data_start(s, op);
}

/* ------------------------------------------------------------ changes without data */

static void set_states(struct sds_entry *e, const struct sds_store_op *op, unsigned state)
{
	for (unsigned b = op->first_block; b < (unsigned)op->first_block + op->blocks; b++)
		sds_entry_set_state(e, b, state);
}

void sds_change_record_mark(struct sds_store *s, struct sds_store_op *op, uint32_t ext)
{
	struct sds_entry *e = &s->ext[ext].e;

	sds_opx(op)->ext = ext;
	s->ext[ext].io++;
	if ((!sds_is_twin(e->node) || ASH_RULE(STUB_DIRTY)) &&
	    (!sds_is_small(s, ext) || ASH_RULE(CELL_DIRTY)))
		sds_change_set_unsettled(s, ext);
	if (stamp_wanted(e, op))
		e->stamp = op->gen;
	record(s, op, 0, NULL);
}

static void change_mark(struct sds_store *s, struct sds_store_op *op, uint32_t ext, unsigned state)
{
	set_states(&s->ext[ext].e, op, state);
	sds_change_record_mark(s, op, ext);
}

void sds_change_free(struct sds_store *s, struct sds_store_op *op, uint32_t ext)
{
	sds_opx(op)->ext = ext;
	s->ext[ext].io++;
	free_extent(s, op);
}

static void set_begin(struct sds_store *s, struct sds_store_op *op, unsigned state)
{
	struct sds_opx *x = sds_opx(op);
	struct plan p;

	if (!plan(s, op, &p) || !sds_change_room(s, op, sds_jrec_entry_bytes(0)))
		return;
	hold(s, op, &p);
	set_states(&s->ext[x->ext].e, op, state);
	if (op->kind == SDS_STORE_ZERO && (s->durable_incompat & SDS_INCOMPAT_SMALL))
		s->ext[x->ext].e.flags |= SDS_EXT_KEPT;
	record(s, op, SDS_JF_OPEN, NULL);
}

static bool keeps_extent(const struct sds_entry *entry, const struct sds_store_op *op)
{
	struct sds_entry e = *entry;

	set_states(&e, op, ASH_BLK_ZERO);
	return sds_entry_needs_extent(&e);
}

static void mask_begin(struct sds_store *s, struct sds_store_op *op)
{
	uint32_t ext = sds_index_find(s, op->node, op->chunk);
	bool has_extent = ext != SDS_NONE && !sds_is_mark(s, ext);
	struct sds_opx *x = sds_opx(op);
	struct plan p = {.ext = ext, .all_inherit = true};
	int err = 0;

	if (has_extent && keeps_extent(&s->ext[ext].e, op))
		err = -ENOSPC;
	else if (!sds_is_mark(s, ext))
		err = sds_marks_check(s, &s->marks);
	if (err == -EAGAIN) {
		sds_queue_add(&s->q_marks, op);
		return;
	}
	if (err) {
		set_begin(s, op, ASH_BLK_ZERO);
		return;
	}
	if (!sds_change_room(s, op, has_extent ? MOVE_BYTES : sds_jrec_entry_bytes(0)))
		return;
	if (ext != SDS_NONE)
		plan_blocks(s, op, &p);
	op->existed = has_extent;
	op->first_only = p.all_inherit;
	op->zero_only = p.zero == op->blocks;
	if (has_extent) {
		x->moved = ext;
		change_mark(s, op, move_entry(s, op, ext), ASH_BLK_ZERO);
		x->wait.fn = move_freed;
	} else {
		change_mark(s, op, ext == SDS_NONE ? sds_marks_take(s, op->node, op->chunk) : ext,
			    ASH_BLK_ZERO);
	}
}

static bool empty_without(const struct sds_entry *entry, const struct sds_store_op *op)
{
	struct sds_entry e = *entry;

	set_states(&e, op, ASH_BLK_INHERIT);
	return sds_entry_empty(&e);
}

static void clear_begin(struct sds_store *s, struct sds_store_op *op)
{
	uint32_t ext = sds_index_find(s, op->node, op->chunk);
	struct plan p = {.ext = ext};
	bool frees;

	op->existed = ext != SDS_NONE;
	if (ext != SDS_NONE && op->kind != SDS_STORE_DROP)
		plan_blocks(s, op, &p);
	if (ext == SDS_NONE || p.all_inherit) {
		sds_op_done(s, op, 0);
		return;
	}
	frees = op->kind == SDS_STORE_DROP || empty_without(&s->ext[ext].e, op);
	if (!frees && !sds_is_mark(s, ext) && !sds_al_can_get(s, ext)) {
		sds_queue_add(&s->q_al, op);
		sds_kick(s);
		return;
	}
	if (!sds_change_room(s, op, sds_jrec_entry_bytes(0)))
		return;
	if (frees) {
		sds_change_free(s, op, ext);
		return;
	}
	if (sds_is_mark(s, ext)) {
		change_mark(s, op, ext, ASH_BLK_INHERIT);
		return;
	}
	hold(s, op, &p);
	set_states(&s->ext[ext].e, op, ASH_BLK_INHERIT);
	record(s, op, SDS_JF_OPEN, NULL);
}

/* No mark table can be added: the zero marks keep the extent. */
static void strip_in_place(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_entry *e;
	struct plan p;

	if (!plan(s, op, &p) || !sds_change_room(s, op, sds_jrec_entry_bytes(0)))
		return;
	hold(s, op, &p);
	e = &s->ext[p.ext].e;
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++) {
		e->hi[i] &= ~e->lo[i];
		e->lo[i] = 0;
	}
	record(s, op, SDS_JF_OPEN, NULL);
}

/* The stub's record is earlier in the journal, so this one never counts without it. */
static void strip_begin(struct sds_store *s, struct sds_store_op *op)
{
	uint32_t ext = sds_index_find(s, op->node, op->chunk);
	struct sds_opx *x = sds_opx(op);
	int err;

	op->existed = ext != SDS_NONE && !sds_is_mark(s, ext);
	if (!op->existed ||
	    (!op->building && !sds_stub_covers(s, op, &s->ext[ext].e) && ASH_RULE(STRIP_COVERED))) {
		sds_op_done(s, op, op->existed ? -ESTALE : 0);
		return;
	}
	if (!sds_entry_has_zeros(&s->ext[ext].e)) {
		if (sds_change_room(s, op, sds_jrec_entry_bytes(0)))
			sds_change_free(s, op, ext);
		return;
	}
	err = sds_marks_check(s, &s->marks);
	if (err == -EAGAIN) {
		sds_queue_add(&s->q_marks, op);
	} else if (err) {
		strip_in_place(s, op);
	} else if (sds_change_room(s, op, MOVE_BYTES)) {
		x->moved = ext;
		sds_change_record_mark(s, op, move_entry(s, op, ext));
		x->wait.fn = move_freed;
	}
}

void sds_change_begin(struct sds_store *s, struct sds_store_op *op)
{
	if (op->kind == SDS_STORE_WRITE) {
		write_begin(s, op);
		return;
	}
	if (sds_small_change(s, op, sds_index_find(s, op->node, op->chunk)))
		return;
	switch (op->kind) {
	case SDS_STORE_ZERO:
		set_begin(s, op, ASH_BLK_ZERO);
		break;
	case SDS_STORE_MASK:
		mask_begin(s, op);
		break;
	case SDS_STORE_BAD:
		set_begin(s, op, ASH_BLK_BAD);
		break;
	case SDS_STORE_STRIP:
		strip_begin(s, op);
		break;
	default: /* DISCARD, PRUNE, UNDO, DROP */
		clear_begin(s, op);
		break;
	}
}
