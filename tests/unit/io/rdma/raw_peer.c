// SPDX-License-Identifier: MIT
#include "tests/unit/io/rdma/raw_peer.h"

#include <fcntl.h>
#include <rdma/rdma_verbs.h>

#include "common/base/clean.h"

static const struct ash_rdma_offer offer = {
	.fragment_bytes = ASH_RDMA_FRAGMENT_MIN_BYTES, .credits = RAW_CREDITS, .keys = RAW_KEYS};

static struct rdma_cm_event *next_event(struct raw_peer *peer)
{
	struct rdma_cm_event *event;

	STEP_UNTIL(peer->w, rdma_get_cm_event(peer->channel, &event) == 0);
	return event;
}

static void post_receive(struct raw_peer *peer, uint8_t *buffer)
{
	assert_false(rdma_post_recv(peer->id, buffer, buffer, offer.fragment_bytes, peer->mr));
}

static void create_queue_pair(struct raw_peer *peer)
{
	struct ibv_qp_init_attr attr = {
		.cap = {.max_send_wr = 2, .max_recv_wr = 16, .max_send_sge = 1, .max_recv_sge = 1},
		.qp_type = IBV_QPT_RC};
	struct sockaddr_storage addr;

	ash_sock_address(&peer->w->at, &addr);
	peer->channel = rdma_create_event_channel();
	assert_false(fcntl(peer->channel->fd, F_SETFL, O_NONBLOCK));
	assert_false(rdma_create_id(peer->channel, &peer->id, NULL, RDMA_PS_TCP));
	assert_false(rdma_resolve_addr(peer->id, NULL, (struct sockaddr *)&addr, 30000));
	rdma_ack_cm_event(next_event(peer));
	assert_false(rdma_resolve_route(peer->id, 30000));
	rdma_ack_cm_event(next_event(peer));
	assert_false(rdma_create_qp(peer->id, NULL, &attr));
	peer->mr = ibv_reg_mr(peer->id->pd, peer, sizeof(*peer),
			      IBV_ACCESS_LOCAL_WRITE | IBV_ACCESS_REMOTE_READ |
				      IBV_ACCESS_REMOTE_WRITE);
	assert_non_null(peer->mr);
	for (unsigned i = 0; i < RAW_CREDITS + ASH_RDMA_UPDATE_BUFFERS; i++)
		post_receive(peer, peer->receive[i]);
}

struct raw_peer *raw_connect(struct world *w, void (*damage)(struct ash_wire_rdma_offer *offer))
{
	struct raw_peer *peer = ash_xcalloc(1, sizeof(*peer));
	struct ash_wire_rdma_offer wire;
	struct rdma_conn_param param = {.private_data = &wire,
					.private_data_len = sizeof(wire),
					.responder_resources = 2,
					.retry_count = 6};
	struct ash_rdma_offer target;
	struct rdma_cm_event *event;
	const char *why;

	peer->w = w;
	create_queue_pair(peer);
	ash_rdma_offer_encode(&offer, &wire);
	if (damage)
		damage(&wire);
	assert_false(rdma_connect(peer->id, &param));
	event = next_event(peer);
	param = event->param.conn;
	if (event->event == RDMA_CM_EVENT_REJECTED) {
		peer->rejected = ash_rdma_reject_errno(param.private_data, param.private_data_len);
	} else {
		assert_false(ash_rdma_offer_decode(param.private_data, param.private_data_len,
						   &target, &why));
		assert_false(ash_rdma_flow_init(&peer->flow, &offer, &target, false, &why));
		peer->server = &w->served[w->accepted - 1];
	}
	rdma_ack_cm_event(event);
	return peer;
}

void raw_free(struct raw_peer *peer)
{
	rdma_destroy_qp(peer->id);
	ibv_dereg_mr(peer->mr);
	rdma_destroy_id(peer->id);
	rdma_destroy_event_channel(peer->channel);
	free(peer);
}

void raw_prepare(struct raw_peer *peer, enum ash_rdma_kind kind, const struct ash_hdr *h)
{
	struct ash_rdma_envelope env = {.kind = kind,
					.length = ash_hdr_encode(h, NULL, peer->body)};
	uint32_t crcs = ash_pieces(h->offset, h->length);

	if (kind != ASH_RDMA_PLAIN) {
		env.address = (uintptr_t)peer->data;
		env.key = peer->mr->rkey;
		env.keyed_bytes = h->length;
	}
	if (kind == ASH_RDMA_SOURCE) {
		fill(h->tag, peer->data, h->length, (void *)(peer->body + env.length), crcs);
		env.length += crcs * 4;
	}
	ash_rdma_flow_send(&peer->flow, &env, &peer->envelope);
	peer->send_bytes = ASH_RDMA_ENVELOPE_BYTES + env.length;
}

void raw_send(struct raw_peer *peer)
{
	struct ibv_wc wc;

	assert_false(rdma_post_send(peer->id, NULL, &peer->envelope, peer->send_bytes, peer->mr,
				    IBV_SEND_SIGNALED));
	STEP_UNTIL(peer->w, ibv_poll_cq(peer->id->send_cq, 1, &wc) || peer->server->down);
}

void raw_expect_reply(struct raw_peer *peer, uint64_t tag)
{
	struct ash_msg m = {.data = peer->data};
	struct ash_rdma_envelope env;
	const char *why;
	struct ibv_wc wc;
	uint8_t *buffer;

	for (;;) {
		STEP_UNTIL(peer->w, ibv_poll_cq(peer->id->recv_cq, 1, &wc));
		assert_int_equal(wc.status, IBV_WC_SUCCESS);
		buffer = (uint8_t *)(uintptr_t)wc.wr_id;
		assert_false(ash_rdma_flow_receive(&peer->flow, buffer, wc.byte_len, &env, &why));
		if (env.length)
			break;
		post_receive(peer, buffer);
	}
	assert_false(ash_hdr_decode(buffer + ASH_RDMA_ENVELOPE_BYTES, &m.h));
	assert_int_equal(m.h.tag, tag);
	if (m.h.op == ASH_OP_READ) {
		assert_int_equal(env.kind, ASH_RDMA_PLACED);
		assert_int_equal(env.key, peer->mr->rkey);
		assert_false(ash_rdma_keyed_check(&env, &m.h, &why));
		assert_true(ash_hdr_payload(&m.h, &m.crcs, &m.data_bytes) > 0);
		m.crc = (void *)(buffer + ASH_RDMA_ENVELOPE_BYTES + ASH_HDR_BYTES);
		check(&m);
	}
	post_receive(peer, buffer);
	ash_rdma_flow_reposted(&peer->flow);
}
