// SPDX-License-Identifier: MIT
/* Rehearsals, and the slices of a tuning. The target is fault set fs1: servers 0 and 3. */
#include "common/map/policy.h"
#include "drill_desk.h"

#define ST (w.d.c.st)
#define MIB (1ull << 20)

static Pb__DrillSpec rehearsal(void)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.rehearsal = true;
	spec.before_s = 1;
	return spec;
}

/* Of three policies, which differ in their concurrency: 1 to 3. */
static Pb__DrillSpec tuning(void)
{
	static Pb__Policy policy[3], *candidates[] = {policy, policy + 1, policy + 2};
	static Pb__DrillTuning t;
	Pb__DrillSpec spec = rehearsal();

	for (unsigned i = 0; i < 3; i++) {
		pb__policy__init(&policy[i]);
		policy[i].kind = PB__POLICY_KIND__POLICY_FAVOR_APP;
		policy[i].concurrent_per_device = i + 1;
	}
	pb__drill_tuning__init(&t);
	t.candidates = candidates;
	t.n_candidates = 3;
	t.slice_s = 10;
	spec.tuning = &t;
	return spec;
}

static Pb__Pool *pool(void)
{
	return mdm_pool(ST, w.d.c.pool);
}

static bool is_target(uint64_t device)
{
	return server_of(&w.d, device) % 3 == 0;
}

static unsigned on_target(bool primaries)
{
	return copies_on(&w.d, w.d.c.dev[0], primaries) + copies_on(&w.d, w.d.c.dev[3], primaries);
}

static unsigned building(void)
{
	unsigned count = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++)
		count += third(row(&w.d, pg)) != NULL;
	return count;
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

/* Afterwards every PG of the target is being copied, and no copy completes. */
static void begin_copy(Pb__DrillSpec spec)
{
	w.copying = false;
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	for (unsigned i = 0; i < 10 && building() < on_target(false); i++) {
		pass(STEP_MS);
		complete_handovers();
	}
	assert_int_equal(building(), on_target(false));
}

static void assert_no_trace(void)
{
	MDM_EACH(ST, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		assert_false(dev->rehearsed);
	assert_null(pool()->trial_rebuild);
}

static void store_data(void)
{
	for (unsigned i = 0; i < SERVERS; i++) {
		desk_servers[i].stats.used = copies_on(&w.d, w.d.c.dev[i], false) * 20 * MIB;
		desk_servers[i].stats.free = (1 << 30) - desk_servers[i].stats.used;
	}
	pass(1000);
}

static unsigned sent_by(unsigned server)
{
	unsigned count = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&w.d, pg);

		count += third(r) && r->replica[r->primary - 1].device == w.d.c.dev[server];
	}
	return count;
}

/* One step, in which every source copies at @bytes_per_s. */
static void copy_at(uint64_t bytes_per_s)
{
	for (unsigned i = 0; i < SERVERS; i++) {
		uint64_t bytes = sent_by(i) ? bytes_per_s * STEP_MS / 1000 : 0;

		desk_servers[i].stats.rebuild_bytes += bytes;
		desk_servers[i].stats.copied_rebuild_bytes += bytes;
	}
	pass(STEP_MS);
}

/* ---------------------------------------------------------------- the copy */

static void it_costs_no_replica_and_moves_nothing(void **state)
{
	struct mdm_row before[GROUPS];
	unsigned held = on_target(false), built = 0;

	memcpy(before, row(&w.d, 0), sizeof(before));
	begin_copy(rehearsal());
	assert_false(on_target(true) || w.token[0] || newest()->last_copy);
	assert_true(desk_status_says(&w.d, "rehearsal 1 of fault set \"fs1\" is running (copying; "
					   "redundancy is intact)"));
	assert_false(desk_status_says(&w.d, "degraded") || desk_status_says(&w.d, "maintenance"));
	assert_int_equal(ask_work(&w.d, "rehearsal").groups_left, held);
	change_leader();
	pass(3000);
	for (unsigned i = 0; i < 150; i++) {
		primaries_work(&w.d, &built);
		pass(STEP_MS);
		for (uint32_t pg = 0; pg < GROUPS; pg++)
			for (unsigned k = 0; k < 2; k++) {
				assert_int_equal(row(&w.d, pg)->replica[k].device,
						 before[pg].replica[k].device);
				assert_int_equal(row(&w.d, pg)->replica[k].state,
						 ASH_REPLICA_IN_SYNC);
			}
	}
	assert_int_equal(newest()->state, STATE(PASSED));
	assert_true(newest()->rebuild_ms && !newest()->degraded_ms);
	assert_int_equal(built, held);
	assert_balanced(&w.d, SERVERS);
	assert_no_trace();
}

static void the_target_supplies_no_copy(void **state)
{
	unsigned led = on_target(true);

	w.copying = false;
	assert_int_equal(start(rehearsal()), 0);
	pass(5000);
	assert_true(led && on_target(true) == led);
	assert_int_equal(building(), on_target(false) - led);
	assert_int_equal(sent_by(0) + sent_by(3), 0);
}

static void no_pg_is_handed_to_a_server_that_may_be_dead(void **state)
{
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__DrillSpec spec = rehearsal();
	Pb__Drill *next;

	w.copying = false;
	spec.before_s = 600;
	assert_int_equal(start(spec), 0);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].alive = false;
	next = ash_pb_clone(newest());
	next->state = STATE(OUTAGE);
	c.op = OP(UPDATE);
	c.drill = next;
	cmd.c_case = PB__COMMAND__C_DRILL;
	cmd.drill = &c;
	must(&w.d.c, &cmd);
	ash_pb_free(next);
	desk_pass(&w.d, 100);
	assert_true(building());
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_int_equal(row(&w.d, pg)->handover, 0);
}

static void the_target_takes_no_copy_and_no_rebalance_begins(void **state)
{
	Pb__DrillSpec spec = rehearsal();
	unsigned held = copies_on(&w.d, w.d.c.dev[0], false);

	spec.kind = MDM_DRILL_KIND(SDS);
	spec.target = desk_servers[0].id;
	w.copying = false;
	assert_int_equal(start(spec), 0);
	pass(3000);
	complete_handovers();
	add_server(&w.d, w.set[1]);
	pass(15000);
	assert_int_equal(newest()->state, STATE(OUTAGE));
	assert_int_equal(building(), held);
	assert_int_equal(copies_on(&w.d, w.d.c.dev[0], false), held);
}

static void a_move_to_the_target_is_given_up(void **state)
{
	uint32_t pg = 0;

	begin_copy(rehearsal());
	while (third(row(&w.d, pg)))
		pg++;
	assert_true(change_pg(&w.d.c, PB__PG_ACTION__PG_REPLACE, pg, w.d.c.dev[0]));
	pass(1000);
	assert_null(third(row(&w.d, pg)));
	assert_int_equal(newest()->state, STATE(OUTAGE));
}

/* Afterwards, nothing would tell the extra replicas from the others. */
static void it_lasts_until_its_copies_are_dropped(void **state)
{
	COMMAND(cmd, c, Drill, DRILL, CMD_DRILL, drill);
	begin_copy(rehearsal());
	desk_servers[1].alive = false;
	change_leader();
	c.op = OP(ABORT);
	must(&w.d.c, &cmd);
	pass(600);
	assert_true(building()); /* sds2 has not been heard yet */
	assert_int_equal(newest()->state, STATE(RECOVERING));
	desk_servers[1].alive = true;
	pass_until(STATE(PASSED), 10);
	assert_int_equal(building(), 0);
}

static void a_real_failure_ends_it_and_its_copies(void **state)
{
	unsigned degraded = 0;

	begin_copy(rehearsal());
	kill_server(1);
	pass(2000);
	assert_says(newest()->abort_reason, "real failure: SDS \"sds2\" has failed");
	assert_no_trace();
	assert_int_equal(event("SDS_DOWN")->drill, 0);
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&w.d, pg);

		assert_true(r->primary);
		assert_true(!third(r) || mdm_row_in_sync(r) == 1);
		degraded += third(r) && is_target(r->replica[r->primary - 1].device);
	}
	assert_true(degraded); /* their copies go on, as rebuilds from the target */
}

static void a_failure_of_the_target_is_real(void **state)
{
	begin_copy(rehearsal());
	kill_server(0);
	pass(2000);
	assert_says(newest()->abort_reason, "real failure: SDS \"sds1\" has failed");
	assert_int_equal(event("SDS_DOWN")->drill, 0);
	assert_no_trace();
}

static void a_dropped_replica_of_the_target_is_real(void **state)
{
	uint32_t pg = 0;

	begin_copy(rehearsal());
	while (mdm_row_find(row(&w.d, pg), w.d.c.dev[0]) < 0)
		pg++;
	assert_true(change_pg(&w.d.c, PB__PG_ACTION__PG_DROP, pg, w.d.c.dev[0]));
	pass(1000);
	assert_says(newest()->abort_reason, "real failure: 1 PG lost a replica");
}

static void a_sample_passes_and_projects_from_the_heaviest_device(void **state)
{
	Pb__DrillSpec spec = rehearsal();
	unsigned most = 0;

	spec.outage_s = 30;
	store_data();
	begin_copy(spec);
	for (unsigned i = 0; i < SERVERS; i++)
		most = sent_by(i) > most ? sent_by(i) : most;
	assert_true(most * 4 > on_target(false)); /* or the sum would do */
	while (newest()->state == STATE(OUTAGE))
		copy_at(MIB);
	pass_until(STATE(PASSED), 10);
	assert_int_equal(newest()->state, STATE(PASSED));
	assert_int_equal(newest()->rebuild_ms, 0);
	assert_in_range(newest()->rehearsal->projected_ms, most * 19500, most * 21500);
	assert_in_range(newest()->rehearsal->trials[0]->apps->iops, 950, 1050);
	assert_int_equal(building(), 0);
}

static void a_copy_without_progress_fails(void **state)
{
	Pb__DrillSpec spec = rehearsal();

	spec.patience_s = 20;
	begin_copy(spec);
	for (unsigned i = 0; i < 30 * 1000 / STEP_MS; i++)
		copy_at(MIB);
	assert_int_equal(newest()->state, STATE(OUTAGE));
	pass_until(STATE(PASSED), 30);
	assert_says(newest()->problems[0], "no progress for 20 s");
}

static void a_filling_pool_ends_it(void **state)
{
	assert_int_equal(add_volume(&w.d.c, "thin", w.d.c.pool, 8 << 20, true), 0);
	begin_copy(rehearsal());
	desk_servers[1].stats.free = MIB;
	pass(1000);
	assert_says(newest()->abort_reason, "nearly full");
	assert_no_trace();
}

/* It takes writes, under the same smaller share as the others. */
static void a_filling_target_ends_it(void **state)
{
	assert_int_equal(add_volume(&w.d.c, "thin", w.d.c.pool, 8 << 20, true), 0);
	begin_copy(rehearsal());
	desk_servers[0].stats.free = MIB;
	pass(1000);
	assert_says(newest()->abort_reason, "nearly full");
}

static void writes_wait_for_its_space_only_until_that_is_back(void **state)
{
	assert_false(is_lent());
	begin_copy(rehearsal());
	pass(400);
	assert_true(is_lent());
	assert_int_equal(tell(OP(ABORT)), 0);
	pass_until(STATE(PASSED), 10);
	assert_true(is_lent()); /* not every SDS has the whole share yet */
	pass(1000);
	assert_false(is_lent());
}

static void it_is_no_maintenance_and_yields_to_a_drain(void **state)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	begin_copy(rehearsal());
	c.kind = PB__KIND__KIND_SDS;
	c.id = desk_servers[0].id;
	assert_int_equal(run(&w.d.c, &cmd), ASH_E_STATE); /* it is not in maintenance */
	assert_int_equal(remove_object(&w.d.c, PB__KIND__KIND_SDS, c.id, true), ASH_E_IN_USE);
	mdm_device(ST, w.d.c.dev[1])->leaving = true;
	pass_until(STATE(PASSED), 10);
	assert_says(newest()->abort_reason, "is being removed");
	assert_int_equal(start(rehearsal()), ASH_E_STATE);
	SAYS(w.cli, "is being removed");
}

static void a_third_replica_does_not_wait_for_it(void **state)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	add_server(&w.d, 0); /* a fourth fault unit, so that three replicas can be rehearsed */
	desk_servers[SERVERS].stats.device = w.d.c.dev[SERVERS];
	desk_servers[SERVERS].stats.free = 1 << 30;
	pass(60000);
	w.copying = false;
	assert_int_equal(start(rehearsal()), 0);
	pass_until(STATE(OUTAGE), 10);
	pass(3000);
	layout.replicas = 3;
	c.pool = w.d.c.pool;
	c.layout = &layout;
	must(&w.d.c, &cmd);
	pass_until(STATE(PASSED), 10);
	assert_says(newest()->abort_reason, "await a further replica");
	assert_no_trace();
	assert_int_equal(start(rehearsal()), ASH_E_STATE);
	SAYS(w.cli, "await a further replica");
}

/* Its PGs would have a surplus at once, as if the copy had been fast. */
static void a_lower_replica_count_aborts_it(void **state)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	add_server(&w.d, 0);
	desk_servers[SERVERS].stats.device = w.d.c.dev[SERVERS];
	desk_servers[SERVERS].stats.free = 1 << 30;
	layout.replicas = 3;
	c.pool = w.d.c.pool;
	c.layout = &layout;
	must(&w.d.c, &cmd);
	pass(60000);
	w.copying = false;
	assert_int_equal(start(rehearsal()), 0);
	pass_until(STATE(OUTAGE), 10);
	must(&w.d.c, &cmd);
	assert_int_equal(newest()->state, STATE(OUTAGE));
	layout.replicas = 2;
	must(&w.d.c, &cmd);
	assert_says(newest()->abort_reason, "replica count of storage pool \"pool1\" was lowered");
	assert_no_trace();
}

static const char *verdict_after(Pb__DrillSpec spec, uint32_t stall_ms)
{
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	w.longest_ms = stall_ms;
	pass(1000);
	w.longest_ms = 1;
	pass_until(STATE(PASSED), 200);
	pass(30000);
	return mdm_fault_set(ST, w.set[0])->last_drill_verdict;
}

static void it_does_not_hide_a_failed_outage(void **state)
{
	Pb__DrillSpec outage = fault_set_spec();

	outage.outage_s = 5;
	assert_string_equal(verdict_after(outage, 60000), "failed");
	assert_string_equal(verdict_after(rehearsal(), 1), "failed");
	assert_int_equal(newest()->state, STATE(PASSED));
	assert_string_equal(verdict_after(outage, 1), "passed");
	assert_string_equal(verdict_after(rehearsal(), 60000), "failed");
	assert_string_equal(verdict_after(outage, 1), "failed");
	assert_string_equal(verdict_after(rehearsal(), 1), "passed");
}

/* ---------------------------------------------------------------- refusals */

static void it_needs_its_feature(void **state)
{
	Pb__DrillSchedule s = PB__DRILL_SCHEDULE__INIT;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	unsigned proposed = w.d.of_case[PB__COMMAND__C_DRILL];

	ST->system->level = ash_gate_level_of(ASH_GATE_REHEARSALS) - 1;
	assert_int_equal(start(rehearsal()), ASH_E_UNSUPPORTED);
	s.name = (char *)"weekly";
	s.rehearse = true;
	c.op = OP(SCHEDULE_CREATE);
	c.schedule = &s;
	assert_int_equal(ask(&c), ASH_E_UNSUPPORTED);
	assert_int_equal(w.d.of_case[PB__COMMAND__C_DRILL], proposed);
}

static void refused(Pb__DrillSpec spec, const char *why)
{
	assert_int_not_equal(start(spec), 0);
	SAYS(w.cli, why);
}

static void bad_specs_are_refused(void **state)
{
	Pb__DrillSpec spec = tuning();

	spec.rehearsal = false;
	refused(spec, "only a rehearsal has slices");
	spec = tuning();
	spec.outage_s = 5;
	refused(spec, "takes no outage");
	spec = tuning();
	spec.tuning->n_candidates = 0;
	refused(spec, "compares 1 to 12 policies");
	spec = tuning();
	spec.tuning->slice_s = 1;
	refused(spec, "a slice of 1 s");
	spec = tuning();
	spec.tuning->candidates[1]->concurrent_per_device = 0;
	refused(spec, "would never finish");
	spec = rehearsal();
	spec.builtin = false;
	spec.attended = true;
	refused(spec, "runs no commands");
}

static void a_sidelined_target_is_refused(void **state)
{
	Pb__Sideline sideline = PB__SIDELINE__INIT;

	sideline.stage = PB__SIDELINE_STAGE__SIDELINE_ACTIVE;
	mdm_device(ST, w.d.c.dev[0])->sideline = ash_pb_clone(&sideline);
	refused(rehearsal(), "sidelined");
}

static void the_extra_replicas_need_another_fault_unit(void **state)
{
	Pb__DrillSpec spec = rehearsal();

	pool()->replicas = 3;
	spec.kind = MDM_DRILL_KIND(SDS); /* sds4 could take the replicas after a real loss */
	spec.target = desk_servers[0].id;
	refused(spec, "no place for an extra replica");
	pool()->replicas = 0;
}

static void the_write_minimum_does_not_refuse_it(void **state)
{
	pool()->min_write_replicas = 2;
	refused(fault_set_spec(), "write minimum");
	assert_int_equal(start(rehearsal()), 0);
}

static void a_schedule_accepts_nothing_and_takes_a_sample(void **state)
{
	Pb__DrillSchedule s = PB__DRILL_SCHEDULE__INIT;
	Pb__Schedule when = PB__SCHEDULE__INIT;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	uint64_t start_s = (svc_unix_ms(w.d.svc) / 60000 + 2) * 60;

	when.weekday = (uint32_t)((start_s / 86400 + 3) % 7 + 1);
	when.at_s = (uint32_t)(start_s % 86400);
	when.zone = (char *)"UTC";
	when.zone_rule = (char *)"UTC0";
	s.name = (char *)"weekly";
	s.when = &when;
	s.window_s = 60; /* shorter than the grace period */
	s.rehearse = true;
	c.op = OP(SCHEDULE_CREATE);
	c.schedule = &s;
	w.copying = false;
	assert_int_equal(ask(&c), 0);
	pass(200000);
	assert_true(newest()->spec->rehearsal);
	assert_int_equal(newest()->state, STATE(PASSED));
}

/* ---------------------------------------------------------------- slices */

static unsigned in_force(void)
{
	return pool()->trial_rebuild ? pool()->trial_rebuild->concurrent_per_device : 0;
}

static void slices_go_there_and_back_without_their_warm_up(void **state)
{
	Pb__Policy own = *pool()->rebuild;
	unsigned order = 0, last = 0, age_ms = 0;

	store_data();
	begin_copy(tuning());
	while (newest()->state == STATE(OUTAGE)) {
		if (in_force() != last)
			order = 10 * order + in_force();
		age_ms = in_force() == last ? age_ms + STEP_MS : 0;
		last = in_force();
		if (!last) {
			fail_msg("no policy of the tuning is in force");
			return;
		}
		w.ops = age_ms < 1000 && order > 1 ? 5000 : 200 / last;
		copy_at(last * 64 << 10);
		assert_true(ash_policy_equal(pool()->rebuild, &own));
		if (order == 12 && age_ms == 5000)
			change_leader();
	}
	assert_int_equal(order, 12321);
	assert_no_trace();
	pass_until(STATE(PASSED), 10);
	assert_int_equal(newest()->state, STATE(PASSED));
	for (unsigned i = 0; i < 3; i++) {
		const Pb__DrillTrial *t = newest()->rehearsal->trials[i];
		uint64_t ms = newest()->rehearsal->copies[0]->heaviest_bytes / 64 / (i + 1);

		assert_in_range(t->measured_ms, 15000, 20000);
		assert_in_range(t->projected_ms, ms * 92 / 100, ms * 105 / 100);
		assert_in_range(t->apps->iops, 950 / (i + 1), 1050 / (i + 1));
	}
}

static void a_fast_policy_leaves_data_for_the_others(void **state)
{
	const Pb__DrillCopy *copy;

	store_data();
	begin_copy(tuning());
	while (newest()->state == STATE(OUTAGE))
		copy_at(2 * MIB);
	pass_until(STATE(PASSED), 10);
	copy = newest()->rehearsal->copies[0];
	assert_in_range(copy->scanned_bytes, copy->bytes * 3 / 4, copy->bytes * 9 / 10);
	for (unsigned i = 0; i < 3; i++)
		assert_in_range(newest()->rehearsal->trials[i]->measured_ms, 4000, 8000);
}

static void a_complete_copy_leaves_policies_untried(void **state)
{
	begin_copy(tuning());
	w.copying = true;
	pass_until(STATE(PASSED), 10);
	assert_int_equal(newest()->rehearsal->trials[2]->measured_ms, 0);
	assert_no_trace();
}

static void the_operators_policy_ends_a_tuning(void **state)
{
	Pb__Policy unlimited = PB__POLICY__INIT;

	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	begin_copy(tuning());
	c.pool = w.d.c.pool;
	c.rebuild = &unlimited;
	assert_int_equal(ask_for(cmd), 0);
	pass(400);
	assert_says(newest()->abort_reason, "policy of storage pool \"pool1\" was changed");
	assert_true(ash_policy_equal(ash_pool_rebuild_in_force(pool()), &unlimited));
}

static void an_abort_restores_the_policy_in_its_own_entry(void **state)
{
	COMMAND(cmd, c, Drill, DRILL, CMD_DRILL, drill);
	begin_copy(tuning());
	assert_int_equal(in_force(), 1);
	c.op = OP(ABORT);
	must(&w.d.c, &cmd);
	assert_no_trace();
}

static void a_lost_cli_ends_it(void **state)
{
	Pb__DrillSpec spec = tuning();

	spec.attended = true;
	begin_copy(spec);
	pass_until(STATE(PASSED), 15);
	assert_says(newest()->abort_reason, "its CLI is gone");
	assert_no_trace();
	assert_int_equal(building(), 0);
}

/* A restored map may have the traces without the record. */
static void a_recovery_of_the_mdm_ends_it(void **state)
{
	Pb__MdmMember self;

	COMMAND(cmd, c, Recover, RECOVER, CMD_RECOVER, recover);
	begin_copy(tuning());
	ash_pb_free(ST->secrets->drills);
	ST->secrets->drills = NULL;
	self = *(const Pb__MdmMember *)ST->table[PB__KIND__KIND_MDM].obj[0];
	self.id = (1ull << MDM_EPOCH_SHIFT) + 1;
	c.dr_epoch = 1;
	c.member = ash_pb_clone(&self);
	assert_int_equal(run(&w.d.c, &cmd), 0);
	ash_pb_free(c.member);
	assert_no_trace();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(it_costs_no_replica_and_moves_nothing),
		TEST(the_target_supplies_no_copy),
		TEST(no_pg_is_handed_to_a_server_that_may_be_dead),
		TEST(the_target_takes_no_copy_and_no_rebalance_begins),
		TEST(a_move_to_the_target_is_given_up),
		TEST(it_lasts_until_its_copies_are_dropped),
		TEST(a_real_failure_ends_it_and_its_copies),
		TEST(a_failure_of_the_target_is_real),
		TEST(a_dropped_replica_of_the_target_is_real),
		TEST(a_sample_passes_and_projects_from_the_heaviest_device),
		TEST(a_copy_without_progress_fails),
		TEST(a_filling_pool_ends_it),
		TEST(a_filling_target_ends_it),
		TEST(writes_wait_for_its_space_only_until_that_is_back),
		TEST(it_is_no_maintenance_and_yields_to_a_drain),
		TEST(a_third_replica_does_not_wait_for_it),
		TEST(a_lower_replica_count_aborts_it),
		TEST(it_does_not_hide_a_failed_outage),
		TEST(it_needs_its_feature),
		TEST(bad_specs_are_refused),
		TEST(a_sidelined_target_is_refused),
		TEST(the_extra_replicas_need_another_fault_unit),
		TEST(the_write_minimum_does_not_refuse_it),
		TEST(a_schedule_accepts_nothing_and_takes_a_sample),
		TEST(slices_go_there_and_back_without_their_warm_up),
		TEST(a_fast_policy_leaves_data_for_the_others),
		TEST(a_complete_copy_leaves_policies_untried),
		TEST(the_operators_policy_ends_a_tuning),
		TEST(an_abort_restores_the_policy_in_its_own_entry),
		TEST(a_lost_cli_ends_it),
		TEST(a_recovery_of_the_mdm_ends_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
