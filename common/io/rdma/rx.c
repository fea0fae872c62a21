// SPDX-License-Identifier: MIT
/*
 * Receiving. Envelopes are checked on arrival. Their contents are copied out when the connection is
 * not paused and memory is free; until then the buffers, and with them the peer's credits, are
 * held.
 */
#include <errno.h>

#include "common/io/rdma/rdma_int.h"

#define REPOST_BATCH 64u
/* Bounds the data buffers that a connection holds if its owner pauses it during RDMA READs. */
#define PENDING_MAX_BYTES ASH_CHUNK_BYTES

static uint8_t *buffer_at(const struct qp *qp, uint16_t buffer)
{
	return qp->rx.buffers + (size_t)buffer * qp->offer.fragment_bytes;
}

static bool violation(struct qp *qp, const char *why)
{
	qp_fail(qp, -EBADMSG, why);
	return false;
}

void qp_rx_complete(struct qp *qp, uint16_t buffer, uint32_t bytes)
{
	struct qp_rx *rx = &qp->rx;
	struct fragment fragment = {.buffer = buffer};
	const char *why;

	if (ash_rdma_flow_receive(&qp->flow, buffer_at(qp, buffer), bytes, &fragment.env, &why)) {
		violation(qp, why);
		return;
	}
	qp_mark_dirty(qp);
	if (!fragment.env.length) {
		rx->repost[rx->repost_count++] = buffer;
		return;
	}
	if (!qp->tls)
		qp_count_in(qp, fragment.env.length);
	rx->held[rx->held_tail++ % rx->buffer_count] = fragment;
	qp_mark_ready(qp);
}

int qp_rx_repost(struct qp *qp)
{
	struct ibv_recv_wr wr[REPOST_BATCH], *bad;
	struct ibv_sge sge[REPOST_BATCH];
	struct qp_rx *rx = &qp->rx;
	union work_id id = qp->user.work_id;

	id.receive = 1;
	while (rx->repost_count) {
		uint32_t count = MIN(rx->repost_count, REPOST_BATCH);

		for (uint32_t i = 0; i < count; i++) {
			id.index = rx->repost[--rx->repost_count];
			sge[i] = (struct ibv_sge){.addr = (uintptr_t)buffer_at(qp, id.index),
						  .length = qp->offer.fragment_bytes,
						  .lkey = qp->mr->lkey};
			wr[i] = (struct ibv_recv_wr){.wr_id = id.raw,
						     .next = i + 1 < count ? &wr[i + 1] : NULL,
						     .sg_list = &sge[i],
						     .num_sge = 1};
		}
		if (ibv_post_recv(qp->id->qp, wr, &bad))
			return -EIO;
	}
	for (; rx->repost_credits; rx->repost_credits--)
		ash_rdma_flow_reposted(&qp->flow);
	return 0;
}

/* Return: NULL, or what is wrong with the header. */
static const char *decode_head(const uint8_t *at, uint32_t bytes, struct ash_msg *m)
{
	if (bytes < ASH_HDR_BYTES)
		return "message header is truncated";
	if (ash_hdr_decode(at, &m->h))
		return "message header is invalid";
	if (bytes < net_msg_head_bytes(m))
		return "relay extension is truncated";
	if ((m->h.flags & ASH_F_RELAY) && ash_relay_decode(at + ASH_HDR_BYTES, &m->relay))
		return "relay extension is invalid";
	if (ash_hdr_payload(&m->h, &m->crcs, &m->data_bytes) < 0)
		return "message length is invalid";
	return NULL;
}

static bool remember_key(struct qp *qp, const struct ash_rdma_envelope *env)
{
	const struct ash_hdr *h = &qp->rx.cur->h;
	const struct remote_key key = {.tag = h->tag,
				       .address = env->address,
				       .key = env->key,
				       .bytes = env->keyed_bytes,
				       .op = h->op};
	const char *why;
	int err;

	if (ash_rdma_keyed_check(env, h, &why))
		return violation(qp, why);
	err = key_table_add(&qp->keys, &key);
	if (err)
		return violation(qp, err == -EEXIST ? "two outstanding keys have the same tag"
						    : "too many outstanding keys");
	return true;
}

/* @from starts with the header. Return: false if the connection has to wait or is ending. */
static bool begin_message(struct qp *qp, const struct ash_rdma_envelope *env, struct net_span from)
{
	struct ash_reactor *r = qp->rdma->r;
	struct qp_rx *rx = &qp->rx;
	struct ash_msg *m;
	const char *why;

	if (rx->pending_tail - rx->pending_head == PENDING_MAX ||
	    rx->pending_bytes >= PENDING_MAX_BYTES)
		return false;
	if (!net_msg_available(&qp->c)) {
		ash_list_remove(&qp->rx_link);
		ash_list_push_back(&qp->rdma->starved, &qp->rx_link);
		return false;
	}
	m = net_msg_alloc(qp->c.net);
	why = decode_head(from.at, from.bytes, m);
	if (!why && qp->c.unverified &&
	    (env->kind != ASH_RDMA_PLAIN || !net_msg_fits_handshake(m->crcs, m->data_bytes) ||
	     (!qp->tls && net_msg_head_bytes(m) + m->data_bytes > from.bytes)))
		why = "data or a fragmented message before the handshake";
	if (why) {
		net_msg_free(qp->c.net, m);
		return violation(qp, why);
	}
	if (!net_msg_place(r, &qp->c, m)) {
		net_msg_free(qp->c.net, m);
		ash_bufs_wait(r->port.bufs, &rx->waiter);
		return false;
	}
	ash_bufs_unwait(r->port.bufs, &rx->waiter);
	rx->cur = m;
	rx->cur_bytes = 0;
	return !qp->ending && (env->kind == ASH_RDMA_PLAIN || remember_key(qp, env));
}

static bool end_message(struct qp *qp, const struct ash_rdma_envelope *env)
{
	uint32_t remote_bytes = env->kind == ASH_RDMA_SOURCE ? env->keyed_bytes : 0;
	struct qp_rx *rx = &qp->rx;

	if (!net_msg_verify(rx->cur))
		return violation(qp, "message does not match its checksum");
	rx->pending[rx->pending_tail++ % PENDING_MAX] = (struct pending){
		.msg = rx->cur,
		.address = env->address,
		.key = env->key,
		.unposted_bytes = remote_bytes,
		.missing_bytes = remote_bytes,
	};
	rx->pending_bytes += rx->cur->data_bytes;
	rx->cur = NULL;
	return true;
}

static const struct fragment *first_held(const struct qp *qp)
{
	return &qp->rx.held[qp->rx.held_head % qp->rx.buffer_count];
}

static struct net_span unconsumed(const struct qp *qp)
{
	const struct fragment *fragment = first_held(qp);
	const uint8_t *body = buffer_at(qp, fragment->buffer) + ASH_RDMA_ENVELOPE_BYTES;

	return (struct net_span){body + qp->rx.consumed, fragment->env.length - qp->rx.consumed};
}

/* Advances within the first held fragment, and releases it at its end. */
static void consume(struct qp *qp, uint32_t bytes)
{
	const struct fragment *fragment = first_held(qp);
	struct qp_rx *rx = &qp->rx;

	rx->consumed += bytes;
	rx->progress_ns = qp_now(qp);
	if (rx->consumed < fragment->env.length)
		return;
	rx->consumed = 0;
	rx->held_head++;
	rx->repost[rx->repost_count++] = fragment->buffer;
	rx->repost_credits++;
	qp_mark_dirty(qp);
}

static bool is_complete(const struct qp_rx *rx)
{
	return rx->cur_bytes == rx->cur->crcs * 4 + rx->cur->data_bytes;
}

/* Consumes the first held fragment up to the end of one message. Return: false without progress. */
static bool parse(struct qp *qp)
{
	struct qp_rx *rx = &qp->rx;
	const struct ash_rdma_envelope *env = &first_held(qp)->env;
	struct net_span from;
	uint32_t copied;

	if (rx->held_head == rx->held_tail)
		return false;
	if (rx->cur && env->kind != ASH_RDMA_PLAIN)
		return violation(qp, "keyed fragment in the middle of a message");
	if (!rx->cur) {
		if (!begin_message(qp, env, unconsumed(qp)))
			return false;
		rx->consumed += net_msg_head_bytes(rx->cur);
	}
	from = unconsumed(qp);
	copied = net_msg_fill(rx->cur, rx->cur_bytes, from.at, from.bytes);
	rx->cur_bytes += copied;
	consume(qp, copied);
	return (env->kind == ASH_RDMA_PLAIN && !is_complete(rx)) || end_message(qp, env);
}

/* Passes held fragments to TLS until it has plaintext. Return: false if it has none. */
static bool read_tls(struct qp *qp, struct net_span *ret_plain)
{
	struct qp_rx *rx = &qp->rx;
	int err;

	do {
		struct net_span in = {0};
		uint32_t before;

		if (rx->held_head != rx->held_tail) {
			if (first_held(qp)->env.kind != ASH_RDMA_PLAIN)
				return violation(qp, "keyed fragment on an encrypted connection");
			in = unconsumed(qp);
		}
		before = in.bytes;
		err = net_tls_read(qp->tls, &in, !rx->cur, ret_plain);
		if (in.bytes < before)
			consume(qp, before - in.bytes);
	} while (err == -EAGAIN && rx->held_head != rx->held_tail);
	if (err && err != -EAGAIN && err != -EBUSY)
		qp_fail(qp, err, qp->tls->why);
	return !err;
}

/* As parse(), for a header or for one record's share of a payload. */
static bool parse_tls(struct qp *qp)
{
	static const struct ash_rdma_envelope env = {.kind = ASH_RDMA_PLAIN};
	struct qp_rx *rx = &qp->rx;
	struct net_span plain;
	uint32_t bytes;

	if (!read_tls(qp, &plain))
		return false;
	if (rx->cur) {
		bytes = net_msg_fill(rx->cur, rx->cur_bytes, plain.at, plain.bytes);
		rx->cur_bytes += bytes;
	} else if (begin_message(qp, &env, plain)) {
		bytes = net_msg_head_bytes(rx->cur);
	} else {
		return false;
	}
	net_tls_consume(qp->tls, bytes);
	rx->progress_ns = qp_now(qp);
	return !is_complete(rx) || end_message(qp, &env);
}

static bool deliver(struct qp *qp)
{
	struct qp_rx *rx = &qp->rx;
	const struct pending *first = &rx->pending[rx->pending_head % PENDING_MAX];

	if (rx->pending_head == rx->pending_tail || first->missing_bytes)
		return false;
	rx->pending_head++;
	rx->pending_bytes -= first->msg->data_bytes;
	qp->rdma->r->stats.messages_in++;
	qp->c.events->on_msg(&qp->c, first->msg);
	return true;
}

void qp_rx_run(struct qp *qp)
{
	while (!qp->ending && !qp->paused) {
		if (deliver(qp))
			continue;
		if (!(qp->tls ? parse_tls(qp) : parse(qp)))
			return;
	}
}

void qp_rx_drop(struct qp *qp)
{
	struct qp_rx *rx = &qp->rx;

	ash_bufs_unwait(qp->rdma->r->port.bufs, &rx->waiter);
	net_msg_free(qp->c.net, rx->cur);
	rx->cur = NULL;
	while (rx->pending_head != rx->pending_tail)
		net_msg_free(qp->c.net, rx->pending[rx->pending_head++ % PENDING_MAX].msg);
}
