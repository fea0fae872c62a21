// SPDX-License-Identifier: MIT
/* Path selection and health, against a scripted network and clock. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/shared/client/path.h"

enum link { WORKS, SILENT, SMALL_MTU };

struct rig {
	struct ash_paths set;
	struct ash_address address[ASH_ADDRESSES_MAX];
	enum link link[ASH_PATHS_MAX];
	uint64_t now;
};

static void advance(struct rig *r, unsigned ms)
{
	for (uint64_t end = r->now + ms; r->now < end; r->now++) {
		uint32_t id;

		if (r->now < ash_paths_deadline_ms(&r->set))
			continue;
		while (ash_paths_expired_probe(&r->set, r->now))
			;
		uint32_t started[ASH_PATHS_MAX] = {0};

		while ((id = ash_paths_next_probe(&r->set, r->now)))
			started[ash_path_slot(id)] = id;
		for (unsigned i = 0; i < ASH_PATHS_MAX; i++) {
			if (r->link[i] != SILENT)
				ash_paths_probe_connected(&r->set, started[i], r->now);
			if (r->link[i] == WORKS)
				ash_paths_probe_done(&r->set, started[i], 0, r->now);
		}
	}
}

static void start(struct rig *r, unsigned count, uint8_t transports, enum ash_transport_mode mode)
{
	*r = (struct rig){.now = 100000};
	for (unsigned i = 0; i < count; i++)
		r->address[i] = (struct ash_address){
			.ip = {(uint8_t)(i + 1)}, .port = 7072, .transports = transports};
	ash_paths_update(&r->set, r->address, count, ASH_ROLE_SDC, mode);
	advance(r, 10);
}

static const struct ash_path *chosen(struct rig *r, uint32_t spread)
{
	return ash_paths_get(&r->set, ash_paths_choose(&r->set, spread));
}

static void stall(struct rig *r, unsigned ms)
{
	ash_paths_suspect(&r->set, r->now);
	advance(r, ms);
}

static void spreads_over_the_preferred_transport(void **state)
{
	struct rig r;

	for (unsigned mode = ASH_MODE_AUTO; mode <= ASH_MODE_RDMA; mode++) {
		start(&r, ASH_ADDRESSES_MAX, ASH_TRANSPORTS_ALL, mode);
		assert_int_equal(r.set.count, mode == ASH_MODE_AUTO ? 16 : 8);
		for (unsigned i = 0; i < 16; i++) {
			assert_int_equal(chosen(&r, i)->ip[0], i % 8 + 1);
			assert_int_equal(chosen(&r, i)->transport, mode == ASH_MODE_TCP
									   ? ASH_TRANSPORT_TCP
									   : ASH_TRANSPORT_RDMA);
		}
	}
}

static void falls_back_to_tcp_and_returns_with_hysteresis(void **state)
{
	struct rig r;

	start(&r, 1, ASH_TRANSPORTS_ALL, ASH_MODE_AUTO);
	for (unsigned seconds = 3; seconds <= 12; seconds *= 2) {
		uint32_t tcp;

		ash_paths_failed(&r.set, chosen(&r, 0)->id, -ECONNREFUSED, r.now);
		assert_int_equal(ash_paths_next_change(&r.set)->fault, ASH_FAULT_REFUSED);
		assert_int_equal(chosen(&r, 0)->transport, ASH_TRANSPORT_TCP);
		tcp = chosen(&r, 0)->id;
		advance(&r, seconds * 1000 - 100);
		assert_false(ash_paths_should_move(&r.set, tcp, 0));
		advance(&r, 200);
		assert_true(ash_paths_should_move(&r.set, tcp, 0));
		assert_int_equal(chosen(&r, 0)->transport, ASH_TRANSPORT_RDMA);
	}
}

static void fails_over_to_a_link_that_was_just_repaired(void **state)
{
	struct rig r;

	start(&r, 2, ASH_TRANSPORT_TCP, ASH_MODE_AUTO);
	for (unsigned cut = 0; cut < 2; cut++) {
		r.link[cut] = SILENT;
		r.link[!cut] = WORKS;
		stall(&r, 200);
		assert_true(ash_paths_should_move(&r.set, r.set.path[cut].id, cut));
		assert_ptr_equal(chosen(&r, cut), &r.set.path[!cut]);
		advance(&r, 1500);
	}
}

static void rdma_gets_extra_time_only_against_tcp(void **state)
{
	struct rig r;

	for (unsigned addresses = 1; addresses <= 2; addresses++) {
		start(&r, addresses, ASH_TRANSPORTS_ALL, ASH_MODE_AUTO);
		r.link[0] = SILENT;
		stall(&r, 200);
		assert_int_equal(r.set.path[0].state, addresses == 1 ? ASH_PATH_UP : ASH_PATH_DOWN);
		advance(&r, 250);
		assert_int_equal(r.set.path[0].state, ASH_PATH_DOWN);
	}
}

static void a_stopped_sds_causes_no_failover(void **state)
{
	struct rig r;

	start(&r, 2, ASH_TRANSPORT_TCP, ASH_MODE_AUTO);
	r.link[0] = r.link[1] = SILENT;
	for (unsigned i = 0; i < 50; i++) {
		stall(&r, 120);
		assert_false(ash_paths_should_move(&r.set, r.set.path[0].id, 0));
		assert_false(ash_paths_mtu_blocked(&r.set));
	}
}

static void only_a_full_size_probe_clears_an_mtu_mismatch(void **state)
{
	struct rig r;

	start(&r, 1, ASH_TRANSPORT_TCP, ASH_MODE_AUTO);
	r.link[0] = SMALL_MTU;
	stall(&r, 500);
	assert_true(ash_paths_mtu_suspected(&r.set));
	assert_false(ash_paths_mtu_blocked(&r.set));
	advance(&r, 500);
	ash_paths_failed(&r.set, chosen(&r, 0)->id, -ECONNRESET, r.now);
	ash_paths_heard(&r.set, chosen(&r, 0)->id, r.now);
	assert_true(ash_paths_mtu_blocked(&r.set));
	r.link[0] = WORKS;
	advance(&r, 1500);
	assert_int_equal(chosen(&r, 0)->state, ASH_PATH_UP);
}

/* Return: the id of the probe, whose handshake took @ms. */
static uint32_t connect_slowly(struct rig *r, unsigned ms)
{
	uint32_t id = ash_paths_next_probe(&r->set, r->now);

	r->now += ms;
	ash_paths_probe_connected(&r->set, id, r->now);
	return id;
}

static void a_slow_handshake_extends_only_the_deciding_probe(void **state)
{
	struct rig r;
	uint32_t id;

	start(&r, 1, ASH_TRANSPORT_TCP, ASH_MODE_AUTO);
	ash_paths_suspect(&r.set, r.now);
	id = connect_slowly(&r, 1000);
	r.now += 1000;
	assert_int_equal(ash_paths_expired_probe(&r.set, r.now), id);
	assert_true(ash_paths_mtu_suspected(&r.set));
	connect_slowly(&r, 1000);
	r.now += 8000;
	assert_int_equal(ash_paths_expired_probe(&r.set, r.now), ASH_PATH_NONE);
	ash_paths_probe_done(&r.set, id, 0, r.now);
	assert_int_equal(chosen(&r, 0)->state, ASH_PATH_UP);
}

static void updates_keep_paths_and_retire_ids(void **state)
{
	struct rig r;
	uint32_t kept;
	uint32_t removed;

	start(&r, 2, ASH_TRANSPORT_TCP, ASH_MODE_AUTO);
	removed = chosen(&r, 0)->id;
	kept = chosen(&r, 1)->id;
	r.address[0].role = ASH_ROLE_SDS;
	r.address[2] = (struct ash_address){.port = 1, .transports = ASH_TRANSPORT_TCP};
	r.address[3] = (struct ash_address){.port = 2}; /* not listening */
	ash_paths_update(&r.set, r.address, 4, ASH_ROLE_SDC, ASH_MODE_AUTO);
	ash_paths_failed(&r.set, removed, -ECONNRESET, r.now);
	assert_int_equal(ash_paths_usable(&r.set), 2);
	assert_true(ash_paths_should_move(&r.set, removed, 0));
	assert_false(ash_paths_should_move(&r.set, kept, 0)); /* not to an untested path */
}

static void reply_every_10_ms(struct rig *r, uint32_t id, unsigned ms)
{
	for (unsigned i = 0; i < ms / 10; i++) {
		ash_paths_heard(&r->set, id, r->now);
		advance(r, 10);
	}
}

static void a_failed_setup_spares_a_path_that_carries_replies(void **state)
{
	struct rig r;
	uint32_t rdma;

	start(&r, 1, ASH_TRANSPORTS_ALL, ASH_MODE_AUTO);
	rdma = chosen(&r, 0)->id;
	r.link[ash_path_slot(rdma)] = SILENT;
	reply_every_10_ms(&r, rdma, 5100);
	ash_paths_probe_done(&r.set, rdma, -EHOSTUNREACH, r.now); /* a routine probe */
	assert_false(ash_paths_should_move(&r.set, rdma, 0));

	stall(&r, 50); /* this probe hangs, and that of TCP passes */
	reply_every_10_ms(&r, rdma, 3000);
	assert_false(ash_paths_should_move(&r.set, rdma, 0));
	assert_null(ash_paths_next_change(&r.set));

	advance(&r, 120);
	stall(&r, 1);
	ash_paths_probe_done(&r.set, rdma, -EHOSTUNREACH, r.now); /* no reply since the stall */
	assert_true(ash_paths_should_move(&r.set, rdma, 0));
}

static void acknowledgements_excuse_a_setup_but_no_lost_echo(void **state)
{
	for (enum link link = SILENT; link <= SMALL_MTU; link++) {
		struct rig r;
		uint32_t rdma;

		start(&r, 1, ASH_TRANSPORTS_ALL, ASH_MODE_AUTO);
		rdma = chosen(&r, 0)->id;
		r.link[ash_path_slot(rdma)] = link;
		for (unsigned i = 0; i < (link == SILENT ? 100 : 9); i++) {
			ash_paths_confirmed(&r.set, rdma, r.now);
			stall(&r, 50);
		}
		assert_int_equal(ash_paths_should_move(&r.set, rdma, 0), link == SMALL_MTU);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(spreads_over_the_preferred_transport),
		cmocka_unit_test(falls_back_to_tcp_and_returns_with_hysteresis),
		cmocka_unit_test(fails_over_to_a_link_that_was_just_repaired),
		cmocka_unit_test(rdma_gets_extra_time_only_against_tcp),
		cmocka_unit_test(a_stopped_sds_causes_no_failover),
		cmocka_unit_test(only_a_full_size_probe_clears_an_mtu_mismatch),
		cmocka_unit_test(a_failed_setup_spares_a_path_that_carries_replies),
		cmocka_unit_test(acknowledgements_excuse_a_setup_but_no_lost_echo),
		cmocka_unit_test(a_slow_handshake_extends_only_the_deciding_probe),
		cmocka_unit_test(updates_keep_paths_and_retire_ids),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
