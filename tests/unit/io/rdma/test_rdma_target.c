// SPDX-License-Identifier: MIT
/* The target's side of keyed buffers, and its response to peers that break the protocol. */
#include "tests/unit/io/rdma/raw_peer.h"

/* Return: the tag. The echo server adds a payload to its reply if a tag is a multiple of 3. */
static uint64_t prepare(struct raw_peer *peer, enum ash_rdma_kind kind, uint8_t op, uint32_t bytes)
{
	const struct ash_hdr h = {.op = op,
				  .tag = ++peer->w->next_tag * 3 + 1,
				  .offset = bytes < ASH_CHUNK_BYTES ? 1536 : 0,
				  .length = bytes};

	raw_prepare(peer, kind, &h);
	return h.tag;
}

static uint64_t request(struct raw_peer *peer, enum ash_rdma_kind kind, uint8_t op, uint32_t bytes)
{
	uint64_t tag = prepare(peer, kind, op, bytes);

	raw_send(peer);
	return tag;
}

static void transfer_all_sizes(struct world *w)
{
	static const uint32_t sizes[] = {512, 4096, 33280, ASH_CHUNK_BYTES};
	struct raw_peer *peer = raw_connect(w, NULL);

	for (unsigned i = 0; i < 4; i++) {
		uint64_t write = request(peer, ASH_RDMA_SOURCE, ASH_OP_WRITE, sizes[i]);
		uint64_t flush = request(peer, ASH_RDMA_PLAIN, ASH_OP_FLUSH, 0);

		/* The flush must not overtake the RDMA READ. */
		raw_expect_reply(peer, write);
		raw_expect_reply(peer, flush);
		raw_expect_reply(peer, request(peer, ASH_RDMA_SINK, ASH_OP_READ, sizes[i]));
	}
	raw_free(peer);
}

static void test_keyed_buffers(void **state)
{
	struct world w;

	rdma_world_init(&w, &default_limits, 256);
	transfer_all_sizes(&w);
	world_done(&w);
}

static void test_keyed_buffers_without_registered_slabs(void **state)
{
	struct adapter *adapter;
	struct world w;

	rdma_world_init(&w, &small_limits, 256);
	adapter = qp_of_end(&w.client)->adapter;
	for (unsigned i = 0; i < ASH_BUF_SIZES; i++) {
		assert_false(ibv_dereg_mr(adapter->slab[i]));
		adapter->slab[i] = NULL;
	}
	transfer_all_sizes(&w);
	world_done(&w);
}

static void wrong_length(struct raw_peer *peer)
{
	prepare(peer, ASH_RDMA_PLAIN, ASH_OP_FLUSH, 0);
	peer->envelope.length = ash_put32(UINT32_MAX);
}

static void oversized_send(struct raw_peer *peer)
{
	peer->send_bytes = sizeof(peer->body);
}

static void damaged_header(struct raw_peer *peer)
{
	prepare(peer, ASH_RDMA_PLAIN, ASH_OP_FLUSH, 0);
	peer->body[9] ^= 1;
}

static void invented_credits(struct raw_peer *peer)
{
	prepare(peer, ASH_RDMA_PLAIN, ASH_OP_FLUSH, 0);
	peer->envelope.credits = ash_put16(1);
}

static void credit_overrun(struct raw_peer *peer)
{
	peer->server->conn->net->ops->pause(peer->server->conn, true);
	while (peer->flow.credits)
		request(peer, ASH_RDMA_PLAIN, ASH_OP_FLUSH, 0);
}

static void short_keyed_buffer(struct raw_peer *peer)
{
	prepare(peer, ASH_RDMA_SINK, ASH_OP_READ, 8192);
	peer->envelope.keyed_bytes = ash_put32(4096);
}

static void wrong_source_key(struct raw_peer *peer)
{
	prepare(peer, ASH_RDMA_SOURCE, ASH_OP_WRITE, 8192);
	peer->envelope.key = ash_put32(peer->mr->rkey ^ 1);
}

static void sink_outside_its_region(struct raw_peer *peer)
{
	prepare(peer, ASH_RDMA_SINK, ASH_OP_READ, 8192);
	peer->envelope.address = ash_put64((uintptr_t)(peer + 1));
}

static void key_inside_a_message(struct raw_peer *peer)
{
	request(peer, ASH_RDMA_PLAIN, ASH_OP_WRITE, 8192);
	prepare(peer, ASH_RDMA_SINK, ASH_OP_READ, 8192);
}

static void repeated_tag(struct raw_peer *peer)
{
	peer->w->hold = 1;
	request(peer, ASH_RDMA_SINK, ASH_OP_READ, 512);
}

static void too_many_keys(struct raw_peer *peer)
{
	peer->w->hold = 1;
	for (unsigned i = 0; i < RAW_KEYS; i++)
		request(peer, ASH_RDMA_SINK, ASH_OP_READ, 512);
	prepare(peer, ASH_RDMA_SINK, ASH_OP_READ, 512);
}

static void test_violation_closes_only_that_connection(void **state)
{
	/* Each leaves the offending SEND prepared. A reason of 0 depends on the adapter. */
	static const struct {
		void (*prepare)(struct raw_peer *peer);
		int reason;
		unsigned delivered;
	} cases[] = {
		{wrong_length, -EBADMSG, 0},
		{oversized_send, 0, 0},
		{damaged_header, -EBADMSG, 0},
		{invented_credits, -EBADMSG, 0},
		{credit_overrun, -EBADMSG, 0},
		{short_keyed_buffer, -EBADMSG, 0},
		{wrong_source_key, 0, 0},
		{sink_outside_its_region, 0, 1},
		{key_inside_a_message, -EBADMSG, 0},
		{repeated_tag, -EBADMSG, 1},
		{too_many_keys, -EBADMSG, RAW_KEYS},
	};
	struct ash_msg *m;
	struct world w;

	rdma_world_init(&w, &default_limits, 256);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct raw_peer *peer = raw_connect(&w, NULL);

		cases[i].prepare(peer);
		raw_send(peer);
		STEP_UNTIL(&w, peer->server->down);
		assert_int_not_equal(peer->server->reason, 0);
		if (cases[i].reason)
			assert_int_equal(peer->server->reason, cases[i].reason);
		assert_int_equal(peer->server->received, cases[i].delivered);
		raw_free(peer);
		for (w.hold = 0; (m = w.held); ash_msg_free(w.port->net, m))
			w.held = m->next;
		rdma_world_echo(&w, 2);
	}
	world_done(&w);
}

static void no_credits(struct ash_wire_rdma_offer *offer)
{
	offer->credits = ash_put16(0);
}

static void future_version(struct ash_wire_rdma_offer *offer)
{
	offer->version_min = offer->version_max = ASH_RDMA_VERSION + 1;
}

static void test_bad_offers_are_rejected(void **state)
{
	struct raw_peer *peer;
	struct world w;

	rdma_world_init(&w, &default_limits, 256);
	peer = raw_connect(&w, no_credits);
	assert_int_equal(peer->rejected, -EBADMSG);
	raw_free(peer);
	peer = raw_connect(&w, future_version);
	assert_int_equal(peer->rejected, -EPROTONOSUPPORT);
	raw_free(peer);
	assert_int_equal(w.accepted, 1);
	rdma_world_echo(&w, 2);
	world_done(&w);
}

static void test_stalled_peers_release_their_buffers(void **state)
{
	struct raw_peer *writer, *reader;
	struct world w;

	rdma_world_init(&w, &default_limits, 256);
	writer = raw_connect(&w, NULL);
	reader = raw_connect(&w, NULL);
	request(writer, ASH_RDMA_PLAIN, ASH_OP_WRITE, 65536);
	request(reader, ASH_RDMA_PLAIN, ASH_OP_READ, 65536);
	STEP_UNTIL(&w,
		   qp_of_end(writer->server)->rx.cur && qp_of_end(reader->server)->tx.blocked_ns);
	/* Backdated, to save waiting for the timeouts. */
	qp_of_end(writer->server)->rx.progress_ns = qp_of_end(reader->server)->tx.blocked_ns = 1;
	STEP_UNTIL(&w, writer->server->down && reader->server->down);
	assert_int_equal(writer->server->reason, -ETIMEDOUT);
	assert_int_equal(reader->server->reason, -ETIMEDOUT);
	assert_int_equal(ash_bufs_in_use(w.port->bufs), 0);
	raw_free(writer);
	raw_free(reader);
	rdma_world_echo(&w, 2);
	world_done(&w);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_keyed_buffers),
		cmocka_unit_test(test_keyed_buffers_without_registered_slabs),
		cmocka_unit_test(test_violation_closes_only_that_connection),
		cmocka_unit_test(test_bad_offers_are_rejected),
		cmocka_unit_test(test_stalled_peers_release_their_buffers),
	};

	rdma_world_arguments(argc, argv);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
