// SPDX-License-Identifier: MIT
/*
 * No client has seen the result of a write that only some survivors have, so the new primary's
 * contents may win. Where a job cannot complete, it has one of the two replicas dropped instead.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/base/gate.h"
#include "sds/core/op/waiting.h"
#include "sds/core/repair/repair.h"

static bool is_current(const struct sds_reconcile *job)
{
	return job->pg->phase == PG_RECONCILING && job->pg->row.gen == job->gen;
}

/* ------------------------------------------------------------ change logs */

static void prepare(struct sds_preq *preq)
{
	const struct sds_reconcile *job = preq->owner;

	preq->msg.h.op = ASH_OP_CHANGES;
	preq->msg.h.gen = job->gen;
	preq->msg.h.node = job->pg->pool->id;
	preq->msg.h.mark = job->pg->pg;
}

/* Adds the entries of @log unless both @device and @other_device have applied them. */
static void add_unmatched(struct sds_reconcile *job, const struct sds_change_log *log,
			  uint64_t device, const struct sds_change_log *other,
			  uint64_t other_device)
{
	for (uint32_t i = 0; i < log->count; i++)
		if (log->entry[i].device != device ||
		    !change_log_has(other, other_device, &log->entry[i]))
			change_log_add(&job->ranges, &log->entry[i]);
}

static void compare_logs(struct sds_reconcile *job, const struct ash_msg *m)
{
	struct sds_pg *pg = job->pg;
	const struct ash_replica *r = &pg->row.replica[job->replica];
	struct sds_change_log theirs = {0};
	int err = change_log_decode(&theirs, r->device, m->data, m->data_bytes);

	if (ASH_RULE(LOG_OURS))
		add_unmatched(job, &pg->log, pg->dev->id, &theirs, r->device);
	if (ASH_RULE(LOG_THEIRS))
		add_unmatched(job, &theirs, r->device, &pg->log, pg->dev->id);
	change_log_clear(&theirs);
	if (err || change_log_overflowed(&job->ranges)) {
		job->asked_ns = ASH_TIME_NEVER; /* waits for the next generation */
		mdm_want(pg, PB__PG_ACTION__PG_DROP, r->device, r->incarnation,
			 "too many writes were in flight at the failover");
		return;
	}
	job->asked_ns = 0;
	job->replica++;
	job->kick = true;
}

static void answered(struct sds_preq *preq, struct ash_msg *m)
{
	struct sds_reconcile *job = preq->owner;
	struct ash_wire_row row;

	if (m->h.status == ASH_ST_STALE && m->data_bytes >= sizeof(row)) {
		memcpy(&row, m->data, sizeof(row));
		mdm_take_row(job->s, &row);
	}
	if (!is_current(job))
		return;
	if (m->h.status == ASH_ST_OK)
		compare_logs(job, m);
	else
		preq_send_later(preq->on, preq, RETRY_MS * MS);
}

/* Return: a log is still to come. */
static bool fetch_logs(struct sds_reconcile *job)
{
	struct sds_pg *pg = job->pg;
	struct sds_peer *peer;

	while (job->replica < pg->row.replicas &&
	       (job->replica == pg->me || !pg_needs(pg, job->replica) ||
		replica_has_returned(&pg->row.replica[job->replica])))
		job->replica++;
	if (job->replica == pg->row.replicas)
		return false;
	/* Our own log lacks the old primary's writes until the disk has completed them. */
	if (!pg_knows_copies(pg) || (ASH_RULE(LOG_DRAIN) && op_barrier(pg, job->s->seq)))
		return true;
	peer = peer_of_replica(job->s, &pg->row.replica[job->replica]);
	if (peer) {
		job->asked_ns = sds_now(job->s);
		preq_send(&peer->data, &job->preq);
	}
	return true;
}

void reconcile_message(struct sds_session *ses, struct ash_msg *msg)
{
	struct sds_pg *pg = sync_request_pg(ses, msg);
	struct ash_buf *buf = NULL;

	if (!pg)
		return;
	if (pg->role == ROLE_SECONDARY && !(ASH_RULE(LOG_DRAIN) && op_barrier(pg, ses->s->seq)))
		buf = ash_buf_get(ses->s->port->bufs,
				  ASH_BLOCK_BYTES / sizeof(struct ash_wire_change) < pg->log.count
					  ? ASH_AUX_MAX_BYTES
					  : ASH_BLOCK_BYTES,
				  ASH_BUF_PEER);
	else if (pg->role == ROLE_SECONDARY)
		waiting_excuse_retry(ses, msg->h.tag, pg->dev);
	session_answer(ses, &msg->h, buf ? ASH_ST_OK : ASH_ST_RETRY, 0, 0, buf,
		       buf ? change_log_encode(&pg->log, pg->dev->id, buf->base) : 0);
}

/* ------------------------------------------------------------ rewriting */

static void rewritten(struct sds_op *op, int status)
{
	struct sds_reconcile *job = op->owner.context;
	struct sds_change *range = &job->ranges.entry[job->ranges.count - 1];

	if (status == -ENODEV && job->pg->dev == op->run.dev && is_current(job))
		pg_leave(job->pg);
	if (status)
		return; /* the next tick tries again */
	assert(job->ranges.count > 0 && job->blocks <= range->blocks);
	job->rewritten += job->blocks;
	range->first += job->blocks;
	range->blocks -= job->blocks;
	job->ranges.count -= !range->blocks;
	job->kick = true;
}

/* The change that gives another replica the state that the operation's first block has here. */
static uint8_t kind_of_first(const struct sds_op *op)
{
	/* The interrupted change may have been a prune, which must flush before it discards. */
	static const uint8_t kinds[] = {[ASH_BLK_INHERIT] = SDS_STORE_PRUNE,
					[ASH_BLK_DATA] = SDS_STORE_WRITE,
					[ASH_BLK_ZERO] = SDS_STORE_ZERO,
					[ASH_BLK_BAD] = SDS_STORE_BAD};
	struct sds_chunk_info info;

	if (op->state[0] == ASH_BLK_ZERO &&
	    sds_store_lookup(op->dev->store, op_layer(op), op->chunk, &info) &&
	    (info.no_extent || info.small))
		return SDS_STORE_MASK;
	return kinds[op->state[0]];
}

/* Sends the leading blocks that have the same state. */
static void range_read(struct sds_op *op, int status)
{
	struct sds_reconcile *job = op->owner.context;
	struct sds_chunk_info info;

	/*
	 * Damaged blocks must not win, and a secondary that may differ cannot repair them. A bad
	 * mark may: no replica had that block's contents.
	 */
	if ((status && status != -ENODATA) || op->sop.unknown) {
		pg_leave(op->pg);
		runner_end(op, -EBADMSG);
		return;
	}
	if (sds_store_lookup(op->dev->store, op_layer(op), op->chunk, &info) && info.small)
		op->h.flags |= ASH_F_NO_EXTENT;
	job->blocks = 1;
	while (job->blocks < op->blocks && op->state[job->blocks] == op->state[0])
		job->blocks++;
	op->change.step[0] = (struct sds_step){.kind = kind_of_first(op),
					       .others_only = true,
					       .first = op->first,
					       .blocks = job->blocks,
					       .data = op->buf->base,
					       .crc = op->crcs};
	op->change.steps = 1;
	runner_change_all(op, NULL);
}

/* A stub is sent whole, whichever of its blocks the interrupted change was about. */
static void rewrite_stub(struct sds_op *op)
{
	struct sds_reconcile *job = op->owner.context;

	job->blocks = job->ranges.entry[job->ranges.count - 1].blocks;
	op->change.step[0] =
		(struct sds_step){.kind = op_load_stub(op) ? SDS_STORE_STUB : SDS_STORE_PRUNE,
				  .others_only = true,
				  .blocks = ASH_CHUNK_BLOCKS};
	op->change.steps = 1;
	runner_change_all(op, NULL);
}

static void rewrite_begin(struct sds_op *op)
{
	/* The change in flight may have been a merge's: durable, and entitled to reserved space. */
	op->h.flags = ASH_F_MERGE | ASH_F_FUA;
	if (sds_is_twin(op->h.node))
		rewrite_stub(op);
	else
		op_store(op, SDS_STORE_READ, op->first, op->blocks, op->buf->base, op->crcs,
			 runner_then(op, range_read));
}

static const struct sds_step_type rewrite_step = {.kind = STEP_RECONCILE,
						  .to_begin = PG_TO_RECONCILE,
						  .to_continue = PG_TO_RECONCILE,
						  .replicates = true,
						  .begin = rewrite_begin,
						  .done = rewritten};

/* Without an operation or a buffer, the next tick tries again. */
static void rewrite(struct sds_reconcile *job, const struct sds_change *range)
{
	uint16_t blocks = range->blocks < SYNC_STEP_BLOCKS ? range->blocks : SYNC_STEP_BLOCKS;
	const struct sds_step_order order = {.context = job,
					     .handle = &job->op,
					     .dev = job->pg->dev,
					     .node = range->node,
					     .chunk = range->chunk,
					     .first = sds_is_twin(range->node) ? 0 : range->first,
					     .blocks = sds_is_twin(range->node) ? ASH_CHUNK_BLOCKS
										: blocks,
					     .buffer_blocks = blocks,
					     .buffer_class = ASH_BUF_BUILD};

	runner_start(job->s, &rewrite_step, &order);
}

/* Return: a range is left. */
static bool rewrite_ranges(struct sds_reconcile *job)
{
	for (; job->ranges.count; job->ranges.count--) {
		const struct sds_change *range = &job->ranges.entry[job->ranges.count - 1];

		/* Our map is as new as the failover, so an unknown layer has been deleted. */
		if (pg_of(job->s, range->node, range->chunk) == job->pg) {
			rewrite(job, range);
			return true;
		}
	}
	return false;
}

/* ------------------------------------------------------------ jobs */

static void end(struct sds_reconcile *job)
{
	struct sds_pg *pg = job->pg;

	assert(pg->reconciling && !job->op);
	preq_cancel(&job->preq);
	change_log_clear(&job->ranges);
	job->pg = NULL;
	job->s->repair->reconciles.running--;
	pg->reconciling = false;
	if (pg->phase == PG_RECONCILING && ash_list_empty(&pg->reconcile_link))
		ash_list_push_front(&job->s->unreconciled, &pg->reconcile_link);
}

static void go_on(struct sds_reconcile *job)
{
	struct sds *s = job->s;
	struct sds_pg *pg = job->pg;

	job->kick = false;
	if (job->asked_ns || !pg_may(pg, PG_TO_RECONCILE))
		return;
	/* Without the feature this was a handover, and the peer may not know the request. */
	if ((ash_map_features(s->map) & ASH_GATE_REPLICAS) &&
	    (fetch_logs(job) || rewrite_ranges(job)))
		return;
	if (job->rewritten)
		sds_trace(s, ASH_LOG_INFO, "event=reconciled pool=%llu pg=%u gen=%llu blocks=%u",
			  (unsigned long long)pg->pool->id, pg->pg, (unsigned long long)job->gen,
			  job->rewritten);
	pg_reconciled(pg);
	end(job);
}

static void start_next(struct sds_reconcile *job)
{
	struct ash_list *l = ash_list_pop(&job->s->unreconciled);
	struct sds_pg *pg = ash_container_of(l, struct sds_pg, reconcile_link);

	if (pg->phase != PG_RECONCILING || pg->reconciling)
		return; /* end() queues it again */
	pg->reconciling = true;
	job->pg = pg;
	job->gen = pg->row.gen;
	job->replica = 0;
	job->asked_ns = 0;
	job->rewritten = 0;
	job->s->repair->reconciles.running++;
	go_on(job);
}

void reconcile_turn(struct sds *s)
{
	struct sds_reconciles *all = &s->repair->reconciles;

	if (!all->running && ash_list_empty(&s->unreconciled))
		return;
	for (struct sds_reconcile *job = all->job; job < all->job + RECONCILES_MAX; job++) {
		if (job->op)
			continue;
		if (job->pg && !is_current(job))
			end(job);
		else if (job->pg && job->kick)
			go_on(job);
		while (!job->pg && !ash_list_empty(&s->unreconciled))
			start_next(job);
	}
}

void reconcile_tick(struct sds *s, uint64_t now)
{
	struct sds_reconciles *all = &s->repair->reconciles;

	for (struct sds_reconcile *job = all->job; all->running && job < all->job + RECONCILES_MAX;
	     job++) {
		const struct ash_replica *r;

		job->kick = true;
		if (!job->pg || !is_current(job) || !preq_out(&job->preq) || !job->asked_ns ||
		    now < preq_idle_since(&job->preq, job->asked_ns) + dev_deadline_ns(s))
			continue;
		r = &job->pg->row.replica[job->replica];
		pg_accuse(s, r->sds, r->device, "no reply after a failover");
	}
}

void reconcile_init(struct sds *s)
{
	ash_list_init(&s->unreconciled);
	for (unsigned i = 0; i < RECONCILES_MAX; i++) {
		struct sds_reconcile *job = &s->repair->reconciles.job[i];

		job->s = s;
		preq_init(s, &job->preq, job);
		job->preq.prepare = prepare;
		job->preq.answered = answered;
	}
}

void reconcile_free_all(struct sds *s)
{
	for (unsigned i = 0; i < RECONCILES_MAX; i++) {
		ash_timer_cancel(s->port->timers, &s->repair->reconciles.job[i].preq.timer);
		change_log_clear(&s->repair->reconciles.job[i].ranges);
	}
}
