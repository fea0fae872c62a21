// SPDX-License-Identifier: MIT
/* Connections that wait for an operation get one in turn. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sds/core/layers_int.h"

#define CLIENTS (CLIENT_OPS + 100)
#define MESSAGES 3 /* of each client */

/* Answers that are under way, oldest first: with each an operation is out. */
struct wire {
	struct ash_net net;
	struct ash_msg *out[CLIENTS * MESSAGES];
	uint64_t tag[CLIENTS * MESSAGES];
	unsigned sent, taken;
};

static void wire_send(struct ash_conn *conn, struct ash_msg *msg)
{
	struct wire *w = ash_container_of(conn->net, struct wire, net);

	w->tag[w->sent] = msg->h.tag;
	w->out[w->sent++] = msg;
}

static void wire_pause(struct ash_conn *conn, bool pause)
{
}

static void wire_free(struct ash_net *net, struct ash_msg *msg)
{
}

static void no_trace(struct ash_port *port, int level, const char *line)
{
}

static uint64_t clock_stands(struct ash_port *port)
{
	return 1;
}

/* The oldest answer has been taken by its client: another operation can begin. */
static void take_one(struct sds *s, struct wire *w)
{
	struct ash_msg *msg = w->out[w->taken++];

	msg->sent(msg);
	session_turn(s);
}

/* Many clients, each on a connection of its own. */
struct crowd {
	struct wire w;
	struct ash_timers timers;
	struct ash_port port;
	struct sds *s;
	struct ash_msg msg[CLIENTS * MESSAGES];
	struct ash_conn conn[CLIENTS];
	struct sds_sender sender[CLIENTS];
	struct sds_session *ses[CLIENTS];
};

static struct crowd *crowd_new(void)
{
	static const struct ash_net_ops ops = {
		.send = wire_send, .pause = wire_pause, .msg_free = wire_free};
	struct crowd *c = calloc(1, sizeof(*c));
	struct sds *s = sds_alloc();

	c->s = s;
	c->port = (struct ash_port){.timers = &c->timers, .net = &c->w.net};
	ash_timers_init(&c->timers);
	c->w.net.ops = &ops;
	c->w.net.owner = s;
	s->port = &c->port;
	s->map = ash_map_new();
	ash_list_init(&s->sessions);
	ash_list_init(&s->waiting[0]);
	ash_list_init(&s->waiting[1]);
	op_init(s);
	for (unsigned i = 0; i < CLIENTS; i++) {
		c->sender[i] = (struct sds_sender){.id = i + 1, .kind = ASH_SENDER_SDC, .refs = 1};
		c->conn[i].net = &c->w.net;
		c->ses[i] = calloc(1, sizeof(*c->ses[i]));
		*c->ses[i] = (struct sds_session){
			.s = s, .conn = &c->conn[i], .sender = &c->sender[i], .refs = 1};
		c->ses[i]->backlog_end = &c->ses[i]->backlog;
		ash_list_init(&c->ses[i]->waits);
		ash_list_push_back(&s->sessions, &c->ses[i]->link);
	}
	/* No client op has that number: it is answered at once. */
	for (unsigned i = 0; i < CLIENTS * MESSAGES; i++)
		c->msg[i].h = (struct ash_hdr){.op = ASH_OP_REPL_WRITE - 1, .tag = i};
	return c;
}

static void crowd_free(struct crowd *c)
{
	op_free_all(c->s);
	session_free_all(c->s);
	ash_map_free(c->s->map);
	ash_timers_done(&c->timers);
	free(c->s->preq);
	free(c->s);
	free(c);
}

static void who_waits_longest_is_next(void **state)
{
	struct crowd *c = crowd_new();
	struct wire *w = &c->w;

	for (unsigned i = 0; i < CLIENTS * MESSAGES; i++) {
		struct sds_session *to = c->ses[i % CLIENTS];

		if (!to->backlog) {
			session_message(to, &c->msg[i]);
			continue;
		}
		*to->backlog_end = &c->msg[i];
		to->backlog_end = &c->msg[i].next;
	}
	assert_int_equal(w->sent, CLIENT_OPS);
	/* Those that got nothing yet come first, though they came last. */
	while (w->sent < CLIENTS)
		take_one(c->s, w);
	for (unsigned i = 0; i < CLIENTS; i++)
		assert_int_equal(w->tag[i], i);
	/* And so on: nobody gets a third answer before all have two. */
	while (w->taken < CLIENTS * MESSAGES)
		take_one(c->s, w);
	for (unsigned i = 0; i < CLIENTS * 2; i++)
		assert_in_range(w->tag[i], 0, CLIENTS * 2 - 1);
	assert_true(ash_list_empty(&c->s->waiting[0]));
	crowd_free(c);
}

/* A disk does not answer for minutes. Its client closes the connection and sends all again on a new
 * one, time after time, until no operation was left for anybody. */
static void a_share_is_of_a_client_not_of_a_connection(void **state)
{
	struct crowd *c = crowd_new();
	unsigned n = 0;

	for (unsigned i = 0; i < 4; i++) {
		c->ses[i]->sender = &c->sender[0];
		c->sender[0].refs++;
		while (!c->ses[i]->backlog)
			session_message(c->ses[i], &c->msg[n++]);
	}
	assert_int_equal(c->w.sent, CLIENT_OPS / 2);
	session_message(c->ses[4], &c->msg[n]);
	assert_int_equal(c->w.sent, CLIENT_OPS / 2 + 1);
	while (c->w.taken < c->w.sent)
		take_one(c->s, &c->w);
	assert_int_equal(c->sender[0].ops, 0);
	crowd_free(c);
}

/* ------------------------------------------------------------ who is meant */

/* Says one HELLO and keeps the status of the answer. */
struct caller {
	struct ash_net net;
	struct ash_conn conn;
	struct ash_msg answer;
	unsigned status;
	bool closed; /* by the server */
};

static struct ash_msg *caller_alloc(struct ash_net *net)
{
	return &ash_container_of(net, struct caller, net)->answer;
}

static void caller_send(struct ash_conn *conn, struct ash_msg *msg)
{
	ash_container_of(conn, struct caller, conn)->status = msg->h.status;
	ash_buf_put(msg->buf);
}

static void caller_close(struct ash_conn *conn)
{
	ash_container_of(conn, struct caller, conn)->closed = true;
}

static void say_hello(struct caller *c, struct sds *s, uint64_t whom, uint16_t path)
{
	static const struct ash_net_ops ops = {.send = caller_send,
					       .msg_alloc = caller_alloc,
					       .msg_free = wire_free,
					       .close = caller_close};
	struct ash_hello hello = {.version_min = ASH_WIRE_VERSION,
				  .version_max = ASH_WIRE_VERSION,
				  .sender_kind = ASH_SENDER_SDC,
				  .sender = 3,
				  .session = whom + 1,
				  .path = path};
	struct ash_wire_hello wire;
	struct ash_msg msg = {.h = {.op = ASH_OP_HELLO, .node = whom, .length = sizeof(wire)},
			      .data = (uint8_t *)&wire,
			      .data_bytes = sizeof(wire)};

	*c = (struct caller){.net = {.ops = &ops, .owner = s}, .conn.net = &c->net, .status = 99};
	ash_hello_encode(&hello, &wire);
	s->port->net = &c->net;
	sds_on_accept(&c->net, &c->conn);
	c->conn.events->on_msg(&c->conn, &msg);
}

static unsigned call(struct sds *s, uint64_t whom)
{
	struct caller c;

	say_hello(&c, s, whom, 1);
	session_free_all(s);
	return c.status;
}

/* It was removed and added again, and has another number now. */
static void one_that_asks_for_another_is_refused(void **state)
{
	struct ash_port port = {
		.bufs = ash_bufs_new(1 << 20), .now_ns = clock_stands, .trace = no_trace};
	struct sds *s = sds_alloc();
	struct caller early, other, late;

	s->port = &port;
	s->map = ash_map_new();
	s->self = 8;
	s->sender_bucket = calloc(SENDER_BUCKETS, sizeof(*s->sender_bucket));
	for (unsigned i = 0; i < SENDER_BUCKETS; i++)
		ash_list_init(&s->sender_bucket[i]);
	ash_list_init(&s->sessions);
	assert_int_equal(call(s, 7), ASH_ST_REFUSED);
	assert_true(s->map_wanted);
	assert_int_equal(call(s, 8), ASH_ST_OK);
	assert_int_equal(call(s, 0), ASH_ST_OK); /* whoever is there */
	/* Who comes back has left its earlier connections, perhaps without a word. */
	say_hello(&early, s, 8, 1);
	say_hello(&other, s, 0, 1);
	say_hello(&late, s, 8, 2);
	assert_true(early.closed);
	assert_false(late.closed || other.closed);
	session_free_all(s);
	ash_map_free(s->map);
	ash_bufs_free(port.bufs);
	free(s->sender_bucket);
	free(s);
}

/* ------------------------------------------------------------ who was here */

static uint64_t now_ns;
static uint64_t clock_goes(struct ash_port *port)
{
	return now_ns;
}

static uint16_t path_of(struct sds *s, uint64_t session, uint16_t raise_to)
{
	struct ash_hello client = {.sender_kind = ASH_SENDER_SDC, .sender = 3, .session = session};
	struct sds_sender *x = session_sender_get(s, &client);
	uint16_t path = x->path;

	if (raise_to)
		x->path = raise_to;
	session_sender_put(s, x);
	return path;
}

/* A write may still be on its way by another server, after one that has overwritten it: only the
 * path tells. However many others have come and gone since. */
static void paths_are_known_while_old_messages_may_come(void **state)
{
	struct ash_timers timers;
	struct ash_port port = {.timers = &timers, .now_ns = clock_goes, .trace = no_trace};
	const uint64_t others = 3 * SENDERS_IDLE_MAX;
	struct sds *s;

	ash_timers_init(&timers);
	now_ns = SEC;
	s = sds_new(&port, NULL, &(struct sds_cfg){0}, &(struct sds_shell_ops){0});
	path_of(s, 1, 8);
	now_ns += 20 * SEC;
	for (uint64_t i = 2; i < others; i++)
		path_of(s, i, 1);
	assert_int_equal(path_of(s, 1, 0), 8);
	/* But not for ever. */
	now_ns += SENDER_KEEP_NS;
	path_of(s, others, 1);
	assert_int_equal(s->senders_idle_count, SENDERS_IDLE_MAX);
	assert_int_equal(path_of(s, 1, 0), 8); /* the latest but one */
	assert_int_equal(path_of(s, 2, 0), 0);
	sds_free(s);
	ash_timers_done(&timers);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_waits_longest_is_next),
		cmocka_unit_test(a_share_is_of_a_client_not_of_a_connection),
		cmocka_unit_test(one_that_asks_for_another_is_refused),
		cmocka_unit_test(paths_are_known_while_old_messages_may_come),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
