// SPDX-License-Identifier: MIT
/* Each action that takes devices away, against each hazard and against each other action. */
#include <errno.h>

#include "mdm/core/control/absence_check.h"
#include "mdm/core/control/drills/drills.h"
#include "seal_desk.h"

#define SERVERS 5
#define EVICTION_MS 10500 /* two looks at the devices */

enum action {
	FORCED_REMOVAL,
	LOSSY_REMOVAL, /* --force --accept-data-loss */
	MAINTENANCE,
	FORCED_MAINTENANCE,
	PROTECTED_MAINTENANCE,
	MANUAL_EVICTION,
	EVICTION,
	FAILURE,
	DRILL,
	SHUTDOWN,
	/* These need a failed or refused disk, so they are only judged. */
	REMOVAL,
	ROLLBACK,
	LOSSY_ROLLBACK,
	ACTIONS
};

static struct seal_desk s;
static unsigned a, b, c; /* the servers of PG 0 */

/* ---------------------------------------------------------------- the cluster */

static void set_pool(Pb__CmdPoolSet body)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	body.pool = s.d.c.pool;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &body;
	must(&s.d.c, &cmd);
}

static void find_servers(void)
{
	const struct mdm_row *r = row(&s.d, 0);

	a = server_of(&s.d, r->replica[0].device);
	b = server_of(&s.d, r->replica[1].device);
	c = r->replicas > 2 ? server_of(&s.d, r->replica[2].device) : b;
}

/* A seal report makes the leader behave as if sealing were in use, so there are none without it. */
static void pass(unsigned ms)
{
	unsigned built = 0;

	if (s.facts.use.stubs) {
		seal_pass(&s, ms);
		return;
	}
	for (unsigned t = 0; t < ms; t += 100) {
		desk_pass(&s.d, 100);
		primaries_work(&s.d, &built);
	}
}

static void open_three_replicas(unsigned servers)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	memset(&s, 0, sizeof(s));
	desk_cluster(&s.d, servers);
	layout.replicas = 3;
	body.layout = &layout;
	set_pool(body);
	desk_pass(&s.d, 2000);
	assert_int_equal(add_volume(&s.d.c, "v1", s.d.c.pool, 1ull << 30, true), 0);
	s.cli = desk_client(&s.d, "cli", 57, 58);
	for (unsigned i = 0; i < servers; i++) {
		desk_servers[i].stats.device = s.d.c.dev[i];
		desk_servers[i].stats.free = 1ull << 30;
	}
	pass(1000);
	assert_int_equal(in_state(&s.d, 3), GROUPS);
	find_servers();
}

static void damage(unsigned server)
{
	static uint32_t first_pg;

	desk_servers[server].stats.damaged = &first_pg;
	desk_servers[server].stats.n_damaged = 1;
}

/* ---------------------------------------------------------------- the actions */

/* A command and its body. */
struct order {
	Pb__Command cmd;
	Pb__CmdRemove remove;
	Pb__CmdMaintain maintain;
	Pb__CmdDeviceFailed failed;
	Pb__CmdShutdown shutdown;
	Pb__CmdDrill start;
	Pb__Drill drill;
	Pb__DrillSpec spec;
};

static void order_init(struct order *o, enum action action, unsigned server)
{
	*o = (struct order){PB__COMMAND__INIT,	    PB__CMD_REMOVE__INIT,
			    PB__CMD_MAINTAIN__INIT, PB__CMD_DEVICE_FAILED__INIT,
			    PB__CMD_SHUTDOWN__INIT, PB__CMD_DRILL__INIT,
			    PB__DRILL__INIT,	    PB__DRILL_SPEC__INIT};
	if (action <= LOSSY_REMOVAL) {
		o->cmd.c_case = PB__COMMAND__C_REMOVE;
		o->cmd.remove = &o->remove;
		o->remove.kind = PB__KIND__KIND_DEVICE;
		o->remove.id = s.d.c.dev[server];
		o->remove.force = true;
		o->remove.accept_loss = action == LOSSY_REMOVAL;
	} else if (action <= PROTECTED_MAINTENANCE) {
		o->cmd.c_case = PB__COMMAND__C_MAINTAIN;
		o->cmd.maintain = &o->maintain;
		o->maintain.kind = PB__KIND__KIND_SDS;
		o->maintain.id = s.d.c.sds[server];
		o->maintain.mode = action == PROTECTED_MAINTENANCE
					   ? PB__MAINTENANCE__MAINTENANCE_PROTECTED
					   : PB__MAINTENANCE__MAINTENANCE_INSTANT;
		o->maintain.force = action == FORCED_MAINTENANCE;
	} else if (action <= FAILURE) {
		o->cmd.c_case = PB__COMMAND__C_DEVICE_FAILED;
		o->cmd.device_failed = &o->failed;
		o->failed.device = s.d.c.dev[server];
		o->failed.out = action != FAILURE;
	} else if (action == DRILL) {
		o->cmd.c_case = PB__COMMAND__C_DRILL;
		o->cmd.drill = &o->start;
		o->start.drill = &o->drill;
		o->drill.spec = &o->spec;
		o->spec.target = s.d.c.sds[server];
		o->spec.builtin = true;
		o->spec.before_s = 1;
	} else {
		o->cmd.c_case = PB__COMMAND__C_SHUTDOWN;
		o->cmd.shutdown = &o->shutdown;
		o->shutdown.op = PB__CMD_SHUTDOWN__OP__BEGIN;
		o->shutdown.seconds = 600;
	}
}

/* Asks for it as an operator does, or gives the leader a reason for it. */
static struct desk_client *begin(enum action action, unsigned server)
{
	struct desk_client *cli = desk_client(&s.d, "cli", 60 + server, 70 + server);
	struct order o;
	ADMIN(admin, o.cmd);

	order_init(&o, action, server);
	if (action == EVICTION)
		desk_servers[server].stats.recent_errors = 100000;
	else
		desk_admin(cli, &admin);
	return cli;
}

static bool has_happened(enum action action, unsigned server)
{
	const Pb__Device *dev = mdm_device(s.d.c.st, s.d.c.dev[server]);
	const Pb__Drills *drills = mdm_drills(s.d.c.st);

	if (action <= LOSSY_REMOVAL)
		return !dev;
	if (action <= PROTECTED_MAINTENANCE)
		return mdm_is_away(s.d.c.st, dev->id);
	if (action <= FAILURE)
		return dev->state == PB__DEVICE_STATE__DEVICE_FAILED;
	if (action == DRILL)
		return drills->n_drills &&
		       mdm_drill_hits(drills->drills[drills->n_drills - 1], dev);
	return s.d.c.st->system->shutdown_version;
}

/* ---------------------------------------------------------------- each hazard */

static struct absence_verdict judge(enum action action, unsigned server)
{
	struct absence x = {.kind = PB__KIND__KIND_DEVICE, .id = s.d.c.dev[server]};
	struct absence_verdict v;
	Pb__Drill *drill = NULL;
	struct order o;

	order_init(&o, action, server);
	if (action == EVICTION) {
		x.action = ABSENCE_EVICTION;
		x.pool = seal_pool(&s);
	} else if (action == DRILL) {
		drill = ash_pb_clone(&o.drill);
		assert_int_equal(drill_plan(s.d.svc, drill).code, 0);
		x = (struct absence){ABSENCE_DRILL, PB__KIND__KIND_SDS, o.spec.target,
				     .drill = drill};
	} else if (action >= REMOVAL) {
		x.action = action == REMOVAL ? ABSENCE_REMOVAL : ABSENCE_ROLLBACK;
		x.accept_loss = action == LOSSY_ROLLBACK;
	} else {
		x = absence_of(s.d.c.st, &o.cmd);
	}
	assert_int_not_equal(x.action, ABSENCE_NONE);
	v = absence_check(s.d.svc, &x);
	ash_pb_free(drill);
	return v;
}

static void healthy(void)
{
	open_three_replicas(SERVERS);
}

static void others_down(void)
{
	healthy();
	desk_servers[b].alive = desk_servers[c].alive = false;
	pass(3000);
	assert_int_equal(mdm_row_in_sync(row(&s.d, 0)), 1);
}

static void others_silent(void)
{
	healthy();
	desk_servers[b].alive = desk_servers[c].alive = false;
	desk_pass(&s.d, SILENT_MS + 10);
	assert_int_equal(mdm_row_in_sync(row(&s.d, 0)), 3);
}

static void others_damaged(void)
{
	healthy();
	damage(b);
	damage(c);
	pass(500);
}

static void others_have_unlisted_damage(void)
{
	healthy();
	desk_servers[b].stats.more_damaged = desk_servers[c].stats.more_damaged = true;
	pass(500);
}

static void all_damaged(void)
{
	others_damaged();
	damage(a);
	pass(500);
}

static void one_other_down(void)
{
	healthy();
	desk_servers[b].alive = false;
	pass(3000);
}

static void minimum_of_two(void)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	healthy();
	body.min_write_replicas = 2;
	set_pool(body);
}

static void at_the_minimum(void)
{
	minimum_of_two();
	desk_servers[b].alive = false;
	pass(3000);
}

static void minimum_needs_a_silent_sds(void)
{
	minimum_of_two();
	desk_servers[b].alive = false;
	desk_pass(&s.d, SILENT_MS + 10);
}

/* No PG is degraded, but none has its third replica yet. */
static void minimum_before_the_third_replica(void)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	healthy();
	layout.replicas = 2;
	body.layout = &layout;
	set_pool(body);
	pass(10000);
	assert_int_equal(in_state(&s.d, 2), GROUPS);
	layout.replicas = 3;
	body.min_write_replicas = 2;
	set_pool(body);
	desk_pass(&s.d, 500);
	find_servers();
}

/* Server a has no current replica, and is the target of all resyncs. */
static void writes_wait_for_its_resync(void)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	open_three_replicas(3);
	body.min_write_replicas = 2;
	set_pool(body);
	desk_servers[a].alive = desk_servers[b].alive = false;
	desk_pass(&s.d, 3000);
	desk_servers[a].process = 900;
	assert_int_equal(desk_register(&s.d, &desk_servers[a]), 0);
	assert_int_equal(desk_open_device(&s.d, &desk_servers[a], s.d.c.dev[a], 2), 0);
	desk_pass(&s.d, 1000);
	assert_int_equal(third(row(&s.d, 0))->device, s.d.c.dev[a]);
}

static void no_further_unit(void)
{
	open_three_replicas(3);
}

static void nearly_full(void)
{
	healthy();
	for (unsigned i = 0; i < SERVERS; i++) {
		desk_servers[i].stats.used = 880 << 20;
		desk_servers[i].stats.free = 144 << 20;
	}
	pass(5000);
}

static void sealed(void)
{
	seal_open_sealed(&s, SERVERS);
	find_servers();
}

static void no_shard_to_spare(void)
{
	sealed();
	s.facts.by_margin[0] = s.facts.use.degraded = 1;
	pass(500);
}

static void removal_in_flight(void)
{
	s.d.hold = true;
	begin(FORCED_REMOVAL, b);
	pass(500);
	assert_true(svc_absence_in_flight(s.d.svc, NULL));
}

static void harmless_removal_in_flight(void)
{
	healthy();
	removal_in_flight();
}

static void good_replica_in_flight(void)
{
	healthy();
	damage(c);
	pass(500);
	removal_in_flight();
}

static void shards_in_flight(void)
{
	sealed();
	removal_in_flight();
}

/* One letter for each enum absence_hazard. */
static const char hazard_letters[] = ".FLSDdGMYRUNHhfW";

static void each_action_meets_each_hazard(void **state)
{
	/*
	 * In the order of enum action: removal (forced, lossy), maintenance (instant, forced,
	 * protected), eviction (manual, automatic), failure, drill, shutdown, removal of a failed
	 * device, rollback (plain, lossy).
	 */
	static const struct {
		void (*set_up)(void);
		const char *verdicts;
	} table[] = {
		{healthy, ".. ... .. . . . . .."},
		{others_down, "SS LSL SL . L . . .."},
		{others_silent, "SS SSS SS . S . . .."},
		{others_damaged, "dd D.D dd . d . . .."},
		{others_have_unlisted_damage, "dd ... dd . d . . .."},
		{all_damaged, ".. ... .. . . . . .."},
		{one_other_down, ".. ... .G . . . . .."},
		{minimum_of_two, ".. ... .. . . . . .."},
		{at_the_minimum, "WW WW. WG . W . . .."},
		{minimum_needs_a_silent_sds, "SS SSS SS . S . . .."},
		{minimum_before_the_third_replica, "WW WW. WW . W . . .."},
		{writes_wait_for_its_resync, ".. WWW .U . W . . .."},
		{no_further_unit, ".. ... .U . . . . .."},
		{nearly_full, ".. ... .N . H . . .."},
		{sealed, ".. ... .. . . . . .."},
		{no_shard_to_spare, "MM M.. MR . M . M M."},
		{harmless_removal_in_flight, ".. ... .F . F . . .."},
		{good_replica_in_flight, "FF F.F FF . F . . .."},
		{shards_in_flight, "FF FFF FF . F . F FF"},
	};

	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
		enum action action = 0;
		char got[2 * ACTIONS];

		table[i].set_up();
		snprintf(got, sizeof(got), "%s", table[i].verdicts);
		for (char *at = got; *at; at++)
			if (*at != ' ')
				*at = hazard_letters[judge(action++, a).hazard];
		assert_int_equal(action, ACTIONS);
		if (strcmp(got, table[i].verdicts))
			fail_msg("row %zu is \"%s\", not \"%s\"", i, got, table[i].verdicts);
		desk_close(&s.d);
	}
}

/* ---------------------------------------------------------------- two at once */

static void two_forced_removals_leave_a_good_replica(void **state)
{
	struct desk_client *second;

	healthy();
	damage(c);
	pass(500);
	s.d.hold = true;
	begin(FORCED_REMOVAL, a);
	second = begin(FORCED_REMOVAL, b);
	desk_pass(&s.d, 500);
	s.d.hold = false;
	desk_pass(&s.d, 500);
	assert_true(has_happened(FORCED_REMOVAL, a));
	assert_false(has_happened(FORCED_REMOVAL, b));
	SAYS(second, "have damaged blocks");
	desk_close(&s.d);
}

static void maintenance_keeps_the_minimum_after_another_failure(void **state)
{
	minimum_of_two();
	s.d.hold = true;
	begin(MAINTENANCE, c);
	desk_servers[b].alive = false;
	desk_pass(&s.d, 3000);
	s.d.hold = false;
	desk_pass(&s.d, 3000);
	assert_true(has_happened(MAINTENANCE, c));
	assert_int_equal(mdm_row_in_sync(row(&s.d, 0)), 2);
	desk_close(&s.d);
}

static void a_worn_replica_stays_while_the_minimum_needs_it(void **state)
{
	static uint32_t pg;
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;
	const struct mdm_row *r;
	unsigned worn;

	open_three_replicas(3);
	body.min_write_replicas = 2;
	set_pool(body);
	begin(FORCED_REMOVAL, c);
	pass(3000);
	r = row(&s.d, pg);
	assert_int_equal(r->replicas, 2);
	worn = server_of(&s.d, r->replica[2 - r->primary].device);
	desk_servers[worn].stats.worn = &pg;
	desk_servers[worn].stats.n_worn = 1;
	desk_pass(&s.d, 3000);
	assert_int_equal(mdm_row_in_sync(r), 2);
	body.min_write_replicas = 1;
	set_pool(body);
	desk_pass(&s.d, 3000);
	assert_int_equal(mdm_row_in_sync(r), 1);
	desk_close(&s.d);
}

/* The log applies the command after the failure that makes writes wait. */
static void maintenance_keeps_the_resync_that_writes_wait_for(void **state)
{
	for (enum action action = MAINTENANCE; action <= FORCED_MAINTENANCE; action++) {
		struct order o;

		writes_wait_for_its_resync();
		order_init(&o, action, a);
		assert_int_equal(run(&s.d.c, &o.cmd), 0);
		desk_pass(&s.d, 5000); /* no resync ends meanwhile */
		for (uint32_t pg = 0; pg < GROUPS; pg++)
			assert_non_null(third(row(&s.d, pg)));
		pass(10000);
		assert_int_equal(in_state(&s.d, 2), GROUPS);
		desk_close(&s.d);
	}
}

static void the_minimum_needs_its_feature(void **state)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	healthy();
	s.d.c.st->system->level = ash_gate_level_of(ASH_GATE_OUTAGES) - 1;
	body.pool = s.d.c.pool;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &body;
	for (body.min_write_replicas = 1; body.min_write_replicas <= 2; body.min_write_replicas++)
		assert_int_equal(run(&s.d.c, &cmd), ASH_E_UNSUPPORTED);
	assert_int_equal(mdm_pool(s.d.c.st, s.d.c.pool)->min_write_replicas, 0);
	desk_close(&s.d);
}

/* Return: whether @second happened, although it was begun while @first was in flight. */
static bool both_happen(enum action first, enum action second)
{
	bool happened;

	healthy();
	damage(c);
	pass(500);
	/* A drill is checked again before its fault, so it is committed first. */
	s.d.hold = first != DRILL;
	begin(first, a);
	for (unsigned ms = 0; !s.d.entries && !has_happened(first, a); ms += 100) {
		assert_true(ms < EVICTION_MS);
		pass(100);
	}
	s.d.hold = true;
	begin(second, b);
	pass(second == EVICTION ? EVICTION_MS : 500);
	s.d.hold = false;
	desk_pass(&s.d, 500);
	assert_true(has_happened(first, a));
	happened = has_happened(second, b);
	desk_close(&s.d);
	return happened;
}

/* PG 0 has two good replicas, and each action takes one. Some may leave only the damaged one. */
static void each_pair_of_actions_is_judged_together(void **state)
{
	for (enum action first = 0; first < SHUTDOWN; first++)
		for (enum action second = 0; second <= SHUTDOWN; second++) {
			bool expected = second == FORCED_MAINTENANCE || second == FAILURE ||
					second == SHUTDOWN;

			/* Its replica stays until there is another one. */
			if (first == PROTECTED_MAINTENANCE)
				expected |= second <= LOSSY_REMOVAL || second == MANUAL_EVICTION ||
					    second == EVICTION || second == DRILL;
			if (both_happen(first, second) != expected)
				fail_msg("action %d %s beside action %d", second,
					 expected ? "is refused" : "happens", first);
		}
}

static void a_refused_absence_in_flight_blocks_nothing(void **state)
{
	good_replica_in_flight();
	begin(FORCED_REMOVAL, a);
	pass(500);
	s.d.hold = false;
	s.d.fail_with = -EIO;
	desk_run(&s.d);
	s.d.fail_with = 0;
	pass(500);
	assert_false(has_happened(FORCED_REMOVAL, b));
	assert_true(has_happened(FORCED_REMOVAL, a));
	desk_close(&s.d);
}

static void the_deadline_does_not_waive_an_absence_in_flight(void **state)
{
	struct desk_client *second;

	shards_in_flight();
	second = begin(FORCED_REMOVAL, a);
	pass(SVC_ADMIN_MS + 500);
	SAYS(second, "another device is being taken out of service");
	desk_close(&s.d);
}

static void a_removal_waits_to_hear_of_the_good_replica(void **state)
{
	healthy();
	damage(c);
	pass(500);
	desk_servers[b].next_ns = s.d.now + 350 * DESK_MS;
	begin(FORCED_REMOVAL, a);
	pass(1000);
	assert_true(has_happened(FORCED_REMOVAL, a));
	desk_close(&s.d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_action_meets_each_hazard),
		cmocka_unit_test(two_forced_removals_leave_a_good_replica),
		cmocka_unit_test(maintenance_keeps_the_minimum_after_another_failure),
		cmocka_unit_test(a_worn_replica_stays_while_the_minimum_needs_it),
		cmocka_unit_test(maintenance_keeps_the_resync_that_writes_wait_for),
		cmocka_unit_test(the_minimum_needs_its_feature),
		cmocka_unit_test(each_pair_of_actions_is_judged_together),
		cmocka_unit_test(a_refused_absence_in_flight_blocks_nothing),
		cmocka_unit_test(the_deadline_does_not_waive_an_absence_in_flight),
		cmocka_unit_test(a_removal_waits_to_hear_of_the_good_replica),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
