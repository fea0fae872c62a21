// SPDX-License-Identifier: MIT
/* Built-in drills, their reports and schedules, with SDSs and a client that follow the protocol. */
#include "common/map/map.h"
#include "mdm/core/apply/drills.h"
#include "mdm/core/control/drills.h"
#include "mdm/core/request/svc_drill.h"
#include "mdm/core/state/drills.h"
#include "moves.h"

#define STATE MDM_DRILL_STATE
#define PHASE MDM_DRILL_PHASE
#define OP MDM_DRILL_OP
#define SERVERS 6
#define STEP_MS 200

static struct world {
	struct desk d;
	uint64_t set[3];
	uint64_t token[SERVERS], done[SERVERS]; /* the fault in force, and the last one */
	bool dead[SERVERS];
	bool copying, old_client;
	uint32_t left_ms; /* of the last order */
	struct desk_client *cli, *sdc;
	uint32_t ops, longest_ms; /* that the client reports in each step */
	uint64_t wall_base_ms;
} w;

static void end_fault(unsigned i)
{
	struct desk_server *s = &desk_servers[i];
	const Pb__Device *dev = mdm_device(w.d.c.st, w.d.c.dev[i]);

	w.done[i] = w.token[i];
	w.token[i] = 0;
	assert_int_equal(desk_register(&w.d, s), 0);
	if (dev->state != PB__DEVICE_STATE__DEVICE_UP)
		assert_int_equal(desk_open_device(&w.d, s, dev->id, dev->incarnation + 1), 0);
}

static const Pb__FaultOrder *poll_as(unsigned i, uint64_t process)
{
	Pb__FaultPoll poll = PB__FAULT_POLL__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t session[16];

	uuid_of(process, session);
	poll.sds = desk_servers[i].id;
	poll.session = (ProtobufCBinaryData){16, session};
	poll.token = w.token[i];
	req.r_case = PB__REQUEST__R_FAULT_POLL;
	req.fault_poll = &poll;
	assert_int_equal(desk_ask(desk_servers[i].c, &req), 0);
	return desk_servers[i].c->reply->fault_order;
}

static void obey(unsigned i)
{
	const Pb__FaultOrder *order = poll_as(i, desk_servers[i].process);

	if (order->token && order->token != w.done[i]) {
		w.token[i] = order->token;
		w.left_ms = order->left_ms;
		desk_servers[i].alive = false;
	} else if (w.token[i]) {
		end_fault(i);
	}
}

static void report_io(void)
{
	uint64_t buckets[7] = {[6] = w.ops}; /* 512 to 1024 us */
	Pb__VolumeIo io = PB__VOLUME_IO__INIT, *list = &io;
	Pb__ClientIo report = PB__CLIENT_IO__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	io.volume = mdm_obj_id(w.d.c.st->table[PB__KIND__KIND_VOLUME].obj[0]);
	io.ops = w.ops;
	io.buckets = buckets;
	io.n_buckets = 7;
	io.longest_ms = w.longest_ms;
	report.volumes = &list;
	report.n_volumes = 1;
	req.r_case = PB__REQUEST__R_CLIENT_IO;
	req.client_io = &report;
	assert_int_equal(desk_ask(w.sdc, &req), 0);
}

/* An SDS counts the I/O too, but sees no stall. */
static void count_io_at_sds(void)
{
	uint64_t buckets[7] = {[6] = w.ops};
	Pb__IoCounter counter = PB__IO_COUNTER__INIT, *list = &counter;
	Pb__IoReport report = PB__IO_REPORT__INIT;

	counter.id = mdm_obj_id(w.d.c.st->table[PB__KIND__KIND_MAPPING].obj[0]);
	counter.ops = w.ops;
	counter.buckets = buckets;
	counter.n_buckets = 7;
	report.counters = &list;
	report.n_counters = 1;
	drill_take_io(w.d.svc, &report);
}

static void pass(uint64_t ms)
{
	unsigned built = 0;

	for (uint64_t at = 0; at < ms; at += STEP_MS) {
		desk_pass(&w.d, STEP_MS);
		for (unsigned i = 0; i < SERVERS; i++)
			if (!w.dead[i])
				obey(i);
		if (w.copying)
			primaries_work(&w.d, &built);
		if (!w.old_client)
			report_io();
		count_io_at_sds();
	}
}

static const Pb__Drill *newest(void)
{
	const Pb__Drills *all = mdm_drills(w.d.c.st);

	assert_true(all->n_drills);
	return all->drills[all->n_drills - 1];
}

static void pass_until(Pb__DrillState state, unsigned limit_s)
{
	for (unsigned i = 0; newest()->state < state; i++) {
		assert_true(i * STEP_MS < limit_s * 1000);
		pass(STEP_MS);
	}
}

static int ask_for(Pb__Command cmd)
{
	unsigned replies = w.cli->replies;

	ADMIN(admin, cmd);
	desk_admin(w.cli, &admin);
	while (w.cli->replies == replies)
		pass(STEP_MS);
	return w.cli->reply->error ? w.cli->reply->error->code : 0;
}

static int ask(Pb__CmdDrill *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_DRILL;
	cmd.drill = c;
	return ask_for(cmd);
}

static Pb__DrillSpec fault_set_spec(void)
{
	Pb__DrillSpec spec = PB__DRILL_SPEC__INIT;

	spec.kind = MDM_DRILL_KIND(FAULT_SET);
	spec.target = w.set[0];
	spec.builtin = true;
	return spec;
}

static int start(Pb__DrillSpec spec)
{
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	Pb__Drill d = PB__DRILL__INIT;

	d.spec = &spec;
	d.started_by = (char *)"alice";
	c.drill = &d;
	return ask(&c);
}

static int tell(Pb__DrillOp op)
{
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;

	c.op = op;
	return ask(&c);
}

static void begin_outage(Pb__DrillSpec spec)
{
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	pass(3000);
	assert_true(w.token[0] && w.token[3] && !w.token[1]);
}

static const Pb__Event *event(const char *code)
{
	for (size_t i = w.d.c.st->events_count; i-- > 0;)
		if (!strcmp(w.d.c.st->events[i]->code, code))
			return w.d.c.st->events[i];
	return NULL;
}

static void assert_says(const char *text, const char *part)
{
	if (!strstr(text, part))
		fail_msg("\"%s\" does not say \"%s\"", text, part);
}

static void kill_server(unsigned i)
{
	w.dead[i] = true;
	desk_servers[i].alive = false;
}

static void change_leader(void)
{
	mdm_service_role(w.d.svc, false, NULL);
	mdm_service_role(w.d.svc, true, "127.0.0.1:6611");
}

static int setup(void **state)
{
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t guid[16];

	w = (struct world){.copying = true, .ops = 200, .longest_ms = 1};
	desk_fault_sets(&w.d, w.set);
	for (unsigned i = 0; i < SERVERS; i++) {
		desk_servers[i].stats.device = w.d.c.dev[i];
		desk_servers[i].stats.free = 1 << 30;
	}
	w.cli = desk_client(&w.d, "cli", 0, 0);
	w.sdc = desk_client(&w.d, "sdc", 77, 78);
	uuid_of(77, guid);
	reg.guid = (ProtobufCBinaryData){16, guid};
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(w.sdc, &req), 0);
	pass(3000);
	return 0;
}

static int teardown(void **state)
{
	desk_close(&w.d);
	return 0;
}

/* ---------------------------------------------------------------- drills */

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

static int add_thick_volume(const char *name, uint64_t mib)
{
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	add.name = (char *)name;
	add.pool = w.d.c.pool;
	add.size = mib << 20;
	cmd.c_case = PB__COMMAND__C_VOLUME_ADD;
	cmd.volume_add = &add;
	return ask_for(cmd);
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

static bool drill_is_near(void)
{
	char why[100];

	desk_ask_status(w.cli);
	return ash_drill_is_near(w.cli->reply->query, why, sizeof(why));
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

/* ---------------------------------------------------------------- schedules */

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
		w.d.now += step_s * 1000 * DESK_MS;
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
	return w.wall_base_ms + w.d.now / DESK_MS;
}

static void accept_step_back(uint64_t seconds)
{
	COMMAND(cmd, c, Clock, CLOCK, CMD_CLOCK, clock);
	ADMIN(admin, cmd);
	w.wall_base_ms = w.d.port.unix_ms(&w.d.port) - w.d.now / DESK_MS - seconds * 1000;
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

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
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
		TEST(the_fault_ends_before_a_rebuild_that_no_longer_fits),
		TEST(a_request_that_needs_the_space_of_the_target_ends_the_fault),
		TEST(a_filling_pool_aborts_a_drill_with_commands_unless_it_was_forced),
		TEST(a_blocked_rebuild_fails_a_drill_with_an_outage),
		TEST(waiting_for_health_includes_the_baseline),
		TEST(a_bad_block_of_a_survivor_ends_the_fault),
		TEST(a_stall_fails_the_drill_at_once),
		TEST(the_stall_of_a_client_that_does_not_report_is_estimated),
		TEST(no_leader_extends_the_deadline),
		TEST(a_sidelined_survivor_ends_the_fault),
		TEST(a_drill_without_its_cli_is_aborted),
		TEST(bad_requests_are_refused),
		TEST(what_has_never_served_neither_degrades_nor_prevents_other_drills),
		TEST(the_stored_reports_are_bounded),
		TEST(a_recovery_of_the_mdm_ends_the_fault),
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
