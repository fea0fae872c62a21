// SPDX-License-Identifier: MIT
/* How daemons are grouped into servers, `server can-stop`, and holds. */
#include "mdm/core/state/drills/drills.h"
#include "server_desk.h"

#define OP MDM_SERVER_OP
#define TEST(name) cmocka_unit_test_teardown(name, teardown)

static int teardown(void **state)
{
	rack_close();
	return 0;
}

static int can_stop(const char *name)
{
	return rack_ask_server(OP(CAN_STOP), name, 0);
}

static int hold(const char *name, uint32_t seconds)
{
	return rack_ask_server(OP(HOLD), name, seconds);
}

static size_t holds(void)
{
	return mdm_server_records(rack.d.c.st)->n_holds;
}

static void use_three_replicas(void)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);

	layout.replicas = 3;
	c.pool = rack.d.c.pool;
	c.layout = &layout;
	must(&rack.d.c, &cmd);
	rack_pass(20000);
	assert_int_equal(in_state(&rack.d, 3), GROUPS);
}

/* ---------------------------------------------------------------- grouping */

static void a_new_leader_knows_the_daemons_of_a_dead_server(void **state)
{
	const Pb__Server *server;

	rack_open(4);
	rack_kill(2);
	rack_change_leader();
	rack_pass(5000);
	server = rack_server("host3");
	assert_int_equal(rack.cli->reply->query->n_servers, 4);
	assert_int_equal(server->n_daemons, 2);
	assert_string_equal(server->daemons[0]->name, "sds3");
	assert_string_equal(server->daemons[1]->name, "mdm3");
	assert_string_equal(server->daemons[1]->machine->release, "0.5.0");
	assert_false(server->daemons[0]->up || server->daemons[1]->up || server->by_address);
}

static void unchanged_reports_are_not_proposed_again(void **state)
{
	unsigned before;

	rack_open(3);
	before = rack.d.of_case[PB__COMMAND__C_SERVER];
	rack_change_leader();
	rack_pass(40000);
	assert_int_equal(rack.d.of_case[PB__COMMAND__C_SERVER], before);
}

static void servers_are_listed_but_not_recorded_before_the_upgrade(void **state)
{
	rack_open(3);
	rack.d.c.st->system->features &= ~ASH_GATE_SERVERS;
	ash_pb_free(rack.d.c.st->secrets->servers);
	rack.d.c.st->secrets->servers = NULL;
	rack_pass(2000);
	assert_int_equal(rack_server("host2")->n_daemons, 2);
	assert_null(rack.d.c.st->secrets->servers);
	assert_int_equal(can_stop("host2"), ASH_E_UNSUPPORTED);
}

static void forget_report(unsigned host)
{
	ash_pb_free(desk_servers[host].c->s->machine);
	desk_servers[host].c->s->machine = NULL;
}

/* All SDSs of a desk have the address 10.0.0.1. */
static void an_older_daemon_is_grouped_by_its_address(void **state)
{
	rack_open(3);
	forget_report(1);
	assert_true(rack_server("10.0.0.1")->by_address);
	assert_int_equal(rack_server("host2")->n_daemons, 1);

	forget_report(2);
	assert_null(rack_server("10.0.0.1"));
	assert_int_equal(rack_server("host1")->n_daemons, 4);
	assert_true(rack_server("host1")->by_address);
	assert_int_equal(can_stop("host1"), ASH_E_IN_USE);
}

static void namesakes_clones_and_strange_names(void **state)
{
	Pb__Machine strange = PB__MACHINE__INIT;

	rack_open(5);
	mdm_set_string(&desk_servers[3].c->s->machine->hostname, "host1");
	assert_string_equal(rack_server("host1")->daemons[0]->name, "sds1");
	assert_string_equal(rack_server("host1-0003eb")->daemons[0]->name, "sds4");

	rack_report(desk_servers[4].c, 1);
	assert_false(rack_server("host2")->cloned);
	desk_servers[1].c->s->machine->boot = 1;
	desk_servers[4].c->s->machine->boot = 2;
	assert_true(rack_server("host2")->cloned);

	strange.id = UINT64_MAX;
	strange.hostname = (char *)"a b\n`c`";
	forget_report(3);
	desk_servers[3].c->s->machine = census_clean_report(&strange);
	assert_int_equal(rack_server("a_b__c_")->id, (1ull << 52) - 1);
}

/* ---------------------------------------------------------------- can-stop */

static void each_server_of_a_healthy_cluster_can_stop(void **state)
{
	unsigned proposed;

	rack_open(3);
	proposed = rack.d.of_case[PB__COMMAND__C_SERVER];
	assert_int_equal(can_stop("host1") | can_stop("host2") | can_stop("host3"), 0);
	assert_int_equal(rack.d.of_case[PB__COMMAND__C_SERVER], proposed);
	assert_int_equal(can_stop("host9"), ASH_E_NOT_FOUND);
}

static void a_server_that_has_just_died_is_not_counted_on(void **state)
{
	rack_open(4);
	rack_kill(3);
	assert_int_equal(can_stop("host2"), ASH_E_IN_USE);
	SAYS(rack.cli, "only current replica");
	assert_int_equal(can_stop("host4"), 0);
}

static void a_server_with_the_only_undamaged_replica_cannot_stop(void **state)
{
	static uint32_t pgs[GROUPS];

	rack_open(3);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		pgs[pg] = pg;
	desk_servers[0].stats.device = rack.d.c.dev[0];
	desk_servers[0].stats.damaged = pgs;
	desk_servers[0].stats.n_damaged = GROUPS;
	rack_pass(1000);
	assert_int_equal(can_stop("host2"), ASH_E_IN_USE);
	SAYS(rack.cli, "have damaged blocks");
	assert_int_equal(can_stop("host1"), 0);
}

static void the_quorum_must_remain(void **state)
{
	rack_open(4);
	rack.mdm_down[2] = true;
	assert_int_equal(can_stop("host2"), ASH_E_IN_USE);
	SAYS(rack.cli, "MDM \"mdm3\" is unreachable");
	assert_int_equal(can_stop("host3") | can_stop("host4"), 0);

	rack.mdm_down[2] = false;
	MDM_EACH(rack.d.c.st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		m->role = m->id == 1 ? PB__MDM_ROLE__MDM_MANAGER : PB__MDM_ROLE__MDM_TIE_BREAKER;
	assert_int_equal(can_stop("host1"), ASH_E_IN_USE);
	SAYS(rack.cli, "manager");
}

/* ---------------------------------------------------------------- holds */

static void of_two_simultaneous_holds_one_wins(void **state)
{
	struct desk_client *other;
	COMMAND(cmd, c, Server, SERVER, CMD_SERVER, server);
	ADMIN(admin, cmd);

	rack_open(5);
	other = desk_client(&rack.d, "cli", 57, 58);
	c.op = OP(HOLD);
	c.hold_s = 60;
	rack.d.hold = true;
	c.name = (char *)"host1";
	assert_int_equal(desk_admin(other, &admin), -1);
	c.name = (char *)"host2";
	assert_int_equal(desk_admin(rack.cli, &admin), -1);
	desk_pass(&rack.d, 2000);
	rack.d.hold = false;
	desk_pass(&rack.d, 2000);
	assert_int_equal(holds(), 1);
	assert_null(other->reply->error);
	SAYS(rack.cli, "run `ashlar server release host1`");

	assert_int_equal(rack_ask_server(OP(RELEASE), "host1", 0), 0);
	assert_int_equal(hold("host2", 60), 0);
}

static void holds_that_do_not_conflict_coexist(void **state)
{
	rack_open(5);
	use_three_replicas();
	assert_int_equal(hold("host1", 600), 0);
	assert_int_equal(hold("host2", 600), ASH_E_IN_USE); /* the quorum */
	assert_int_equal(hold("host4", 600), 0);
	assert_int_equal(holds(), 2);
}

static void a_rebalance_cannot_make_two_held_servers_necessary(void **state)
{
	rack_open(3);
	rack_start_new_host();
	add_sds(&rack.d.c, "empty", rack.d.c.domain, 0, 103);
	rack_pass(1000);
	assert_int_equal(hold("host4", 600), 0);
	assert_int_equal(hold("host3", 600), ASH_E_IN_USE);
	SAYS(rack.cli, "server \"host4\" is held");
}

static void a_hold_is_neither_shortened_nor_taken_over(void **state)
{
	rack_open(3);
	assert_int_equal(hold("host1", 600), 0);
	assert_int_equal(hold("host1", 2), 0);
	rack_pass(4000);
	assert_int_equal(holds(), 1);
	mdm_set_string(&mdm_server_records(rack.d.c.st)->holds[0]->held_by, "user:alice");
	assert_int_equal(hold("host1", 6000), ASH_E_IN_USE);
	assert_int_equal(rack_ask_server(OP(RELEASE), "host1", 0), 0);
	assert_int_equal(holds(), 0);
}

static int maintain(unsigned host)
{
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	c.kind = PB__KIND__KIND_SDS;
	c.id = rack.d.c.sds[host];
	c.mode = PB__MAINTENANCE__MAINTENANCE_INSTANT;
	return rack_ask(PB__COMMAND__C_MAINTAIN, &c);
}

static int start_drill(void)
{
	Pb__DrillSpec spec = PB__DRILL_SPEC__INIT;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	Pb__Drill drill = PB__DRILL__INIT;

	spec.builtin = true;
	spec.target = rack.d.c.sds[1];
	drill.spec = &spec;
	c.drill = &drill;
	return rack_ask(PB__COMMAND__C_DRILL, &c);
}

static void a_hold_counts_as_an_absence(void **state)
{
	Pb__CmdRemove removal = PB__CMD_REMOVE__INIT;

	rack_open(3);
	assert_int_equal(hold("host1", 600), 0);
	rack_change_leader();
	assert_int_equal(maintain(1), ASH_E_IN_USE);
	SAYS(rack.cli, "server \"host1\" is held");
	removal.kind = PB__KIND__KIND_DEVICE;
	removal.id = rack.d.c.dev[1];
	removal.force = true;
	assert_int_equal(rack_ask(PB__COMMAND__C_REMOVE, &removal), ASH_E_IN_USE);
	SAYS(rack.cli, "server \"host1\" is held");
	assert_int_not_equal(start_drill(), 0);
	SAYS(rack.cli, "server \"host1\" is held");
	assert_true(desk_status_says(&rack.d, "ashlar server release host1"));
	assert_int_equal(maintain(0), 0);
}

static void a_hold_protects_the_quorum_from_a_membership_change(void **state)
{
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	rack_open(3);
	assert_int_equal(hold("host2", 600), 0);
	c.op = (char *)"switch";
	c.remove = (char *[]){(char *)"mdm3"};
	c.n_remove = 1;
	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = &c;
	assert_int_equal(desk_ask(rack.cli, &req), ASH_E_IN_USE);
	SAYS(rack.cli, "server \"host2\" is held");
}

static void maintenance_and_drills_exclude_a_hold(void **state)
{
	rack_open(4);
	for (unsigned i = 0; i < 4; i++) {
		desk_servers[i].stats.device = rack.d.c.dev[i];
		desk_servers[i].stats.free = 1ull << 30;
	}
	rack_pass(1000);
	assert_int_equal(start_drill(), 0);
	assert_int_equal(hold("host3", 60), ASH_E_IN_USE);
	SAYS(rack.cli, "drill 1 is running");
	mdm_drill_running(rack.d.c.st)->state = MDM_DRILL_STATE(ABORTED);
	assert_int_equal(maintain(1), 0);
	assert_int_equal(hold("host3", 60), ASH_E_IN_USE);
	assert_int_equal(hold("host2", 60), 0);
}

static void a_hold_lasts_its_time_whatever_the_clock_does(void **state)
{
	Pb__CmdClock accept = PB__CMD_CLOCK__INIT;

	rack_open(3);
	assert_int_equal(hold("host1", 20), 0);
	assert_int_equal(hold("host1", 60), 0);
	rack.wall_offset_ms = 86400000;
	rack_pass(20000);
	accept.op = PB__CLOCK_OP__CLOCK_ACCEPT;
	assert_int_equal(rack_ask(PB__COMMAND__C_CLOCK, &accept), 0);
	assert_int_equal(rack_events("CLOCK_MOVED"), 1);
	rack_change_leader();
	rack_pass(35000);
	assert_in_range(rack_server("host1")->hold->left_s, 3, 5);
	rack_pass(6000);
	assert_int_equal(holds(), 0);
	assert_int_equal(rack_events("SERVER_HOLD_EXPIRED"), 1);
}

static void only_the_leader_writes_records(void **state)
{
	Pb__CmdServer c = PB__CMD_SERVER__INIT;
	Pb__Hold forged = PB__HOLD__INIT;

	rack_open(3);
	assert_int_equal(hold("host1", 0), ASH_E_INVALID);
	assert_int_equal(hold("host1", MDM_HOLD_MAX_S + 1), ASH_E_INVALID);
	assert_int_equal(rack_ask_server(OP(RECORD), "host1", 0), ASH_E_INVALID);
	c.op = OP(HOLD);
	c.hold_s = 60;
	c.name = (char *)"host1";
	c.hold = &forged;
	assert_int_equal(rack_ask(PB__COMMAND__C_SERVER, &c), ASH_E_INVALID);
	assert_int_equal(holds(), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_new_leader_knows_the_daemons_of_a_dead_server),
		TEST(unchanged_reports_are_not_proposed_again),
		TEST(servers_are_listed_but_not_recorded_before_the_upgrade),
		TEST(an_older_daemon_is_grouped_by_its_address),
		TEST(namesakes_clones_and_strange_names),
		TEST(each_server_of_a_healthy_cluster_can_stop),
		TEST(a_server_that_has_just_died_is_not_counted_on),
		TEST(a_server_with_the_only_undamaged_replica_cannot_stop),
		TEST(the_quorum_must_remain),
		TEST(of_two_simultaneous_holds_one_wins),
		TEST(holds_that_do_not_conflict_coexist),
		TEST(a_rebalance_cannot_make_two_held_servers_necessary),
		TEST(a_hold_is_neither_shortened_nor_taken_over),
		TEST(a_hold_counts_as_an_absence),
		TEST(a_hold_protects_the_quorum_from_a_membership_change),
		TEST(maintenance_and_drills_exclude_a_hold),
		TEST(a_hold_lasts_its_time_whatever_the_clock_does),
		TEST(only_the_leader_writes_records),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
