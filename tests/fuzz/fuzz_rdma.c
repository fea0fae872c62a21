// SPDX-License-Identifier: MIT
/*
 * The target of an RDMA connection, from private data to work requests: the real receive and send
 * paths on a queue pair whose verbs only check what is posted.
 *
 * Input: the initiator's offer, then records of {control byte, 16-bit length, that many bytes}.
 */
#include <string.h>

#include "common/base/log.h"
#include "common/io/rdma/rdma_int.h"
#include "common/io/stack_int.h"
#include "tests/fuzz/fuzz.h"

#define CREDITS 8u

enum control {
	PAUSE = 1,
	DELAY_COMPLETIONS = 2,
	DROP_REQUESTS = 4,
	REPAIR_LENGTH = 8, /* lets mutations get past the envelope */
};

static struct ash_reactor *reactor;
static struct qp *qp;
static uint8_t control;
static uint16_t posted[CREDITS + ASH_RDMA_UPDATE_BUFFERS];
static unsigned posted_count;
static uint32_t payload[ASH_CHUNK_BYTES / 4];

static int post_recv(struct ibv_qp *verbs, struct ibv_recv_wr *wr, struct ibv_recv_wr **bad)
{
	for (; wr; wr = wr->next) {
		union work_id id = {.raw = wr->wr_id};

		for (unsigned i = 0; i < posted_count; i++)
			FUZZ_CHECK(posted[i] != id.index);
		FUZZ_CHECK(id.index < qp->rx.buffer_count);
		posted[posted_count++] = id.index;
	}
	return 0;
}

static int post_send(struct ibv_qp *verbs, struct ibv_send_wr *wr, struct ibv_send_wr **bad)
{
	FUZZ_CHECK(qp->tx.posted - qp->tx.completed <= qp->tx.depth);
	FUZZ_CHECK(qp->tx.staging_tail - qp->tx.staging_head <= qp->tx.staging_bytes);
	FUZZ_CHECK(qp->flow.credits <= qp->flow.peer.credits);
	FUZZ_CHECK(posted_count >= qp->flow.peer_credits + ASH_RDMA_UPDATE_BUFFERS);
	for (; wr; wr = wr->next) {
		uint32_t bytes = 0;

		FUZZ_CHECK((uint32_t)wr->num_sge <= qp->adapter->max_sge);
		for (const struct ibv_sge *sge = wr->sg_list; sge < wr->sg_list + wr->num_sge;
		     sge++) {
			const struct ibv_mr *mr = sge->lkey ? qp->adapter->slab[0] : qp->mr;

			FUZZ_CHECK(sge->length && sge->addr >= (uintptr_t)mr->addr &&
				   sge->addr + sge->length <= (uintptr_t)mr->addr + mr->length);
			bytes += sge->length;
		}
		if (wr->opcode == IBV_WR_SEND || wr->opcode == IBV_WR_SEND_WITH_INV)
			FUZZ_CHECK(bytes <= qp->flow.peer.fragment_bytes);
	}
	return 0;
}

static void on_msg(struct ash_conn *conn, struct ash_msg *m)
{
	FUZZ_CHECK(!m->data_bytes || m->data + m->data_bytes <= m->buf->base + m->buf->bytes);
	if ((m->h.flags & ASH_F_REPLY) || (control & DROP_REQUESTS)) {
		ash_msg_free(conn->net, m);
		return;
	}
	m->h.flags = ASH_F_REPLY;
	m->h.status = ASH_ST_OK;
	if (m->h.op != ASH_OP_READ && m->h.op != ASH_OP_READ_COPY)
		m->h.length = m->h.gen % ASH_AUX_MAX_BYTES;
	FUZZ_CHECK(ash_hdr_payload(&m->h, &m->crcs, &m->data_bytes) >= 0);
	m->data = (uint8_t *)payload;
	m->crc = payload;
	ash_conn_send(conn, m);
}

static void open_target(const struct ash_rdma_offer *peer)
{
	static const struct ash_conn_events events = {.on_msg = on_msg};
	static struct ibv_context context = {
		.ops = {.post_send = post_send, .post_recv = post_recv}};
	static struct ibv_qp verbs = {.context = &context};
	static struct rdma_cm_id id = {.qp = &verbs};
	/* Longer replies leave the registered range and take the staging ring. */
	static struct ibv_mr slab = {.addr = payload, .length = 32768, .lkey = 1}, staging;
	static struct adapter adapter = {.max_wr = 16, .slab = {&slab}};
	const char *why;

	adapter.max_sge = 1 + peer->credits % 4;
	qp = qp_new(io_stack_of(reactor)->rdma);
	qp->c.events = &events;
	qp->c.up = true;
	qp->id = &id;
	qp->adapter = &adapter;
	qp->mr = &staging;
	qp->offer = (struct ash_rdma_offer){.fragment_bytes = FRAGMENT_BYTES,
					    .features = ASH_RDMA_PACKED | ASH_RDMA_INVALIDATE,
					    .credits = CREDITS,
					    .keys = peer->keys};
	posted_count = 0;
	FUZZ_CHECK(!qp_alloc(qp) && !qp_rx_repost(qp));
	FUZZ_CHECK(!ash_rdma_flow_init(&qp->flow, &qp->offer, peer, true, &why));
	staging = (struct ibv_mr){.addr = qp->tx.staging, .length = qp->tx.staging_bytes};
}

static void receive(const uint8_t *data, uint32_t bytes)
{
	struct ash_wire_rdma_envelope *envelope;
	uint16_t buffer;

	FUZZ_CHECK(posted_count);
	buffer = posted[--posted_count];
	envelope = (void *)(qp->rx.buffers + (size_t)buffer * FRAGMENT_BYTES);
	memcpy(envelope, data, bytes);
	if (control & REPAIR_LENGTH)
		envelope->length = ash_put32(bytes - ASH_RDMA_ENVELOPE_BYTES);
	qp->c.net->ops->pause(&qp->c, control & PAUSE);
	qp_rx_complete(qp, buffer, bytes);
	for (;;) {
		qp_rx_run(qp);
		qp->rdma->poller.submit(&qp->rdma->poller);
		if (qp->ending || (control & DELAY_COMPLETIONS) ||
		    qp->tx.completed == qp->tx.posted)
			return;
		qp_tx_complete(qp, (uint16_t)qp->tx.completed);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct ash_reactor_opts opts = {.buffer_bytes = 1 << 20, .messages = 64};
	struct ash_rdma_offer peer;
	struct ash_error err;
	const char *why;

	FUZZ_CHECK(ash_rdma_reject_errno(data, size) < 0);
	if (ash_rdma_offer_decode(data, size, &peer, &why))
		return 0;
	ash_log_set_level(ASH_LOG_ERROR);
	if (!reactor)
		reactor = ash_reactor_new(&opts, &err);
	FUZZ_CHECK(reactor);
	open_target(&peer);
	for (size_t at = sizeof(struct ash_wire_rdma_offer); at + 3 <= size && !qp->ending;) {
		size_t bytes = (data[at + 1] | data[at + 2] << 8) % (FRAGMENT_BYTES + 1);

		control = data[at];
		at += 3;
		bytes = MIN(bytes, size - at);
		receive(data + at, (uint32_t)bytes);
		at += bytes;
	}
	qp->id = NULL;
	qp->mr = NULL;
	qp->adapter = NULL;
	qp_destroy(qp);
	FUZZ_CHECK(!ash_bufs_in_use(reactor->port.bufs));
	FUZZ_CHECK(io_stack_of(reactor)->messages.free_count ==
		   io_stack_of(reactor)->messages.count);
	return 0;
}
