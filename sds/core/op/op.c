// SPDX-License-Identifier: MIT
/*
 * Operations: buffers, range lock, begin, answer, end. An operation holds buffers before its
 * lock, its lock before it begins. Once begun it keeps the lock until its device I/O has ended,
 * whatever becomes of client, generation or role.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/gate.h"
#include "sds/core/op/admit.h"
#include "sds/core/op/flush_scope.h"
#include "sds/core/op/op.h"
#include "sds/core/op/plea.h"
#include "sds/core/op/throttle.h"
#include "sds/core/op/trailing.h"
#include "sds/core/op/waiting.h"
#include "sds/core/pg/current.h"

static void on_granted(struct sds_range *range);
static void begin(struct sds_op *op);

/* ------------------------------------------------------------ buffers */

bool op_buffer(struct sds_op *op, struct ash_buf **ret_buf, size_t bytes,
	       void (*again)(struct sds_op *op))
{
	struct sds *s = op->s;
	enum ash_buf_class cls = op->of_peer ? ASH_BUF_PEER : ASH_BUF_CLIENT;

	/* A change that waits for it holds its data: many of those could have all that clients may
	 * take, and none would get on. */
	if (ret_buf == &op->rmw && !op->of_peer)
		cls = ASH_BUF_BUILD;
	*ret_buf = ash_buf_get(s->port->bufs, bytes, cls);
	if (*ret_buf)
		return true;
	assert(ash_list_empty(&op->link));
	op->stage = OP_BUFFER;
	op->begin = again;
	ash_list_push_back(&s->buf_wait, &op->link);
	ash_bufs_wait(s->port->bufs, &s->buf_waiter);
	return false;
}

static void buffers_again(struct sds *s)
{
	struct ash_list waiting, *l;

	if (!s->buf_freed)
		return;
	s->buf_freed = false;
	/* Each once: one that still lacks its buffer goes to the end. */
	ash_list_init(&waiting);
	while ((l = ash_list_pop(&s->buf_wait)))
		ash_list_push_back(&waiting, l);
	while ((l = ash_list_pop(&waiting))) {
		struct sds_op *op = ash_container_of(l, struct sds_op, link);

		assert(op->stage == OP_BUFFER);
		op->stage = OP_NEW;
		if (op->ses && !op->ses->conn)
			op_finish(op, ASH_ST_RETRY);
		else
			op->begin(op);
	}
}

/* ------------------------------------------------------------ lock and begin */

void op_lock(struct sds_op *op, bool shared)
{
	assert(!op->local_busy);
	op->range.node = op->lock_key ? op->lock_key : chain_lock_key(op->s, op->h.node);
	op->range.chunk = op->chunk;
	op->range.first = op->first;
	op->range.end = (uint16_t)(op->first + op->blocks);
	op->range.shared = shared;
	op->range.granted = on_granted;
	op->range.owner = op;
	op->stage = OP_LOCK;
	if (!ASH_RULE(RANGE_LOCK) ||
	    (!ASH_RULE(READ_WAITS) && op->h.op == ASH_OP_READ && !op->exclusive) ||
	    sds_range_lock(&op->s->locks, &op->range))
		begin(op);
	else
		op->fenced = op->has_turn = false; /* much can happen until then */
}

static void on_granted(struct sds_range *range)
{
	assert(((const struct sds_op *)range->owner)->stage == OP_LOCK);
	begin(range->owner);
}

#define PARKED_OPS (CLIENT_OPS / 4)
#define PARKED_OPS_PER_SENDER 32u
#define PARKED_BYTES (4u << 20)

/*
 * A PG can stay unavailable for long, and a connection carries many volumes. Parked requests must
 * not use up the operations or buffers whose lack would pause it.
 */
static bool may_park(const struct sds_op *op)
{
	uint32_t all = 0, own = 0, bytes = 0;

	for (unsigned i = 0; i < op->s->clients_made; i++) {
		const struct sds_op *other = op->s->client_ops[i];

		if (other == op || other->stage != OP_PARKED || other->set_aside)
			continue;
		all++;
		own += other->sender == op->sender;
		if (other->req && other->req->buf)
			bytes += other->req->buf->bytes;
		if (other->buf) /* a read's */
			bytes += other->buf->bytes;
	}
	return all < PARKED_OPS && own < PARKED_OPS_PER_SENDER && bytes < PARKED_BYTES;
}

void op_park(struct sds_op *op, struct sds_pg *pg)
{
	sds_range_unlock(&op->s->locks, &op->range);
	assert(ash_list_empty(&op->link) && ash_list_empty(&op->begun));
	admit_withdraw(op);
	op->has_turn = false;
	op->stage = OP_PARKED;
	ash_list_push_back(&pg->parked, &op->link);
}

static void park(struct sds_op *op)
{
	if ((op->set_aside && !op->stalled) || may_park(op))
		op_park(op, op->pg);
	else
		op_finish(op, ASH_ST_RETRY);
}

static void begin(struct sds_op *op)
{
	uint16_t status = 0;

	if (!op->ses) { /* a step of a background job: the runner checks it */
		op->stage = OP_BEGUN;
		op->seq = ++op->s->seq;
		op->begin(op);
		return;
	}
	/* A client that is gone sends again by a newer path, if it still wants. */
	if (!op->ses->conn || op->ses->closing) {
		op_finish(op, ASH_ST_RETRY);
		return;
	}
	if (!op->fenced && (ASH_RULE(FENCE_BEGIN) || !op->pg))
		status = op->of_peer ? fence_repl(op) : fence_client(op);
	op->fenced = false;
	if (!status && !op->range.node) /* the layer was unknown, so this is not its lock */
		status = ASH_ST_BEHIND;
	if (op->s->stopping)
		status = ASH_ST_RETRY;
	if (status == FENCE_PARK)
		park(op);
	else if (status || !op->dev)
		op_finish(op, status ? status : ASH_ST_RETRY);
	else {
		op->stage = OP_BEGUN;
		op->seq = ++op->s->seq;
		op->begun_ns = op->s->port->turn_ns;
		op->begin(op);
	}
}

void op_mark_begun(struct sds_op *op)
{
	assert(op->stage == OP_BEGUN && ash_list_empty(&op->begun));
	assert(ash_list_empty(&op->pg->inflight) ||
	       ash_container_of(op->pg->inflight.prev, struct sds_op, begun)->seq < op->seq);
	op->change.first_number = op->pg->change_number + 1;
	ash_list_push_back(&op->pg->inflight, &op->begun);
}

bool op_changing(const struct sds_pg *pg, uint64_t seq)
{
	return !ash_list_empty(&pg->inflight) &&
	       ash_list_first(&pg->inflight, struct sds_op, begun)->seq <= seq;
}

bool op_barrier(const struct sds_pg *pg, uint64_t seq)
{
	if (op_changing(pg, seq))
		return true;
	/* What an earlier primary had asked of us may still wait in the store. */
	for (unsigned i = 0; i < pg->s->peers_made; i++) {
		const struct sds_op *op = pg->s->peer_ops[i];

		if (op->local_busy && op->ses && op->pg == pg && op->seq <= seq)
			return true;
	}
	return false;
}

static bool uses_node(const struct sds_op *op, uint64_t node)
{
	return sds_twin_layer(op->h.node) == node || sds_twin_layer(op->layer) == node ||
	       op->target == node;
}

static bool is_in_flight(const struct sds_op *op)
{
	return op->stage >= OP_BEGUN && op->stage != OP_DONE && op->seq;
}

static bool node_busy(struct sds_op *const *ops, unsigned n, uint64_t node, uint64_t seq)
{
	for (unsigned i = 0; i < n; i++)
		if (is_in_flight(ops[i]) && uses_node(ops[i], node) && ops[i]->seq <= seq)
			return true;
	return false;
}

bool op_node_busy(const struct sds *s, uint64_t node, uint64_t seq)
{
	return node_busy(s->client_ops, s->clients_made, node, seq) ||
	       node_busy(s->peer_ops, s->peers_made, node, seq);
}

static void add_nodes(struct ash_htab *set, struct sds_op *const *ops, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		const uint64_t used[] = {sds_twin_layer(ops[i]->h.node),
					 sds_twin_layer(ops[i]->layer), ops[i]->target};

		for (unsigned k = 0; k < 3 && is_in_flight(ops[i]); k++)
			if (used[k] && ash_htab_put(set, used[k], ops[i]))
				abort();
	}
}

struct ash_htab op_busy_nodes(const struct sds *s)
{
	struct ash_htab set = {0};

	add_nodes(&set, s->client_ops, s->clients_made);
	add_nodes(&set, s->peer_ops, s->peers_made);
	return set;
}

static bool vtree_busy(struct sds_op *const *ops, unsigned n, uint64_t vtree, uint64_t seq)
{
	for (unsigned i = 0; i < n; i++)
		if ((ops[i]->stage == OP_BEGUN || ops[i]->stage == OP_SPACE) && ops[i]->seq &&
		    ops[i]->seq <= seq && ops[i]->range.node == vtree && !ops[i]->range.shared)
			return true;
	return false;
}

bool op_vtree_busy(const struct sds *s, uint64_t vtree, uint64_t seq)
{
	return vtree_busy(s->client_ops, s->clients_made, vtree, seq) ||
	       vtree_busy(s->peer_ops, s->peers_made, vtree, seq);
}

static bool store_busy(struct sds_op *const *ops, unsigned n, const struct sds_pg *pg,
		       const struct sds_dev *dev)
{
	for (unsigned i = 0; i < n; i++) {
		const struct sds_op *op = ops[i];

		if (op->local_busy && op->pg == pg && op->dev == dev)
			return true;
		/* Its turn may have come just now: what it is for is looked up when it begins. */
		if (op->stage == OP_LOCK && pg_of(pg->s, op->h.node, op->chunk) == pg)
			return true;
	}
	return false;
}

bool op_store_busy(const struct sds_pg *pg, const struct sds_dev *dev)
{
	return store_busy(pg->s->client_ops, pg->s->clients_made, pg, dev) ||
	       store_busy(pg->s->peer_ops, pg->s->peers_made, pg, dev);
}

static bool is_left_in(const struct sds_op *op, const struct sds_pg *pg)
{
	return op->left == pg->dev && op->pg == pg;
}

bool op_left_in(const struct sds_pg *pg)
{
	const struct sds *s = pg->s;

	for (unsigned i = 0; i < s->clients_made; i++)
		if (is_left_in(s->client_ops[i], pg))
			return true;
	for (unsigned i = 0; i < s->peers_made; i++)
		if (is_left_in(s->peer_ops[i], pg))
			return true;
	ash_list_each(l, &s->left_ops)
		if (is_left_in(ash_container_of(l, struct sds_op, link), pg))
			return true;
	return false;
}

void op_session_gone(struct sds_session *ses)
{
	struct sds *s = ses->s;

	for (unsigned i = 0; i < s->clients_made; i++) {
		struct sds_op *op = s->client_ops[i];

		if (op->ses != ses ||
		    (op->stage != OP_PARKED && op->stage != OP_LOCK && op->stage != OP_QUEUED))
			continue; /* has begun: it goes on to its end */
		ash_list_remove(&op->link);
		op_finish(op, ASH_ST_RETRY);
	}
}

/* ------------------------------------------------------------ the local device */

static inline void local_end(struct sds_op *op, int status)
{
	struct sds_dev *dev = op->dev;

	assert(op->local_busy);
	op->local_busy = false;
	assert(!sds_ticket_waits(&op->ticket));
	if (op->ticket.state == SDS_TICKET_IN_FLIGHT)
		admit_io_end(op);
	else if (op->ticket.state == SDS_TICKET_JOURNALLING)
		sds_queue_journal_end(&op->ticket);
	sds_pace_done(&dev->pace, &op->pace, op->s->port->turn_ns);
	op->stored(op, status);
	sds_throttle_run(dev);
	dev_op_ended(dev);
}

static void local_done(struct sds_op *op, int status)
{
	if (op->left)
		op_memory_back(op); /* what became of it does not matter any more */
	else
		local_end(op, status);
}

static void store_done(struct sds_store_op *sop, int status)
{
	struct sds_op *op = sop->owner;

	sds_iostat_stored(op, status);
	flush_scope_note_local(op);
	/* That tells about the disk, even if it was left behind. */
	if (status == -EIO && sop->kind != SDS_STORE_READ && sop->kind != SDS_STORE_FLUSH && op->pg)
		pg_distrust(op->pg, op->left ? op->left : op->dev);
	local_done(op, status);
}

static void evidence_done(struct sds_store_op *sop, int status)
{
	local_done(sop->owner, status);
}

static void stamp_done(void *arg, int status)
{
	local_done(arg, status);
}

/* Nothing begins there any more: in the group, or at all in this opening of the device. */
static bool goes_on_without(const struct sds_op *op, const struct sds_dev *dev)
{
	const struct sds_pg *pg = op->pg;

	if (dev->state != DEV_OPEN || dev->s->stopping || !pg || pg->pool->gone)
		return true;
	return pg->dev != dev && pg->built != dev && !dev_counts_in(dev, &pg->row);
}

/*
 * Should the device be given a part in the group again, then not before all of this is back
 * (dev_answers()). So nobody needs to wait for it, and a copy on another disk of ours can have the
 * range.
 */
static unsigned leave_behind(struct sds_dev *dev, struct sds_op *const *ops, unsigned n)
{
	unsigned left = 0;

	for (unsigned i = 0; i < n; i++) {
		struct sds_op *op = ops[i];

		if (!op->local_busy || op->dev != dev || !goes_on_without(op, dev))
			continue;
		op->left = dev;
		dev->left++;
		left++;
		local_end(op, -ENODEV);
	}
	return left;
}

void op_leave_behind(struct sds_dev *dev)
{
	struct sds *s = dev->s;
	unsigned left;

	sds_throttle_release(dev, true); /* only the store gives memory back */
	sds_queue_release_begun(&dev->queue);
	left = leave_behind(dev, s->client_ops, s->clients_made) +
	       leave_behind(dev, s->peer_ops, s->peers_made);
	if (left)
		sds_trace(s, ASH_LOG_WARN, "event=left_behind device=%llu path=%s operations=%u",
			  (unsigned long long)dev->id, dev->path, left);
}

bool op_is_of_application(const struct sds_op *op)
{
	if (!op->ses)
		return op->run.type && op->run.type->for_client;
	if (!op->of_peer)
		return true;
	if (op->h.op == ASH_OP_HASH || op->h.op == ASH_OP_XFER) /* of an equalizer */
		return !(op->h.flags & ASH_F_BUILD) && op->pg && returned_here(op->pg);
	return !(op->h.flags & ASH_F_MERGE) &&
	       (op->h.op == ASH_OP_REPL_WRITE || op->h.op == ASH_OP_REPL_DISCARD ||
		op->h.op == ASH_OP_REPL_ZEROES);
}

/* The disk need not look up the pages of buffers that the shell has registered. */
static int32_t registered(const struct sds_op *op, const uint8_t *data)
{
	const struct ash_buf *in[] = {op->buf, op->req ? op->req->buf : NULL, op->rmw};

	for (unsigned i = 0; data && i < sizeof(in) / sizeof(in[0]); i++)
		if (in[i] && data >= in[i]->base && data < in[i]->base + in[i]->bytes)
			return in[i]->index;
	return -1;
}

bool op_defers_stamp(const struct sds_op *op)
{
	return op->change.running && !op->of_peer && pg_defers_stamps(op->pg);
}

static bool has_all_in_sync(const struct ash_row *row)
{
	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].state != ASH_REPLICA_IN_SYNC)
			return false;
	return row->replicas > 1;
}

static uint8_t redo_kind(unsigned kind, bool of_client)
{
	if (of_client && kind == SDS_STORE_WRITE)
		return SDS_REDO_WRITE;
	if (of_client && (kind == SDS_STORE_DISCARD || kind == SDS_STORE_MASK))
		return SDS_REDO_CLEAR;
	return of_client && kind == SDS_STORE_ZERO ? SDS_REDO_ZERO : SDS_REDO_OTHER;
}

uint16_t op_change_origin(const struct sds_op *op)
{
	if (!op->ses)
		return 0;
	return ASH_CHANGE_OF_CLIENT | (op->change.in_cells ? ASH_CHANGE_IN_CELLS : 0);
}

void op_name_change(struct sds_op *op, uint64_t gen, uint32_t number, uint16_t origin)
{
	bool of_client = origin & ASH_CHANGE_OF_CLIENT;

	if (of_client && op->sop.kind == SDS_STORE_WRITE)
		op->sop.primary_form =
			origin & ASH_CHANGE_IN_CELLS ? SDS_FORM_SMALL : SDS_FORM_EXTENT;
	op->sop.change = (struct sds_change_id){.gen = gen,
						.group = pg_change_group(op->pg),
						.number = number,
						.kind = redo_kind(op->sop.kind, of_client)};
}

void op_store_prepare(struct sds_op *op, unsigned kind, uint16_t first, uint16_t blocks,
		      uint8_t *data, uint32_t *crc)
{
	const struct ash_row *row = op->pg ? &op->pg->row : NULL;
	bool stamps = row && (kind != SDS_STORE_READ || (!op->of_peer && pg_is_last_replica(row)));

	assert(!op->local_busy && !op->left && op->dev && op->dev->store);
	/* The store clears its own part, which is most of it. */
	memset(&op->sop, 0, offsetof(struct sds_store_op, priv));
	op->sop.kind = (uint8_t)kind;
	op->sop.fua = (op->h.flags & ASH_F_FUA) && kind != SDS_STORE_READ;
	op->sop.uncached = op->uncached && kind == SDS_STORE_READ && ASH_RULE(SCRUB_MEDIUM);
	op->sop.regions =
		kind != SDS_STORE_READ && (ash_map_features(op->s->map) & ASH_GATE_DIRTY_REGIONS);
	op->sop.form = overlay_form(op);
	op->sop.node = op_layer(op);
	op->sop.chunk = op->chunk;
	op->sop.first_block = first;
	op->sop.blocks = blocks;
	op->sop.gen = row ? row->gen : 0;
	op->sop.shrunk_at = stamps ? row->shrunk_at : 0;
	op->sop.defers_stamp = stamps && op_defers_stamp(op);
	op->sop.none_absent = op->sop.shrunk_at && has_all_in_sync(row);
	op->sop.data = data;
	op->sop.crc = crc;
	op->sop.state = kind == SDS_STORE_READ ? op->state : NULL;
	op->sop.sources = op->gathers ? op->sources : NULL;
	op->sop.stub = &op->sealed.stub;
	op->sop.buf_index = registered(op, data);
	op->sop.done = store_done;
	op->sop.owner = op;
	op->gathers = false;
	/* Also changes of applications, on a copy that is being built. */
	op->sop.all = op->all || (op->of_peer && (op->h.flags & (ASH_F_BUILD | ASH_F_MERGE)));
	/* A refused strip would leave data in regions that the resync has already compared. */
	op->sop.building = op->of_peer && (op->h.flags & ASH_F_BUILD);
	if (op->sop.building && kind == SDS_STORE_WRITE)
		op->sop.limit = (uint8_t)space_class_of_build(op);
	if (op->of_peer && op_is_transfer(op)) {
		op->sop.rebuild = op->sop.stamp_exact = true;
		op->sop.gen = op->h.mark;
	}
}

void op_store_submit(struct sds_op *op, void (*stored)(struct sds_op *op, int status))
{
	if (op_is_of_application(op)) {
		sds_pace_app(&op->dev->pace, op->s->port->turn_ns,
			     (uint64_t)op->sop.blocks * ASH_BLOCK_BYTES);
		sds_pace_track(&op->dev->pace, &op->pace, op->s->port->turn_ns - op->queued_ns);
	}
	op->stored = stored;
	op->local_busy = true;
	op->dev->ops++;
	op->submitted_ns = op->s->port->turn_ns;
	sds_throttle_submit(op);
}

void op_store(struct sds_op *op, unsigned kind, uint16_t first, uint16_t blocks, uint8_t *data,
	      uint32_t *crc, void (*stored)(struct sds_op *op, int status))
{
	op_store_prepare(op, kind, first, blocks, data, crc);
	op_store_submit(op, stored);
}

void op_stamp(struct sds_op *op, uint64_t gen, void (*stored)(struct sds_op *op, int status))
{
	assert(!op->local_busy && !op->left);
	op->stored = stored;
	op->local_busy = true;
	op->dev->ops++;
	sds_store_stamp(op->dev->store, &op->stamp, 1, gen, stamp_done, op);
}

void op_await_evidence(struct sds_op *op, void (*stored)(struct sds_op *op, int status))
{
	assert(!op->local_busy && !op->left);
	op->sop = (struct sds_store_op){.kind = SDS_STORE_EVIDENCE,
					.node = op_layer(op),
					.chunk = op->chunk,
					.gen = op->pg->row.gen,
					.shrunk_at = op->pg->row.shrunk_at,
					.done = evidence_done,
					.owner = op};
	op->stored = stored;
	op->local_busy = true;
	op->dev->ops++;
	if (op->ticket.flow && op->ticket.flow->queue == &op->dev->queue)
		sds_queue_journal_start(&op->ticket, op->s->port->turn_ns);
	sds_store_submit(op->dev->store, &op->sop);
}

/* ------------------------------------------------------------ answers */

static void reply_sent(struct ash_msg *msg)
{
	struct sds_op *op = msg->owner;

	assert(op->reply_out);
	op->reply_out = false;
	op_maybe_free(op);
}

static bool reply_begin(struct sds_op *op, uint16_t status)
{
	struct sds *s = op->s;

	if (op->replied || !op->ses || !op->ses->conn || op->ses->closing)
		return false;
	op->replied = true;
	sds_iostat_reply(op, status);
	op->reply = (struct ash_msg){.h = {.op = op->h.op,
					   .flags = ASH_F_REPLY,
					   .path = op->h.path,
					   .status = status,
					   .tag = op->h.tag,
					   .gen = op->pg ? op->pg->row.gen : op->h.gen,
					   .node = op->h.node,
					   .offset = op->h.offset,
					   .place_version = sds_place_version(s)},
				     .sent = reply_sent,
				     .owner = op};
	if (op->h.op == ASH_OP_FLUSH && status == ASH_ST_OK)
		op->reply.h.place_version = flush_reply_version(op);
	sds_throttle_reply(op);
	if (s->pleas)
		plea_pass_on(op);
	op->reply_out = true;
	return true;
}

static bool has_fixed_layout(const struct sds_op *op)
{
	const struct ash_map_mapping *m =
		op->of_peer ? NULL : ash_map_mapping(op->s->map, op->h.node, op->sender->id);

	return m && m->fixed_layout;
}

/* STALE carries the row, if we have one that the sender can use. */
static void attach_row(struct sds_op *op)
{
	struct sds *s = op->s;
	const struct ash_map_pool *pool;

	if (!op->pg || op->pg->pool->gone || !pg_is_placed(op->pg))
		return;
	pool = ash_map_pool(s->map, op->pg->pool->id);
	if (!pool || op->pg->pg >= pool->pg_count)
		return;
	ash_map_encode_row(s->map, pool, op->pg->pg, &op->row);
	/* An older client would reject the layout number, and no layout change affects it. */
	if (pool->layout && has_fixed_layout(op))
		op->row.pg = ash_put32(op->pg->pg);
	for (unsigned i = 0; i < op->row.replicas && !op->of_peer; i++)
		op->row.replica[i].returned = ASH_RETURN_NONE; /* older clients reject the field */
	op->reply.data = (uint8_t *)&op->row;
	op->reply.data_bytes = op->reply.h.length = sizeof(op->row);
}

void op_reply(struct sds_op *op, uint16_t status)
{
	if (!reply_begin(op, status))
		return;
	if (status == ASH_ST_STALE)
		attach_row(op);
	if (status == ASH_ST_READ_ONLY) /* see ash_read_only_is_stale() */
		op->reply.h.mark = ash_map_version(op->s->map);
	if (op->h.op == ASH_OP_READ_COPY && status == ASH_ST_MEDIUM)
		op->reply.h.mark = op->read.evidence;
	if (op->h.op == ASH_OP_SYNC_END && status == ASH_ST_OK && op->dev->store)
		op->reply.h.mark = sds_store_label(op->dev->store)->durable_seq;
	if (op->of_peer && status == ASH_ST_OK && (op->h.flags & ASH_F_LEASE)) {
		/* The end is booked before the other can count. */
		lease_by_ack(op->s, op->ses->sender);
		op->reply.h.flags |= ASH_F_LEASE;
	}
	ash_conn_send(op->ses->conn, &op->reply);
}

void op_reply_as(struct sds_op *op, const struct ash_msg *answer)
{
	if (!reply_begin(op, answer->h.status))
		return;
	op->reply.h.gen = answer->h.gen;
	op->reply.h.offset = answer->h.offset;
	op->reply.h.length = answer->h.length;
	op->reply.h.place_version = answer->h.place_version;
	op->reply.h.mark = answer->h.mark;
	op->reply.data = answer->data;
	op->reply.data_bytes = answer->data_bytes;
	op->reply.crc = answer->crc;
	op->reply.crcs = answer->crcs;
	ash_conn_send(op->ses->conn, &op->reply);
}

void op_reply_data(struct sds_op *op, uint8_t *data, uint32_t bytes, uint32_t *crc, uint32_t crcs)
{
	if (!reply_begin(op, ASH_ST_OK))
		return;
	op->reply.data = data;
	op->reply.data_bytes = op->reply.h.length = bytes;
	op->reply.crc = crc;
	op->reply.crcs = crcs;
	if ((op->h.op == ASH_OP_HASH || op->h.op == ASH_OP_READ_COPY) && op->sop.unknown)
		op->reply.h.flags |= ASH_F_UNVERIFIED;
	if (op_is_witness_read(op) && memchr(op->state, ASH_BLK_INHERIT, op->blocks))
		op->reply.h.flags |= ASH_F_NO_EXTENT;
	if (op_is_witness_read(op) && !sds_is_twin(op->h.node) &&
	    current_is_dirty(op->dev->store,
			     (struct sds_block_run){op->h.node, op->chunk, op->first, op->blocks}))
		op->reply.h.flags |= COPY_F_DIRTY;
	if (op->h.op == ASH_OP_LAYERS && op->listing.more)
		op->reply.h.flags |= ASH_F_MORE;
	if (op->h.op == ASH_OP_READ && (op->h.flags & ASH_F_REPLICA))
		replica_permit(op);
	ASH_ASSERT_SLOW(!(op->reply.h.flags & ASH_F_REPLICA) || !replica_is_of_target(op));
	ash_conn_send(op->ses->conn, &op->reply);
}

/* ------------------------------------------------------------ the end */

static bool slots_out(const struct sds_op *op)
{
	for (unsigned i = 0; i < op->change.slots; i++)
		if (preq_out(&op->change.slot[i].preq))
			return true;
	return preq_out(&op->copy) || (op->owner.request && preq_out(op->owner.request));
}

void op_maybe_free(struct sds_op *op)
{
	if (op->stage != OP_DONE || op->reply_out || op->local_busy || slots_out(op))
		return;
	op_put(op);
}

void op_end(struct sds_op *op)
{
	assert(op->stage != OP_FREE && op->stage != OP_DONE && !op->local_busy);
	if (op->change.reserved && op->dev && op->dev->store)
		sds_store_unreserve(op->dev->store, sds_twin_layer(op_layer(op)), op->chunk);
	op->change.reserved = false;
	admit_withdraw(op);
	if (op->hint_layer)
		op_hint_holders(op);
	for (unsigned i = 0; i < op->change.slots; i++) {
		preq_cancel(&op->change.slot[i].preq);
		op->change.slot[i].state = SLOT_FREE;
		trailing_end(&op->change.slot[i]);
	}
	preq_cancel(&op->copy);
	ash_list_remove(&op->begun);
	if (op->pg && op->pg->sync)
		op->s->sync_events->op_ended(op->pg); /* a barrier may be over */
	sds_range_unlock(&op->s->locks, &op->range);
	op->stage = OP_DONE;
	op_maybe_free(op);
}

void op_finish(struct sds_op *op, uint16_t status)
{
	if (status && op->first_ns)
		waiting_keep_place(op);
	op->outcome = status;
	op_reply(op, status);
	op_end(op);
}

/* ------------------------------------------------------------ turn */

void op_turn(struct sds *s)
{
	buffers_again(s);
	admit_turn(s);
	if (s->lease_moved) {
		s->lease_moved = false;
		op_lease_again(s);
	}
}
