// SPDX-License-Identifier: MIT
/* The NBD server and clients that die, lie, do not read, and talk nonsense. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "sdc/nbd/server_int.h"
#include "tests/unit/sdc/nbd_rig.h"

static void test_fifty_clients_killed_with_requests_in_flight(void **state)
{
	struct nbd_handle *healthy = client("v2", true);
	uint8_t data[8192], back[8192];
	struct nbd_server_stats s;

	for (unsigned k = 0; k < 50; k++) {
		int fd;

		/* Else it would wait for the writes of the one before, and those for it. */
		if (k % 2)
			settled(1);
		fd = raw_client();
		raw_go(fd, "v1");
		__atomic_store_n(&w.hold, k % 2, __ATOMIC_RELEASE);
		for (unsigned i = 0; i < 64; i++) {
			bool write = i % 2;

			raw_request(fd, write, i, (uint64_t)i * 65536, 4096 * (1 + i % 16));
			/* The last write breaks off within its payload. */
			if (write)
				put(fd, w.mem, i == 63 ? 100 * k : 4096u * (1 + i % 16));
		}
		close(fd); /* replies unread: the server gets a reset */
		__atomic_store_n(&w.hold, false, __ATOMIC_RELEASE);
		random_fill(data, sizeof(data), k);
		assert_int_equal(nbd_pwrite(healthy, data, 8192, 32 << 20, 0), 0);
		assert_int_equal(nbd_pread(healthy, back, 8192, 32 << 20, 0), 0);
		assert_memory_equal(data, back, 8192);
	}
	s = settled(1);
	assert_int_equal(s.in_flight, 0);
	nbd_close(healthy);
	s = settled(0);
	assert_int_equal(s.bytes_held, 0);
	assert_int_equal(s.connections, 51);
}

static void test_a_client_that_does_not_read_is_held_back(void **state)
{
	int fd = raw_client();
	struct nbd_server_stats s;
	struct nbd_handle *other;
	uint8_t head[16], *data = malloc(1 << 20);
	bool seen[400] = {0};

	raw_go(fd, "v1");
	raw_reads(fd, 400, 1 << 20);
	other = client("v2", true);
	for (int i = 0; i < 200; i++)
		assert_int_equal(nbd_pread(other, data, 1 << 20, 0, 0), 0);
	on_server(get_stats, &s);
	assert_true(s.bytes_held > 0 && s.bytes_held <= (66u << 20));
	/* All answers come once it reads. */
	for (unsigned i = 0; i < 400; i++) {
		get(fd, head, 16);
		assert_int_equal(nbd_get32(head + 4), 0);
		assert_true(nbd_get64(head + 8) < 400 && !seen[nbd_get64(head + 8)]);
		seen[nbd_get64(head + 8)] = true;
		get(fd, data, 1 << 20);
	}
	close(fd);
	nbd_close(other);
	free(data);
	assert_int_equal(settled(0).bytes_held, 0);
}

static bool all_are_held_back(const struct nbd_server_stats *s, unsigned n)
{
	return w.srv->stalled == n;
}

static bool second_has_bytes(const struct nbd_server_stats *s, unsigned n)
{
	return w.exp[1].buffer_bytes == n;
}

/* As one is whose volume has a low limit: it keeps to its share of the memory. */
static void test_an_export_that_gets_nothing_done_takes_nothing_from_others(void **state)
{
	int fd[13];

	__atomic_store_n(&w.hold, true, __ATOMIC_RELEASE);
	for (int i = 0; i < 12; i++) {
		raw_go(fd[i] = raw_client(), "v1");
		raw_reads(fd[i], 65, 1 << 20);
	}
	await_server(all_are_held_back, 12, "its connections are not held back");
	raw_go(fd[12] = raw_client(), "v2");
	raw_reads(fd[12], 64, 1 << 20);
	await_server(second_has_bytes, 64 << 20, "another export does not get its memory");
	for (int i = 0; i < 13; i++)
		close(fd[i]);
	__atomic_store_n(&w.hold, false, __ATOMIC_RELEASE);
	assert_int_equal(settled(0).bytes_held, 0);
}

/* As many reads as one may have, and a write that has to wait for them. */
static void held_back_with_a_write(int fd)
{
	static const uint8_t data[4096] = {[0 ... 4095] = 'x'};

	__atomic_store_n(&w.hold, true, __ATOMIC_RELEASE);
	raw_go(fd, "v1");
	raw_reads(fd, REQS_CONN, 512);
	raw_request(fd, NBD_CMD_WRITE, REQS_CONN, 1 << 20, sizeof(data));
	put(fd, data, sizeof(data));
	await_server(all_are_held_back, 1, "it is not held back");
}

static bool it_has_hung_up(const struct nbd_server_stats *s, unsigned n)
{
	const struct nbd_conn *c = ash_list_first(&w.srv->conns, struct nbd_conn, link);
	struct pollfd p = {.fd = c->fd, .events = POLLRDHUP};

	return poll(&p, 1, 0) == 1;
}

static void test_a_killed_client_writes_no_more(void **state)
{
	int fd = raw_tcp_client();

	held_back_with_a_write(fd);
	close(fd);
	await_server(it_has_hung_up, 0, "its end does not arrive");
	on_server(complete_one, NULL); /* there would be room for the write now */
	__atomic_store_n(&w.hold, false, __ATOMIC_RELEASE);
	assert_int_equal(settled(0).bytes_held, 0);
	assert_int_equal(w.mem[1 << 20], 0);
}

static bool are_in_flight(const struct nbd_server_stats *s, unsigned n)
{
	return s->in_flight == n;
}

static bool are_at_the_backend(const struct nbd_server_stats *s, unsigned n)
{
	return w.count == n;
}

static bool a_read_is_held(const struct nbd_server_stats *s, unsigned writes)
{
	return s->in_flight == writes + 1 && w.count == writes;
}

/* What it had begun goes on: the next client sees all of it, and does not read before it. */
static void test_the_next_client_waits_for_what_a_killed_one_had_begun(void **state)
{
	static const uint8_t data[4096] = {[0 ... 4095] = 'x'};
	int killed = raw_client(), next, other;
	uint8_t in[16 + 512];

	__atomic_store_n(&w.hold, true, __ATOMIC_RELEASE);
	raw_go(killed, "v1");
	raw_request(killed, NBD_CMD_WRITE, 1, 0, sizeof(data));
	put(killed, data, sizeof(data));
	await_server(are_in_flight, 1, "the write does not reach the backend");
	close(killed);
	raw_go(next = raw_client(), "v1");
	raw_request(next, NBD_CMD_READ, 2, 0, 512);
	await_server(a_read_is_held, 1, "it reads beside the write");
	raw_go(other = raw_client(), "v1");
	raw_request(other, NBD_CMD_READ, 3, 1 << 20, 512);
	await_server(are_at_the_backend, 2, "who reads elsewhere is held back, too");
	__atomic_store_n(&w.hold, false, __ATOMIC_RELEASE);
	get(next, in, sizeof(in));
	assert_int_equal(in[16], 'x');
	close(next);
	close(other);
	settled(0);
}

static void test_a_client_that_only_listens_on_gets_all_answers(void **state)
{
	int fd = raw_client();
	uint8_t head[16], data[512];

	held_back_with_a_write(fd);
	raw_request(fd, NBD_CMD_DISC, 0, 0, 0);
	shutdown(fd, SHUT_WR);
	on_server(complete_one, NULL);
	__atomic_store_n(&w.hold, false, __ATOMIC_RELEASE);
	for (unsigned i = 0; i <= REQS_CONN; i++) {
		get(fd, head, sizeof(head));
		assert_int_equal(nbd_get32(head + 4), 0);
		if (nbd_get64(head + 8) < REQS_CONN)
			get(fd, data, sizeof(data));
	}
	assert_int_equal(recv(fd, head, 1, 0), 0);
	close(fd);
	settled(0);
	assert_int_equal(w.mem[1 << 20], 'x');
}

/* One too many is hung up on; who leaves makes room, and those inside notice nothing. */
static void test_more_clients_than_there_may_be(void **state)
{
	int fd[CONNS_MAX], more;
	struct nbd_handle *last;
	uint8_t data[512], c;

	raw_go(fd[0] = raw_client(), "v1");
	for (unsigned i = 1; i < CONNS_MAX; i++)
		fd[i] = raw_client();
	settled(CONNS_MAX);
	more = raw_client();
	assert_int_equal(read(more, &c, 1), 0);
	close(more);
	close(fd[CONNS_MAX - 1]);
	settled(CONNS_MAX - 1);
	last = client("v1", true);
	assert_int_equal(nbd_pread(last, data, 512, 0, 0), 0);
	nbd_close(last);
	raw_request(fd[0], NBD_CMD_FLUSH, 7, 0, 0);
	get(fd[0], data, 16);
	assert_int_equal(nbd_get64(data + 8), 7);
	for (unsigned i = 0; i < CONNS_MAX - 1; i++)
		close(fd[i]);
	settled(0);
}

static void test_nonsense_commands_are_refused_or_end_the_connection(void **state)
{
	static uint8_t big[1 << 20];
	uint8_t in[64], junk[512];
	int fd = raw_client();

	raw_go(fd, "v1");
	raw_request(fd, 99, 1, 0, 512);
	get(fd, in, 16);
	assert_int_equal(nbd_get32(in + 4), NBD_EINVAL);
	raw_request(fd, NBD_CMD_READ, 2, UINT64_MAX - 511, 512);
	get(fd, in, 16);
	assert_int_equal(nbd_get32(in + 4), NBD_EINVAL);
	raw_request(fd, NBD_CMD_READ, 3, 0, UINT32_MAX & ~511u);
	get(fd, in, 16);
	assert_int_equal(nbd_get32(in + 4), NBD_EINVAL);
	raw_request(fd, NBD_CMD_BLOCK_STATUS, 4, 0, 512); /* no context was chosen */
	get(fd, in, 16);
	assert_int_equal(nbd_get32(in + 4), NBD_EINVAL);
	/* Longer than the limit that was told: its payload is skipped. Absurdly long: good-bye. */
	raw_request(fd, NBD_CMD_WRITE, 5, 0, 33 << 20);
	for (int i = 0; i < 33; i++)
		put(fd, big, sizeof(big));
	get(fd, in, 16);
	assert_int_equal(nbd_get32(in + 4), NBD_EINVAL);
	raw_request(fd, NBD_CMD_READ, 6, 0, 512);
	get(fd, in, 16);
	assert_int_equal(nbd_get32(in + 4), 0);
	get(fd, junk, 512);
	raw_request(fd, NBD_CMD_WRITE, 7, 0, UINT32_MAX & ~511u);
	assert_int_equal(recv(fd, in, 1, 0), 0);
	close(fd);
	fd = raw_client();
	raw_go(fd, "v1");
	memset(junk, 0x5a, sizeof(junk));
	put(fd, junk, sizeof(junk));
	assert_true(recv(fd, in, 1, 0) <= 0);
	close(fd);
	settled(0);
}

/* A sensible conversation, bytes of which are then changed, dropped, doubled. */
static size_t draft(struct ash_prng *r, uint8_t *out)
{
	uint8_t *p = nbd_put32(out, 3);

	for (uint64_t n = ash_prng_below(r, 8); n; n--) {
		static const uint32_t opts[] = {1, 2, 3, 5, 6, 7, 8, 9, 10, 11, 77};
		uint32_t opt =
			n == 1 && ash_prng_below(r, 2) ? NBD_OPT_GO : opts[ash_prng_below(r, 11)];

		p = nbd_put64(p, NBD_OPT_MAGIC);
		p = nbd_put32(p, opt);
		if (opt == 6 || opt == 7) {
			p = nbd_put32(p, 12);
			p = nbd_put32(p, 2);
			memcpy(p, "v1", 2);
			p = nbd_put16(p + 2, 2);
			p = nbd_put16(p, 1);
			p = nbd_put16(p, 3);
		} else if (opt == 9 || opt == 10) {
			p = nbd_put32(p, 4 + 2 + 4 + 4 + 15);
			p = nbd_put32(p, 2);
			memcpy(p, "v1", 2);
			p = nbd_put32(p + 2, 1);
			p = nbd_put32(p, 15);
			memcpy(p, "base:allocation", 15);
			p += 15;
		} else if (opt == 1) {
			p = nbd_put32(p, 2);
			memcpy(p, "v2", 2);
			p += 2;
		} else {
			p = nbd_put32(p, 0);
		}
	}
	for (uint64_t n = ash_prng_below(r, 6); n; n--) {
		p = nbd_put32(p, NBD_REQUEST_MAGIC);
		p = nbd_put16(p, (uint16_t)ash_prng_below(r, 32));
		p = nbd_put16(p, (uint16_t)ash_prng_below(r, 9));
		p = nbd_put64(p, n);
		p = nbd_put64(p, 512 * ash_prng_below(r, SIZE / 512));
		p = nbd_put32(p, 512 * (uint32_t)ash_prng_below(r, 8));
	}
	return (size_t)(p - out);
}

static size_t spoil(struct ash_prng *r, uint8_t *p, size_t n)
{
	for (uint64_t k = ash_prng_below(r, 4); k && n > 8; k--) {
		size_t at = ash_prng_below(r, n);

		switch (ash_prng_below(r, 4)) {
		case 0:
			p[at] ^= (uint8_t)(1u << ash_prng_below(r, 8));
			break;
		case 1:
			p[at] = (uint8_t)ash_prng_next(r);
			break;
		case 2:
			memmove(p + at, p + at + 1, n - at - 1);
			n--;
			break;
		default:
			memmove(p + at + 1, p + at, n - at);
			n++;
		}
	}
	return n;
}

#define CONVERSATIONS 4000

/* Return: bytes that a polite client was told. */
static size_t converse(struct ash_prng *r, bool polite)
{
	static uint8_t buf[4096], in[65536];
	int fd = raw_client();
	size_t n = spoil(r, buf, draft(r, buf));
	size_t first = ash_prng_below(r, n + 1), heard = 0;
	ssize_t k;

	put(fd, buf, first);
	put(fd, buf + first, n - first);
	if (polite) {
		/* Everything is answered until the server closes. */
		shutdown(fd, SHUT_WR);
		while ((k = recv(fd, in, sizeof(in), 0)) > 0)
			heard += (size_t)k;
	}
	close(fd);
	return heard;
}

static struct nbd_server_stats stats(void)
{
	struct nbd_server_stats s;

	on_server(get_stats, &s);
	return s;
}

/*
 * What a client gets through that listens to the end follows from its bytes alone. Of one that is
 * gone before, the server takes what it had read when it failed to answer: that is a matter of
 * timing. So all are polite at first, to learn what each is owed; then some are not.
 */
static void test_spoilt_conversations_do_no_harm(void **state)
{
	static uint64_t owed[CONVERSATIONS];
	static size_t told[CONVERSATIONS];
	struct ash_prng r;
	struct nbd_server_stats s;
	uint64_t before = 0, least = 0, most = 0;

	w.no_holes = true;
	ash_prng_seed(&r, 11);
	for (int k = 0; k < CONVERSATIONS; k++) {
		told[k] = converse(&r, true);
		s = stats();
		assert_int_equal(s.open, 0);
		owed[k] = s.requests - before;
		before = s.requests;
	}
	ash_prng_seed(&r, 11);
	for (int k = 0; k < CONVERSATIONS; k++) {
		size_t heard = converse(&r, k % 4);

		if (k % 4)
			assert_int_equal(heard, told[k]);
		least += k % 4 ? owed[k] : 0;
		most += owed[k];
	}
	s = settled(0);
	assert_int_equal(s.in_flight, 0);
	assert_int_equal(s.bytes_held, 0);
	assert_int_equal(s.connections, 2 * CONVERSATIONS);
	print_message("%llu requests got through, %llu of polite clients\n",
		      (unsigned long long)(s.requests - before), (unsigned long long)least);
	assert_in_range(s.requests - before, least, most);
	assert_true(least > 500); /* many got far */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(test_fifty_clients_killed_with_requests_in_flight),
		RIG_TEST(test_a_client_that_does_not_read_is_held_back),
		RIG_TEST(test_an_export_that_gets_nothing_done_takes_nothing_from_others),
		RIG_TEST(test_a_killed_client_writes_no_more),
		RIG_TEST(test_the_next_client_waits_for_what_a_killed_one_had_begun),
		RIG_TEST(test_a_client_that_only_listens_on_gets_all_answers),
		RIG_TEST(test_more_clients_than_there_may_be),
		RIG_TEST(test_nonsense_commands_are_refused_or_end_the_connection),
		RIG_TEST(test_spoilt_conversations_do_no_harm),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
