// SPDX-License-Identifier: MIT
/* Scheduled drills. */
#include "drill_desk.h"

static Pb__Schedule sunday(void)
{
	Pb__Schedule when = PB__SCHEDULE__INIT;

	when.weekday = 7;
	when.at_s = 2 * 3600;
	when.zone = (char *)"Europe/Berlin";
	when.zone_rule = (char *)"CET-1CEST,M3.5.0,M10.5.0/3";
	return when;
}

static void monthly_windows_follow_the_local_calendar(void **state)
{
	Pb__DrillSchedule s = PB__DRILL_SCHEDULE__INIT;
	Pb__Schedule when = sunday();

	when.at_s = 1800; /* still Saturday in UTC */
	s.when = &when;
	s.week = 1;
	assert_int_equal(ash_drill_window_next(&s, 1767225600), 1767483000); /* 4 January 2026 */
	assert_int_equal(ash_drill_window_next(&s, 1767483000), 1769902200); /* 1 February */
	assert_int_equal(ash_drill_window_last(&s, 1769902199), 1767483000);
	s.week = 4;
	assert_int_equal(ash_drill_window_next(&s, 1782864000), 1785018600); /* 26 July */
}

/* Nothing happens until @offset_s after the start of the next window. */
static void jump_to_window(int64_t offset_s)
{
	uint64_t now_s = svc_unix_ms(w.d.svc) / 1000;
	uint64_t next_s = ash_drill_window_next(mdm_drills(w.d.c.st)->schedules[0], now_s);

	/* Cluster time ignores a step of more than five minutes. */
	for (uint64_t left_s = next_s + (uint64_t)offset_s - now_s, step_s; left_s;
	     left_s -= step_s) {
		step_s = left_s < 240 ? left_s : 240;
		w.d.port.clock.skipped_ns += step_s * 1000 * DESK_MS; /* only real time passes */
		svc_unix_ms(w.d.svc);
	}
	pass(12000);
}

static void a_schedule_rotates_and_skips(void **state)
{
	Pb__DrillSchedule s = PB__DRILL_SCHEDULE__INIT;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	Pb__Schedule when = sunday();

	s.name = (char *)"weekly";
	s.when = &when;
	s.window_s = 600;
	c.op = OP(SCHEDULE_CREATE);
	c.schedule = &s;
	assert_int_equal(ask(&c), ASH_E_STATE);
	SAYS(w.cli, "--accept-no-redundancy");
	s.accept_no_redundancy = true;
	assert_int_equal(ask(&c), 0);
	for (unsigned i = 0; i < 4; i++) {
		jump_to_window(-5);
		assert_int_equal(newest()->spec->target, w.set[i % 3]);
		assert_string_equal(newest()->started_by, "schedule:weekly");
		assert_in_range(newest()->spec->deadline_s, 500, 585);
		change_leader();
		pass_until(STATE(PASSED), 200);
		assert_int_equal(newest()->state, STATE(PASSED));
		pass(60000);
		assert_int_equal(newest()->id, i + 1);
	}
	jump_to_window(3600);
	assert_says(event("DRILL_SKIPPED")->message, "window passed");
	kill_server(2);
	pass(3000);
	jump_to_window(-5);
	assert_says(event("DRILL_SKIPPED")->message, "SDS \"sds3\" is down");
	assert_int_equal(mdm_drills(w.d.c.st)->skipped, 2);
	assert_int_equal(newest()->id, 4);
}

static void create_schedule(uint32_t window_s)
{
	Pb__DrillSchedule s = PB__DRILL_SCHEDULE__INIT;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	Pb__Schedule when = sunday();

	s.name = (char *)"weekly";
	s.when = &when;
	s.window_s = window_s;
	s.accept_no_redundancy = true;
	c.op = OP(SCHEDULE_CREATE);
	c.schedule = &s;
	assert_int_equal(ask(&c), 0);
}

static void a_window_that_ends_fails_only_a_rebuild_that_copied_nothing(void **state)
{
	create_schedule(120);
	for (unsigned copies = 0; copies < 2; copies++) {
		jump_to_window(-5);
		w.copying = false;
		pass(70000);
		desk_servers[2].stats.resync_bytes += copies << 20;
		desk_servers[2].stats.copied_rebuild_bytes += copies << 20;
		pass_until(STATE(RECOVERING), 40);
		w.copying = true;
		pass_until(STATE(PASSED), 60);
		assert_int_equal(newest()->state, copies ? STATE(ABORTED) : STATE(FAILED));
		pass(60000);
	}
	assert_says(newest()->abort_reason, "window ended");
}

static void waiting_for_health_includes_a_window_that_is_about_to_open(void **state)
{
	w.d.c.st->system->features |= ASH_GATE_CLUSTER_TIME;
	create_schedule(600);
	jump_to_window(-80);
	assert_false(drill_is_near());
	pass(10000);
	for (unsigned s = 0; s < 62; s++) {
		assert_true(drill_is_near());
		pass(1000);
	}
	pass_until(STATE(PASSED), 200);
	assert_false(drill_is_near());
}

static void a_window_must_outlast_the_grace_period(void **state)
{
	Pb__DrillSchedule s;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;

	create_schedule(120);
	s = *mdm_drills(w.d.c.st)->schedules[0];
	s.window_s = 80;
	c.op = OP(SCHEDULE_SET);
	c.schedule = &s;
	assert_int_equal(ask(&c), ASH_E_INVALID);
	SAYS(w.cli, "grace period of 60 s");
	mdm_pool(w.d.c.st, w.d.c.pool)->rebuild_grace_ms = 300000;
	jump_to_window(-5);
	assert_says(event("DRILL_SKIPPED")->message, "before the rebuild begins");
	assert_int_equal(mdm_drills(w.d.c.st)->n_drills, 0);
}

static uint64_t wrong_wall(struct mdm_port *port)
{
	return w.wall_base_ms + svc_real_now(w.d.svc).ns / DESK_MS;
}

static void accept_step_back(uint64_t seconds)
{
	COMMAND(cmd, c, Clock, CLOCK, CMD_CLOCK, clock);
	ADMIN(admin, cmd);
	w.wall_base_ms =
		w.d.port.unix_ms(&w.d.port) - svc_real_now(w.d.svc).ns / DESK_MS - seconds * 1000;
	w.d.port.unix_ms = wrong_wall;
	desk_admin(w.cli, &admin);
	pass(1000);
	assert_in_range(svc_unix_ms(w.d.svc) + 1000 - wrong_wall(NULL), 0, 2000);
}

static void a_step_back_neither_repeats_a_window_nor_stops_the_schedule(void **state)
{
	w.d.c.st->system->features |= ASH_GATE_CLUSTER_TIME;
	create_schedule(600);
	jump_to_window(-5);
	pass_until(STATE(PASSED), 200);
	accept_step_back(3600);
	jump_to_window(-5);
	assert_int_equal(newest()->id, 1);
	accept_step_back(365 * 86400);
	jump_to_window(-5);
	assert_int_equal(newest()->id, 2);
}

static void a_fault_set_is_named_without_a_drill(void **state)
{
	kill_server(0);
	pass(3000);
	assert_false(desk_status_says(&w.d, "fault set"));
	kill_server(3);
	pass(3000);
	assert_true(desk_status_says(&w.d, "fault set \"fs1\" is down"));
	assert_int_equal(event("FAULT_SET_DOWN")->drill, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(monthly_windows_follow_the_local_calendar),
		TEST(a_schedule_rotates_and_skips),
		TEST(a_window_that_ends_fails_only_a_rebuild_that_copied_nothing),
		TEST(waiting_for_health_includes_a_window_that_is_about_to_open),
		TEST(a_window_must_outlast_the_grace_period),
		TEST(a_step_back_neither_repeats_a_window_nor_stops_the_schedule),
		TEST(a_fault_set_is_named_without_a_drill),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
