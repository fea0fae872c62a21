// SPDX-License-Identifier: MIT
/*
 * Until a label names it, a journal block that the disk loses looks like one that a crash has cut
 * off. For a client's change that costs a write of the last second, but background work handles
 * data of any age. So three things wait for the label:
 *
 * - A freed extent is neither reused nor discarded. A lost free record would bring its entry back
 *   over another chunk's data. A device that is short of space writes its label at once.
 * - The report that a layer is empty. Its chunks would come back after the MDM has retired it.
 * - The flush that ends a resync. The replica would count as in sync without the lost chunks.
 */
#include <sys/param.h>

#include "sds/core/store/store_int.h"

#define SHORT_EXTENTS 16u /* for the reservations between two turns */

bool sds_space_is_short(const struct sds_store *s)
{
	if (s->q_space.head)
		return true;
	return !s->closing &&
	       sds_space_free(s) <= s->held + sds_store_floor(s, SDS_SPACE_THIN) + SHORT_EXTENTS;
}

static void release_oldest(struct sds_store *s)
{
	struct sds_retained *r = &s->retained;
	uint32_t ext = r->first;

	assert(s->ext[ext].freeing && s->ext[ext].free_durable);
	r->first = s->chain[ext];
	r->count--;
	sds_ext_unpin(s, ext);
}

void sds_retain(struct sds_store *s, uint32_t ext)
{
	struct sds_retained *r = &s->retained;

	if (!sds_store_chunks_of(s, s->ext[ext].e.node))
		r->emptied_seq = MAX(r->emptied_seq, s->ext[ext].e.seq);
	if (sds_is_mark(s, ext))
		return;
	if (r->count++)
		s->chain[r->last] = ext;
	else
		r->first = ext;
	r->last = ext;
	s->chain[ext] = SDS_NONE;
	s->ext[ext].io++;
}

bool sds_label_covers(const struct sds_store *s, uint64_t seq)
{
	return !s->label_step && seq <= s->label.journal_durable;
}

bool sds_store_emptied_for_good(const struct sds_store *s)
{
	return s->retained.emptied_seq <= s->retained.labelled_seq;
}

uint64_t sds_store_label_lag_ns(const struct sds_store *s)
{
	if (s->label_step && s->label_has_changes)
		return ash_real_elapsed_ns(s->label_since, ash_port_real_turn(s->port));
	return s->changed ? ash_real_elapsed_ns(s->changed_since, ash_port_real_turn(s->port)) : 0;
}

void sds_await_label(struct sds_store *s, struct sds_store_op *op)
{
	sds_opx(op)->ticket = s->j.next_seq - !(s->j.records || s->j.sums_bytes);
	sds_queue_add(&s->q_covered, op);
	sds_kick(s);
}

static void run_flushes(struct sds_store *s)
{
	struct sds_queue *q = &s->q_covered;
	struct sds_store_op *op;
	uint64_t seq;

	while ((op = q->head) && sds_label_covers(s, sds_opx(op)->ticket)) {
		q->head = op->next;
		q->tail = q->head ? q->tail : NULL;
		sds_op_done(s, op, 0);
	}
	if (!op)
		return;
	seq = sds_opx(op)->ticket;
	s->j.force |= seq == s->j.next_seq;
	if (sds_journal_durable(&s->j, seq) && !s->label_step)
		sds_label_write(s);
}

void sds_retain_run(struct sds_store *s)
{
	struct sds_retained *r = &s->retained;

	if (!s->label_step)
		r->labelled_seq = s->label.journal_durable;
	while (r->count && sds_label_covers(s, s->ext[r->first].e.seq))
		release_oldest(s);
	run_flushes(s); /* first, or they would never see the label at rest */
	if (!s->label_step && ((r->count && sds_space_is_short(s)) ||
			       (!s->closing && !sds_store_emptied_for_good(s))))
		sds_label_write(s);
}
