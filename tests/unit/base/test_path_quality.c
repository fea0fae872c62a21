// SPDX-License-Identifier: MIT
/* Demotion of slow and lossy paths, against a model of links with delay, loss and a queue. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/shared/chunk_pg.h"
#include "common/shared/client/path.h"

#define BASE_US 200U
#define RETRANSMIT_US 204000U
#define SEEDS 50

struct link {
	uint32_t delay_us, loss_permille;
	uint32_t queue_us, queue_loss_permille;	  /* in addition, while it carries the data */
	uint32_t others_us, others_loss_permille; /* the queue of other senders */
	bool drains; /* the queues shrink now and then; else they are constant */
	bool bursts; /* the other senders' queue exists only for a part of the echoes */
	bool cut;
	unsigned pings;
	/* The PING in flight. */
	bool in_flight, is_probe;
	uint64_t sent_us, back_us;
};

/* One queue with constant load, which prefers the first path. */
struct rig {
	struct ash_paths set;
	struct link link[ASH_PATHS_MAX];
	uint64_t now, random;
	uint32_t active;
	uint32_t jitter_us;	/* of the hosts, on every path */
	unsigned packets_per_s; /* 0: so many that each second has its share of the loss */
	bool has_counters;	/* else loss shows only as stalls, as on RDMA */
	unsigned moves, demotions, echoes;
};

static uint32_t loss_of(const struct rig *r, unsigned slot)
{
	const struct link *link = &r->link[slot];

	return link->loss_permille +
	       (slot == ash_path_slot(r->active) ? link->queue_loss_permille : 0);
}

static void ping(struct rig *r, unsigned slot, uint64_t at_us, bool is_probe)
{
	struct link *link = &r->link[slot];
	bool others = !link->bursts || ++link->pings % 100 < 20;
	bool lost = ash_mix64(++r->random) % 1000 <
		    loss_of(r, slot) + (others ? link->others_loss_permille : 0);
	uint32_t queue_us = (slot == ash_path_slot(r->active) ? link->queue_us : 0) +
			    (others ? link->others_us : 0);

	if (link->drains && r->set.path[slot].quality.echo_bytes == ASH_SMALL_PROBE_BYTES &&
	    ash_mix64(++r->random) % 20 == 0)
		queue_us /= 2;
	link->in_flight = !link->cut;
	link->is_probe = is_probe;
	link->sent_us = at_us;
	link->back_us = at_us + BASE_US + link->delay_us + (lost ? RETRANSMIT_US : 0) + queue_us +
			(r->jitter_us ? ash_mix64(++r->random) % r->jitter_us : 0);
	r->echoes++;
}

static void deliver(struct rig *r, unsigned slot)
{
	struct link *link = &r->link[slot];
	uint32_t id = r->set.path[slot].id;

	while (link->in_flight && link->back_us <= 1000 * r->now) {
		link->in_flight = false;
		if (link->is_probe)
			ash_paths_probe_done(&r->set, id, 0, r->now);
		else if (!ash_paths_awaits_echo(&r->set, id))
			return;
		if (ash_paths_echoed(&r->set, id, (uint32_t)(link->back_us - link->sent_us),
				     r->now))
			ping(r, slot, link->back_us, false);
	}
}

static void carry(struct rig *r)
{
	unsigned slot = ash_path_slot(r->active);
	struct ash_packet_counts packets = {.all = 1000, .irregular = loss_of(r, slot)};

	if (r->packets_per_s && r->now % 1000 == 0) {
		packets = (struct ash_packet_counts){.all = r->packets_per_s};
		for (unsigned i = 0; i < packets.all; i++)
			packets.irregular += ash_mix64(++r->random) % 1000 < loss_of(r, slot);
	}
	if (r->link[slot].cut || (packets.irregular && !r->has_counters && r->now % 1000 == 0))
		ash_paths_suspect(&r->set, r->now);
	if (r->link[slot].cut)
		return;
	ash_paths_heard(&r->set, r->active, r->now);
	if (r->now % 1000 == 0)
		ash_paths_observe(&r->set, r->active,
				  r->has_counters ? packets : (struct ash_packet_counts){0}, 0,
				  r->now);
}

static void step(struct rig *r)
{
	const struct ash_path *path;
	uint32_t id;

	r->now++;
	carry(r);
	for (unsigned slot = 0; slot < r->set.count; slot++)
		deliver(r, slot);
	if (r->now % 10)
		return;
	while ((id = ash_paths_expired_probe(&r->set, r->now)))
		r->link[ash_path_slot(id)].in_flight = false;
	while ((id = ash_paths_next_probe(&r->set, r->now))) {
		if (!r->link[ash_path_slot(id)].cut)
			ash_paths_probe_connected(&r->set, id, r->now);
		ping(r, ash_path_slot(id), 1000 * r->now, true);
	}
	while ((path = ash_paths_next_verdict(&r->set)))
		r->demotions += ash_verdict_demotes(path->verdict);
	if (ash_paths_should_move(&r->set, r->active, 0)) {
		r->active = ash_paths_choose(&r->set, 0);
		r->moves++;
	}
}

static void run(struct rig *r, unsigned seconds)
{
	for (unsigned ms = 0; ms < 1000 * seconds; ms++)
		step(r);
}

/* Return: the seconds that it took. */
static unsigned run_until_active(struct rig *r, unsigned slot, unsigned limit_s)
{
	unsigned ms = 0;

	for (; ash_path_slot(r->active) != slot; ms++) {
		assert_in_range(ms, 0, 1000 * limit_s);
		step(r);
	}
	return ms / 1000;
}

static void start_with(struct rig *r, unsigned addresses, uint8_t transports, uint64_t seed)
{
	struct ash_address address[ASH_ADDRESSES_MAX];

	*r = (struct rig){.now = 100000, .random = seed << 32};
	r->has_counters = transports == ASH_TRANSPORT_TCP;
	for (unsigned i = 0; i < addresses; i++)
		address[i] = (struct ash_address){
			.ip = {(uint8_t)(i + 1)}, .port = 7072, .transports = transports};
	ash_paths_update(&r->set, address, addresses, ASH_ROLE_SDC, ASH_MODE_AUTO);
	r->active = ash_paths_choose(&r->set, 0);
	run(r, 1 + seed % 5);
}

static void start(struct rig *r, uint64_t seed)
{
	start_with(r, 2, ASH_TRANSPORT_TCP, seed);
}

static void loss_moves_traffic_until_it_ends(void **state)
{
	struct rig r;

	for (unsigned seed = 0; seed < SEEDS; seed++) {
		start_with(&r, 2, seed % 2 ? ASH_TRANSPORT_TCP : ASH_TRANSPORT_RDMA, seed);
		r.link[0].loss_permille = 20;
		run_until_active(&r, 1, 20);
		run(&r, 40);
		assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_LOSSY);
		r.moves = 0;
		run(&r, 60);
		assert_int_equal(r.moves, 0);
		r.link[0].loss_permille = 0;
		run_until_active(&r, 0, 20);
		assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_NONE);
		assert_int_equal(r.demotions, 1);
	}
}

static void delay_must_exceed_the_factor_and_the_margin(void **state)
{
	static const struct {
		uint32_t first_us, second_us;
		bool demoted;
	} cases[] = {{1900, 0, false}, {2100, 0, true}, {19000, 5000, false}, {22000, 5000, true}};
	struct rig r;

	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		start(&r, i);
		r.link[0].delay_us = cases[i].first_us;
		r.link[1].delay_us = cases[i].second_us;
		run(&r, 12);
		assert_int_equal(r.moves, cases[i].demoted);
		run(&r, 60);
		assert_int_equal(r.moves, cases[i].demoted);
		assert_int_equal(r.set.path[0].verdict, cases[i].demoted ? ASH_VERDICT_SLOW : 0);
		assert_int_equal(r.set.path[0].rtt_us, BASE_US + cases[i].first_us);
	}
}

static void a_relapse_doubles_the_wait(void **state)
{
	struct rig r;

	start(&r, 0);
	for (unsigned relapses = 0; relapses < 7; relapses++) {
		unsigned rounds = 3U << (relapses < 4 ? relapses : 4);

		r.link[0].delay_us = 10000;
		run(&r, 40);
		r.link[0].delay_us =
			1500; /* too good for a demotion, but not good enough to return */
		run(&r, 120);
		assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_SLOW);
		r.link[0].delay_us = 0;
		assert_in_range(run_until_active(&r, 0, 200), 2 * (rounds - 1), 2 * rounds + 8);
	}
}

static void a_busy_path_is_excused_for_ever_longer(void **state)
{
	struct rig r;

	for (unsigned drops = 0; drops <= 1; drops++) {
		start(&r, drops);
		for (unsigned i = 0; i < 2; i++) {
			r.link[i].queue_us = 5000;
			r.link[i].queue_loss_permille = 20 * drops;
		}
		run(&r, 30);
		assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_BUSY);
		run(&r, 1800);
		assert_int_equal(r.demotions, 0);
		assert_in_range(r.moves, 2, 12);
		assert_int_equal(ash_path_slot(r.active), 0);
	}
}

static void a_queue_that_others_share_is_busy_and_a_narrow_link_is_slow(void **state)
{
	struct rig r;

	for (unsigned shared = 0; shared <= 1; shared++) {
		start(&r, 0);
		r.link[0] = (struct link){.delay_us = 10000, .queue_us = 10000};
		r.link[1].queue_us = shared ? 10000 : 0;
		run(&r, 40);
		assert_int_equal(r.set.path[0].verdict,
				 shared ? ASH_VERDICT_BUSY : ASH_VERDICT_SLOW);
	}
}

static void saturate(struct rig *r)
{
	for (unsigned i = 0; i < 2; i++) {
		r->link[i].queue_us = 20000;
		r->link[i].drains = true;
	}
}

static void steady_load_is_tried_once(void **state)
{
	struct rig r;

	for (unsigned seed = 0; seed < 6; seed++) {
		start(&r, seed);
		saturate(&r);
		for (unsigned i = 0; i < 2 && seed % 2; i++) {
			r.link[i].queue_us = 8000;
			r.link[i].queue_loss_permille = 50;
		}
		run(&r, 1200);
		assert_int_equal(r.demotions, 0);
		assert_int_equal(r.moves, 2);
	}
}

/* As replication does to a client's path. The alternative has room for this sender's load. */
static void the_queue_of_other_senders_is_not_a_fault(void **state)
{
	static const struct link loads[] = {
		{.others_us = 20000, .drains = true},
		{.others_us = 14000, .others_loss_permille = 30, .drains = true},
		{.others_us = 8000, .others_loss_permille = 150, .bursts = true},
	};
	struct rig r;

	for (unsigned seed = 0; seed < 12; seed++) {
		start(&r, seed);
		r.link[0] = loads[seed % 3];
		r.link[0].queue_loss_permille = seed % 3 ? 10 : 0;
		run(&r, 300);
		assert_int_equal(r.demotions, 0);
		assert_int_equal(r.moves, 1);
		assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_BUSY);
		r.link[0] = (struct link){0};
		run_until_active(&r, 0, 30);
	}
}

static void a_fault_that_outlasts_congestion_is_demoted(void **state)
{
	struct rig r;

	start(&r, 0);
	r.link[0] = (struct link){.delay_us = 5000, .others_us = 20000, .drains = true};
	run(&r, 60);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_BUSY);
	r.link[0].others_us = 0;
	run(&r, 80);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_SLOW);
	assert_int_equal(r.moves, 1);
}

static void loss_is_found_under_any_load(void **state)
{
	struct rig r;

	for (unsigned seed = 0; seed < SEEDS; seed++) {
		start(&r, seed);
		if (seed % 3 == 0) {
			r.packets_per_s = 50;
		} else if (seed % 3 == 2) {
			saturate(&r);
			run(&r, 30);
			assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_BUSY);
		}
		r.link[0].loss_permille = 20;
		run_until_active(&r, 1, 20);
		r.jitter_us = seed % 3 == 1 ? 2500 : 0; /* the hosts are busier after the move */
		run(&r, 40);
		assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_LOSSY);
	}
}

static void an_excuse_does_not_cover_a_new_fault(void **state)
{
	struct rig r;

	start(&r, 0);
	r.link[0].queue_us = 3000;
	run(&r, 20);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_BUSY);
	r.link[0].loss_permille = 30;
	run_until_active(&r, 1, 20);
}

static void a_busy_alternative_does_not_restore_a_slow_path(void **state)
{
	struct rig r;

	start(&r, 0);
	r.link[0].delay_us = 10000;
	r.link[1].queue_us = 20000;
	run(&r, 300);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_SLOW);
	assert_int_equal(r.moves, 1);
}

static void two_bad_links_change_nothing(void **state)
{
	static const struct link faults[][2] = {
		{{.loss_permille = 20}, {.loss_permille = 20}},
		{{.loss_permille = 5}, {.loss_permille = 5}},
		{{.delay_us = 10000}, {.delay_us = 10000}},
		{{.delay_us = 3000}, {.loss_permille = 50}},
	};
	struct rig r;

	for (unsigned seed = 0; seed < 12; seed++) {
		start(&r, seed);
		for (unsigned i = 0; i < 2; i++) {
			r.link[i].delay_us = faults[seed % 4][i].delay_us;
			r.link[i].loss_permille = faults[seed % 4][i].loss_permille;
		}
		run(&r, 600);
		assert_int_equal(r.moves, 0);
	}
}

static void the_last_working_path_is_not_demoted(void **state)
{
	struct rig r;

	start(&r, 0);
	r.link[0].delay_us = 10000;
	run(&r, 30);
	r.link[1].cut = true;
	run_until_active(&r, 0, 1);
	run(&r, 60);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_NONE);
	assert_false(ash_paths_comparing(&r.set));
	r.link[1].cut = false;
	run_until_active(&r, 1, 15);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_SLOW);
}

static void a_far_worse_path_changes_places_with_the_demoted_one(void **state)
{
	struct rig r;

	start(&r, 0);
	r.link[0].delay_us = 5000;
	run(&r, 30);
	r.link[1].delay_us = 50000;
	run(&r, 120);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_NONE);
	assert_int_equal(r.set.path[1].verdict, ASH_VERDICT_SLOW);
	assert_int_equal(r.moves, 2);
}

static void rdma_yields_to_tcp_on_its_link_only_for_loss(void **state)
{
	struct rig r;

	start_with(&r, 1, ASH_TRANSPORTS_ALL, 0);
	r.link[0].delay_us = 10000;
	run(&r, 60);
	assert_int_equal(r.moves, 0);
	r.link[0] = (struct link){.loss_permille = 20};
	run(&r, 60);
	assert_int_equal(r.set.path[0].verdict, ASH_VERDICT_LOSSY);
	assert_int_equal(ash_paths_get(&r.set, r.active)->transport, ASH_TRANSPORT_TCP);
}

static void healthy_or_unused_paths_get_only_routine_probes(void **state)
{
	struct rig r;

	start(&r, 0);
	r.link[1].delay_us = 10000;
	r.echoes = 0;
	run(&r, 100);
	assert_in_range(r.echoes, 38, 40);
	assert_int_equal(r.demotions, 0);
}

static void rising_latency_asks_for_a_round_once(void **state)
{
	struct ash_packet_counts none = {0};
	struct rig r;

	start(&r, 0);
	ash_paths_observe(&r.set, r.active, none, 500, r.now);
	assert_false(ash_paths_comparing(&r.set));
	ash_paths_observe(&r.set, r.active, none, 8000, r.now);
	assert_true(ash_paths_comparing(&r.set));
	run(&r, 3);
	ash_paths_observe(&r.set, r.active, none, 8000, r.now);
	assert_false(ash_paths_comparing(&r.set));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(loss_moves_traffic_until_it_ends),
		cmocka_unit_test(delay_must_exceed_the_factor_and_the_margin),
		cmocka_unit_test(a_relapse_doubles_the_wait),
		cmocka_unit_test(a_busy_path_is_excused_for_ever_longer),
		cmocka_unit_test(a_queue_that_others_share_is_busy_and_a_narrow_link_is_slow),
		cmocka_unit_test(steady_load_is_tried_once),
		cmocka_unit_test(the_queue_of_other_senders_is_not_a_fault),
		cmocka_unit_test(a_fault_that_outlasts_congestion_is_demoted),
		cmocka_unit_test(loss_is_found_under_any_load),
		cmocka_unit_test(an_excuse_does_not_cover_a_new_fault),
		cmocka_unit_test(a_busy_alternative_does_not_restore_a_slow_path),
		cmocka_unit_test(two_bad_links_change_nothing),
		cmocka_unit_test(the_last_working_path_is_not_demoted),
		cmocka_unit_test(a_far_worse_path_changes_places_with_the_demoted_one),
		cmocka_unit_test(rdma_yields_to_tcp_on_its_link_only_for_loss),
		cmocka_unit_test(healthy_or_unused_paths_get_only_routine_probes),
		cmocka_unit_test(rising_latency_asks_for_a_round_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
