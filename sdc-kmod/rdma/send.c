// SPDX-License-Identifier: GPL-2.0-only
/* Outgoing messages: packed into fragments and posted with one doorbell per batch. */
#include "rdma_int.h"

/* Completions per round of the send ring, so that a full ring always has one coming. */
#define SIGNALS_PER_RING 2

void asr_send_queue(struct asr_link *link, struct ib_send_wr *wr)
{
	struct asr_sender *tx = &link->tx;

	if (tx->first)
		tx->last->next = wr;
	else
		tx->first = wr;
	tx->last = wr;
}

static struct asr_buffer *current_buffer(const struct asr_sender *tx)
{
	return &tx->ring[tx->sealed & (tx->size - 1)];
}

/* Takes the next buffer back from the adapter. Return: false if the ring is full. */
static bool claim_buffer(struct asr_link *link)
{
	struct asr_sender *tx = &link->tx;
	struct ib_sge *sge = &current_buffer(tx)->sge;

	if (tx->sealed - tx->completed == tx->size)
		return false;
	ib_dma_sync_single_for_cpu(link->device, sge->addr, sge->length, DMA_TO_DEVICE);
	return true;
}

static bool fragment_open(struct asr_link *link)
{
	return link->flow.credits && claim_buffer(link);
}

static u32 fragment_room(const struct asr_link *link)
{
	return min_t(u32, ash_rdma_flow_room(&link->flow),
		     ASR_BUFFER_BYTES - ASH_RDMA_ENVELOPE_BYTES) -
	       link->tx.open.length;
}

/* Extends the open fragment. Return: the start of the new @bytes. */
static void *fragment_put(struct asr_sender *tx, u32 bytes)
{
	u8 *end = current_buffer(tx)->data + ASH_RDMA_ENVELOPE_BYTES + tx->open.length;

	tx->open.length += bytes;
	return end;
}

/* Queues the open fragment. An empty one is a credit update. */
static void fragment_seal(struct asr_link *link)
{
	struct asr_sender *tx = &link->tx;
	struct asr_buffer *buffer = current_buffer(tx);

	ash_rdma_flow_send(&link->flow, &tx->open, (struct ash_wire_rdma_envelope *)buffer->data);
	buffer->sge.length = ASH_RDMA_ENVELOPE_BYTES + tx->open.length;
	ib_dma_sync_single_for_device(link->device, buffer->sge.addr, buffer->sge.length,
				      DMA_TO_DEVICE);
	buffer->send = (struct ib_send_wr){
		.wr_id = asr_work_id(ASR_SEND, tx->sealed),
		.sg_list = &buffer->sge,
		.num_sge = 1,
		.opcode = IB_WR_SEND,
	};
	tx->sealed++;
	if (IS_ALIGNED(tx->sealed, tx->size / SIGNALS_PER_RING))
		buffer->send.send_flags = IB_SEND_SIGNALED;
	tx->open = (struct ash_rdma_envelope){};
	asr_send_queue(link, &buffer->send);
}

/* Copies as much of the current write as credits and buffers allow. */
static void stream_data(struct asr_link *link)
{
	struct asr_sender *tx = &link->tx;

	while (tx->stream.left && (tx->open.length || fragment_open(link))) {
		u32 bytes = min(tx->stream.left, fragment_room(link));

		asr_stream_copy(&tx->stream, fragment_put(tx, bytes), bytes);
		if (tx->stream.left)
			fragment_seal(link);
	}
	if (!tx->stream.left)
		tx->stream.xfer = NULL;
}

static void seal_keyed(struct asr_link *link, const struct ask_xfer *xfer, struct asr_key *key)
{
	struct asr_sender *tx = &link->tx;

	tx->open.kind = xfer->direction == ASK_DATA_OUT ? ASH_RDMA_SOURCE : ASH_RDMA_SINK;
	tx->open.address = key->mr->iova;
	tx->open.key = key->mr->rkey;
	tx->open.keyed_bytes = xfer->bytes;
	key->sequence = tx->sealed;
	fragment_seal(link);
	tx->last_keyed = tx->last;
	key->registration.wr.next = tx->first;
	tx->first = &key->registration.wr;
}

int asr_submit(struct ask_link *base, struct ask_xfer *xfer, const void *head, u32 head_bytes)
{
	struct asr_link *link = asr_link_of(base);
	struct asr_sender *tx = &link->tx;
	u32 data_bytes = xfer->direction == ASK_DATA_OUT ? xfer->bytes : 0;
	bool large = xfer->bytes > link->config.copy_bytes;
	bool packs = link->flow.peer.features & ASH_RDMA_PACKED;

	if (tx->stream.left)
		return -EAGAIN;
	if (tx->open.length && (large || !packs || head_bytes + data_bytes > fragment_room(link)))
		fragment_seal(link);
	if (!tx->open.length && !fragment_open(link))
		return -EAGAIN;
	memcpy(fragment_put(tx, head_bytes), head, head_bytes);
	/* Never wait for a key: an unavailable volume may hold all of them. */
	xfer->context = large ? asr_key_register(link, xfer) : NULL;
	if (xfer->context) {
		seal_keyed(link, xfer, xfer->context);
		asr_count(ASR_REGISTERED);
	} else if (xfer->bytes) {
		asr_stream_start(&tx->stream, xfer, data_bytes);
		stream_data(link);
		if (xfer->rq)
			asr_count(large ? ASR_COPIED_LARGE : ASR_COPIED_SMALL);
	}
	return 0;
}

/* The remote adapter acknowledges a zero-length RDMA WRITE without a credit or the SDS's help. */
static void send_probe(struct asr_link *link)
{
	struct ib_rdma_wr probe = {
		.wr.wr_id = asr_work_id(ASR_PROBE, link->tx.posted),
		.wr.opcode = IB_WR_RDMA_WRITE,
		.wr.send_flags = IB_SEND_SIGNALED,
	};

	link->tx.probing = true;
	link->tx.waiting_since = jiffies;
	if (ib_post_send(link->qp, &probe.wr, NULL))
		asr_fail(link, -EIO, "cannot post to the send queue");
}

/*
 * When Soft-RoCE retransmits, it runs every registration behind the lost packet again. That stalls
 * the queue pair, or revives a key that the SDS has invalidated. So registrations lead their batch,
 * and on Soft-RoCE the batch waits for an empty send queue.
 * Return: true if it has to wait; a completion will follow.
 */
static bool await_empty_queue(struct asr_link *link)
{
	struct asr_sender *tx = &link->tx;
	const struct ib_send_wr *newest = &tx->ring[(tx->posted - 1) & (tx->size - 1)].send;

	if (link->device->ops.driver_id != RDMA_DRIVER_RXE)
		return false;
	if (tx->probing || tx->posted == tx->completed)
		return tx->probing;
	if (!(newest->send_flags & IB_SEND_SIGNALED))
		send_probe(link);
	return true;
}

int asr_commit(struct ask_link *base)
{
	struct asr_link *link = asr_link_of(base);
	struct asr_sender *tx = &link->tx;
	int err;

	stream_data(link);
	if (tx->open.length || (ash_rdma_flow_update_due(&link->flow) && claim_buffer(link)))
		fragment_seal(link);
	if (!tx->first || (tx->last_keyed && await_empty_queue(link)))
		return 0;
	if (tx->last_keyed) /* releasing the pages needs its completion */
		tx->last_keyed->send_flags = IB_SEND_SIGNALED;
	err = ib_post_send(link->qp, tx->first, NULL);
	tx->posted = tx->sealed;
	tx->first = NULL;
	tx->last_keyed = NULL;
	return err ? asr_error(link, -EIO, "cannot post to the send queue") : 0;
}

int asr_revoke(struct ask_link *base, struct ask_xfer *xfer)
{
	struct asr_link *link = asr_link_of(base);
	struct asr_key *key = xfer->context;

	if (key && key->answered) {
		key->revoked = true;
		return -EINPROGRESS;
	}
	/* An access to an invalidated key would break the queue pair anyway. */
	if (key || link->tx.stream.xfer == xfer)
		return -EBUSY;
	if (link->rx.message.reply.xfer == xfer) {
		link->rx.message.reply.xfer = NULL;
		link->rx.stream.xfer = NULL;
	}
	return 0;
}

bool asr_silent(struct ask_link *base, unsigned int ms)
{
	struct asr_link *link = asr_link_of(base);

	if (asr_state(link))
		return false;
	if (!link->tx.probing) {
		send_probe(link);
		return false;
	}
	return !test_bit(ASR_CQ_EVENT, &link->flags) &&
	       time_after_eq(jiffies, link->tx.waiting_since + msecs_to_jiffies(ms));
}
