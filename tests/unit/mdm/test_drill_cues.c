// SPDX-License-Identifier: MIT
/* Drills whose external commands the MDM cues, and the trials of a tuning. */
#include "common/map/policy.h"
#include "drill_desk.h"

#define ST (w.d.c.st)
#define CUE(name) PB__DRILL_CUE__CUE_##name

static Pb__DrillSpec cued(void)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.builtin = false;
	spec.attended = spec.cued = true;
	spec.before_s = 2;
	return spec;
}

static Pb__DrillSpec trial_of(Pb__DrillSpec spec)
{
	static Pb__Policy policy, *candidates = &policy;
	static Pb__DrillTuning t;

	pb__policy__init(&policy);
	policy.kind = PB__POLICY_KIND__POLICY_FAVOR_APP;
	policy.concurrent_per_device = 7;
	pb__drill_tuning__init(&t);
	t.candidates = &candidates;
	t.n_candidates = 1;
	spec.tuning = &t;
	return spec;
}

static Pb__DrillSpec rebalance_trial(void)
{
	Pb__DrillSpec spec = trial_of(fault_set_spec());

	spec.kind = MDM_DRILL_KIND(SDS);
	spec.target = w.d.c.sds[0];
	spec.rehearsal = spec.tuning->rebalance = spec.attended = true;
	return spec;
}

static Pb__Pool *pool(void)
{
	return mdm_pool(ST, w.d.c.pool);
}

static Pb__Sds *target(void)
{
	return mdm_sds(ST, w.d.c.sds[0]);
}

/* One step with a CLI. Return: the cue that it gets. */
static Pb__DrillCue attend(void)
{
	const Pb__Drills *running;

	svc_drill_attended(w.d.svc, newest()->id);
	pass(STEP_MS);
	desk_ask_status(w.cli);
	running = w.cli->reply->query->drills;
	return running->n_drills ? running->drills[0]->cue : CUE(NONE);
}

/* Return: the seconds that it took. */
static unsigned await_cue(Pb__DrillCue cue)
{
	unsigned ms = 0;

	for (; attend() != cue; ms += STEP_MS)
		assert_true(ms < 200000);
	return ms / 1000;
}

static void await_state(Pb__DrillState state)
{
	for (unsigned ms = 0; newest()->state < state; ms += STEP_MS) {
		assert_true(ms < 200000);
		attend();
	}
}

static void inject(Pb__DrillSpec spec)
{
	assert_int_equal(start(spec), 0);
	assert_in_range(await_cue(CUE(STOP)), 1, 2);
	assert_int_equal(tell(OP(INJECT)), 0);
}

static void stop_servers(void)
{
	kill_server(0);
	kill_server(3);
}

static void start_servers(void)
{
	for (unsigned i = 0; i < SERVERS; i += 3) {
		w.dead[i] = false;
		desk_servers[i].alive = true;
		end_fault(i);
	}
}

static Pb__DrillState conclude(void)
{
	assert_int_equal(tell(OP(RESTORED)), 0);
	await_state(STATE(VERIFYING));
	assert_int_equal(tell(OP(FINISH)), 0);
	return newest()->state;
}

static void assert_no_trace(void)
{
	assert_null(pool()->trial_rebuild);
	assert_null(pool()->trial_rebalance);
	assert_int_equal(mdm_device_grace_ms(ST, mdm_device(ST, w.d.c.dev[0])), 60000);
	assert_false(target()->trial_maintenance || mdm_sds_is_away(target()));
}

static void the_outage_lasts_until_the_rebuild_is_complete(void **state)
{
	inject(cued());
	stop_servers();
	assert_in_range(await_cue(CUE(START)), 60, 80);
	assert_non_null(ash_drill_phase(newest(), PHASE(REBUILT)));
	change_leader();
	assert_in_range(await_cue(CUE(START)), 0, 1);
	start_servers();
	assert_int_equal(conclude(), STATE(PASSED));
	assert_non_null(ash_drill_phase(newest(), PHASE(RECOVERED)));
}

static void a_command_that_stops_nothing_fails_it(void **state)
{
	inject(cued());
	assert_in_range(await_cue(CUE(START)), 29, 30);
	assert_int_equal(conclude(), STATE(FAILED));
	assert_says(newest()->problems[0], "does the stop command stop \"fs1\"?");
}

static void a_slow_stop_command_does_not(void **state)
{
	inject(cued());
	await_cue(CUE(START));
	stop_servers();
	await_cue(CUE(NONE));
	await_cue(CUE(START));
	start_servers();
	assert_int_equal(conclude(), STATE(PASSED));
}

static void a_target_that_restarts_by_itself_ends_the_outage(void **state)
{
	inject(cued());
	stop_servers();
	for (unsigned ms = 0; ms < 5000; ms += STEP_MS)
		assert_int_equal(attend(), CUE(NONE));
	start_servers();
	assert_in_range(await_cue(CUE(START)), 0, 20);
	assert_int_equal(conclude(), STATE(PASSED));
}

static void a_slow_rebuild_fails_a_drill_but_not_a_trial(void **state)
{
	for (unsigned trial = 0; trial < 2; trial++) {
		Pb__DrillSpec spec = trial ? trial_of(cued()) : cued();

		spec.patience_s = 30;
		inject(spec);
		w.copying = false;
		stop_servers();
		assert_in_range(await_cue(CUE(START)), trial ? 31 : 89, trial ? 32 : 90);
		w.copying = true;
		start_servers();
		assert_int_equal(conclude(), trial ? STATE(PASSED) : STATE(FAILED));
		if (!trial)
			assert_says(newest()->problems[0], "the rebuild timed out");
		pass(30000);
	}
}

static void a_server_may_take_minutes_to_boot(void **state)
{
	inject(cued());
	stop_servers();
	await_cue(CUE(START));
	assert_int_equal(tell(OP(RESTORED)), 0);
	for (unsigned ms = 0; ms < 180000; ms += STEP_MS)
		attend();
	start_servers();
	assert_int_equal(conclude(), STATE(PASSED));
}

static void degraded_data_gets_no_fault_unless_it_is_forced(void **state)
{
	Pb__DrillSpec spec = cued();
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	Pb__Drill d = PB__DRILL__INIT;

	spec.before_s = 5;
	spec.forced = true; /* only the command's flag counts */
	assert_int_equal(start(spec), 0);
	w.copying = false;
	kill_server(1);
	while (newest()->state == STATE(BASELINE))
		assert_int_equal(attend(), CUE(NONE));
	assert_says(newest()->abort_reason, "no fault was injected");
	d.spec = &spec;
	c.drill = &d;
	c.force = true;
	assert_int_equal(ask(&c), 0);
	assert_in_range(await_cue(CUE(STOP)), 4, 5);
}

static void an_abort_cues_the_start_commands(void **state)
{
	inject(cued());
	assert_int_equal(tell(OP(ABORT)), 0);
	assert_int_equal(attend(), CUE(START));
	assert_int_equal(conclude(), STATE(ABORTED));
}

static void an_older_cli_decides_by_itself(void **state)
{
	Pb__DrillSpec spec = cued();

	spec.cued = false;
	assert_int_equal(start(spec), 0);
	assert_int_equal(tell(OP(INJECT)), 0);
	for (unsigned ms = 0; ms < 40000; ms += STEP_MS)
		assert_int_equal(attend(), CUE(NONE));
	assert_int_equal(tell(OP(RESTORED)), 0);
	assert_int_equal(tell(OP(FINISH)), 0);
	assert_int_equal(newest()->state, STATE(PASSED));
}

static void a_trial_overrides_the_policy_and_the_targets_grace_period(void **state)
{
	inject(trial_of(cued()));
	assert_int_equal(ash_pool_rebuild_in_force(pool())->concurrent_per_device, 7);
	assert_int_not_equal(pool()->rebuild->concurrent_per_device, 7);
	assert_int_equal(mdm_device_grace_ms(ST, mdm_device(ST, w.d.c.dev[1])), 60000);
	stop_servers();
	assert_in_range(await_cue(CUE(START)), 2, 20);
	start_servers();
	assert_int_equal(tell(OP(RESTORED)), 0);
	assert_no_trace();
	assert_int_equal(conclude(), STATE(PASSED));
	assert_int_equal(newest()->n_policies, 1);
	assert_int_equal(newest()->policies[0]->rebuild->concurrent_per_device, 7);
	assert_no_trace();
}

static unsigned predicted_concurrency;

static void note_prediction(struct mdm_port *port, Pb__QueryReply *facts, Pb__FailureKind kind,
			    uint64_t id, void (*done)(void *, const Pb__Prediction *), void *arg)
{
	predicted_concurrency =
		ash_pool_rebuild_in_force(facts->map->pools[0])->concurrent_per_device;
	ash_pb_free(facts);
	done(arg, NULL);
	free(arg);
}

static void a_trial_is_predicted_for_its_own_policy(void **state)
{
	w.d.svc->port->predict = note_prediction;
	inject(trial_of(cued()));
	assert_int_equal(predicted_concurrency, 7);
}

static void set_policy(bool rebalance)
{
	Pb__Policy unlimited = PB__POLICY__INIT;

	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	c.pool = w.d.c.pool;
	*(rebalance ? &c.rebalance : &c.rebuild) = &unlimited;
	assert_int_equal(ask_for(cmd), 0);
}

static void the_operators_policy_ends_a_trial(void **state)
{
	inject(trial_of(cued()));
	set_policy(true);
	assert_non_null(pool()->trial_rebuild);
	set_policy(false);
	assert_null(pool()->trial_rebuild); /* before its CLI has started the target */
	assert_says(newest()->abort_reason, "rebuild policy of storage pool \"pool1\" was changed");
	set_policy(false); /* this is no second abort */
	assert_int_equal(attend(), CUE(START));
	assert_int_equal(conclude(), STATE(ABORTED));
}

static void no_real_rebuild_runs_under_a_trials_policy(void **state)
{
	inject(trial_of(cued()));
	w.copying = false;
	stop_servers();
	for (unsigned ms = 0; ms < 8000; ms += STEP_MS)
		assert_int_equal(attend(), CUE(NONE));
	kill_server(1);
	assert_in_range(await_cue(CUE(START)), 0, 5);
	attend();
	assert_says(newest()->abort_reason, "real failure: SDS \"sds2\" has failed");
	assert_null(pool()->trial_rebuild);
}

static void a_server_that_was_lost_before_does_not_end_a_trial(void **state)
{
	kill_server(1);
	pass(90000);
	inject(trial_of(cued()));
	for (unsigned ms = 0; ms < 8000; ms += STEP_MS)
		assert_int_equal(attend(), CUE(NONE));
}

static void data_that_stays_degraded_fails_it(void **state)
{
	Pb__DrillSpec spec = cued();

	spec.outage_s = 5;
	spec.patience_s = 30;
	inject(spec);
	w.copying = false;
	stop_servers();
	await_cue(CUE(START));
	start_servers();
	assert_int_equal(conclude(), STATE(FAILED));
	assert_says(newest()->problems[0], "the data was not in sync 30 s after");
}

static void a_rebalance_trial_is_protected_maintenance(void **state)
{
	assert_int_equal(start(rebalance_trial()), 0);
	await_state(STATE(OUTAGE));
	assert_true(maintain_protects(ST, w.d.c.dev[0]));
	assert_int_equal(pool()->trial_rebalance->concurrent_per_device, 7);
	assert_false(pool()->trial_rebuild || mdm_device(ST, w.d.c.dev[0])->rehearsed);
	change_leader();
	await_state(STATE(VERIFYING));
	assert_int_equal(tell(OP(FINISH)), 0);
	assert_int_equal(newest()->state, STATE(PASSED));
	assert_non_null(ash_drill_phase(newest(), PHASE(REBUILT)));
	assert_false(newest()->degraded_pgs || newest()->rebuild_ms);
	assert_no_trace();
}

static void begin_endless_rebalance(void)
{
	w.copying = false;
	assert_int_equal(start(rebalance_trial()), 0);
	await_state(STATE(OUTAGE));
	assert_true(mdm_sds_is_away(target()));
}

static void the_end_of_its_maintenance_aborts_it(void **state)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	begin_endless_rebalance();
	c.kind = PB__KIND__KIND_SDS;
	c.id = target()->id;
	assert_int_equal(ask_for(cmd), 0);
	await_state(STATE(RECOVERING));
	assert_says(newest()->abort_reason, "no longer in the trial's maintenance");
	assert_no_trace();
}

static void the_operators_policy_ends_a_rebalance_trial(void **state)
{
	begin_endless_rebalance();
	set_policy(false);
	assert_int_equal(newest()->state, STATE(OUTAGE));
	set_policy(true);
	assert_says(newest()->abort_reason, "rebalance policy of storage pool");
	assert_no_trace();
}

static void assert_gives_way(const char *why)
{
	attend();
	attend();
	assert_says(newest()->abort_reason, why);
	assert_no_trace();
}

static void no_removal_drains_under_a_trials_policy(void **state)
{
	begin_endless_rebalance();
	mdm_device(ST, w.d.c.dev[1])->leaving = true;
	assert_gives_way("is being removed");
}

static void no_trial_begins_during_a_removal(void **state)
{
	w.copying = false;
	mdm_device(ST, w.d.c.dev[1])->leaving = true;
	assert_int_equal(start(rebalance_trial()), 0);
	assert_gives_way("is being removed");
	assert_null(ash_drill_phase(newest(), PHASE(FAILOVER)));
}

static void no_other_maintenance_drains_under_a_trials_policy(void **state)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	begin_endless_rebalance();
	c = mdm_trial_maintenance(w.d.c.sds[3], true);
	assert_int_equal(ask_for(cmd), 0);
	assert_gives_way("SDS \"sds4\" has entered maintenance");
	assert_true(maintain_protects(ST, w.d.c.dev[3]));
}

static void no_third_replica_is_built_under_a_trials_policy(void **state)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	begin_endless_rebalance();
	layout.replicas = 3;
	c.pool = w.d.c.pool;
	c.layout = &layout;
	must(&w.d.c, &cmd);
	assert_gives_way("await a further replica");
}

static void a_rebalance_trial_lasts_until_its_sds_is_back(void **state)
{
	assert_int_equal(start(rebalance_trial()), 0);
	await_state(STATE(RECOVERING));
	w.copying = false;
	for (unsigned ms = 0; ms < 20000; ms += STEP_MS)
		attend();
	assert_true(target()->maintenance_ends);
	assert_int_equal(newest()->state, STATE(RECOVERING));
	w.copying = true;
	await_state(STATE(VERIFYING));
	assert_int_equal(target()->maintenance, PB__MAINTENANCE__MAINTENANCE_NONE);
}

static void a_slow_return_fails_no_rebalance_trial(void **state)
{
	Pb__DrillSpec spec = rebalance_trial();

	spec.patience_s = 30;
	assert_int_equal(start(spec), 0);
	await_state(STATE(RECOVERING));
	w.copying = false;
	await_state(STATE(VERIFYING));
	assert_int_equal(newest()->n_problems, 0);
}

static void a_lost_cli_leaves_nothing(void **state)
{
	inject(trial_of(cued()));
	pass_until(STATE(PASSED), 15);
	assert_no_trace();
	begin_endless_rebalance();
	pass_until(STATE(PASSED), 15);
	assert_says(newest()->abort_reason, "its CLI is gone");
	assert_no_trace();
}

/* A restored map may have the traces without the record. */
static void a_recovery_of_the_mdm_leaves_nothing(void **state)
{
	Pb__MdmMember self;

	COMMAND(cmd, c, Recover, RECOVER, CMD_RECOVER, recover);
	begin_endless_rebalance();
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

static void bad_specs_are_refused(void **state)
{
	Pb__DrillSpec spec = cued();

	spec.builtin = true;
	assert_int_equal(start(spec), ASH_E_INVALID);
	spec = trial_of(cued());
	spec.cued = false;
	assert_int_equal(start(spec), ASH_E_INVALID);
	spec = rebalance_trial();
	spec.rehearsal = false;
	assert_int_equal(start(spec), ASH_E_INVALID);
	ST->system->level = ash_gate_level_of(ASH_GATE_REHEARSALS) - 1;
	assert_int_equal(start(cued()), ASH_E_UNSUPPORTED);
	assert_int_equal(start(trial_of(fault_set_spec())), ASH_E_UNSUPPORTED);
}

static void writes_wait_for_a_start_command_only_as_long_as_the_drill(void **state)
{
	Pb__DrillSpec spec = cued();

	spec.outage_s = 10;
	spec.patience_s = 100;
	inject(spec);
	stop_servers();
	await_cue(CUE(START));
	assert_int_equal(tell(OP(RESTORED)), 0);
	for (unsigned ms = 0; ms < 90000; ms += STEP_MS)
		attend();
	assert_true(is_lent());
	await_state(STATE(VERIFYING));
	pass(1000);
	assert_false(is_lent());
}

static void attend_for(unsigned ms)
{
	for (unsigned at = 0; at < ms; at += STEP_MS)
		attend();
}

/* The MDM hears the target throughout, so it seems to be back once the start command has run. */
static void abort_with_the_target_cut_off(void)
{
	Pb__DrillSpec spec = cued();

	spec.kind = MDM_DRILL_KIND(SDS);
	spec.target = w.d.c.sds[0];
	spec.outage_s = 600;
	spec.patience_s = 100;
	inject(spec);
	for (unsigned i = 1; i < SERVERS; i++)
		desk_servers[i].unheard = 1;
	attend_for(90000);
	assert_int_equal(copies_on(&w.d, w.d.c.dev[0], false), 0);
	w.copying = false;
	assert_int_equal(tell(OP(ABORT)), 0);
	assert_int_equal(tell(OP(RESTORED)), 0);
}

static void writes_wait_until_the_peers_reach_the_target_again(void **state)
{
	abort_with_the_target_cut_off();
	attend_for(5000);
	assert_true(is_lent());
	for (unsigned i = 1; i < SERVERS; i++)
		desk_servers[i].unheard = 0;
	attend_for(3000);
	assert_int_equal(newest()->state, STATE(VERIFYING));
	assert_true(is_lent());
	w.copying = true;
	attend_for(30000);
	assert_false(is_lent());
}

static void so_does_a_request_that_needs_its_space(void **state)
{
	abort_with_the_target_cut_off();
	assert_int_equal(add_thick_volume("large", 2550), ASH_E_STATE);
	SAYS(w.cli, "retry shortly");
	for (unsigned i = 1; i < SERVERS; i++)
		desk_servers[i].unheard = 0;
	w.copying = true;
	attend_for(30000);
	assert_int_equal(add_thick_volume("large", 2550), 0);
}

static void no_write_waits_for_a_target_that_stays_cut_off(void **state)
{
	abort_with_the_target_cut_off();
	attend_for(102000);
	assert_int_equal(newest()->state, STATE(VERIFYING));
	assert_false(is_lent());
}

static void writes_wait_for_the_space_of_a_rebalance_trial(void **state)
{
	assert_int_equal(start(rebalance_trial()), 0);
	await_state(STATE(OUTAGE));
	attend();
	assert_true(is_lent());
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(writes_wait_for_a_start_command_only_as_long_as_the_drill),
		TEST(writes_wait_until_the_peers_reach_the_target_again),
		TEST(so_does_a_request_that_needs_its_space),
		TEST(no_write_waits_for_a_target_that_stays_cut_off),
		TEST(writes_wait_for_the_space_of_a_rebalance_trial),
		TEST(the_outage_lasts_until_the_rebuild_is_complete),
		TEST(a_command_that_stops_nothing_fails_it),
		TEST(a_slow_stop_command_does_not),
		TEST(a_target_that_restarts_by_itself_ends_the_outage),
		TEST(a_slow_rebuild_fails_a_drill_but_not_a_trial),
		TEST(a_server_may_take_minutes_to_boot),
		TEST(degraded_data_gets_no_fault_unless_it_is_forced),
		TEST(an_abort_cues_the_start_commands),
		TEST(an_older_cli_decides_by_itself),
		TEST(a_trial_overrides_the_policy_and_the_targets_grace_period),
		TEST(a_trial_is_predicted_for_its_own_policy),
		TEST(the_operators_policy_ends_a_trial),
		TEST(no_real_rebuild_runs_under_a_trials_policy),
		TEST(a_server_that_was_lost_before_does_not_end_a_trial),
		TEST(data_that_stays_degraded_fails_it),
		TEST(a_rebalance_trial_is_protected_maintenance),
		TEST(the_operators_policy_ends_a_rebalance_trial),
		TEST(no_removal_drains_under_a_trials_policy),
		TEST(no_trial_begins_during_a_removal),
		TEST(no_other_maintenance_drains_under_a_trials_policy),
		TEST(no_third_replica_is_built_under_a_trials_policy),
		TEST(a_rebalance_trial_lasts_until_its_sds_is_back),
		TEST(a_slow_return_fails_no_rebalance_trial),
		TEST(the_end_of_its_maintenance_aborts_it),
		TEST(a_lost_cli_leaves_nothing),
		TEST(a_recovery_of_the_mdm_leaves_nothing),
		TEST(bad_specs_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
