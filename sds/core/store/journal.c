// SPDX-License-Identifier: MIT
/*
 * The metadata journal at run time. Records gather in the block being built; it is written when no
 * other block is in flight (so the batch is what came meanwhile), when it is full, or when it can
 * share a seek with the previous block. Blocks count as durable in order only, because replay stops
 * at the first one that is missing.
 */
#include <assert.h>

#include "common/base/check.h"
#include "common/base/coverage.h"
#include "sds/core/store/recovery_int.h"

#define HOLD_COMPLETIONS 16u
#define HDD_QUEUE_DEPTH 32u /* requests that a disk is assumed to reorder */

static struct sds_jbuf *building(struct sds_journal *j)
{
	return &j->b[j->next_seq % SDS_JBUFS];
}

void sds_journal_start(struct sds_store *s, uint64_t seq, uint64_t fw_last)
{
	struct sds_journal *j = &s->j;

	j->blocks = s->label.geo.journal_blocks;
	j->next_seq = j->submit_seq = seq;
	j->durable = j->newest_done = j->anchored_seq = seq - 1;
	j->tail = j->durable_tail = seq;
	j->fw_last = j->fw_done = j->fw_flushed = j->sealed = j->sealed_submitted = fw_last;
	j->seal_want = fw_last;
	j->seal.anchorable = j->seal.anchored_submitted = j->seal.anchored = fw_last;
	j->used = j->records = j->lazy = j->sums_bytes = 0;
	building(j)->h.fw_first = fw_last + 1;
}

/* ------------------------------------------------------------ appending */

static uint64_t ring_limit(const struct sds_journal *j, enum sds_jclass cls)
{
	switch (cls) {
	case SDS_J_CLIENT:
		return j->blocks / 8 * 5;
	case SDS_J_PEER:
		return j->blocks / 8 * 6;
	case SDS_J_INTERNAL:
		break;
	}
	return j->blocks - 1;
}

static bool overflows(const struct sds_journal *j, size_t bytes)
{
	return j->used + j->sums_bytes + bytes > j->room;
}

bool sds_journal_room(struct sds_store *s, enum sds_jclass cls, size_t bytes)
{
	const struct sds_journal *j = &s->j;
	uint64_t seq = j->next_seq + overflows(j, bytes);

	if (cls == SDS_J_CLIENT && s->q_journal[0].head && !s->retrying)
		return false;
	return seq - j->durable <= SDS_JBUFS && seq - j->durable_tail < ring_limit(j, cls);
}

static void close_block(struct sds_store *s)
{
	struct sds_journal *j = &s->j;
	struct sds_jbuf *b = building(j);

	assert(j->next_seq - j->durable <= SDS_JBUFS);
	assert(j->used + j->sums_bytes <= SDS_JBLOCK_ROOM);
	b->h.seq = j->next_seq;
	b->h.bytes = (uint16_t)j->used;
	b->h.records = (uint16_t)j->records;
	b->h.digest = s->digest;
	b->h.sums_bytes = (uint16_t)j->sums_bytes;
	memcpy(b->buf + SDS_JHDR_BYTES + j->used, j->sums, j->sums_bytes);
	if (j->records == 0)
		b->h.fw_first = j->fw_last + 1;
	j->fw_end[j->next_seq % j->blocks] = j->fw_last;
	j->next_seq++;
	j->used = j->records = j->lazy = j->sums_bytes = 0;
}

void sds_journal_together(struct sds_store *s, size_t bytes)
{
	if (overflows(&s->j, bytes) && ASH_RULE(MARK_MOVE))
		close_block(s);
}

/* Where the next @bytes go. The first-write number of a block's records starts after all that were
 * numbered before; a block's header therefore is begun with its first record. */
static uint8_t *append_here(struct sds_store *s, size_t bytes)
{
	struct sds_journal *j = &s->j;
	struct sds_jbuf *b = building(j);
	uint8_t *at;

	assert(j->next_seq - j->durable <= SDS_JBUFS && j->next_seq - j->durable_tail < j->blocks);
	if (j->records == 0)
		b->h.fw_first = j->fw_last + 1;
	at = b->buf + SDS_JHDR_BYTES + j->used;
	j->used += (uint32_t)bytes;
	j->records++;
	sds_kick(s);
	return at;
}

static uint8_t *append_at(struct sds_store *s, size_t bytes)
{
	if (overflows(&s->j, bytes))
		close_block(s);
	return append_here(s, bytes);
}

/* Checksums stop before clients do, so that they never take the room of a record. */
static uint64_t crowded_at(const struct sds_journal *j)
{
	return j->blocks / 16 * 9;
}

bool sds_journal_is_crowded(const struct sds_store *s)
{
	return s->j.next_seq - s->j.durable_tail >= crowded_at(&s->j);
}

/* A record may not fit the block that is being built. */
bool sds_journal_is_full(const struct sds_store *s)
{
	return s->j.next_seq + 1 - s->j.durable_tail >= ring_limit(&s->j, SDS_J_CLIENT);
}

uint32_t sds_journal_crowding(const struct sds_store *s, uint32_t scale)
{
	uint64_t used = s->j.next_seq - s->j.durable_tail, from = sds_ckpt_threshold(&s->j);

	if (sds_journal_is_crowded(s))
		return scale;
	return used <= from ? 0 : (uint32_t)((used - from) * scale / (crowded_at(&s->j) - from));
}

bool sds_journal_sums(struct sds_store *s, uint32_t ext, unsigned first, unsigned count,
		      const uint32_t *crc)
{
	struct sds_journal *j = &s->j;
	size_t bytes = sds_jsums_bytes(count);

	if (bytes > j->room || !sds_journal_room(s, SDS_J_PEER, bytes))
		return false;
	if (overflows(j, bytes))
		close_block(s);
	if (!j->sums_bytes && !j->lazy)
		j->sums_ns = s->port->turn_ns;
	sds_jsums_encode(j->sums + j->sums_bytes, ext, first, count, crc);
	j->sums_bytes += (uint32_t)bytes;
	return true;
}

static uint32_t uncovered(const struct sds_store *s, uint32_t ext)
{
	return s->ext[ext].slot == SDS_NONE ? 0 : ~s->al.slots[s->ext[ext].slot].regions;
}

uint64_t sds_journal_entry(struct sds_store *s, unsigned flags, uint32_t ext, unsigned first,
			   unsigned count, const uint32_t *crc, const struct sds_entry *before)
{
	size_t bytes = sds_jrec_entry_bytes(flags & SDS_JF_FIRST ? count : 0);
	uint8_t *at = append_at(s, bytes);
	const struct sds_entry *image;
	struct sds_entry scratch;

	if (sds_is_shard(ext)) {
		sds_tblock_of(s, ext)->seq = s->j.next_seq;
	} else {
		s->ext[ext].e.seq = s->j.next_seq;
		if (s->ext[ext].e.birth == 0 && !(s->ext[ext].e.flags & SDS_EXT_CELLS))
			s->ext[ext].e.birth = s->j.next_seq;
	}
	image = sds_entry_image(s, ext, &scratch);
	sds_digest_update(s, ext, image);
	sds_jrec_put_entry(at, flags, sds_jrec_number(s, ext), first, count, image, crc, before);
	if (flags & SDS_JF_OPEN)
		sds_jrec_set_uncovered(at, uncovered(s, ext));
	if (flags & SDS_JF_FIRST)
		s->j.fw_last++;
	sds_table_dirty(s, ext);
	s->j.entry_seq = s->j.next_seq;
	return s->j.next_seq;
}

void sds_journal_cells(struct sds_store *s, uint32_t head, unsigned first, unsigned count,
		       const struct sds_cell_write *blocks)
{
	sds_jrec_put_cells(append_at(s, sds_jrec_cells_bytes(count)), sds_jrec_number(s, head),
			   &s->ext[head].e, first, count, blocks);
	s->j.fw_last++;
}

uint64_t sds_journal_leave(struct sds_store *s, uint32_t ext)
{
	uint8_t *at = append_at(s, sds_jrec_entry_bytes(0));

	sds_jrec_put_entry(at, SDS_JF_LEAVE, ext, 0, 0, &s->ext[ext].e, NULL, NULL);
	return s->j.next_seq;
}

uint64_t sds_journal_hot(struct sds_store *s, uint32_t ext)
{
	uint8_t *at = append_at(s, SDS_JREC_HOT_BYTES);

	sds_jrec_put_hot(at, ext, s->ext[ext].e.node, s->ext[ext].e.chunk);
	sds_jrec_set_uncovered(at, uncovered(s, ext));
	return s->j.next_seq;
}

uint64_t sds_journal_zone(struct sds_store *s, unsigned flags, uint32_t first, uint32_t extents)
{
	ASH_ASSERT_RULE(ZONE_LABEL, s->durable_incompat & SDS_INCOMPAT_ZONES);
	sds_jrec_put_zone(append_at(s, SDS_JREC_ZONE_BYTES), flags, first, extents);
	return s->j.next_seq;
}

void sds_journal_redo(struct sds_store *s, const struct sds_redo *redo)
{
	assert(s->j.used + s->j.sums_bytes + SDS_JREC_REDO_BYTES <= SDS_JBLOCK_ROOM);
	sds_jrec_put_redo(append_here(s, SDS_JREC_REDO_BYTES), redo);
}

void sds_journal_defer(struct sds_store *s)
{
	struct sds_journal *j = &s->j;

	assert(j->lazy < j->records);
	if (!j->sums_bytes && !j->lazy)
		j->sums_ns = s->port->turn_ns;
	j->lazy++;
}

void sds_journal_hurry(struct sds_store *s)
{
	if (s->j.lazy)
		sds_kick(s);
	s->j.lazy = 0;
}

void sds_journal_wait(struct sds_store *s, struct sds_jwait *wait, uint64_t seq)
{
	struct ash_list *at = s->j.waits.prev;

	if (seq == s->j.next_seq)
		sds_journal_hurry(s);
	wait->seq = seq;
	while (at != &s->j.waits && ash_container_of(at, struct sds_jwait, link)->seq > seq)
		at = at->prev;
	ash_list_push_front(at, &wait->link);
	if (sds_journal_durable(&s->j, seq))
		sds_kick(s);
}

/* ------------------------------------------------------------ writing */

static void run_waits(struct sds_store *s)
{
	struct sds_journal *j = &s->j;

	while (!s->failed && !ash_list_empty(&j->waits)) {
		struct sds_jwait *wait = ash_list_first(&j->waits, struct sds_jwait, link);

		if (!sds_journal_durable(j, wait->seq))
			break;
		ash_list_remove(&wait->link);
		wait->fn(s, wait);
		s->again = true;
	}
}

static void block_durable(struct sds_store *s, const struct sds_jbuf *b)
{
	struct sds_journal *j = &s->j;

	assert(b->h.seq == j->durable + 1);
	j->durable = b->h.seq;
	j->anchored_seq = b->h.durable;
	s->wake_journal = true;
	s->again = true;
	sds_journal_seal_durable(s, b);
	if (b->h.tail > j->durable_tail)
		j->durable_tail = b->h.tail;
}

bool sds_journal_over(struct sds_store *s)
{
	if (s->recovery && !s->recovery->begun)
		return false;
	s->label.refused = s->j.durable + 1;
	s->label.refused_end = s->j.submit_seq;
	return true;
}

static void write_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_journal *j = &s->j;
	struct sds_jbuf *b = ash_container_of(sds_io_of(d), struct sds_jbuf, io);

	if (sds_io_end(s, &b->io))
		return;
	assert(j->inflight > 0 && !b->done);
	j->inflight--;
	if (sds_recovery_skip(s, result))
		return;
	b->done = true;
	/* On a busy hard disk, a block right behind this one would cost a revolution for few
	 * records. */
	if (s->disk->rotational)
		j->hold = sds_min(s->inflight_count / 2, HOLD_COMPLETIONS);
	if (result) {
		sds_fail(s, result, "journal");
	} else if (!s->failed) {
		s->stats.journal_blocks++;
		if (b->h.seq > j->newest_done)
			j->newest_done = b->h.seq;
		while (j->durable + 1 < j->submit_seq && j->b[(j->durable + 1) % SDS_JBUFS].done)
			block_durable(s, &j->b[(j->durable + 1) % SDS_JBUFS]);
	}
	sds_store_turn(s);
}

static bool open_block_is_awaited(const struct sds_journal *j)
{
	return !ash_list_empty(&j->waits) &&
	       ash_container_of(j->waits.prev, struct sds_jwait, link)->seq == j->next_seq;
}

static void submit_block(struct sds_store *s)
{
	struct sds_journal *j = &s->j;
	struct sds_jbuf *b = &j->b[j->submit_seq % SDS_JBUFS];
	bool fua = s->disk->write_back && ASH_RULE(ORDER_FLUSH);

	assert(b->h.seq == j->submit_seq && b->h.seq < j->durable_tail + j->blocks);
	b->h.incarnation = s->label.label.incarnation;
	memcpy(b->h.device_uuid, s->label.label.device_uuid, 16);
	sds_journal_take_seal(s, b);
	b->h.tail = j->tail;
	b->h.durable = j->durable;
	b->done = false;
	sds_jblock_encode(&b->h, b->buf);
	b->io.d.buf_index = -1;
	j->force &= open_block_is_awaited(j); /* seal and tail ride in any block */
	j->submit_seq++;
	j->inflight++;
	sds_io_submit(s, &b->io, ASH_DISK_WRITE,
		      s->label.geo.journal_offset + b->h.seq % j->blocks * ASH_BLOCK_BYTES, b->buf,
		      ASH_BLOCK_BYTES, fua, write_done);
	j->submitted_ns = b->io.d.submitted_ns;
	j->overtaken = false;
}

static bool has_urgent_record(const struct sds_journal *j)
{
	return j->records > j->lazy;
}

/*
 * A hard disk that reorders requests postpones the long seek to the journal. Blocks queued in the
 * meantime are adjacent and share that seek, so their records need not wait for the next one.
 * An extra block would cost a seek on a disk that works in order or has a full queue, and possibly
 * a flush on one with a volatile cache.
 */
static bool partial_block_due(const struct sds_store *s)
{
	const struct sds_journal *j = &s->j;

	if (sds_journal_awaits_data(s))
		return false;
	if (!j->inflight)
		return !j->hold;
	return s->disk->rotational && !s->disk->write_back && has_urgent_record(j) &&
	       j->inflight < SDS_JFLY && j->overtaken && s->inflight_count < HDD_QUEUE_DEPTH;
}

static bool is_idle(const struct sds_journal *j)
{
	return !has_urgent_record(j) && !j->force && j->submit_seq == j->next_seq &&
	       j->seal_want <= j->sealed_submitted && ash_list_empty(&j->waits);
}

__attribute__((noinline)) static void run(struct sds_store *s)
{
	struct sds_journal *j = &s->j;

	run_waits(s);
	sds_journal_seal_run(s);
	if (s->failed)
		return;
	if ((has_urgent_record(j) || j->force) && partial_block_due(s) &&
	    j->submit_seq == j->next_seq && j->next_seq - j->durable_tail < j->blocks)
		close_block(s);
	while (!s->failed && j->submit_seq < j->next_seq && j->inflight < SDS_JFLY) {
		if (j->submit_seq != j->worn) {
			submit_block(s);
			continue;
		}
		ASH_COVER("journal_reaches_worn_block");
		j->submit_seq++;
		sds_fail(s, -EIO, "journal"); /* as the disk would do, without leaving any doubt */
	}
}

void sds_journal_run(struct sds_store *s)
{
	if (!is_idle(&s->j))
		run(s);
}
