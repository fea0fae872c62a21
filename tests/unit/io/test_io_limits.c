// SPDX-License-Identifier: MIT
/*
 * What a reactor may run out of: messages, buffers, entries of the ring, descriptors, patience.
 * Others wait then, and go on as soon as there is some again; nothing is lost and nobody spins.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/io/host/endpoint.h"
#include "common/io/stack_int.h"
#include "common/io/tcp/tcp_int.h"

#define CLIENTS_MAX 32

struct client {
	int fd;
	size_t sent, goal; /* bytes */
};

struct world {
	struct ash_reactor *r;
	struct ash_port *port;
	struct ash_endpoint at;
	struct client client[CLIENTS_MAX];
	unsigned clients, accepted, down;
	const uint8_t *stream; /* what each client sends */
	struct ash_conn *conn[CLIENTS_MAX];
	int reason;
	unsigned received, goal, waits, turns;
	uint64_t next_tag[CLIENTS_MAX];
	struct ash_msg *held;
	bool (*waiting)(const struct world *w);
	struct ash_task again;
	bool again_posted;
};

static void on_msg(struct ash_conn *conn, struct ash_msg *m)
{
	struct world *w = conn->net->owner;
	uint64_t *tag = conn->owner;

	assert_int_equal(m->h.tag, (*tag)++);
	if (m->data_bytes) {
		assert_int_equal(m->data[0], (uint8_t)m->h.tag);
		assert_int_equal(m->data[m->data_bytes - 1], (uint8_t)m->h.tag);
	}
	w->received++;
	m->next = w->held;
	w->held = m;
}

static void on_down(struct ash_conn *conn, int reason)
{
	struct world *w = conn->net->owner;

	w->down++;
	w->reason = reason;
	for (unsigned i = 0; i < w->accepted; i++)
		if (w->conn[i] == conn)
			w->conn[i] = NULL;
}

static const struct ash_conn_events events = {.on_msg = on_msg, .on_down = on_down};

static void on_accept(struct ash_net *net, struct ash_conn *conn)
{
	struct world *w = net->owner;

	assert_true(w->accepted < CLIENTS_MAX);
	conn->events = &events;
	conn->owner = &w->next_tag[w->accepted];
	w->conn[w->accepted++] = conn;
}

static void on_again(struct ash_task *t)
{
	ash_container_of(t, struct world, again)->again_posted = false;
}

/* Another turn, although nothing may come. */
static void again(struct world *w)
{
	if (!w->again_posted)
		w->port->post(w->port, &w->again);
	w->again_posted = true;
}

static void world_init(struct world *w, const struct ash_reactor_opts *opts)
{
	struct ash_error err;

	memset(w, 0, sizeof(*w));
	w->r = ash_reactor_new(opts, &err);
	if (!w->r)
		fail_msg("%s", err.message);
	w->port = ash_reactor_port(w->r);
	w->port->net->on_accept = on_accept;
	w->port->net->owner = w;
	w->again.fn = on_again;
	assert_int_equal(ash_endpoint_parse("127.0.0.1:0", 0, &w->at, &err), 0);
	assert_int_equal(ash_reactor_listen(w->r, &w->at, &w->at.port, &err), 0);
}

static void add_client(struct world *w, size_t goal)
{
	struct sockaddr_storage addr;
	socklen_t bytes = ash_sock_address(&w->at, &addr);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(connect(fd, (struct sockaddr *)&addr, bytes), 0);
	assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
	w->client[w->clients++] = (struct client){.fd = fd, .goal = goal};
}

static void until_all_down(void *arg)
{
	struct world *w = arg;

	if (w->down == w->accepted)
		ash_reactor_stop(w->r);
}

static void world_done(struct world *w)
{
	for (unsigned i = 0; i < w->clients; i++)
		close(w->client[i].fd);
	ash_reactor_on_turn(w->r, until_all_down, w);
	again(w);
	ash_reactor_run(w->r);
	assert_int_equal(ash_bufs_in_use(w->port->bufs), 0);
	assert_int_equal(io_stack_of(w->r)->messages.free_count, io_stack_of(w->r)->messages.count);
	ash_reactor_free(w->r);
}

/* ------------------------------------------------------------ messages and buffers */

/* @count messages with @bytes of data each, as they go over the wire. Free it. */
static uint8_t *make_stream(unsigned count, uint32_t bytes, size_t *ret_bytes)
{
	uint32_t crcs = ash_pieces(0, bytes);
	size_t one = ASH_HDR_BYTES + crcs * 4 + bytes;
	uint8_t *all = calloc(count, one);

	for (unsigned i = 0; i < count; i++) {
		struct ash_hdr h = {
			.op = bytes ? ASH_OP_WRITE : ASH_OP_PING, .tag = i, .length = bytes};
		uint8_t *at = all + i * one;

		ash_hdr_encode(&h, NULL, at);
		memset(at + ASH_HDR_BYTES + crcs * 4, (int)i & 255, bytes);
	}
	*ret_bytes = count * one;
	return all;
}

static void send_more(struct world *w)
{
	for (unsigned i = 0; i < w->clients; i++) {
		struct client *c = &w->client[i];
		ssize_t n = 1;

		while (c->sent < c->goal && n > 0) {
			n = write(c->fd, w->stream + c->sent, c->goal - c->sent);
			assert_true(n > 0 || errno == EAGAIN);
			c->sent += n > 0 ? (size_t)n : 0;
		}
	}
}

/* The receiver gives back one message in four turns, or when it could not get on without. */
static void flood(void *arg)
{
	struct world *w = arg;
	struct ash_msg *m = w->held;
	bool waiting = w->waiting(w);

	send_more(w);
	w->waits += waiting;
	if (m && (waiting || w->turns++ % 4 == 0)) {
		w->held = m->next;
		ash_msg_free(w->port->net, m);
	}
	if (w->received == w->goal && !w->held)
		ash_reactor_stop(w->r);
	else
		again(w);
}

static bool for_messages(const struct world *w)
{
	return !ash_list_empty(&io_stack_of(w->r)->tcp.starved);
}

static bool for_buffers(const struct world *w)
{
	for (unsigned i = 0; i < w->accepted; i++)
		if (w->conn[i] && conn_of(w->conn[i])->waiter.queued)
			return true;
	return false;
}

static void all_get_through(const struct ash_reactor_opts *opts, unsigned clients, unsigned count,
			    uint32_t bytes, bool (*waiting)(const struct world *w))
{
	struct world w;
	size_t goal;
	uint8_t *stream = make_stream(count, bytes, &goal);

	world_init(&w, opts);
	w.stream = stream;
	w.goal = clients * count;
	w.waiting = waiting;
	for (unsigned i = 0; i < clients; i++)
		add_client(&w, goal);
	ash_reactor_on_turn(w.r, flood, &w);
	again(&w);
	ash_reactor_run(w.r);
	assert_int_equal(w.received, w.goal);
	assert_int_equal(w.down, 0);
	assert_true(w.waits > 0);
	world_done(&w);
	free(stream);
}

static void test_few_messages(void **state)
{
	struct ash_reactor_opts opts = {.buffer_bytes = 4u << 20, .messages = 16};

	all_get_through(&opts, 1, 500, 0, for_messages);
	all_get_through(&opts, 8, 100, 0, for_messages);
	all_get_through(&opts, 8, 50, 4096, for_messages);
}

static void test_few_buffers(void **state)
{
	struct ash_reactor_opts opts = {.buffer_bytes = 1u << 20, .messages = 256};

	all_get_through(&opts, 1, 40, ASH_CHUNK_BYTES, for_buffers);
	all_get_through(&opts, 8, 12, ASH_CHUNK_BYTES, for_buffers);
	all_get_through(&opts, 8, 60, 65536, for_buffers);
}

/* Both run out, now the one and now the other. */
static void test_few_of_both(void **state)
{
	struct ash_reactor_opts opts = {.buffer_bytes = 1u << 20, .messages = 8};

	all_get_through(&opts, 16, 20, 200 * 1024, for_messages);
	all_get_through(&opts, 16, 20, ASH_CHUNK_BYTES, for_buffers);
}

/* ------------------------------------------------------------ the ring */

static bool always(const struct world *w)
{
	return true;
}

/* Many more connections want something of the kernel than the ring has places. */
static void test_a_ring_of_one_entry(void **state)
{
	struct ash_reactor_opts opts = {
		.buffer_bytes = 8u << 20, .messages = 256, .ring_entries = 1};

	all_get_through(&opts, CLIENTS_MAX, 100, 512, always);
	all_get_through(&opts, CLIENTS_MAX, 10, 65536, always);
}

/* ------------------------------------------------------------ descriptors */

struct shortage {
	struct world w;
	struct rlimit before;
	struct ash_timer relief;
	uint64_t turns_short;
	bool over;
};

static void set_descriptors(rlim_t count, const struct rlimit *like)
{
	struct rlimit lim = *like;

	lim.rlim_cur = count;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &lim), 0);
}

static void on_relief(struct ash_timer *t)
{
	struct shortage *s = ash_container_of(t, struct shortage, relief);
	struct ash_reactor_stats stats;

	assert_int_equal(s->w.accepted, 0);
	ash_reactor_stats(s->w.r, &stats);
	s->turns_short = stats.turns;
	set_descriptors(s->before.rlim_cur, &s->before);
	s->over = true;
}

static void until_accepted(void *arg)
{
	struct shortage *s = arg;

	if (s->w.accepted)
		ash_reactor_stop(s->w.r);
}

static void test_no_descriptor_for_a_connection(void **state)
{
	struct ash_reactor_opts opts = {.buffer_bytes = 1u << 20, .messages = 64};
	struct shortage s = {.relief.fn = on_relief};
	int next;

	world_init(&s.w, &opts);
	add_client(&s.w, 0); /* in the kernel's queue by now */
	next = dup(0);
	close(next);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &s.before), 0);
	/* libev and the ring have made theirs by now; the next one is one too many. */
	ash_reactor_on_turn(s.w.r, until_accepted, &s);
	ash_timer_set(s.w.port->timers, &s.relief, s.w.port->now_ns(s.w.port) + 500000000);
	set_descriptors((rlim_t)next, &s.before);
	ash_reactor_run(s.w.r);
	assert_true(s.over);
	assert_int_equal(s.w.accepted, 1);
	/* The connection that waits makes the socket readable all the time: it looked now and then.
	 */
	assert_true(s.turns_short < 100);
	world_done(&s.w);
}

static void on_enough(struct ash_timer *t)
{
	ash_reactor_stop(ash_container_of(t, struct shortage, relief)->w.r);
}

/* More clients than there are descriptors for: the process can still open what it needs itself. */
static void test_clients_leave_some_descriptors(void **state)
{
	struct ash_reactor_opts opts = {.buffer_bytes = 1u << 20, .messages = 64};
	struct shortage s = {.relief.fn = on_enough};
	int own[16], next = dup(0);

	close(next);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &s.before), 0);
	set_descriptors((rlim_t)next + 8 + 2 * CLIENTS_MAX, &s.before);
	world_init(&s.w, &opts);
	for (unsigned i = 0; i < CLIENTS_MAX; i++)
		add_client(&s.w, 0);
	ash_timer_set(s.w.port->timers, &s.relief, s.w.port->now_ns(s.w.port) + 100000000);
	ash_reactor_run(s.w.r);
	for (unsigned i = 0; i < 16; i++) {
		own[i] = open("/dev/null", O_RDONLY | O_CLOEXEC);
		assert_true(own[i] >= 0);
	}
	for (unsigned i = 0; i < 16; i++)
		close(own[i]);
	set_descriptors(s.before.rlim_cur, &s.before);
	world_done(&s.w);
}

/* ------------------------------------------------------------ patience */

static void until_half_a_message(void *arg)
{
	struct world *w = arg;

	if (w->accepted && conn_of(w->conn[0])->cur) {
		/* As if it had begun long ago. */
		conn_of(w->conn[0])->cur_since_ns -= 60000000000ull;
		ash_reactor_on_turn(w->r, until_all_down, w);
	}
}

static void test_a_message_that_does_not_end(void **state)
{
	struct ash_reactor_opts opts = {.buffer_bytes = 4u << 20, .messages = 64};
	struct world w;
	size_t goal;
	uint8_t *stream = make_stream(1, 65536, &goal);

	world_init(&w, &opts);
	add_client(&w, 0);
	assert_int_equal(write(w.client[0].fd, stream, goal / 2), goal / 2);
	ash_reactor_on_turn(w.r, until_half_a_message, &w);
	ash_reactor_run(w.r);
	assert_int_equal(w.down, 1);
	assert_int_equal(w.reason, -ETIMEDOUT);
	assert_int_equal(w.received, 0);
	world_done(&w);
	free(stream);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_few_messages),
		cmocka_unit_test(test_few_buffers),
		cmocka_unit_test(test_few_of_both),
		cmocka_unit_test(test_a_ring_of_one_entry),
		cmocka_unit_test(test_no_descriptor_for_a_connection),
		cmocka_unit_test(test_clients_leave_some_descriptors),
		cmocka_unit_test(test_a_message_that_does_not_end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
