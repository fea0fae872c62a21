// SPDX-License-Identifier: MIT
/* Sidelining slow devices and servers: verdicts and trials. */
#include "proto/mgmt/commands.pb-c.h"
#include "proto/mgmt/session.pb-c.h"
#include "sideline_desk.h"
#include "tests/unit/rule_switch.h"

/* ---------------------------------------------------------------- verdicts */

static void a_slow_disk_gives_up_primaries_and_replicas(void **state)
{
	struct desk_client *cli;
	uint64_t version;

	open_pool(3, 3);
	make_slow(SLOW);
	assert_in_range(pass_until(SLOW, MDM_SIDELINE(ACTIVE), FOUND_S), 8, 12);
	pass_with_at_least(2, 2);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_ABSENT), GROUPS);
	assert_in_range(primaries_on(1), 6, 10);
	assert_true(desk_status_says(&d, "times slower than its peers; next trial in 5"));
	assert_false(desk_status_says(&d, "grace period"));
	assert_int_equal(ask_work(&d, "rebuild").groups_left, 0);
	assert_int_equal(events("SIDELINE_BEGUN"), 1);
	assert_int_equal(events("COPIES_DROPPED"), 0);
	cli = desk_client(&d, "cli", 0, 0);
	desk_ask_status(cli);
	assert_int_equal(cli->reply->query->health, PB__HEALTH__HEALTH_DEGRADED);
	assert_int_equal(cli->reply->query->pools[0]->degraded_pgs, GROUPS);
	assert_int_equal(cli->reply->query->pools[0]->sidelined_pgs, GROUPS);
	version = d.c.st->version;
	pass(40);
	assert_int_equal(d.c.st->version, version);
}

static void with_two_replicas_only_primaries_move(void **state)
{
	unsigned replicas, primaries;

	open_pool(3, 2);
	replicas = replicas_on(SLOW, ASH_REPLICA_IN_SYNC);
	primaries = primaries_on(SLOW);
	does[SLOW].per_s = 500;
	does[SLOW].latency_us = 3000; /* too fast for eviction */
	pass_until(SLOW, MDM_SIDELINE(ACTIVE), FOUND_S);
	pass_with_at_least(2, 200);
	assert_int_equal(primaries_on(SLOW), 0);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_IN_SYNC), replicas);
	assert_int_equal(ask_work(&d, "rebalance").primaries_left, 0);
	assert_int_equal(events("SIDELINE_TRIAL"), 0); /* its writes show that it is still slow */
	assert_int_equal(device(SLOW)->sideline->retry_s, 240);
	start_load(SLOW);
	pass_until(SLOW, MDM_SIDELINE(PROBATION), 260);
	pass(10);
	assert_int_equal(primaries_on(SLOW), primaries);
}

static void explained_latency_sidelines_nobody(void **state)
{
	static const struct {
		uint64_t per_s[2], latency_us[4];
	} cases[] = {
		{{120, 120}, {250000, 200000, 300000, 100000}}, /* uniform overload */
		{{150, 110}, {900000, 25000, 30000, 20000}},	/* the queue gathers at one HDD */
		{{60000, 50000}, {4000, 150, 150, 150}},	/* or at one SSD */
		{{120, 120}, {250000, 250000, 200, 200}},	/* two fault units */
		{{500, 500}, {900, 30, 30, 30}},		/* under a millisecond */
	};

	open_pool(4, 3);
	for (size_t c = 0; c < sizeof(cases) / sizeof(cases[0]); c++) {
		for (unsigned i = 0; i < 4; i++) {
			does[i].per_s = cases[c].per_s[i > 0];
			does[i].latency_us = cases[c].latency_us[i];
		}
		pass(24);
		assert_int_equal(events("SIDELINE_BEGUN"), 0);
	}
	for (unsigned i = 0; i < 10; i++) { /* busy moments */
		make_slow(SLOW);
		pass(4);
		start_load(SLOW);
		pass(8);
	}
	assert_int_equal(events("SIDELINE_BEGUN"), 0);
}

static void earlier_samples_of_idle_peers_sideline_nobody(void **state)
{
	for (unsigned steps = 0; steps < 10; steps += 3) {
		open_pool(4, 3);
		pass(10);
		for (unsigned i = 0; i < steps; i++)
			step();
		make_slow(SLOW);
		for (unsigned i = SLOW + 1; i < 4; i++)
			does[i].per_s = 0;
		pass(30);
		assert_int_equal(events("SIDELINE_BEGUN"), 0);
		close_pool(state);
	}
}

static void a_rebuild_target_is_busy_and_not_slow(void **state)
{
	open_pool(3, 3);
	copying = false;
	restart(SLOW);
	does[SLOW].per_s = 1500; /* 100 MB/s */
	does[SLOW].latency_us = 4000;
	pass(40);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_BUILDING), GROUPS);
	assert_int_equal(events("SIDELINE_BEGUN"), 0);
	sideline(SLOW);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_ABSENT), GROUPS);
}

static void an_hdd_is_compared_with_hdds_that_have_no_cache(void **state)
{
	Pb__DeviceCache cache = PB__DEVICE_CACHE__INIT;

	open_pool(3, 3);
	device(SLOW)->media = PB__MEDIA__MEDIA_HDD;
	make_slow(SLOW);
	pass(24); /* among SSDs */
	cache.mode = PB__CACHE_MODE__CACHE_WRITE_BACK;
	cache.state = PB__CACHE_STATE__CACHE_ACTIVE;
	for (unsigned i = 1; i < 3; i++) {
		device(i)->media = PB__MEDIA__MEDIA_HDD;
		device(i)->cache = ash_pb_clone(&cache);
	}
	for (unsigned i = 0; i < 24 * 1000 / STEP_MS; i++)
		step();
	assert_int_equal(events("SIDELINE_BEGUN"), 0);
	device(SLOW)->cache = ash_pb_clone(&cache);
	pass_until(SLOW, MDM_SIDELINE(ACTIVE), FOUND_S);
}

static void a_slow_cache_ssd_sidelines_but_evicts_no_disk(void **state)
{
	Pb__DeviceCache cache = PB__DEVICE_CACHE__INIT;
	static Pb__CacheStats hits[4];

	open_pool(4, 3);
	for (unsigned i = 0; i < 4; i++) {
		device(i)->cache = ash_pb_clone(&cache);
		pb__cache_stats__init(&hits[i]);
		desk_servers[i].stats.ssd_cache = &hits[i];
	}
	for (unsigned steps = 0; steps < 100 * 1000 / STEP_MS; steps++) {
		for (unsigned i = 0; i < 4; i++) {
			hits[i].work += 20;
			hits[i].wait_ns += 20ull * (i == SLOW ? 50000000 : 100000);
		}
		step();
	}
	assert_int_equal(device(SLOW)->sideline->strikes, 2);
	assert_string_equal(device(SLOW)->out, "");
	assert_true(desk_status_says(&d, "`ashlar cache remove --sds sds1 --id "));
	ash_pb_free(device(SLOW)->cache);
	device(SLOW)->cache = NULL;
	pass_until(SLOW, MDM_SIDELINE(NONE), 3);
}

static void a_slow_server_is_sidelined_as_a_whole(void **state)
{
	uint64_t second;

	open_pool(3, 3);
	second = add_device(&d.c, d.c.sds[SLOW], add_pool(&d.c, "pool2", d.c.domain, GROUPS), 400);
	assert_int_equal(desk_open_device(&d, &desk_servers[SLOW], second, 1), 0);
	pb__device_stats__init(
		&svc_dev(d.svc, second)->stats); /* heartbeats here have one device */
	svc_dev(d.svc, second)->reported = true;
	for (unsigned i = 0; i < 3; i++)
		does[i].lag_ms = 60 + 10 * i;
	pass(30);
	assert_int_equal(events("SIDELINE_BEGUN"), 0);
	does[1].lag_ms = does[2].lag_ms = 0;
	pass_until(SLOW, MDM_SIDELINE(ACTIVE), 20);
	pass(2);
	assert_true(mdm_is_sidelined(mdm_device(d.c.st, second)));
	assert_int_equal(events("SIDELINE_BEGUN"), 1);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_ABSENT), GROUPS);
	assert_true(desk_status_says(&d, "SDS \"sds1\" is sidelined ("));
	assert_int_equal(readmit(SLOW), 0);
	assert_null(mdm_device(d.c.st, second)->sideline);
}

static void one_fault_unit_at_a_time(void **state)
{
	COMMAND(cmd, c, Sideline, SIDELINE, CMD_SIDELINE, sideline);

	open_pool(4, 3);
	sideline(SLOW);
	make_slow(1);
	pass(30);
	assert_null(device(1)->sideline);
	c.n_devices = 1;
	c.devices = &d.c.dev[1];
	c.stage = MDM_SIDELINE(ACTIVE);
	assert_int_equal(run(&d.c, &cmd), ASH_E_IN_USE);
	c.devices = &d.c.dev[SLOW]; /* decided before its stage began */
	assert_int_equal(run(&d.c, &cmd), ASH_E_STALE);
}

/* ---------------------------------------------------------------- trials */

static void trials_back_off_until_the_disk_has_recovered(void **state)
{
	unsigned primaries;

	open_pool(3, 3);
	primaries = primaries_on(SLOW);
	for (unsigned i = 0; i < 3; i++) /* so that the others cannot take its replicas */
		desk_servers[i].stats.used = 100 << 20;
	make_slow(SLOW);
	for (unsigned delay_s = 60; delay_s <= 240; delay_s *= 2) {
		pass_until(SLOW, MDM_SIDELINE(ACTIVE), FOUND_S);
		assert_in_range(pass_until(SLOW, MDM_SIDELINE(TRIAL), 300), delay_s - 2,
				delay_s + 3);
		pass(1);
		assert_int_equal(replicas_on(SLOW, ASH_REPLICA_IN_SYNC), GROUPS / 8);
	}
	assert_int_equal(events("DEVICE_SICK"), 1);
	start_load(SLOW);
	pass_until(SLOW, MDM_SIDELINE(PROBATION), 30);
	pass(10);
	assert_int_equal(in_state(&d, 3), GROUPS);
	assert_int_equal(primaries_on(SLOW), primaries);
	assert_false(desk_status_says(&d, "sidelined"));
	pass_until(SLOW, MDM_SIDELINE(NONE), 600);
	assert_int_equal(events("SIDELINE_ENDED"), 1);
	sideline(SLOW);
	assert_int_equal(device(SLOW)->sideline->retry_s, 60);
}

static void sideline_for_an_hour(unsigned servers)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	open_pool(servers, 3);
	body.sideline_retry_s = MDM_SIDELINE_RETRY_MAX_S;
	set_pool(body);
	sideline(SLOW);
	pass(20);
}

static void a_recovered_disk_makes_way_for_a_slow_one(void **state)
{
	for (unsigned servers = 3; servers <= 4; servers++) {
		if (servers > 3)
			desk_close(&d);
		sideline_for_an_hour(servers);
		start_load(SLOW);
		make_slow(1);
		pass_until(SLOW, MDM_SIDELINE(TRIAL), FOUND_S);
		pass_with_at_least(2, 25);
		assert_int_equal(mdm_sideline_stage(device(SLOW)), MDM_SIDELINE(PROBATION));
		assert_int_equal(replicas_on(1, ASH_REPLICA_IN_SYNC), 0);
	}
}

static void a_less_slow_disk_causes_only_one_early_trial(void **state)
{
	sideline_for_an_hour(3);
	for (unsigned i = 0; i < 3; i++) /* prevents an eviction */
		desk_servers[i].stats.used = 100 << 20;
	does[1].per_s = 500;
	does[1].latency_us = 3000;
	pass(120);
	assert_int_equal(events("SIDELINE_TRIAL"), 1);
	assert_int_equal(mdm_sideline_stage(device(SLOW)), MDM_SIDELINE(ACTIVE));
	assert_null(device(1)->sideline);
}

static void a_failed_trial_evicts_where_that_is_possible(void **state)
{
	open_pool(4, 3);
	sideline(SLOW);
	pass_until(SLOW, MDM_SIDELINE(TRIAL), 62);
	assert_string_equal(device(SLOW)->out, "");
	pass_with_at_least(2, 20);
	assert_non_null(strstr(device(SLOW)->out, "times slower"));
	assert_null(device(SLOW)->sideline);
	assert_int_equal(in_state(&d, 3), GROUPS);
}

static void of_two_slow_disks_one_is_evicted_and_one_sidelined(void **state)
{
	unsigned evicted;

	open_pool(6, 3);
	make_slow(0);
	make_slow(1);
	pass(FOUND_S);
	assert_int_equal(events("SIDELINE_BEGUN"), 1);
	pass_with_at_least(2, 300);
	evicted = *device(1)->out != '\0';
	assert_non_null(strstr(device(evicted)->out, "times slower"));
	assert_true(mdm_is_sidelined(device(!evicted)));
}

/* Server i is in fault set i % 3. */
static void open_three_fault_sets(void)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	uint64_t sets[3];

	desk_fault_sets(&d, sets);
	layout.replicas = 3;
	body.layout = &layout;
	set_pool(body);
	copying = true;
	for (unsigned i = 0; i < d.c.sdss; i++)
		start_load(i);
	pass(20);
	assert_int_equal(in_state(&d, 3), GROUPS);
}

static void two_slow_disks_are_found_in_a_pool_of_three_fault_sets(void **state)
{
	unsigned evicted;

	open_three_fault_sets();
	make_slow(0);
	make_slow(2);
	pass(FOUND_S);
	assert_int_equal(events("SIDELINE_BEGUN"), 1);
	pass_with_at_least(2, 300);
	evicted = *device(2)->out ? 2 : 0;
	assert_non_null(strstr(device(evicted)->out, "times slower"));
	assert_true(mdm_is_sidelined(device(2 - evicted)));
}

static void slow_disks_in_three_fault_units_excuse_each_other(void **state)
{
	open_pool(7, 3);
	for (unsigned i = 0; i < 3; i++)
		make_slow(i);
	pass(24);
	assert_int_equal(events("SIDELINE_BEGUN"), 0);
}

static void a_slow_disk_does_not_excuse_a_slow_server(void **state)
{
	open_pool(6, 3);
	make_slow(0);
	does[1].lag_ms = 60;
	pass(24);
	assert_int_equal(events("SIDELINE_BEGUN"), 1);
}

static void slow_times_0_clears_the_status(void **state)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;
	Pb__Budget budget = PB__BUDGET__INIT;

	open_pool(3, 2);
	sideline(SLOW);
	assert_true(desk_status_says(&d, "times slower"));
	body.budget = &budget;
	set_pool(body);
	pass(6);
	assert_false(desk_status_says(&d, "times slower"));
	assert_null(device(SLOW)->sideline);
}

static void a_new_leader_keeps_the_verdict_and_the_delay(void **state)
{
	open_pool(3, 3);
	sideline(SLOW);
	pass(28);
	mdm_service_role(d.svc, false, NULL);
	assert_true(mdm_is_sidelined(device(SLOW)));
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	pass(20);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_ABSENT), GROUPS);
	assert_in_range(pass_until(SLOW, MDM_SIDELINE(TRIAL), 20), 8, 13);
}

static void it_can_be_ended_limited_and_turned_off(void **state)
{
	open_pool(3, 3);
	assert_int_equal(readmit(SLOW), ASH_E_STATE);
	sideline(SLOW);
	assert_int_equal(readmit(SLOW), 0);
	pass(3);
	assert_int_equal(in_state(&d, 3), GROUPS);
	sideline(SLOW);
	assert_int_equal(device(SLOW)->sideline->strikes, 1);
	set_mode(MODE(PRIMARIES));
	pass(3);
	assert_int_equal(in_state(&d, 3), GROUPS);
	assert_int_equal(primaries_on(SLOW), 0);
	set_mode(MODE(OFF));
	pass(30);
	assert_null(device(SLOW)->sideline);
	assert_true(primaries_on(SLOW) > 0);
	assert_int_equal(events("SIDELINE_ENDED"), 2);
}

static void it_waits_for_the_upgrade(void **state)
{
	open_pool(3, 3);
	d.c.st->system->features &= ~ASH_GATE_LOCALITY;
	d.c.st->system->created_features &= ~ASH_GATE_LOCALITY;
	make_slow(SLOW);
	pass(30);
	assert_int_equal(d.of_case[PB__COMMAND__C_SIDELINE], 0);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(a_slow_disk_gives_up_primaries_and_replicas),
		TEST(with_two_replicas_only_primaries_move),
		TEST(explained_latency_sidelines_nobody),
		cmocka_unit_test(earlier_samples_of_idle_peers_sideline_nobody),
		TEST(a_rebuild_target_is_busy_and_not_slow),
		TEST(an_hdd_is_compared_with_hdds_that_have_no_cache),
		TEST(a_slow_cache_ssd_sidelines_but_evicts_no_disk),
		TEST(a_slow_server_is_sidelined_as_a_whole),
		TEST(one_fault_unit_at_a_time),
		TEST(trials_back_off_until_the_disk_has_recovered),
		TEST(a_recovered_disk_makes_way_for_a_slow_one),
		TEST(a_less_slow_disk_causes_only_one_early_trial),
		TEST(a_failed_trial_evicts_where_that_is_possible),
		TEST(of_two_slow_disks_one_is_evicted_and_one_sidelined),
		TEST(two_slow_disks_are_found_in_a_pool_of_three_fault_sets),
		TEST(slow_disks_in_three_fault_units_excuse_each_other),
		TEST(a_slow_disk_does_not_excuse_a_slow_server),
		TEST(slow_times_0_clears_the_status),
		TEST(a_new_leader_keeps_the_verdict_and_the_delay),
		TEST(it_can_be_ended_limited_and_turned_off),
		TEST(it_waits_for_the_upgrade),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
