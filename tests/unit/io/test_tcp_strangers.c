// SPDX-License-Identifier: MIT
/* The TCP transport and whoever else connects: garbage, half messages, and messages in small
 * pieces. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "tests/unit/io/tcp_world.h"

static int raw_connect(struct world *w)
{
	struct sockaddr_storage addr;
	socklen_t bytes = ash_sock_address(&w->at, &addr);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(connect(fd, (struct sockaddr *)&addr, bytes), 0);
	return fd;
}

/* The sender gets it back. */
static void echo(struct ash_conn *conn, struct ash_msg *m)
{
	struct end *e = conn->owner;

	assert_int_equal(m->h.flags, 0);
	assert_int_equal(m->h.mark, 0);
	e->received++;
	e->owed++;
	m->h.flags = ASH_F_REPLY;
	m->sent = on_sent;
	m->owner = e;
	ash_conn_send(conn, m);
}

static const struct ash_conn_events echo_events = {.on_msg = echo, .on_down = server_down};

static void until_served_down(struct world *w)
{
	if (w->served_down == w->goal)
		ash_reactor_stop(w->r);
}

static void test_garbage(void **state)
{
	struct world w;

	world_init(&w, 8u << 20, 256);
	w.each_turn = until_served_down;
	for (unsigned i = 0; i < 200; i++) {
		uint8_t bytes[4096];
		size_t n = 64 + ash_prng_below(&w.rng, sizeof(bytes) - 64);
		int fd = raw_connect(&w);

		for (size_t j = 0; j < n; j++)
			bytes[j] = (uint8_t)ash_prng_next(&w.rng);
		/* Some with a header that is fine but for what it says. */
		if (i % 4 == 1) {
			struct ash_hdr h = {.op = ASH_OP_WRITE, .offset = 512, .length = 1u << 30};

			ash_hdr_encode(&h, NULL, bytes);
		} else if (i % 4 == 2) {
			struct ash_hdr h = {.op = ASH_OP_HELLO, .length = ASH_AUX_MAX_BYTES + 1};

			ash_hdr_encode(&h, NULL, bytes);
		} else if (i % 4 == 3) {
			struct ash_hdr h = {.op = ASH_OP_PING, .flags = ASH_F_RELAY};
			struct ash_relay relay = {0};
			uint8_t both[ASH_HDR_MAX_BYTES];

			ash_hdr_encode(&h, &relay, both);
			memcpy(bytes, both, ASH_HDR_BYTES); /* the extension is garbage */
			if (n < sizeof(both))
				n = sizeof(both);
		}
		(void)!write(fd, bytes, n);
		w.goal = i + 1;
		ash_reactor_run(w.r);
		assert_int_equal(w.served[i].received, 0);
		assert_int_equal(w.served[i].reason, -EBADMSG);
		close(fd);
	}
	world_done(&w);
}

static void test_dies_in_a_message(void **state)
{
	struct world w;
	uint8_t *bytes = calloc(1, 200000);

	world_init(&w, 8u << 20, 256);
	w.each_turn = until_served_down;
	for (unsigned i = 0; i < 100; i++) {
		struct ash_hdr h = {.op = ASH_OP_WRITE,
				    .length = 512u << ash_prng_below(&w.rng, 9)};
		size_t all = 64 + 4 * ash_pieces(0, h.length) + h.length;
		size_t n = ash_prng_below(&w.rng, all), done = 0;
		int fd = raw_connect(&w);

		ash_hdr_encode(&h, NULL, bytes);
		while (done < n) { /* in two pieces */
			size_t part = done ? n - done : n / 2 + 1;

			assert_int_equal(write(fd, bytes + done, part < n ? part : n),
					 part < n ? part : n);
			done += part;
		}
		close(fd);
		w.goal = i + 1;
		ash_reactor_run(w.r);
		assert_int_equal(w.served[i].received, 0);
		assert_true(w.served[i].reason < 0);
	}
	assert_int_equal(ash_bufs_in_use(w.port->bufs), 0);
	free(bytes);
	world_done(&w);
}

/* What is no data: with its checksum, with none as an older version sends it, and damaged. */
static void test_sums_of_other_payloads(void **state)
{
	uint8_t bytes[ASH_HDR_BYTES + sizeof(struct ash_wire_lease)], back[sizeof(bytes)];
	uint8_t *payload = bytes + ASH_HDR_BYTES;
	struct ash_hdr h = {.op = ASH_OP_LEASE_ASK, .length = sizeof(struct ash_wire_lease)};
	struct world w;

	world_init(&w, 8u << 20, 256);
	w.server_events = &echo_events;
	w.each_turn = until_served_down;
	memset(payload, 7, sizeof(struct ash_wire_lease));
	for (unsigned i = 0; i < 3; i++) {
		int fd = raw_connect(&w);

		h.flags = i ? ASH_F_SUM : 0;
		h.mark = i ? ash_crc32c(payload, h.length) : 0;
		ash_hdr_encode(&h, NULL, bytes);
		payload[3] ^= i == 2;
		assert_int_equal(write(fd, bytes, sizeof(bytes)), sizeof(bytes));
		shutdown(fd, SHUT_WR);
		w.goal = i + 1;
		ash_reactor_run(w.r);
		assert_int_equal(w.served[i].received, i < 2);
		assert_int_equal(w.served[i].reason, i < 2 ? -ECONNRESET : -EBADMSG);
		if (i < 2) {
			assert_int_equal(read(fd, back, sizeof(back)), sizeof(back));
			assert_int_equal(ash_hdr_decode(back, &h), 0);
			assert_int_equal(h.flags, ASH_F_REPLY | ASH_F_SUM);
			assert_int_equal(h.mark, ash_crc32c(payload, h.length));
			assert_memory_equal(back + ASH_HDR_BYTES, payload, h.length);
		}
		close(fd);
	}
	world_done(&w);
}

/* A stream cut into pieces at every possible place is still the same messages. */
static void trickle(struct world *w)
{
	uint8_t *bytes = (uint8_t *)w->place_data;
	struct ash_hdr h = {.op = ASH_OP_WRITE, .length = 512, .tag = 5};
	size_t all = 64 + 4 + 512, n;

	if (w->done == 0) {
		ash_hdr_encode(&h, NULL, bytes);
		fill(5, bytes + 68, 512, (uint32_t *)(bytes + 64), 1);
	}
	if (w->done >= 3 * all) {
		if (w->served[0].received == 3)
			ash_reactor_stop(w->r);
		return;
	}
	n = 1 + ash_prng_below(&w->rng, 90);
	if (n > all - w->done % all)
		n = all - w->done % all;
	assert_int_equal(write((int)w->hold, bytes + w->done % all, n), n);
	w->done += (unsigned)n;
	again(w);
}

static void trickle_msg(struct ash_conn *conn, struct ash_msg *m)
{
	struct end *e = conn->owner;

	check(m);
	e->received++;
	ash_msg_free(e->w->r->port.net, m);
}

static const struct ash_conn_events trickle_events = {.on_msg = trickle_msg,
						      .on_down = server_down};

static void test_trickle(void **state)
{
	struct world w;

	for (int i = 0; i < 50; i++) {
		world_init(&w, 8u << 20, 256);
		ash_prng_seed(&w.rng, (uint64_t)i);
		w.server_events = &trickle_events;
		w.hold = (unsigned)raw_connect(&w);
		w.each_turn = trickle;
		ash_reactor_run(w.r);
		close((int)w.hold);
		world_done(&w);
	}
}

/* ------------------------------------------------------------ what is left of them */

#define PASSERS_BY 250u

static unsigned sockets(void)
{
	FILE *f = fopen("/proc/net/sockstat", "r");
	char line[200];
	unsigned n = 0;

	assert_non_null(f);
	while (fgets(line, sizeof(line), f))
		if (!strncmp(line, "TCP:", 4))
			assert_int_equal(sscanf(strstr(line, "alloc"), "alloc %u", &n), 1);
	fclose(f);
	return n;
}

/* Older kernels kept all connections that ended while one said nothing. */
static void test_nothing_is_left_of_who_has_gone(void **state)
{
	struct world w;
	unsigned before;
	int quiet;

	world_init(&w, 8u << 20, 256);
	w.each_turn = until_served_down;
	quiet = raw_connect(&w);
	before = sockets();
	for (w.goal = 1; w.goal <= PASSERS_BY; w.goal++) {
		close(raw_connect(&w));
		ash_reactor_run(w.r);
	}
	assert_in_range(sockets(), 0, before + PASSERS_BY / 2); /* others have some, too */
	close(quiet);
	world_done(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_garbage),
		cmocka_unit_test(test_dies_in_a_message),
		cmocka_unit_test(test_sums_of_other_payloads),
		cmocka_unit_test(test_trickle),
		cmocka_unit_test(test_nothing_is_left_of_who_has_gone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
