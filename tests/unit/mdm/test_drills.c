// SPDX-License-Identifier: MIT
/* Built-in drills and their reports. */
#include "drill_desk.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/ledger/ledger.h"

static void a_surplus_replica_is_no_redundancy(void **state)
{
	struct mdm_rows *rows = mdm_rows(w.d.c.st, w.d.c.pool);
	Pb__DrillSpec spec = fault_set_spec();
	Pb__Drill plan;

	spec.before_s = 120;
	assert_int_equal(start(spec), 0);
	plan = *newest();
	plan.last_copy = false;
	for (struct mdm_row *row = rows->row; row < rows->row + rows->pg_count; row++)
		row->replica[row->replicas++] =
			(struct mdm_replica){.device = UINT32_MAX, .state = ASH_REPLICA_IN_SYNC};
	assert_says(drill_check_plan(w.d.svc, &plan).message, "would now have no redundancy");
	for (struct mdm_row *row = rows->row; row < rows->row + rows->pg_count; row++)
		row->replica[--row->replicas] = (struct mdm_replica){0};
}

static void a_drill_rebuilds_and_reports_across_a_leader_change(void **state)
{
	const Pb__Drill *d;

	begin_outage(fault_set_spec());
	assert_true(desk_status_says(&w.d, "fault set \"fs1\" is down: all its 2 SDSs have failed "
					   "(drill 1)"));
	assert_true(desk_status_says(&w.d, "started by alice"));
	assert_int_equal(event("FAULT_SET_DOWN")->drill, 1);
	assert_int_equal(remove_object(&w.d.c, PB__KIND__KIND_SDS, desk_servers[0].id, true),
			 ASH_E_IN_USE);
	assert_int_equal(poll_as(0, 999)->token, 0);
	w.longest_ms = 2500;
	pass(STEP_MS);
	w.longest_ms = 1;
	pass(6000);
	change_leader();
	pass_until(STATE(PASSED), 200);
	d = newest();
	assert_int_equal(d->state, STATE(PASSED));
	assert_true(d->last_copy && d->rebuildable && d->rebuild_ms && d->degraded_pgs);
	assert_in_range(d->degraded_ms, 60000, 140000);
	assert_in_range(d->phases[0]->apps->iops, 950, 1050);
	assert_in_range(ash_drill_phase(d, PHASE(DEGRADED))->apps->iops, 950, 1050);
	assert_in_range(d->phases[0]->apps->p99_us, 1000, 1024);
	assert_int_equal(ash_drill_phase(d, PHASE(FAILOVER))->apps->stall_ms, 2500);
	assert_non_null(ash_drill_phase(d, PHASE(RECOVERED)));
	for (size_t i = 0; i < d->n_phases; i++)
		assert_true(d->phases[i]->apps->p99_us <= d->phases[i]->apps->stall_ms * 1000);
	assert_string_equal(d->volumes[0]->name, "v1");
	assert_int_equal(d->volumes[0]->stall_ms, 2500);
	assert_false(d->volumes[0]->estimated);
	assert_in_range(d->volumes[0]->baseline_iops, 950, 1050);
	assert_string_equal(mdm_fault_set(w.d.c.st, w.set[0])->last_drill_verdict, "passed");
	assert_false(desk_status_says(&w.d, "drill"));
}

static void the_cache_of_a_target_cannot_be_given_up(void **state)
{
	COMMAND(cmd, c, CacheRemove, CACHE_REMOVE, CMD_CACHE_REMOVE, cache_remove);
	begin_outage(fault_set_spec());
	c.sds = desk_servers[0].id;
	assert_int_equal(mdm_check_drill_use(w.d.c.st, &cmd).code, 0);
	c.force = true;
	assert_int_equal(mdm_check_drill_use(w.d.c.st, &cmd).code, ASH_E_IN_USE);
	c.sds = desk_servers[1].id;
	assert_int_equal(mdm_check_drill_use(w.d.c.st, &cmd).code, 0);
}

static void a_rebalance_is_not_taken_for_the_rebuild(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();
	bool moving = false;

	begin_outage(spec);
	pass_until(STATE(RECOVERING), 100);
	w.copying = false;
	pass_until(STATE(PASSED), 30);
	pass(20000);
	spec.target = w.set[1];
	assert_int_equal(start(spec), 0);
	pass(8000);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		moving |= third(row(&w.d, pg)) && mdm_row_in_sync(row(&w.d, pg)) == 1;
	w.copying = true;
	pass_until(STATE(PASSED), 100);
	assert_true(moving);
	assert_in_range(ash_drill_phase(newest(), PHASE(DEGRADED))->duration_ms, 59000, 62000);
}

static void a_real_failure_ends_the_fault_within_two_seconds(void **state)
{
	for (unsigned victim = 0; victim < 2; victim++) {
		begin_outage(fault_set_spec());
		kill_server(victim); /* a target, then a survivor */
		pass(2000);
		assert_int_equal(w.token[3], 0);
		assert_says(newest()->abort_reason, victim ? "\"sds2\" has failed" : "\"sds1\"");
		assert_false(desk_status_says(&w.d, "(drill"));
		if (!victim)
			pass_until(STATE(PASSED), 10);
		assert_int_equal(start(fault_set_spec()), ASH_E_STATE);
		w.dead[victim] = false;
		end_fault(victim);
		pass(10000);
		assert_int_equal(newest()->state, STATE(ABORTED));
	}
}

static void the_report_covers_an_outage_that_the_drill_helped_to_cause(void **state)
{
	begin_outage(fault_set_spec());
	kill_server(1);
	pass(20000);
	assert_true(desk_status_says(&w.d, "aborted: real failure"));
	w.dead[1] = false;
	end_fault(1);
	pass(1000);
	w.longest_ms = 21000;
	pass_until(STATE(PASSED), 10);
	assert_int_equal(newest()->state, STATE(ABORTED));
	assert_in_range(newest()->unavailable_ms, 14000, 21000);
	assert_int_equal(newest()->stall_ms, 21000);
}

/* Every device, of 1 GiB, has @percent of it in use and keeps its spare. */
static void fill(unsigned percent)
{
	const Pb__Pool *pool = mdm_pool(w.d.c.st, w.d.c.pool);
	const uint64_t one_percent = (1 << 30) / 100;

	for (unsigned i = 0; i < SERVERS; i++) {
		desk_servers[i].stats.used = percent * one_percent;
		desk_servers[i].stats.free = (100 - percent) * one_percent;
		desk_servers[i].stats.kept = ash_kept_pct(pool->spare_pct) * one_percent;
	}
	pass(2000);
}

static void a_drill_whose_rebuild_would_not_fit_is_refused(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();

	fill(70);
	assert_int_equal(start(spec), ASH_E_STATE);
	SAYS(w.cli, "lacks space for the rebuild");
	SAYS(w.cli, "--outage 50");
	spec.deadline_s = 40;
	assert_int_equal(start(spec), ASH_E_STATE);
	SAYS(w.cli, "--outage 40");
	spec.deadline_s = 0;
	spec.outage_s = 56;
	assert_int_equal(start(spec), ASH_E_STATE);
	spec.builtin = false;
	spec.attended = true;
	assert_int_equal(start(spec), ASH_E_STATE);
	spec = fault_set_spec();
	spec.outage_s = 55;
	begin_outage(spec);
	pass_until(STATE(PASSED), 80);
	assert_int_equal(newest()->state, STATE(PASSED));
	assert_null(ash_drill_phase(newest(), PHASE(REBUILD)));
}

static void the_advised_spare_says_what_to_free_first(void **state)
{
	fill(20);
	assert_true(desk_status_says(&w.d, "fully rebuilt; run `ashlar pool set"));
	fill(80);
	assert_true(desk_status_says(&w.d, " MiB, then run `ashlar pool set"));
}

static void no_fault_follows_a_plan_that_has_become_untrue(void **state)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	Pb__DrillSpec spec = fault_set_spec();
	Pb__Command cmd = PB__COMMAND__INIT;

	spec.before_s = 120;
	assert_int_equal(start(spec), 0);
	assert_true(newest()->rebuildable);
	layout.replicas = 3;
	set.pool = w.d.c.pool;
	set.layout = &layout;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	assert_int_equal(ask_for(cmd), 0);
	pass_until(STATE(OUTAGE), 140);
	assert_says(newest()->abort_reason, "the rebuild could no longer complete");

	assert_int_equal(start(spec), 0);
	assert_false(newest()->last_copy);
	layout.replicas = 2;
	set.force = true;
	assert_int_equal(ask_for(cmd), 0);
	pass_until(STATE(OUTAGE), 140);
	assert_says(newest()->abort_reason, "would now have no redundancy");
}

static void a_device_drill_has_no_grace_period_to_rely_on(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();

	fill(78);
	spec.kind = MDM_DRILL_KIND(DEVICE);
	spec.target = w.d.c.dev[0];
	spec.outage_s = 5;
	assert_int_equal(start(spec), ASH_E_STATE);
	SAYS(w.cli, "storage pool \"pool1\"");
	fill(30);
	assert_int_equal(start(spec), 0);
}

static void the_fault_ends_before_the_pool_is_full(void **state)
{
	begin_outage(fault_set_spec());
	desk_servers[1].stats.free = 15 << 20;
	pass(800);
	assert_int_equal(w.token[0], 0);
	assert_says(newest()->abort_reason, "nearly full");
}

/* The pool has less than the advised spare, so it shrinks when the grace period ends. */
static void the_fault_ends_before_a_rebuild_that_no_longer_fits(void **state)
{
	for (uint32_t outage_s = 0; outage_s <= 55; outage_s += 55) {
		Pb__DrillSpec spec = fault_set_spec();

		fill(20);
		spec.outage_s = outage_s;
		begin_outage(spec);
		fill(50);
		assert_true(w.token[0]);
		fill(75);
		assert_int_equal(!w.token[0], !outage_s);
		pass_until(STATE(PASSED), 80);
		assert_int_equal(newest()->state, outage_s ? STATE(PASSED) : STATE(ABORTED));
	}
}

/* The device has more replicas than fit at their full share, or still obeys a smaller share. */
static void room_that_a_device_already_lacks_is_not_deducted_again(void **state)
{
	Pb__DeviceStats *stats = &desk_servers[1].stats;

	fill(20);
	begin_outage(fault_set_spec());
	stats->kept = stats->free - (200 << 20);
	pass(2000);
	assert_true(w.token[0]);
	stats->kept = stats->free - (15 << 20);
	pass(800);
	assert_says(newest()->abort_reason, "nearly full");
}

static void nor_does_it_refuse_the_drill(void **state)
{
	Pb__DeviceStats *stats = &desk_servers[1].stats;

	fill(20);
	stats->kept = stats->free - (200 << 20);
	pass(2000);
	begin_outage(fault_set_spec());
}

static void the_fullest_device_decides_whether_the_rebuild_fits(void **state)
{
	Pb__DeviceStats *stats = &desk_servers[1].stats;

	fill(20);
	begin_outage(fault_set_spec());
	stats->used += 550 << 20;
	stats->free -= 550 << 20;
	pass(2000);
	assert_says(newest()->abort_reason, "nearly full");
}

static void writes_wait_until_the_target_is_back(void **state)
{
	assert_false(is_lent());
	begin_outage(fault_set_spec());
	assert_true(is_lent());
	change_leader();
	pass(2000);
	assert_true(is_lent());
	assert_int_equal(tell(OP(ABORT)), 0);
	assert_true(is_lent());
	w.copying = false; /* the resync takes nobody's space */
	pass(2000);
	assert_false(is_lent());
}

/* The storage below a device may be full, of which the figures show nothing. */
static void a_write_that_waits_ends_the_fault(void **state)
{
	begin_outage(fault_set_spec());
	desk_servers[1].stats.awaited_room++;
	pass(800);
	assert_int_equal(w.token[0], 0);
	assert_says(newest()->abort_reason, "nearly full");
}

/* The primary of a migrating volume may be in a pool that the drill does not hit. */
static void a_write_that_waits_in_another_pool_ends_the_fault(void **state)
{
	uint64_t source = add_pool(&w.d.c, "pool2", w.d.c.domain, GROUPS);

	begin_outage(fault_set_spec());
	drill_current(w.d.svc)->awaiting_pool = source;
	pass(800);
	assert_says(newest()->abort_reason, "\"pool1\" is nearly full");
}

static void no_write_waits_for_a_target_that_has_died(void **state)
{
	begin_outage(fault_set_spec());
	kill_server(0);
	pass(3000);
	assert_true(is_lent());
	pass(12000);
	assert_false(is_lent());
}

/* The target of a device drill is up, and counts as lost only because of its back-off. */
static void empty_a_device_in_back_off(void)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.kind = MDM_DRILL_KIND(DEVICE);
	spec.target = w.d.c.dev[0];
	spec.outage_s = 600;
	w.dead[0] = true; /* its SDS stays up, so it takes the order here */
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	svc_dev(w.d.svc, spec.target)->readd_ns = svc_now(w.d.svc) + 3600000 * SVC_MS;
	repair_look_again(w.d.svc);
	for (unsigned s = 0; s < 20; s++) {
		w.token[0] = poll_as(0, desk_servers[0].process)->token;
		pass(1000);
	}
	assert_int_equal(copies_on(&w.d, spec.target, false), 0);
	w.copying = false;
}

/* The back-off ends without a change of the map, at any time between two rounds of repairs. */
static void writes_wait_until_the_moves_back_are_planned(void **state)
{
	for (unsigned phase_ms = 0; phase_ms < 500; phase_ms += 20) {
		empty_a_device_in_back_off();
		desk_pass(&w.d, phase_ms);
		assert_int_equal(newest()->state, STATE(OUTAGE));
		assert_false(ask_work(&w.d, "rebalance").groups_left);
		assert_int_equal(tell(OP(ABORT)), 0);
		pass(3000);
		assert_true(ask_work(&w.d, "rebalance").groups_left);
		assert_true(is_lent());
		teardown(state);
		setup(state);
	}
}

static void writes_wait_until_the_replicas_have_moved_back(void **state)
{
	abort_after_the_rebuild();
	change_leader();
	pass(10000);
	assert_true(is_lent());
	w.copying = true;
	pass(30000);
	assert_false(is_lent());
}

/* New devices make the old ones look crowded, as the return of a target does. */
static void a_new_leader_lends_nothing_for_a_later_rebalance(void **state)
{
	abort_after_the_rebuild();
	w.copying = true;
	pass(30000);
	assert_false(is_lent());
	w.copying = false;
	add_server(&w.d, w.set[0]);
	add_server(&w.d, w.set[1]);
	pass(10000);
	assert_true(ask_work(&w.d, "rebalance").groups_left);
	change_leader();
	pass(10000);
	assert_false(is_lent());
}

/* A cold pool is one, and no round of repairs plans moves for it. */
static void a_pool_without_volumes_gets_its_space_back(void **state)
{
	uint64_t pool = add_pool(&w.d.c, "pool2", w.d.c.domain, GROUPS);
	uint64_t dev = add_device(&w.d.c, w.d.c.sds[0], pool, 900);

	assert_int_equal(desk_open_device(&w.d, &desk_servers[0], dev, 1), 0);
	begin_outage(fault_set_spec());
	assert_true(svc_pool(w.d.svc, pool)->ledger.share->lent);
	assert_int_equal(tell(OP(ABORT)), 0);
	pass(1000);
	assert_int_equal(desk_open_device(&w.d, &desk_servers[0], dev, 2), 0);
	pass(2000);
	assert_false(svc_pool(w.d.svc, pool)->ledger.share->lent);
}

static void no_write_waits_for_moves_that_cannot_be_planned(void **state)
{
	abort_after_the_rebuild();
	for (unsigned i = 0; i < SERVERS; i++)
		if (mdm_sds(w.d.c.st, w.d.c.sds[i])->fault_set != w.set[1])
			kill_server(i);
	pass(70000);
	assert_false(svc_pool(w.d.svc, w.d.c.pool)->planned);
	assert_false(is_lent());
}

static void no_write_waits_for_a_rebalance_that_is_stuck(void **state)
{
	abort_after_the_rebuild();
	pass(40000);
	desk_servers[1].stats.rebalance_bytes += 1 << 20;
	pass(40000);
	assert_true(is_lent());
	pass(25000);
	assert_false(is_lent());
}

static void no_write_waits_for_the_rebuild_of_a_real_failure(void **state)
{
	abort_after_the_rebuild();
	kill_server(2);
	for (unsigned s = 0; s < 70; s += 10) {
		assert_true(is_lent());
		desk_servers[1].stats.rebalance_bytes += 1 << 20;
		pass(10000);
	}
	assert_false(is_lent());
}

/* The servers start within the grace period, or after it. */
static void writes_still_wait_after_a_power_cut(void **state)
{
	for (unsigned off_s = 10; off_s <= 100; off_s += 90) {
		abort_after_the_rebuild();
		for (unsigned i = 0; i < SERVERS; i++)
			kill_server(i);
		change_leader();
		pass(off_s * 1000);
		for (unsigned i = 0; i < SERVERS; i++)
			restart_server(i);
		pass(10000);
		assert_true(is_lent());
		w.copying = true;
		pass(60000);
		assert_false(is_lent());
		assert_int_equal(mdm_drills(w.d.c.st)->n_lent_pools, 0);
		teardown(state);
		setup(state);
	}
}

/* Its back-off exceeds the grace period, so it counts as lost although it is up. */
static void writes_wait_for_a_target_that_is_accused_afterwards(void **state)
{
	abort_after_the_rebuild();
	svc_dev(w.d.svc, w.d.c.dev[0])->readd_ns = svc_now(w.d.svc) + 128000 * SVC_MS;
	pass(50000);
	assert_false(ledger_counts_on(w.d.svc, mdm_device(w.d.c.st, w.d.c.dev[0])));
	assert_true(is_lent());
	pass(10000);
	assert_false(is_lent());
}

static void writes_wait_again_once_a_stuck_rebalance_goes_on(void **state)
{
	abort_after_the_rebuild();
	pass(70000);
	assert_false(is_lent());
	desk_servers[1].stats.rebalance_bytes += 1 << 20;
	pass(2000);
	assert_true(is_lent());
}

static void only_the_leader_of_an_upgraded_cluster_records_a_loan(void **state)
{
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	uint32_t level = w.d.c.st->system->level;

	w.d.c.st->system->level = ash_gate_level_of(ASH_GATE_REHEARSALS) - 1;
	abort_after_the_rebuild();
	assert_int_equal(mdm_drills(w.d.c.st)->n_lent_pools, 0);
	c.op = OP(SCHEDULE_DELETE);
	c.lent_pools = &w.d.c.pool;
	c.n_lent_pools = 1;
	assert_int_equal(ask(&c), ASH_E_INVALID);
	SAYS(w.cli, "only the MDM");
	w.d.c.st->system->level = level;
	pass(1000);
	assert_int_equal(mdm_drills(w.d.c.st)->n_lent_pools, 1);
	assert_int_not_equal(tell(OP(LOANS)), 0);
	assert_int_equal(mdm_drills(w.d.c.st)->n_lent_pools, 1);
}

static void a_request_that_needs_the_space_of_the_target_ends_the_fault(void **state)
{
	fill(20);
	w.copying = false;
	begin_outage(fault_set_spec());
	pass(65000);
	assert_int_equal(add_thick_volume("small", 100), 0);
	assert_int_equal(add_thick_volume("huge", 3000), ASH_E_CAPACITY);
	assert_true(w.token[0]);
	assert_int_equal(add_thick_volume("large", 1400), 0);
	assert_int_equal(w.token[0], 0);
	assert_says(newest()->abort_reason, "needs the target's space");
}

static void a_filling_pool_aborts_a_drill_with_commands_unless_it_was_forced(void **state)
{
	for (unsigned forced = 0; forced < 2; forced++) {
		Pb__DrillSpec spec = fault_set_spec();
		Pb__CmdDrill c = PB__CMD_DRILL__INIT;
		Pb__Drill d = PB__DRILL__INIT;

		spec.builtin = false;
		spec.attended = true;
		d.spec = &spec;
		c.drill = &d;
		fill(70);
		change_leader();
		assert_int_equal(ask(&c), ASH_E_STATE);
		SAYS(w.cli, "lacks space");
		fill(forced ? 70 : 20);
		c.force = forced;
		assert_int_equal(ask(&c), 0);
		assert_int_equal(tell(OP(INJECT)), 0);
		desk_servers[1].stats.free = 15 << 20;
		pass(800);
		assert_int_equal(newest()->state, STATE(OUTAGE));
		assert_int_equal(!strstr(newest()->abort_reason, "nearly full"), forced);
		assert_int_equal(is_lent(), !forced);
		change_leader();
		pass(2000);
		assert_int_equal(!strstr(newest()->abort_reason, "nearly full"), forced);
		assert_int_equal(is_lent(), !forced);
		assert_int_equal(tell(OP(FINISH)), 0);
	}
}

/* The space was there at the start. */
static void a_blocked_rebuild_fails_a_drill_with_an_outage(void **state)
{
	mdm_pool(w.d.c.st, w.d.c.pool)->spare_pct = 34; /* else the drill would give way earlier */
	for (uint32_t outage_s = 68; outage_s <= 600; outage_s += 532) {
		Pb__DrillSpec spec = fault_set_spec();

		fill(20);
		spec.outage_s = outage_s;
		begin_outage(spec);
		for (unsigned i = 0; i < SERVERS; i++) {
			desk_servers[i].stats.free = 30 << 20;
			desk_servers[i].stats.kept = 0;
		}
		pass_until(STATE(RECOVERING), 75);
		fill(20);
		pass_until(STATE(PASSED), 60);
		assert_int_equal(newest()->state, STATE(FAILED));
		assert_says(newest()->problems[0], "rebuild was blocked");
		pass(30000);
	}
}

static void waiting_for_health_includes_the_baseline(void **state)
{
	assert_false(drill_is_near());
	assert_int_equal(start(fault_set_spec()), 0);
	assert_true(drill_is_near());
	assert_int_equal(w.cli->reply->query->health, PB__HEALTH__HEALTH_OK);
	assert_int_equal(tell(OP(ABORT)), 0);
	assert_false(drill_is_near());
}

static void a_bad_block_of_a_survivor_ends_the_fault(void **state)
{
	begin_outage(fault_set_spec());
	desk_servers[1].stats.checksum_errors++;
	pass(600);
	assert_int_equal(w.token[0], 0);
	assert_says(newest()->abort_reason, "bad block");
}

static void a_stall_fails_the_drill_at_once(void **state)
{
	begin_outage(fault_set_spec());
	w.longest_ms = ASH_DRILL_MAX_STALL_MS + 1;
	pass(600);
	assert_int_equal(w.token[0], 0);
	pass_until(STATE(PASSED), 30);
	assert_int_equal(newest()->state, STATE(FAILED));
	assert_says(newest()->problems[0], "volume \"v1\" took longer");
}

static void the_stall_of_a_client_that_does_not_report_is_estimated(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();
	const Pb__Drill *d;

	w.old_client = true;
	spec.outage_s = 5;
	begin_outage(spec);
	pass_until(STATE(PASSED), 30);
	d = newest();
	assert_true(d->volumes[0]->estimated);
	assert_int_equal(d->stall_ms, ash_drill_phase(d, PHASE(FAILOVER))->duration_ms);
	assert_in_range(d->stall_ms, 800, 1500);
	assert_in_range(d->volumes[0]->baseline_iops, 900, 1050);
}

static void the_stall_of_the_kernel_client_comes_from_its_record(void **state)
{
	Pb__StallRecord record = PB__STALL_RECORD__INIT, *list = &record;
	Pb__ClientIo report = PB__CLIENT_IO__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__DrillSpec spec = fault_set_spec();
	const Pb__Drill *d;

	w.kernel_client = true;
	spec.outage_s = 5;
	begin_outage(spec);
	record.volume = mdm_obj_id(w.d.c.st->table[PB__KIND__KIND_VOLUME].obj[0]);
	record.age_ms = 2900;
	record.duration_ms = record.waited_ms = 777;
	report.stalls = &list;
	report.n_stalls = 1;
	req.r_case = PB__REQUEST__R_CLIENT_IO;
	req.client_io = &report;
	assert_int_equal(desk_ask(w.sdc, &req), 0);
	pass_until(STATE(PASSED), 30);
	d = newest();
	assert_false(d->volumes[0]->estimated);
	assert_int_equal(d->stall_ms, 777);
	assert_int_equal(ash_drill_phase(d, PHASE(FAILOVER))->apps->stall_ms, 777);
	assert_in_range(d->volumes[0]->baseline_iops, 900, 1050);
}

static void sideline(unsigned server)
{
	COMMAND(cmd, c, Sideline, SIDELINE, CMD_SIDELINE, sideline);

	c.n_devices = 1;
	c.devices = &w.d.c.dev[server];
	c.stage = PB__SIDELINE_STAGE__SIDELINE_ACTIVE;
	must(&w.d.c, &cmd);
}

static void a_sidelined_survivor_ends_the_fault(void **state)
{
	begin_outage(fault_set_spec());
	sideline(1);
	pass_until(STATE(ABORTED), 30);
	assert_says(newest()->abort_reason, "was sidelined");
	assert_int_equal(start(fault_set_spec()), ASH_E_STATE);
	SAYS(w.cli, "is sidelined");
}

static void no_leader_extends_the_deadline(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.deadline_s = 20;
	begin_outage(spec);
	for (unsigned i = 0; i < 4; i++) {
		change_leader();
		pass(3000);
	}
	assert_in_range(w.left_ms, 4000, 5400);
	pass(5600);
	assert_int_equal(w.token[0], 0);
	pass_until(STATE(PASSED), 30);
	assert_int_equal(newest()->state, STATE(FAILED));
	assert_says(newest()->problems[0], "deadline of 20 s");
}

static void a_drill_without_its_cli_is_aborted(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.attended = true;
	begin_outage(spec);
	for (unsigned i = 0; i < 4; i++) {
		svc_drill_attended(w.d.svc, 1);
		pass(5000);
		assert_true(w.token[0]);
	}
	pass_until(STATE(PASSED), 30);
	assert_int_equal(newest()->state, STATE(ABORTED));
	assert_says(newest()->abort_reason, "CLI is gone");
	assert_int_equal(w.token[0], 0);
}

static void bad_requests_are_refused(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();

	assert_int_equal(tell(OP(ABORT)), ASH_E_STATE);
	assert_int_equal(tell(OP(UPDATE)), ASH_E_INVALID);
	spec.outage_s = 60;
	spec.deadline_s = 30;
	assert_int_equal(start(spec), ASH_E_INVALID);
	spec = fault_set_spec();
	spec.kind = MDM_DRILL_KIND(NETWORK);
	assert_int_equal(start(spec), ASH_E_INVALID);
	spec.kind = MDM_DRILL_KIND(SITE);
	assert_int_equal(start(spec), ASH_E_NOT_FOUND);
	assert_int_equal(start(fault_set_spec()), 0);
	assert_int_equal(start(fault_set_spec()), ASH_E_STATE);
	SAYS(w.cli, "another drill is running");
	assert_int_equal(tell(OP(INJECT)), ASH_E_STATE);
}

static void what_has_never_served_neither_degrades_nor_prevents_other_drills(void **state)
{
	uint64_t idle = add_sds(&w.d.c, "new", w.d.c.domain, 0, 4241);
	Pb__CmdDeviceFailed failed = PB__CMD_DEVICE_FAILED__INIT;
	Pb__DrillSpec spec = fault_set_spec();
	Pb__Command cmd = PB__COMMAND__INIT;

	failed.device = add_device(&w.d.c, w.d.c.sds[1], w.d.c.pool, 4242);
	cmd.c_case = PB__COMMAND__C_DEVICE_FAILED;
	cmd.device_failed = &failed;
	must(&w.d.c, &cmd);
	desk_ask_status(w.cli);
	assert_int_equal(w.cli->reply->query->health, PB__HEALTH__HEALTH_OK);
	spec.kind = MDM_DRILL_KIND(SDS);
	spec.target = idle;
	assert_int_equal(start(spec), ASH_E_STATE);
	SAYS(w.cli, "is down");
	spec.target = w.d.c.sds[1];
	assert_int_equal(start(spec), ASH_E_STATE);
	SAYS(w.cli, "out of service");
	begin_outage(fault_set_spec());
	pass_until(STATE(PASSED), 120);
	assert_int_equal(newest()->state, STATE(PASSED));
}

static void the_stored_reports_are_bounded(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.outage_s = 600;
	begin_outage(spec);
	pass_until(STATE(PASSED), 700);
	assert_in_range(newest()->n_samples, ASH_DRILL_SAMPLES / 2, ASH_DRILL_SAMPLES);
	assert_int_equal(newest()->sample_ms, 4000);
	assert_in_range(pb__drill__get_packed_size(newest()), 1000, 8000);
	for (unsigned i = 0; i < ASH_DRILL_REPORTS + 5; i++) {
		assert_int_equal(start(fault_set_spec()), 0);
		assert_int_equal(tell(OP(ABORT)), 0);
	}
	assert_int_equal(mdm_drills(w.d.c.st)->n_drills, ASH_DRILL_REPORTS);
	assert_non_null(mdm_drill(w.d.c.st, 1)); /* the last one of its fault set */
	assert_null(mdm_drill(w.d.c.st, 2));
}

static void a_recovery_of_the_mdm_ends_the_fault(void **state)
{
	Pb__MdmMember self = PB__MDM_MEMBER__INIT;

	COMMAND(cmd, c, Recover, RECOVER, CMD_RECOVER, recover);
	begin_outage(fault_set_spec());
	self = *(const Pb__MdmMember *)w.d.c.st->table[PB__KIND__KIND_MDM].obj[0];
	self.id = (1ull << MDM_EPOCH_SHIFT) + 1;
	c.dr_epoch = 1;
	c.member = ash_pb_clone(&self);
	assert_int_equal(run(&w.d.c, &cmd), 0);
	ash_pb_free(c.member);
	assert_int_equal(newest()->state, STATE(ABORTED));
	assert_int_equal(poll_as(0, desk_servers[0].process)->token, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_surplus_replica_is_no_redundancy),
		TEST(a_drill_rebuilds_and_reports_across_a_leader_change),
		TEST(the_cache_of_a_target_cannot_be_given_up),
		TEST(a_rebalance_is_not_taken_for_the_rebuild),
		TEST(a_real_failure_ends_the_fault_within_two_seconds),
		TEST(the_report_covers_an_outage_that_the_drill_helped_to_cause),
		TEST(a_drill_whose_rebuild_would_not_fit_is_refused),
		TEST(the_advised_spare_says_what_to_free_first),
		TEST(no_fault_follows_a_plan_that_has_become_untrue),
		TEST(a_device_drill_has_no_grace_period_to_rely_on),
		TEST(the_fault_ends_before_the_pool_is_full),
		TEST(room_that_a_device_already_lacks_is_not_deducted_again),
		TEST(nor_does_it_refuse_the_drill),
		TEST(the_fullest_device_decides_whether_the_rebuild_fits),
		TEST(writes_wait_until_the_target_is_back),
		TEST(a_write_that_waits_ends_the_fault),
		TEST(a_write_that_waits_in_another_pool_ends_the_fault),
		TEST(no_write_waits_for_a_target_that_has_died),
		TEST(no_write_waits_for_the_rebuild_of_a_real_failure),
		TEST(writes_still_wait_after_a_power_cut),
		TEST(writes_wait_for_a_target_that_is_accused_afterwards),
		TEST(writes_wait_again_once_a_stuck_rebalance_goes_on),
		TEST(only_the_leader_of_an_upgraded_cluster_records_a_loan),
		TEST(writes_wait_until_the_replicas_have_moved_back),
		TEST(writes_wait_until_the_moves_back_are_planned),
		TEST(a_new_leader_lends_nothing_for_a_later_rebalance),
		TEST(a_pool_without_volumes_gets_its_space_back),
		TEST(no_write_waits_for_moves_that_cannot_be_planned),
		TEST(no_write_waits_for_a_rebalance_that_is_stuck),
		TEST(the_fault_ends_before_a_rebuild_that_no_longer_fits),
		TEST(a_request_that_needs_the_space_of_the_target_ends_the_fault),
		TEST(a_filling_pool_aborts_a_drill_with_commands_unless_it_was_forced),
		TEST(a_blocked_rebuild_fails_a_drill_with_an_outage),
		TEST(waiting_for_health_includes_the_baseline),
		TEST(a_bad_block_of_a_survivor_ends_the_fault),
		TEST(a_stall_fails_the_drill_at_once),
		TEST(the_stall_of_a_client_that_does_not_report_is_estimated),
		TEST(the_stall_of_the_kernel_client_comes_from_its_record),
		TEST(no_leader_extends_the_deadline),
		TEST(a_sidelined_survivor_ends_the_fault),
		TEST(a_drill_without_its_cli_is_aborted),
		TEST(bad_requests_are_refused),
		TEST(what_has_never_served_neither_degrades_nor_prevents_other_drills),
		TEST(the_stored_reports_are_bounded),
		TEST(a_recovery_of_the_mdm_ends_the_fault),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
