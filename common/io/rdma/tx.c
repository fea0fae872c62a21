// SPDX-License-Identifier: MIT
/*
 * The send queue: fragments, RDMA READs and WRITEs of keyed buffers, credit updates and probes.
 * Data in a registered slab is transferred in place; everything else passes through the staging
 * ring. Only the last request of a batch is signalled, and its completion covers the earlier ones.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/io/rdma/rdma_int.h"

#define BATCH_MAX 32u
/* Ends a batch early, so that the staging ring is refilled while the rest is on the wire. */
#define BATCHES_PER_RING 4u
#define BOUNCE_BYTES 32768u
/* Below this, a copy is cheaper than a scatter entry. */
#define GATHER_MIN_BYTES 2048u
#define CACHE_LINE_BYTES 64u

struct batch {
	struct qp *qp;
	unsigned count;
	struct ibv_send_wr wr[BATCH_MAX];
	struct ibv_sge sge[BATCH_MAX][ASH_RDMA_SGE_MAX];
};

/* A SEND under construction. */
struct send {
	struct ibv_send_wr *wr;
	struct ash_rdma_envelope env;
	uint8_t *staging;
	uint32_t staged, room;
	bool gathered; /* the last scatter entry is outside the staging ring */
};

/* Return: contiguous room at the tail of the ring, which work_end() consumes; NULL if it is full.
 */
static uint8_t *staging_reserve(struct qp_tx *tx, uint32_t bytes)
{
	uint64_t mask = tx->staging_bytes - 1, tail;

	if (tx->posted == tx->completed)
		tx->staging_head = tx->staging_tail = 0; /* reuse memory that is in the cache */
	tail = tx->staging_tail;
	if ((tail & mask) + bytes > tx->staging_bytes)
		tail = (tail + mask) & ~mask;
	if (tail + bytes - tx->staging_head > tx->staging_bytes)
		return NULL;
	tx->staging_tail = tail;
	return tx->staging + (tail & mask);
}

static struct ibv_send_wr *work_begin(struct batch *batch, enum ibv_wr_opcode opcode)
{
	struct ibv_send_wr *wr = &batch->wr[batch->count];
	union work_id id = batch->qp->user.work_id;

	id.index = (uint16_t)batch->qp->tx.posted;
	*wr = (struct ibv_send_wr){.wr_id = id.raw,
				   .next = wr + 1,
				   .sg_list = batch->sge[batch->count],
				   .opcode = opcode};
	return wr;
}

static struct work *work_end(struct batch *batch, uint32_t staged)
{
	struct qp_tx *tx = &batch->qp->tx;
	struct work *work = &tx->work[tx->posted % SEND_DEPTH];

	if (tx->posted++ == tx->completed)
		tx->progress_ns = qp_now(batch->qp);
	tx->probe_due = false; /* any acknowledgement serves */
	tx->staging_tail += roundup((uint64_t)staged, CACHE_LINE_BYTES);
	*work = (struct work){.staging_end = tx->staging_tail};
	batch->count++;
	return work;
}

static void add_sge(struct ibv_send_wr *wr, const struct ibv_mr *mr, const void *at, uint32_t bytes)
{
	wr->sg_list[wr->num_sge++] =
		(struct ibv_sge){.addr = (uintptr_t)at, .length = bytes, .lkey = mr->lkey};
}

/* Starts an RDMA READ or WRITE of @data, or of its first part through *ret_bounce.
 * Return: the request; NULL if the staging ring is full. */
static struct ibv_send_wr *transfer_begin(struct batch *batch, enum ibv_wr_opcode opcode,
					  const uint8_t *data, uint32_t bytes, uint8_t **ret_bounce)
{
	struct qp *qp = batch->qp;
	const struct ibv_mr *mr = adapter_region(qp->adapter, data, bytes);
	struct ibv_send_wr *wr;

	*ret_bounce = NULL;
	if (!mr) {
		mr = qp->mr;
		bytes = MIN(bytes, BOUNCE_BYTES);
		data = *ret_bounce = staging_reserve(&qp->tx, bytes);
		if (!data)
			return NULL;
	}
	wr = work_begin(batch, opcode);
	add_sge(wr, mr, data, bytes);
	return wr;
}

static struct pending *next_read(struct qp *qp)
{
	if (qp->paused || qp->ending)
		return NULL;
	for (uint32_t i = qp->rx.pending_head; i != qp->rx.pending_tail; i++)
		if (qp->rx.pending[i % PENDING_MAX].unposted_bytes)
			return &qp->rx.pending[i % PENDING_MAX];
	return NULL;
}

static bool add_read(struct batch *batch, struct pending *source)
{
	uint32_t at = source->msg->data_bytes - source->unposted_bytes, bytes;
	uint8_t *data = source->msg->data + at, *bounce;
	struct ibv_send_wr *wr;
	struct work *work;

	wr = transfer_begin(batch, IBV_WR_RDMA_READ, data, source->unposted_bytes, &bounce);
	if (!wr)
		return false;
	wr->wr.rdma.remote_addr = source->address + at;
	wr->wr.rdma.rkey = source->key;
	bytes = wr->sg_list->length;
	source->unposted_bytes -= bytes;
	work = work_end(batch, bounce ? bytes : 0);
	work->read = source;
	work->read_bytes = bytes;
	work->copy_to = data;
	work->copy_from = bounce;
	return true;
}

static bool add_write(struct batch *batch)
{
	struct qp_tx *tx = &batch->qp->tx;
	const uint8_t *data = tx->cur->data + tx->placed_bytes;
	uint32_t bytes = tx->cur->data_bytes - tx->placed_bytes;
	uint8_t *bounce;
	struct ibv_send_wr *wr = transfer_begin(batch, IBV_WR_RDMA_WRITE, data, bytes, &bounce);

	if (!wr)
		return false;
	wr->wr.rdma.remote_addr = tx->key.address + tx->placed_bytes;
	wr->wr.rdma.rkey = tx->key.key;
	bytes = wr->sg_list->length;
	if (bounce)
		memcpy(bounce, data, bytes);
	tx->placed_bytes += bytes;
	work_end(batch, bounce ? bytes : 0);
	return true;
}

static bool send_begin(struct batch *batch, struct send *send, uint32_t room)
{
	uint8_t *staging = staging_reserve(&batch->qp->tx, ASH_RDMA_ENVELOPE_BYTES + room);

	if (!staging)
		return false;
	*send = (struct send){.wr = work_begin(batch, IBV_WR_SEND),
			      .staging = staging,
			      .staged = ASH_RDMA_ENVELOPE_BYTES,
			      .room = room};
	add_sge(send->wr, batch->qp->mr, staging, ASH_RDMA_ENVELOPE_BYTES);
	return true;
}

static struct work *send_end(struct batch *batch, struct send *send)
{
	struct qp *qp = batch->qp;

	ash_rdma_flow_send(&qp->flow, &send->env, (void *)send->staging);
	if (ASH_RDMA_ENVELOPE_BYTES + send->env.length <= qp->tx.inline_bytes)
		send->wr->send_flags |= IBV_SEND_INLINE;
	return work_end(batch, send->staged);
}

static bool sge_left(const struct qp *qp, const struct send *send)
{
	return (uint32_t)send->wr->num_sge < qp->adapter->max_sge;
}

/* Appends what remains and fits of the part that starts at offset @start of the current message. */
static void append(struct qp *qp, struct send *send, uint32_t start, const void *part,
		   uint32_t part_bytes)
{
	uint32_t at = qp->tx.cur_bytes, bytes;
	const struct ibv_mr *mr = NULL;
	const uint8_t *from;

	if (!send->room || at >= start + part_bytes)
		return;
	from = (const uint8_t *)part + (at - start);
	bytes = MIN(start + part_bytes - at, send->room);
	if (bytes >= GATHER_MIN_BYTES && sge_left(qp, send))
		mr = adapter_region(qp->adapter, from, bytes);
	if (mr) {
		add_sge(send->wr, mr, from, bytes);
	} else {
		if (send->gathered)
			add_sge(send->wr, qp->mr, send->staging + send->staged, 0);
		memcpy(send->staging + send->staged, from, bytes);
		send->wr->sg_list[send->wr->num_sge - 1].length += bytes;
		send->staged += bytes;
	}
	send->gathered = mr;
	send->env.length += bytes;
	send->room -= bytes;
	qp->tx.cur_bytes += bytes;
}

static void set_current(struct qp *qp, struct ash_msg *m)
{
	struct qp_tx *tx = &qp->tx;

	tx->cur = m;
	tx->cur_bytes = tx->placed_bytes = 0;
	tx->keyed = m && (m->h.flags & ASH_F_REPLY) &&
		    key_table_take(&qp->keys, m->h.tag, m->h.op, &tx->key);
}

/* Return: true if the current message is now fully posted. */
static bool append_message(struct qp *qp, struct send *send)
{
	struct qp_tx *tx = &qp->tx;
	const struct ash_msg *m = tx->cur;
	uint32_t head = net_msg_head_bytes(m), list = m->crcs * 4;

	append(qp, send, 0, m->backend, head);
	append(qp, send, head, m->crc, list);
	if (tx->placed_bytes) {
		send->env.kind = ASH_RDMA_PLACED;
		send->env.address = tx->key.address;
		send->env.key = tx->key.key;
		send->env.keyed_bytes = tx->key.bytes;
	} else {
		append(qp, send, head + list, m->data, m->data_bytes);
	}
	if (tx->cur_bytes + tx->placed_bytes < net_msg_bytes(m))
		return false;
	if (tx->keyed && qp->adapter->can_invalidate &&
	    (qp->offer.features & qp->flow.peer.features & ASH_RDMA_INVALIDATE)) {
		send->wr->opcode = IBV_WR_SEND_WITH_INV;
		send->wr->invalidate_rkey = tx->key.key;
	}
	if (qp->tls)
		tx->clear_messages--;
	qp->c.queued_bytes -= net_msg_bytes(m);
	set_current(qp, m->next);
	return true;
}

static bool sends_tls(const struct qp *qp)
{
	return qp->tls && !qp->tx.clear_messages;
}

static bool can_pack(const struct qp *qp, const struct send *send)
{
	return (qp->flow.peer.features & ASH_RDMA_PACKED) && qp->tx.cur && !qp->tx.keyed &&
	       !sends_tls(qp) && send->room >= ASH_HDR_MAX_BYTES &&
	       (!send->gathered || sge_left(qp, send));
}

static bool add_fragment(struct batch *batch)
{
	struct qp *qp = batch->qp;
	uint32_t room = MIN(ash_rdma_flow_room(&qp->flow), FRAGMENT_BYTES), messages = 0;
	bool keyed = qp->tx.keyed;
	struct send send;

	if (!send_begin(batch, &send, room))
		return false;
	while (append_message(qp, &send)) {
		messages++;
		if (keyed || !can_pack(qp, &send))
			break;
	}
	send_end(batch, &send)->messages = messages;
	return true;
}

/* Encrypts straight into the staging ring. */
static bool add_tls_fragment(struct batch *batch)
{
	struct qp *qp = batch->qp;
	struct qp_tx *tx = &qp->tx;
	struct net_cursor cursor = {tx->cur, tx->cur_bytes};
	uint32_t messages = 0;
	struct send send;
	int n;

	if (!send_begin(batch, &send, MIN(ash_rdma_flow_room(&qp->flow), FRAGMENT_BYTES)))
		return false;
	n = net_tls_write(qp->tls, &cursor, send.staging + send.staged, send.room);
	if (n < 0) {
		qp_fail(qp, n, qp->tls->why);
		return false;
	}
	send.env.length = (uint32_t)n;
	send.staged += (uint32_t)n;
	send.wr->sg_list->length = send.staged;
	for (; tx->cur != cursor.msg; tx->cur = tx->cur->next, messages++)
		qp->c.queued_bytes -= net_msg_bytes(tx->cur);
	tx->cur_bytes = cursor.bytes;
	send_end(batch, &send)->messages = messages;
	return true;
}

static bool add_message_work(struct batch *batch)
{
	struct qp *qp = batch->qp;
	struct qp_tx *tx = &qp->tx;

	if (!qp->flow.credits) {
		if (!tx->blocked_ns)
			tx->blocked_ns = qp_now(qp);
		return false;
	}
	tx->blocked_ns = 0;
	if (sends_tls(qp))
		return qp_is_running(qp) && add_tls_fragment(batch);
	if (!tx->keyed || !tx->cur->crcs || tx->placed_bytes == tx->cur->data_bytes)
		return add_fragment(batch);
	if (tx->cur->data_bytes == tx->key.bytes)
		return add_write(batch);
	/* A relayed reply has the length that another SDS gave it. */
	qp_fail(qp, -EBADMSG, "reply length differs from the keyed buffer length");
	return false;
}

/* Return: false if nothing can be posted now. */
static bool add_work(struct batch *batch)
{
	struct qp *qp = batch->qp;
	struct qp_tx *tx = &qp->tx;
	struct pending *source = next_read(qp);
	struct send update;

	if (tx->posted - tx->completed == tx->depth)
		return false;
	if (source)
		return add_read(batch, source);
	if ((sends_tls(qp) ? net_tls_can_write(qp->tls, tx->cur) : tx->cur != NULL) &&
	    add_message_work(batch))
		return true;
	if (ash_rdma_flow_update_due(&qp->flow) && send_begin(batch, &update, 0)) {
		send_end(batch, &update);
		return true;
	}
	if (!tx->probe_due || tx->posted != tx->completed)
		return false;
	/* irdma sends the first entry of a scatter list even if num_sge is 0. */
	work_begin(batch, IBV_WR_RDMA_WRITE)->sg_list = NULL;
	work_end(batch, 0);
	return true;
}

int qp_tx_post(struct qp *qp)
{
	struct qp_tx *tx = &qp->tx;
	struct batch batch;

	batch.qp = qp;
	for (;;) {
		uint64_t limit =
			tx->staging_tail - tx->staging_head + tx->staging_bytes / BATCHES_PER_RING;

		batch.count = 0;
		while (batch.count < BATCH_MAX && tx->staging_tail - tx->staging_head < limit)
			if (!add_work(&batch))
				break;
		if (!batch.count)
			return 0;
		batch.wr[batch.count - 1].next = NULL;
		batch.wr[batch.count - 1].send_flags |= IBV_SEND_SIGNALED;
		if (verbs_post_send(qp->adapter, qp->id, batch.wr))
			return -EIO;
	}
}

void qp_tx_queue(struct qp *qp, struct ash_msg *msg)
{
	net_msg_encode(msg);
	msg->next = NULL;
	*qp->tx.end = msg;
	qp->tx.end = &msg->next;
	qp->c.queued_bytes += net_msg_bytes(msg);
	if (!qp->tx.cur)
		set_current(qp, msg);
	qp_mark_dirty(qp);
}

static void release_first(struct qp *qp)
{
	struct ash_msg *m = qp->tx.first;

	qp->tx.first = m->next;
	if (!m->next)
		qp->tx.end = &qp->tx.first;
	net_msg_sent(qp->c.net, m);
}

static void retire(struct qp *qp, const struct work *work)
{
	qp->tx.staging_head = work->staging_end;
	if (work->read) {
		if (work->copy_from)
			memcpy(work->copy_to, work->copy_from, work->read_bytes);
		work->read->missing_bytes -= work->read_bytes;
		qp_count_in(qp, work->read_bytes);
		qp_mark_ready(qp);
	}
	for (uint32_t i = 0; i < work->messages; i++) {
		assert(qp->tx.first);
		qp->rdma->r->stats.messages_out++;
		qp_count_out(qp, net_msg_bytes(qp->tx.first));
		release_first(qp);
	}
}

void qp_tx_complete(struct qp *qp, uint16_t index)
{
	struct qp_tx *tx = &qp->tx;
	uint64_t last = tx->completed + (uint16_t)(index - tx->completed);

	if (last >= tx->posted) {
		qp_fail(qp, -EIO, "adapter completed a work request that is not outstanding");
		return;
	}
	tx->probe_due = false;
	tx->progress_ns = qp_now(qp);
	while (tx->completed <= last)
		retire(qp, &tx->work[tx->completed++ % SEND_DEPTH]);
	qp_mark_dirty(qp);
}

void qp_tx_drop(struct qp *qp)
{
	while (qp->tx.first)
		release_first(qp);
	qp->tx.cur = NULL;
	qp->c.queued_bytes = 0;
}
