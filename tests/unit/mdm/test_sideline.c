// SPDX-License-Identifier: MIT
/* Sidelining slow devices and servers: verdicts, what PGs do about them, and trials. */
#include "mdm/core/control/control.h"
#include "mdm/core/state/sideline.h"
#include "mdm/core/state/sites.h"
#include "mdm/core/state/tables.h"
#include "moves.h"
#include "tests/unit/rule_switch.h"

#define STEP_MS 200
#define SLOW 0 /* the server whose disk is slow in most tests */
#define FOUND_S 14
#define MODE(name) PB__SIDELINE_MODE__SIDELINE_##name

static struct desk d;
static bool copying; /* primaries complete resyncs; they always complete handovers */

/* What each device does while it has a replica. */
static struct {
	uint64_t per_s, latency_us;
	uint32_t lag_ms; /* that its server adds to every round trip */
} does[8];

/* ---------------------------------------------------------------- the cluster */

static Pb__Device *device(unsigned i)
{
	return mdm_device(d.c.st, d.c.dev[i]);
}

static unsigned replicas_on(unsigned i, int state)
{
	unsigned count = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		int at = mdm_row_find(row(&d, pg), d.c.dev[i]);

		count += at >= 0 && row(&d, pg)->replica[at].state == state;
	}
	return count;
}

static unsigned primaries_on(unsigned i)
{
	return copies_on(&d, d.c.dev[i], true);
}

static void report_load(unsigned from)
{
	Pb__PeerLatency latency = PB__PEER_LATENCY__INIT, *list = &latency;
	Pb__DeviceStats *stats = &desk_servers[from].stats;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	uint64_t work = does[from].per_s * STEP_MS / 1000;

	if (replicas_on(from, ASH_REPLICA_IN_SYNC) || replicas_on(from, ASH_REPLICA_BUILDING)) {
		stats->work += work;
		stats->wait_ns += work * does[from].latency_us * 1000;
	}
	hb.n_devices = hb.n_latencies = 1;
	hb.devices = &stats;
	hb.latencies = &list;
	for (unsigned to = 0; to < d.c.sdss && desk_servers[from].alive; to++) {
		latency.sds = desk_servers[to].id;
		latency.mean_us = 200 + 1000 * (does[from].lag_ms + does[to].lag_ms);
		slow_sds_heartbeat(d.svc, desk_servers[from].id, &hb);
	}
}

static void complete_step(uint32_t pg)
{
	const struct mdm_row *r = row(&d, pg);
	struct desk_server *primary =
		r->primary ? &desk_servers[server_of(&d, r->replica[r->primary - 1].device)] : NULL;
	bool applied;

	if (primary && primary->alive && r->handover)
		report(&d, primary, PB__PG_ACTION__PG_HANDED, pg,
		       r->replica[r->handover - 1].device, &applied);
	else if (primary && primary->alive && copying && third(r))
		report(&d, primary, PB__PG_ACTION__PG_JOIN, pg, third(r)->device, &applied);
}

static void step(void)
{
	uint64_t first = d.c.pool;

	for (unsigned i = 0; i < d.c.sdss; i++)
		report_load(i);
	desk_pass(&d, STEP_MS);
	for (size_t i = 0; i < d.c.st->rows_count; i++) {
		d.c.pool = d.c.st->rows[i]->pool;
		for (uint32_t pg = 0; mdm_pool(d.c.st, d.c.pool) && pg < GROUPS; pg++)
			complete_step(pg);
	}
	d.c.pool = first;
}

static void pass(unsigned seconds)
{
	for (unsigned i = 0; i < seconds * 1000 / STEP_MS; i++)
		step();
	check_state(d.c.st);
}

/* Return: the seconds that it took. */
static unsigned pass_until(unsigned server, Pb__SidelineStage stage, unsigned limit_s)
{
	unsigned steps = 0;

	for (; mdm_sideline_stage(device(server)) != stage; steps++) {
		assert_true(steps * STEP_MS < limit_s * 1000);
		step();
	}
	return steps * STEP_MS / 1000;
}

static void set_pool(Pb__CmdPoolSet body)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	body.pool = d.c.pool;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &body;
	must(&d.c, &cmd);
}

static void set_mode(Pb__SidelineMode mode)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	body.has_sideline = true;
	body.sideline = mode;
	set_pool(body);
}

static void start_load(unsigned server)
{
	desk_servers[server].stats.device = d.c.dev[server];
	desk_servers[server].stats.free = 1ull << 30;
	does[server].per_s = 2000;
	does[server].latency_us = 200;
	does[server].lag_ms = 0;
}

static void use_layout(Pb__PoolLayout layout)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	body.layout = &layout;
	set_pool(body);
	desk_pass(&d, 2000);
	desk_volume(&d, NULL);
	copying = true;
	for (unsigned i = 0; i < d.c.sdss; i++)
		start_load(i);
	pass(10);
}

static void open_pool(unsigned servers, unsigned replicas)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	desk_cluster(&d, servers);
	layout.replicas = replicas;
	use_layout(layout);
}

static int close_pool(void **state)
{
	desk_close(&d);
	return 0;
}

static void make_slow(unsigned server)
{
	does[server].per_s = 120;
	does[server].latency_us = 250000;
}

static void sideline(unsigned server)
{
	make_slow(server);
	pass_until(server, MDM_SIDELINE(ACTIVE), FOUND_S);
	pass(2);
}

static unsigned events(const char *code)
{
	unsigned count = 0;

	for (size_t i = 0; i < d.c.st->events_count; i++)
		count += !strcmp(d.c.st->events[i]->code, code);
	return count;
}

static int readmit(unsigned server)
{
	COMMAND(cmd, c, DeviceReadmit, DEVICE_READMIT, CMD_DEVICE_READMIT, device_readmit);

	c.device = d.c.dev[server];
	return run(&d.c, &cmd);
}

static void restart(unsigned server)
{
	desk_servers[server].process += 100;
	desk_hang_up(desk_servers[server].c);
	desk_servers[server].c = NULL;
	assert_int_equal(desk_register(&d, &desk_servers[server]), 0);
	assert_int_equal(desk_open_device(&d, &desk_servers[server], d.c.dev[server],
					  device(server)->incarnation + 1),
			 0);
}

static void maintain(unsigned server, Pb__Maintenance mode)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);

	c.kind = PB__KIND__KIND_SDS;
	c.id = d.c.sds[server];
	c.mode = mode;
	must(&d.c, &cmd);
}

/* Fails if a PG ever has fewer in-sync replicas. */
static void pass_with_at_least(unsigned replicas, unsigned seconds)
{
	for (unsigned i = 0; i < seconds * 1000 / STEP_MS; i++) {
		step();
		for (uint32_t pg = 0; pg < GROUPS; pg++)
			assert_true(mdm_row_in_sync(row(&d, pg)) >= replicas);
	}
}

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

/* ---------------------------------------------------------------- redundancy */

static void a_second_failure_recalls_the_replicas(void **state)
{
	open_pool(3, 3);
	sideline(SLOW);
	desk_servers[1].alive = false;
	pass(2);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_IN_SYNC), GROUPS);
	assert_int_equal(primaries_on(SLOW), 0);
	restart(1);
	pass_with_at_least(2, 3);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_ABSENT), GROUPS);
}

static void a_stale_replica_serves_only_after_the_loss_is_accepted(void **state)
{
	const Pb__Mapping *m;

	open_pool(3, 3);
	sideline(SLOW);
	desk_servers[1].alive = desk_servers[2].alive = false;
	copying = false;
	pass(10);
	assert_int_equal(in_state(&d, 0), GROUPS);
	m = d.c.st->table[PB__KIND__KIND_MAPPING].obj[0];
	assert_int_equal(unmap_volume(&d.c, m->volume, m->sdc, true), 0);
	for (unsigned i = 1; i < 3; i++)
		assert_int_equal(give_up(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[i]), 0);
	pass(10);
	assert_int_equal(primaries_on(SLOW), GROUPS);
}

static void its_resync_holds_up_no_faster_one(void **state)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	open_pool(3, 3);
	body.rebuild_grace_ms = 10000;
	set_pool(body);
	sideline(SLOW);
	copying = false;
	desk_servers[1].alive = false;
	pass(3);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_BUILDING), GROUPS);
	restart(1);
	pass(2);
	assert_int_equal(replicas_on(1, ASH_REPLICA_BUILDING), GROUPS);
	desk_servers[1].alive = false;
	add_server(&d, 0);
	start_load(3);
	pass(5);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_BUILDING), GROUPS);
	pass(10);
	assert_int_equal(replicas_on(3, ASH_REPLICA_BUILDING), GROUPS);
	copying = true;
	pass(2);
	assert_int_equal(in_state(&d, 2), GROUPS);
}

static void a_pg_that_lacks_a_replica_keeps_the_slow_one(void **state)
{
	open_pool(4, 3);
	desk_servers[1].alive = false;
	pass(2);
	sideline(SLOW);
	pass_with_at_least(2, 10);
	assert_true(replicas_on(SLOW, ASH_REPLICA_IN_SYNC) > 0);
	assert_true(replicas_on(SLOW, ASH_REPLICA_ABSENT) > 0);
	assert_int_equal(primaries_on(SLOW), 0);
}

static void a_lost_server_is_not_rebuilt_on_a_sidelined_device(void **state)
{
	unsigned named;

	open_pool(4, 3);
	named = copies_on(&d, d.c.dev[SLOW], false);
	sideline(SLOW);
	assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
	pass(5);
	assert_int_equal(in_state(&d, 2), GROUPS);
	assert_int_equal(copies_on(&d, d.c.dev[SLOW], false), named);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_IN_SYNC), 0);
	assert_false(desk_status_says(&d, "is blocked"));
	start_load(SLOW);
	assert_int_equal(readmit(SLOW), 0);
	pass(5);
	assert_int_equal(in_state(&d, 3), GROUPS);
}

static void bad_blocks_elsewhere_keep_the_replica(void **state)
{
	static uint32_t damaged[] = {3, 7};

	open_pool(3, 3);
	desk_servers[1].stats.damaged = damaged;
	desk_servers[1].stats.n_damaged = 1;
	sideline(SLOW);
	assert_int_equal(mdm_row_in_sync(row(&d, 3)), 3);
	assert_int_equal(in_state(&d, 3), 1);
	desk_servers[1].stats.n_damaged = 2;
	pass(2);
	assert_int_equal(mdm_row_in_sync(row(&d, 7)), 3);
	desk_servers[1].stats.n_damaged = 0;
	pass(2);
	assert_int_equal(in_state(&d, 3), 0);
}

/* The verdict comes before anybody has declared the other SDS dead. */
static void no_replica_is_dropped_in_trust_of_a_silent_server(void **state)
{
	open_pool(3, 3);
	set_mode(MODE(PRIMARIES));
	sideline(SLOW);
	desk_servers[1].alive = false;
	desk_pass(&d, 450);
	assert_true(mdm_sds(d.c.st, d.c.sds[1])->up);
	set_mode(MODE(REPLICAS));
	copying = false;
	pass_with_at_least(2, 5);
}

static void add_mdms_at_three_sites(char *const *sites)
{
	static char *const names[] = {"mdm1", "mdm2", "tb1"};
	static char *const client[] = {"127.0.0.1:6611", "127.0.0.2:6611", "127.0.0.3:6611"};
	static char *const raft[] = {"127.0.0.1:9011", "127.0.0.2:9011", "127.0.0.3:9011"};
	COMMAND(cmd, c, MdmSet, MDM_SET, CMD_MDM_SET, mdm_set);
	COMMAND(place, site, Site, SITE, CMD_SITE, site);
	Pb__MdmMember m[3], *list[] = {&m[0], &m[1], &m[2]};

	for (unsigned i = 0; i < 3; i++) {
		pb__mdm_member__init(&m[i]);
		m[i].id = i + 1;
		m[i].name = names[i];
		m[i].role = i < 2 ? PB__MDM_ROLE__MDM_MANAGER : PB__MDM_ROLE__MDM_TIE_BREAKER;
		m[i].client_address = client[i];
		m[i].raft_address = raft[i];
	}
	c.n_members = 3;
	c.members = list;
	must(&d.c, &cmd);
	site.kind = PB__KIND__KIND_MDM;
	for (site.id = 1; site.id <= 3; site.id++) {
		site.site = sites[site.id - 1];
		must(&d.c, &place);
	}
}

static void a_site_keeps_its_last_replica(void **state)
{
	static char *sites[] = {"east", "west", "north"};
	COMMAND(cmd, c, FaultSetAdd, FAULT_SET_ADD, CMD_FAULT_SET_ADD, fault_set_add);
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	desk_cluster(&d, 0);
	add_mdms_at_three_sites(sites);
	c.domain = d.c.domain;
	for (unsigned i = 0; i < 3; i++) {
		c.name = sites[i];
		c.site = sites[i > 0];
		add_server(&d, must(&d.c, &cmd));
	}
	layout.replicas = 3;
	layout.has_sites = true;
	layout.n_sites = 2;
	layout.sites = sites;
	use_layout(layout);
	sideline(0);
	assert_int_equal(in_state(&d, 3), GROUPS);
	assert_int_equal(primaries_on(0), 0);
	start_load(0);
	assert_int_equal(readmit(0), 0);
	sideline(1);
	assert_int_equal(replicas_on(1, ASH_REPLICA_ABSENT), GROUPS);
}

/* ---------------------------------------------------------------- other operations */

static void maintenance_elsewhere_waits_for_its_replicas(void **state)
{
	open_pool(3, 3);
	sideline(SLOW);
	copying = false;
	maintain(1, PB__MAINTENANCE__MAINTENANCE_INSTANT);
	pass_with_at_least(2, 3);
	copying = true;
	pass_with_at_least(2, 3);
	assert_int_equal(replicas_on(1, ASH_REPLICA_ABSENT), GROUPS);
	assert_int_equal(primaries_on(2), GROUPS);
	maintain(1, PB__MAINTENANCE__MAINTENANCE_NONE);
	pass_with_at_least(2, 5);
	assert_int_equal(events("MAINTENANCE_OVER"), 1);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_ABSENT), GROUPS);
}

static void its_own_maintenance_ends_without_it(void **state)
{
	open_pool(3, 3);
	sideline(SLOW);
	maintain(SLOW, PB__MAINTENANCE__MAINTENANCE_INSTANT);
	pass(2);
	restart(SLOW);
	maintain(SLOW, PB__MAINTENANCE__MAINTENANCE_NONE);
	pass(2);
	assert_int_equal(events("MAINTENANCE_OVER"), 1);
	assert_int_equal(replicas_on(SLOW, ASH_REPLICA_ABSENT), GROUPS);
}

static void remove_while_sidelined(unsigned replicas, unsigned server)
{
	open_pool(replicas + 1, replicas);
	sideline(SLOW);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[server], false), 0);
	for (unsigned i = 0; device(server); i++) {
		assert_true(i < 30);
		pass_with_at_least(2, 1);
	}
	pass(2);
	assert_int_equal(primaries_on(SLOW), 0);
	assert_int_equal(in_state(&d, server == SLOW ? replicas : 2), GROUPS);
}

static void devices_can_be_removed_meanwhile(void **state)
{
	for (unsigned i = 0; i < 4; i++) {
		if (i)
			desk_close(&d);
		remove_while_sidelined(2 + i / 2, i % 2);
	}
}

static void a_volume_can_migrate_away(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	const Pb__Volume *volume;
	uint64_t first;

	open_pool(3, 3);
	sideline(SLOW);
	first = d.c.pool;
	d.c.pool = c.pool = add_pool(&d.c, "pool2", d.c.domain, GROUPS);
	for (unsigned i = 3; i < 5; i++) {
		add_server(&d, 0);
		start_load(i);
	}
	d.c.pool = first;
	pass(2);
	volume = mdm_find_name(d.c.st, PB__KIND__KIND_VOLUME, "v1", 0, NULL);
	c.volume = volume->id;
	must(&d.c, &cmd);
	pass(30);
	assert_int_equal(volume->pool, c.pool);
}

#define TEST(fn) cmocka_unit_test_teardown(fn, close_pool)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(a_slow_disk_gives_up_primaries_and_replicas),
		TEST(with_two_replicas_only_primaries_move),
		TEST(explained_latency_sidelines_nobody),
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
		TEST(a_second_failure_recalls_the_replicas),
		TEST(a_stale_replica_serves_only_after_the_loss_is_accepted),
		TEST(its_resync_holds_up_no_faster_one),
		TEST(a_pg_that_lacks_a_replica_keeps_the_slow_one),
		TEST(a_lost_server_is_not_rebuilt_on_a_sidelined_device),
		TEST(bad_blocks_elsewhere_keep_the_replica),
		TEST(no_replica_is_dropped_in_trust_of_a_silent_server),
		TEST(a_site_keeps_its_last_replica),
		TEST(maintenance_elsewhere_waits_for_its_replicas),
		TEST(its_own_maintenance_ends_without_it),
		TEST(devices_can_be_removed_meanwhile),
		TEST(a_volume_can_migrate_away),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
