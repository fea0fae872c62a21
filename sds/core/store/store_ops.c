// SPDX-License-Identifier: MIT
/*
 * Operations from submit to done. An operation that lacks something (journal room, a slot, a page,
 * an extent, a seal) changes nothing, waits in the queue of what it lacks, and begins again from
 * the start. Once it has begun it holds all it needs and waits only for the disk.
 */
#include "common/base/check.h"
#include "sds/core/store/store_int.h"

void sds_note_changed(struct sds_store *s)
{
	if (!s->changed)
		s->changed_since = ash_port_real_turn(s->port);
	s->changed = true;
}

void sds_op_done(struct sds_store *s, struct sds_store_op *op, int status)
{
	struct sds_opx *x = sds_opx(op);

	assert(ash_list_empty(&x->io.link));
	x->status = status;
	if (sds_op_changes(op))
		sds_note_changed(s);
	ash_list_remove(&x->fw);
	ash_list_remove(&x->wait.link);
	sds_queue_add(&s->q_done, op);
	sds_kick(s);
}

static void flushed(struct sds_store *s, struct sds_store_op *op)
{
	sds_opx(op)->flags |= SDS_X_FLUSHED;
	sds_journal_promise(s, sds_opx(op)->fw_no);
	if (op->kind == SDS_STORE_FLUSH && op->building)
		sds_await_label(s, op);
	else if (op->kind == SDS_STORE_FLUSH)
		sds_op_done(s, op, 0);
	else
		sds_op_begin(s, op);
}

static void begin_flush(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	if (!(x->flags & SDS_X_BARRIER))
		x->fw_no = s->j.seal.newest;
	if (!s->unflushed && !s->flush_inflight) {
		flushed(s, op);
		return;
	}
	x->ticket = sds_flush_ticket(s);
	if (sds_flush_passed(s, x->ticket)) {
		flushed(s, op);
		return;
	}
	sds_queue_add(&s->q_flush, op);
	sds_kick(s);
}

/* If not, the operation begins again. */
static bool barrier_has_passed(struct sds_store *s, struct sds_store_op *op)
{
	if (sds_opx(op)->flags & SDS_X_FLUSHED)
		return !sds_barrier_awaits_seal(s, op);
	if (!sds_barrier_awaits_pages(s, op))
		begin_flush(s, op);
	return false;
}

/* Return: a relocation has dealt with the operation. */
static bool is_relocation_step_or_paused(struct sds_store *s, struct sds_store_op *op)
{
	bool is_sheaf_read = op->kind == SDS_STORE_READ && !op->node;

	if ((op->kind != SDS_STORE_WRITE && !is_sheaf_read) || !(sds_opx(op)->flags & SDS_X_MOVE))
		return op->kind != SDS_STORE_FLUSH && sds_move_pauses(s, op);
	sds_cells_transfer(s, op);
	return true;
}

void sds_op_begin(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	if (s->failed) {
		sds_op_done(s, op, -ENODEV);
		return;
	}
	ASH_ASSERT_RULE(PEDIGREE_END, !sds_store_has_pedigree(s) || !sds_op_changes(op) ||
					      (x->flags & SDS_X_MOVE));
	if (x->flags & SDS_X_FAILED)
		sds_change_undo(s, op);
	else if (x->flags & SDS_X_SHARD)
		sds_shard_begin(s, op);
	else if (op->kind == SDS_STORE_EVIDENCE)
		sds_evidence_begin(s, op);
	else if (op->kind == SDS_STORE_READ && op->sources)
		sds_gather_begin(s, op);
	else if (s->moves && is_relocation_step_or_paused(s, op))
		return;
	else if (op->kind == SDS_STORE_READ && !sds_is_twin(op->node))
		sds_read_begin(s, op);
	else if (op->kind == SDS_STORE_FLUSH && !op->building)
		begin_flush(s, op);
	else if (sds_is_barrier(op) && !barrier_has_passed(s, op))
		return;
	else if (sds_is_twin(op->node) || op->kind == SDS_STORE_STUB)
		sds_stub_begin(s, op);
	else
		sds_change_begin(s, op);
}

void sds_store_submit(struct sds_store *s, struct sds_store_op *op)
{
	assert(op->kind >= SDS_STORE_READ && op->kind <= SDS_STORE_EVIDENCE);
	if (op->kind == SDS_STORE_STUB || op->kind == SDS_STORE_STRIP) {
		op->first_block = 0;
		op->blocks = ASH_CHUNK_BLOCKS;
	}
	assert(op->kind == SDS_STORE_FLUSH || op->kind == SDS_STORE_DROP ||
	       op->kind == SDS_STORE_EVIDENCE ||
	       (op->blocks > 0 && op->first_block + op->blocks <= ASH_CHUNK_BLOCKS));
	sds_op_start(s, op, 0);
}

void sds_op_start(struct sds_store *s, struct sds_store_op *op, uint32_t flags)
{
	struct sds_opx *x = sds_opx(op);

	memset(x, 0, sizeof(*x));
	x->flags = flags;
	ash_list_init(&x->io.link);
	ash_list_init(&x->wait.link);
	ash_list_init(&x->fw);
	x->ext = SDS_NONE;
	x->io.d.buf_index = op->buf_index;
	op->unknown = op->existed = op->first_only = op->zero_only = op->small = op->too_early =
		false;
	op->bad_block = 0;
	op->sums_seq = 0;
	memset(op->unverified, 0, sizeof(op->unverified));
	s->ops++;
	s->in_use_ns = s->port->turn_ns + SDS_IN_USE_NS;
	if (s->closing && !(flags & SDS_X_MOVE))
		sds_op_done(s, op, -ENODEV);
	else if (!sds_pedigree_holds(s, op))
		sds_op_begin(s, op);
}

/* ------------------------------------------------------------ queues */

/* Begins the waiting ones again, in order. @all: each waits for something of its own; else the
 * first that has to wait again speaks for those behind it. Not for one that takes a failed write
 * back: the tail of the journal waits for that, and all who wait for room wait for the tail. */
static void retry(struct sds_store *s, struct sds_queue *q, bool all)
{
	struct sds_store_op *op = q->head;

	q->head = q->tail = NULL;
	s->retrying = true;
	while (op) {
		struct sds_store_op *next = op->next;

		if (q->head && !all && !(sds_opx(op)->flags & SDS_X_FAILED))
			sds_queue_add(q, op);
		else
			sds_op_begin(s, op);
		op = next;
	}
	s->retrying = false;
}

static void flushes_run(struct sds_store *s)
{
	struct sds_store_op *op = s->q_flush.head;

	s->q_flush.head = s->q_flush.tail = NULL;
	while (op) {
		struct sds_store_op *next = op->next;

		if (sds_flush_passed(s, sds_opx(op)->ticket))
			flushed(s, op);
		else
			sds_queue_add(&s->q_flush, op);
		op = next;
	}
}

static bool take(bool *wake, const struct sds_queue *q)
{
	bool was = *wake;

	*wake = false;
	return was && q->head;
}

void sds_queues_run(struct sds_store *s)
{
	bool journal = s->wake_journal;

	if (take(&s->wake_flush, &s->q_flush))
		flushes_run(s);
	if (take(&s->wake_seal, &s->q_seal))
		retry(s, &s->q_seal, true);
	if (take(&s->wake_journal, &s->q_journal[1]))
		retry(s, &s->q_journal[1], false);
	if (journal && s->q_journal[0].head)
		retry(s, &s->q_journal[0], false);
	if (take(&s->wake_al, &s->q_al))
		retry(s, &s->q_al, false);
	if (take(&s->wake_page, &s->q_page))
		retry(s, &s->q_page, false);
	if (s->q_discard.head && !s->discard.inflight)
		retry(s, &s->q_discard, true);
	if (s->q_marks.head && s->marks.adding == SDS_NONE)
		retry(s, &s->q_marks, true);
	if (s->q_shard_tables.head && s->shard_tables.adding == SDS_NONE)
		retry(s, &s->q_shard_tables, true);
	if (s->q_label.head && (s->durable_incompat & SDS_INCOMPAT_SEALED))
		retry(s, &s->q_label, true);
	if (s->q_admission.head && !sds_store_has_pedigree(s))
		retry(s, &s->q_admission, true);
	if (s->q_readers.head)
		retry(s, &s->q_readers, true);
	if (take(&s->wake_cells, &s->q_cells))
		retry(s, &s->q_cells, true);
	if (take(&s->wake_moves, &s->q_moves))
		retry(s, &s->q_moves, true);
	if (take(&s->wake_space, &s->q_space))
		retry(s, &s->q_space, true); /* some may take what others may not */
	else if (s->q_space.head && !s->pending_free)
		retry(s, &s->q_space, true); /* nothing more will come: ENOSPC */
}

/* ------------------------------------------------------------ failure */

static void fail_queue(struct sds_store *s, struct sds_queue *q, int status)
{
	struct sds_store_op *op = q->head;

	q->head = q->tail = NULL;
	while (op) {
		struct sds_store_op *next = op->next;

		sds_op_done(s, op, status);
		op = next;
	}
}

/* The store has failed: nothing is waited for but disk operations in flight. */
void sds_ops_fail(struct sds_store *s)
{
	fail_queue(s, &s->q_journal[0], -ENODEV);
	fail_queue(s, &s->q_journal[1], -ENODEV);
	fail_queue(s, &s->q_al, -ENODEV);
	fail_queue(s, &s->q_page, -ENODEV);
	fail_queue(s, &s->q_space, -ENODEV);
	fail_queue(s, &s->q_discard, -ENODEV);
	fail_queue(s, &s->q_marks, -ENODEV);
	fail_queue(s, &s->q_shard_tables, -ENODEV);
	fail_queue(s, &s->q_label, -ENODEV);
	fail_queue(s, &s->q_admission, -ENODEV);
	fail_queue(s, &s->q_covered, -ENODEV);
	fail_queue(s, &s->q_readers, -ENODEV);
	fail_queue(s, &s->q_cells, -ENODEV);
	fail_queue(s, &s->q_moves, -ENODEV);
	fail_queue(s, &s->q_seal, -ENODEV);
	fail_queue(s, &s->q_flush, -EIO);
	sds_revert_fail(s);
	while (!ash_list_empty(&s->j.waits)) {
		struct sds_jwait *wait = ash_list_first(&s->j.waits, struct sds_jwait, link);

		ash_list_remove(&wait->link);
		wait->fn(s, wait);
	}
	while (!ash_list_empty(&s->pages.queue)) {
		struct sds_page *page =
			ash_container_of(ash_list_pop(&s->pages.queue), struct sds_page, queue);
		struct sds_store_op *op = page->readers;

		page->readers = NULL;
		while (op) {
			struct sds_store_op *next = op->next;

			sds_read_page_ready(s, op);
			op = next;
		}
	}
}
