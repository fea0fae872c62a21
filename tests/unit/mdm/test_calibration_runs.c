// SPDX-License-Identifier: MIT
/* Which copies the MDM measures. Every source sends 10 MiB/s; the loss is that of server 0. */
#include "drill_desk.h"

#define ST (w.d.c.st)
#define MIB (1ull << 20)
#define RATE (10 * MIB)

static uint64_t rebalance_rate; /* of server 1 */

static Pb__Pool *pool(void)
{
	return mdm_pool(ST, w.d.c.pool);
}

static bool sends(unsigned server)
{
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&w.d, pg);

		if (third(r) && r->primary &&
		    r->replica[r->primary - 1].device == w.d.c.dev[server])
			return true;
	}
	return false;
}

static void send_for(uint64_t ms)
{
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.rebuild_bytes += sends(i) ? RATE * ms / 1000 : 0;
	desk_servers[1].stats.rebalance_bytes += rebalance_rate * ms / 1000;
}

static void complete_handovers(void)
{
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&w.d, pg);
		bool applied;

		if (r->handover)
			report(&w.d,
			       &desk_servers[server_of(&w.d, r->replica[r->primary - 1].device)],
			       PB__PG_ACTION__PG_HANDED, pg, r->replica[r->handover - 1].device,
			       &applied);
	}
}

static void copy(uint64_t ms)
{
	for (uint64_t at = 0; at < ms; at += STEP_MS) {
		complete_handovers();
		send_for(STEP_MS);
		pass(STEP_MS);
	}
}

static void finish(void)
{
	w.copying = true;
	copy(8000);
	w.copying = false;
}

/* For 6 s nothing is sent, but every 2 s a PG without data is complete. */
static void pass_empty_pgs(void)
{
	for (unsigned i = 0; i < 3; i++) {
		const struct mdm_row *r;
		uint32_t pg = 0;
		bool applied;

		pass(2000);
		while (!third(r = row(&w.d, pg)))
			assert_true(++pg < GROUPS);
		report(&w.d, &desk_servers[server_of(&w.d, r->replica[r->primary - 1].device)],
		       PB__PG_ACTION__PG_JOIN, pg, third(r)->device, &applied);
		assert_true(applied);
	}
}

static int prepare(void **state)
{
	setup(state);
	rebalance_rate = 0;
	pool()->rebuild_grace_ms = 3000;
	pass(12000);
	w.copying = false;
	return 0;
}

/* The rebuild has then run for about 10 s. */
static void lose_a_server(void)
{
	kill_server(0);
	copy(14000);
}

static void rehearse(void)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.rehearsal = true;
	spec.before_s = 1;
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	copy(10000);
}

static const Pb__Calibration *assert_measured(void)
{
	const Pb__Calibration *c;

	assert_int_equal(pool()->n_calibrations, 1);
	c = pool()->calibrations[0];
	assert_in_range(c->scanned_bytes * 1000 / c->source_ms, RATE * 9 / 10, RATE * 11 / 10);
	return c;
}

static void assert_ends_unmeasured(void)
{
	finish();
	assert_int_equal(pool()->n_calibrations, 0);
}

static void a_rebuild_is_measured(void **state)
{
	const Pb__Calibration *c;

	lose_a_server();
	finish();
	c = assert_measured();
	assert_true(c->whole && !c->rehearsed && !c->drill);
	assert_true(c->lost_devices == 1 && c->shape->devices == SERVERS);
}

static void a_rehearsal_is_measured(void **state)
{
	const Pb__Calibration *c;

	rehearse();
	finish();
	c = assert_measured();
	assert_true(c->whole && c->rehearsed && c->drill == 1 && c->lost_devices == 2);
}

static void a_real_drill_is_named(void **state)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.before_s = 1;
	spec.outage_s = 60;
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	copy(14000);
	finish();
	assert_true(assert_measured()->drill == 1 && !pool()->calibrations[0]->rehearsed);
}

static void a_pause_of_the_mdm_counts(void **state)
{
	lose_a_server();
	w.d.port.clock.skipped_ns += 4000 * DESK_MS;
	send_for(4000);
	finish();
	assert_measured();
}

static void a_long_copy_is_stored_before_its_end(void **state)
{
	lose_a_server();
	copy(25000);
	assert_false(assert_measured()->whole);
}

static void each_policy_is_measured_by_itself(void **state)
{
	lose_a_server();
	pool()->rebuild->concurrent_per_device++;
	copy(5000);
	finish();
	assert_int_equal(pool()->n_calibrations, 2);
	assert_false(pool()->calibrations[0]->whole || pool()->calibrations[1]->whole);
}

static void assert_measured_whole(void)
{
	finish();
	assert_int_equal(pool()->n_calibrations, 1);
	assert_true(pool()->calibrations[0]->whole);
}

static void empty_pgs_do_not_stall_a_rehearsal(void **state)
{
	rehearse();
	pass_empty_pgs();
	assert_measured_whole();
}

static void empty_pgs_do_not_stall_a_rebuild(void **state)
{
	lose_a_server();
	pass_empty_pgs();
	assert_measured_whole();
}

static void not_a_part_of_a_copy_with_empty_pgs(void **state)
{
	rehearse();
	pass_empty_pgs();
	copy(25000);
	assert_int_equal(pool()->n_calibrations, 0);
	assert_measured_whole();
}

static void not_a_brief_copy(void **state)
{
	kill_server(0);
	while (!sends(1) && !sends(2) && !sends(4) && !sends(5))
		pass(STEP_MS);
	copy(1600);
	assert_ends_unmeasured();
}

static void not_an_aborted_rehearsal(void **state)
{
	rehearse();
	assert_int_equal(tell(OP(ABORT)), 0);
	assert_ends_unmeasured();
}

static void not_after_a_second_failure(void **state)
{
	lose_a_server();
	kill_server(3); /* of the same fault set, so every PG stays available */
	copy(8000);
	assert_ends_unmeasured();
}

static void not_after_a_restart(void **state)
{
	lose_a_server();
	mdm_device(ST, w.d.c.dev[3])->incarnation++;
	assert_int_equal(add_sdc(&w.d.c, "sdc2", 79), 0); /* a new version of the state */
	copy(1000);
	mdm_device(ST, w.d.c.dev[3])->incarnation--;
	assert_ends_unmeasured();
}

static void not_with_unavailable_pgs(void **state)
{
	kill_server(0);
	kill_server(1);
	kill_server(2);
	copy(40000);
	assert_true(in_state(&w.d, 0) && (sends(3) || sends(4) || sends(5)));
	assert_int_equal(pool()->n_calibrations, 0);
}

static void not_without_room_for_every_pg(void **state)
{
	static const unsigned full[] = {2, 3, 5};

	for (unsigned i = 0; i < 3; i++) {
		desk_servers[full[i]].stats.used = 1 << 30;
		desk_servers[full[i]].stats.free = 0;
	}
	lose_a_server();
	copy(25000);
	assert_true(ask_work(&w.d, "rebuild").waiting && (sends(2) || sends(5)));
	assert_int_equal(pool()->n_calibrations, 0);
}

static void not_below_the_write_minimum(void **state)
{
	pool()->min_write_replicas = 2;
	lose_a_server();
	assert_ends_unmeasured();
}

static void not_without_a_loss(void **state)
{
	pool()->replicas = 3;
	assert_int_equal(add_sdc(&w.d.c, "sdc2", 79), 0); /* a new version of the state */
	copy(14000);
	assert_true(ask_work(&w.d, "rebuild").groups_left && sends(1));
	assert_ends_unmeasured();
}

static void not_beside_a_repair_of_shards(void **state)
{
	lose_a_server();
	desk_servers[1].stats.repaired_total++;
	assert_ends_unmeasured();
}

static void not_a_copy_that_stalled(void **state)
{
	lose_a_server();
	pass(8000);
	assert_ends_unmeasured();
}

static void not_beside_a_rebalance(void **state)
{
	lose_a_server();
	rebalance_rate = RATE;
	copy(10000);
	assert_ends_unmeasured();
}

static void not_from_a_load_that_a_rebalance_slowed(void **state)
{
	rebalance_rate = RATE;
	copy(10000);
	rebalance_rate = 0;
	lose_a_server();
	assert_ends_unmeasured();
}

static void not_a_trial_of_the_rebalance_policy(void **state)
{
	Pb__DrillTuning tuning = PB__DRILL_TUNING__INIT;
	Pb__Policy policy = PB__POLICY__INIT, *list = &policy;
	Pb__DrillSpec spec = fault_set_spec();

	tuning.rebalance = true;
	tuning.candidates = &list;
	tuning.n_candidates = 1;
	spec.kind = MDM_DRILL_KIND(SDS);
	spec.target = desk_servers[0].id;
	spec.rehearsal = true;
	spec.before_s = 1;
	spec.tuning = &tuning;
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	copy(14000);
	assert_int_equal(newest()->state, STATE(OUTAGE));
	assert_true(sends(1) || sends(2) || sends(4) || sends(5));
	assert_ends_unmeasured();
}

static void not_by_a_new_leader(void **state)
{
	lose_a_server();
	change_leader();
	copy(10000);
	assert_ends_unmeasured();
}

#define RUN(name) cmocka_unit_test_setup_teardown(name, prepare, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		RUN(a_rebuild_is_measured),
		RUN(a_rehearsal_is_measured),
		RUN(a_real_drill_is_named),
		RUN(a_pause_of_the_mdm_counts),
		RUN(a_long_copy_is_stored_before_its_end),
		RUN(each_policy_is_measured_by_itself),
		RUN(empty_pgs_do_not_stall_a_rehearsal),
		RUN(empty_pgs_do_not_stall_a_rebuild),
		RUN(not_a_part_of_a_copy_with_empty_pgs),
		RUN(not_a_brief_copy),
		RUN(not_an_aborted_rehearsal),
		RUN(not_after_a_second_failure),
		RUN(not_after_a_restart),
		RUN(not_with_unavailable_pgs),
		RUN(not_without_room_for_every_pg),
		RUN(not_below_the_write_minimum),
		RUN(not_without_a_loss),
		RUN(not_beside_a_repair_of_shards),
		RUN(not_a_copy_that_stalled),
		RUN(not_beside_a_rebalance),
		RUN(not_from_a_load_that_a_rebalance_slowed),
		RUN(not_a_trial_of_the_rebalance_policy),
		RUN(not_by_a_new_leader),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
