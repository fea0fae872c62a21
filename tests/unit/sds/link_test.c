// SPDX-License-Identifier: MIT
/* When a connection to a peer is replaced although no request waits on it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/auth_rig.h"

static struct auth_rig rig;
static struct sds_preq request;
static struct sds_peer *peer;

static void prepare(struct sds_preq *preq)
{
	preq->msg.h.op = ASH_OP_REPL_FLUSH;
}

static uint64_t rand64(struct ash_port *port)
{
	return 0;
}

static int set_up(void **state)
{
	rig_init(&rig);
	rig.port.rand64 = rand64;
	rig.port.turn_ns = rig.now_ns = 10 * SEC;
	peer = peer_get(rig.s, RIG_SDS + 1, 0);
	ash_monitor_update(&peer->monitor, &(struct ash_endpoint){.port = 1});
	preq_init(rig.s, &request, NULL);
	request.prepare = prepare;
	return 0;
}

static int tear_down(void **state)
{
	rig_done(&rig);
	return 0;
}

static void open_connection(struct sds_link *link)
{
	link->state = LINK_IDLE;
	preq_send(link, &request);
	preq_cancel(&request);
	assert_ptr_equal(link->conn, &rig.dialled.conn);
	link->state = LINK_UP;
}

static void send_and_cancel(struct sds_link *link)
{
	preq_send(link, &request);
	assert_int_equal(request.state, PREQ_SENT);
	preq_cancel(&request);
}

static void receive(uint8_t op, uint64_t tag)
{
	struct ash_msg msg = {.h = {.op = op, .flags = ASH_F_REPLY, .tag = tag}};

	rig.dialled.conn.events->on_msg(&rig.dialled.conn, &msg);
}

static bool is_closed_after(uint64_t ns)
{
	rig.port.turn_ns = rig.now_ns += ns;
	peer_tick(rig.s, rig.now_ns);
	return rig.dialled.closed;
}

static void a_cancelled_request_without_a_reply_ends_its_connection(void **state)
{
	for (unsigned i = 0; i < PEER_LINKS; i++) {
		open_connection(peer_link(peer, i));
		assert_false(is_closed_after(60 * SEC));
		send_and_cancel(peer_link(peer, i));
		assert_false(is_closed_after(dev_deadline_ns(rig.s)));
		send_and_cancel(peer_link(peer, i));
		assert_true(is_closed_after(2 * SEC));
		rig.dialled.conn.events->on_down(&rig.dialled.conn, 0);
	}
	open_connection(&peer->data);
	assert_false(is_closed_after(60 * SEC));
}

static void a_late_reply_keeps_the_connection(void **state)
{
	open_connection(&peer->data);
	send_and_cancel(&peer->data);
	receive(ASH_OP_REPL_FLUSH, request.msg.h.tag);
	assert_false(is_closed_after(60 * SEC));
}

static void a_progress_notice_only_defers_the_end(void **state)
{
	open_connection(&peer->data);
	send_and_cancel(&peer->data);
	for (unsigned i = 0; i < 10; i++) {
		assert_false(is_closed_after(SEC));
		receive(ASH_OP_FLUSH, 0);
	}
	assert_true(is_closed_after(60 * SEC));
}

/* On the others, each request's owner enforces its deadline. */
static void a_waiting_request_ends_only_the_replication_connection(void **state)
{
	for (unsigned i = 0; i < PEER_LINKS; i++) {
		struct sds_link *link = peer_link(peer, i);

		open_connection(link);
		preq_send(link, &request);
		assert_int_equal(is_closed_after(dev_deadline_ns(rig.s) + 2 * SEC),
				 link == &peer->data);
		preq_cancel(&request);
		link_close(link);
		rig.dialled.conn.events->on_down(&rig.dialled.conn, 0);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_cancelled_request_without_a_reply_ends_its_connection),
		TEST(a_late_reply_keeps_the_connection),
		TEST(a_progress_notice_only_defers_the_end),
		TEST(a_waiting_request_ends_only_the_replication_connection),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
