// SPDX-License-Identifier: MIT
/* The maintenance and the removal of a whole server. */
#include "mdm/core/state/snapshots/vtree.h"
#include "mdm/core/state/targets/targets.h"
#include "server_desk.h"

#define OP MDM_OPERATION_OP
#define STATE ASH_PROCEDURE_STATE
#define ST rack.d.c.st

static const Pb__Operation *newest(void)
{
	return mdm_operation(ST, mdm_operations(ST)->last_id);
}

static Pb__ProcedureState run_to_halt(void)
{
	for (unsigned ms = 0; ms < 200000 && newest()->state == STATE(RUNNING); ms += 100)
		rack_pass(100);
	return newest()->state;
}

static int start(Pb__OperationOp op, const char *server, bool force)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;

	c.op = op;
	c.old_name = (char *)server;
	c.force = force;
	return rack_ask(PB__COMMAND__C_OPERATION, &c);
}

static void complete(Pb__OperationOp op, const char *server, bool force)
{
	if (start(op, server, force))
		fail_msg("%s", rack.cli->reply->error->message);
	if (run_to_halt() != STATE(SUCCEEDED))
		fail_msg("at \"%s\": %s", ash_operation_step(newest())->text, newest()->reason);
}

static int cancel(void)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;

	c.op = OP(CANCEL);
	c.operation = newest()->id;
	return rack_ask(PB__COMMAND__C_OPERATION, &c);
}

static void change_node(Pb__TargetNodeOp op, uint64_t sdc)
{
	Pb__CmdTargetNode c = PB__CMD_TARGET_NODE__INIT;

	c.op = op;
	c.sdc = sdc;
	assert_int_equal(rack_ask(PB__COMMAND__C_TARGET_NODE, &c), 0);
}

/* Return: the target node of host2. */
static uint64_t open_with_nodes(unsigned hosts)
{
	rack_open(hosts);
	for (unsigned host = 0; host < hosts; host++)
		change_node(PB__TARGET_NODE_OP__NODE_ADD, rack_start_target(host));
	rack_pass(1000);
	return rack.targets[1]->s->sdc;
}

static void assert_in_service(uint64_t node)
{
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
	assert_false(mdm_target_node(ST, node)->drained);
	MDM_EACH(ST, PB__KIND__KIND_SDS, Pb__Sds, sds)
		assert_false(mdm_sds_is_away(sds));
}

/* ---------------------------------------------------------------- changes of leader */

static void maintain_host2(void)
{
	uint64_t node = rack.targets[1]->s->sdc;

	complete(OP(ENTER_MAINTENANCE), "host2", false);
	assert_true(rack_server("host2")->hold->maintenance);
	assert_true(mdm_sds_is_away(mdm_sds(ST, rack.d.c.sds[1])));
	assert_int_equal(maintain_left(rack.d.svc, PB__KIND__KIND_SDS, rack.d.c.sds[1]), 0);
	assert_true(mdm_target_node(ST, node)->drained);
	complete(OP(EXIT_MAINTENANCE), "host2", false);
	assert_in_service(node);
}

static void remove_host4(void)
{
	complete(OP(REMOVE_SERVER), "host4", false);
	assert_null(mdm_sds(ST, rack.d.c.sds[3]));
	assert_int_equal(mdm_targets(ST)->n_nodes, 3);
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
}

static void remove_host4_that_died_in_maintenance(void)
{
	complete(OP(ENTER_MAINTENANCE), "host4", false);
	mdm_pool(ST, rack.d.c.pool)->rebuild_grace_ms = 86400000;
	rack_kill(3);
	rack_pass(3000);
	remove_host4();
}

/* Return: the commands that the operations have proposed. */
static unsigned play(void (*scenario)(void), enum leader_change change, unsigned at)
{
	unsigned commands;

	open_with_nodes(4);
	rack.change = change;
	rack.change_at = at;
	scenario();
	assert_int_equal(rack.changes, change != NO_CHANGE);
	assert_int_equal(in_state(&rack.d, 2), GROUPS);
	commands = rack.commands;
	rack_close();
	return commands;
}

static void the_leader_changes_at_every_command(void **state)
{
	static void (*const scenarios[])(void) = {maintain_host2, remove_host4,
						  remove_host4_that_died_in_maintenance};

	for (size_t i = 0; i < sizeof(scenarios) / sizeof(scenarios[0]); i++) {
		unsigned commands = play(scenarios[i], NO_CHANGE, 0);

		assert_true(commands >= 6);
		for (unsigned at = 1; at <= commands; at++) {
			play(scenarios[i], BEFORE_COMMIT, at);
			play(scenarios[i], AFTER_COMMIT, at);
		}
	}
}

/* ---------------------------------------------------------------- maintenance */

static void a_server_that_the_quorum_needs_is_refused(void **state)
{
	uint64_t node = open_with_nodes(3);

	rack.mdm_down[2] = true;
	assert_int_equal(start(OP(ENTER_MAINTENANCE), "host2", true), ASH_E_IN_USE);
	SAYS(rack.cli, "needed for the quorum");
	assert_int_equal(mdm_operations(ST)->n_operations, 0);
	assert_in_service(node);
	assert_int_equal(start(OP(EXIT_MAINTENANCE), "host2", false), ASH_E_STATE);
	rack_close();
}

static void lose_mdm3_once_held(void)
{
	rack.mdm_down[2] |= mdm_server_records(ST)->n_holds != 0;
}

static void an_entry_that_becomes_unsafe_is_undone(void **state)
{
	uint64_t node = open_with_nodes(3);

	rack.each_step = lose_mdm3_once_held;
	assert_int_equal(start(OP(ENTER_MAINTENANCE), "host2", false), 0);
	assert_int_equal(run_to_halt(), STATE(FAILED));
	assert_int_equal(ash_operation_step(newest())->kind, ASH_STEP(CONFIRM_STOP));
	assert_in_service(node);
	rack_close();
}

static void a_repeated_entry_checks_again_and_undoes_nothing(void **state)
{
	open_with_nodes(3);
	complete(OP(ENTER_MAINTENANCE), "host2", false);
	complete(OP(ENTER_MAINTENANCE), "host2", false);
	rack.mdm_down[2] = true;
	assert_int_equal(start(OP(ENTER_MAINTENANCE), "host2", false), ASH_E_IN_USE);
	rack.mdm_down[2] = false;
	assert_int_equal(start(OP(ENTER_MAINTENANCE), "host2", false) | cancel(), 0);
	assert_true(rack_server("host2")->hold->maintenance);
	assert_true(mdm_sds_is_away(mdm_sds(ST, rack.d.c.sds[1])));
	rack_close();
}

static unsigned steps_to_loss;

static void lose_mdm3_soon(void)
{
	rack.mdm_down[2] |= !steps_to_loss || !--steps_to_loss;
}

/* An MDM that has just died still counts as reachable for a second. */
static void a_repeated_entry_waits_for_current_reports(void **state)
{
	open_with_nodes(3);
	complete(OP(ENTER_MAINTENANCE), "host2", false);
	steps_to_loss = 5;
	rack.each_step = lose_mdm3_soon;
	assert_int_equal(start(OP(ENTER_MAINTENANCE), "host2", false), ASH_E_IN_USE);
	rack_close();
}

static void only_the_exit_ends_the_hold(void **state)
{
	uint64_t node = open_with_nodes(3);

	complete(OP(ENTER_MAINTENANCE), "host2", false);
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(RELEASE), "host2", 0), ASH_E_IN_USE);
	SAYS(rack.cli, "`ashlar server exit-maintenance host2`");
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(HOLD), "host2", 60), ASH_E_IN_USE);
	assert_int_equal(start(OP(ENTER_MAINTENANCE), "host3", true), ASH_E_IN_USE);
	assert_true(mdm_server_records(ST)->holds[0]->until_ms == INT64_MAX);

	rack.mdm_down[1] = true;
	assert_int_equal(start(OP(EXIT_MAINTENANCE), "host2", false), 0);
	rack_pass(5000);
	assert_true(rack_server("host2")->hold->maintenance);
	assert_int_equal(start(OP(ENTER_MAINTENANCE), "host2", false), ASH_E_IN_USE);
	assert_int_equal(cancel(), 0);
	complete(OP(EXIT_MAINTENANCE), "host2", true);
	assert_in_service(node);
	rack_close();
}

static void a_dead_server_without_a_target_node_leaves_by_force(void **state)
{
	rack_open(4);
	complete(OP(ENTER_MAINTENANCE), "host4", false);
	rack_kill(3);
	rack_pass(3000);
	complete(OP(EXIT_MAINTENANCE), "host4", true);
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
	assert_false(mdm_sds_is_away(mdm_sds(ST, rack.d.c.sds[3])));
	rack_close();
}

static void a_recovery_resumes_only_the_node_that_the_maintenance_drained(void **state)
{
	uint64_t node = open_with_nodes(4), other = rack.targets[3]->s->sdc;
	COMMAND(cmd, c, Recover, RECOVER, CMD_RECOVER, recover);

	change_node(PB__TARGET_NODE_OP__NODE_DRAIN, other);
	complete(OP(ENTER_MAINTENANCE), "host2", false);
	c.dr_epoch = 1;
	c.member = ash_pb_clone(mdm_find(ST, PB__KIND__KIND_MDM, 1));
	c.member->id = 1ull << MDM_EPOCH_SHIFT;
	must(&rack.d.c, &cmd);
	ash_pb_free(c.member);
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
	assert_false(mdm_target_node(ST, node)->drained);
	assert_true(mdm_target_node(ST, other)->drained);
	rack_close();
}

static void a_node_that_was_drained_before_stays_drained(void **state)
{
	uint64_t node = open_with_nodes(3);

	change_node(PB__TARGET_NODE_OP__NODE_DRAIN, node);
	complete(OP(ENTER_MAINTENANCE), "host2", false);
	complete(OP(EXIT_MAINTENANCE), "host2", false);
	assert_true(mdm_target_node(ST, node)->drained);
	rack_close();
}

/* ---------------------------------------------------------------- refusals */

static void a_removal_does_not_weaken_the_quorum(void **state)
{
	rack_open(4);
	assert_int_equal(start(OP(REMOVE_SERVER), "host3", true), ASH_E_IN_USE);
	SAYS(rack.cli, "`ashlar mdm switch --to 1 --remove mdm2 --remove mdm3`");
	assert_int_equal(start(OP(REMOVE_SERVER), "host9", false), ASH_E_NOT_FOUND);
	assert_int_equal(mdm_operations(ST)->n_operations, 0);
	rack_close();
}

/* The first operation may be the reason why no server can take over the MDM. */
static void a_removal_names_the_operation_that_has_the_server(void **state)
{
	rack_open(4);
	complete(OP(ENTER_MAINTENANCE), "host3", false);
	rack.mdm_down[2] = true;
	assert_int_equal(start(OP(EXIT_MAINTENANCE), "host3", false), 0);
	assert_int_equal(start(OP(REMOVE_SERVER), "host3", false), ASH_E_IN_USE);
	SAYS(rack.cli, "operation 2 is already");
	rack_close();
}

/* Each of its two SDSs could go alone. */
static void open_with_double_host4(void)
{
	rack_open(5);
	rack_report(desk_servers[4].c, 3);
	rack_pass(3000);
}

static void assert_removal_is_refused(const char *why)
{
	assert_int_not_equal(start(OP(REMOVE_SERVER), "host4", false), 0);
	SAYS(rack.cli, "its 2 SDSs cannot all be removed");
	SAYS(rack.cli, why);
	assert_int_equal(mdm_operations(ST)->n_operations, 0);
	MDM_EACH(ST, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		assert_false(dev->leaving);
}

static void use_each_disk(uint64_t bytes)
{
	for (unsigned i = 0; i < 5; i++) {
		desk_servers[i].stats.device = rack.d.c.dev[i];
		desk_servers[i].stats.used = bytes;
	}
	rack_pass(2000);
}

static void the_sdss_of_a_server_must_fit_together(void **state)
{
	open_with_double_host4();
	use_each_disk(600 << 20);
	assert_removal_is_refused("would be usable");
	use_each_disk(0);
	complete(OP(REMOVE_SERVER), "host4", false);
	assert_int_equal(ST->table[PB__KIND__KIND_SDS].count, 3);
	rack_close();

	open_with_double_host4();
	assert_int_equal(add_volume(&rack.d.c, "thick", rack.d.c.pool, 1600 << 20, false), 0);
	assert_removal_is_refused("thick volumes");
	rack_close();
}

/* Return: the deleted volume that takes so much of each disk. */
static uint64_t start_removal_despite_purgeable(uint64_t mib)
{
	COMMAND(retain, p, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	COMMAND(slip, c, VolumeDelete, VOLUME_DELETE, CMD_VOLUME_DELETE, volume_delete);
	static Pb__NodeUse use = PB__NODE_USE__INIT, *uses = &use;

	p.pool = rack.d.c.pool;
	p.undelete_purgeable = PB__TOGGLE__TOGGLE_ON;
	must(&rack.d.c, &retain);
	assert_int_equal(add_volume(&rack.d.c, "old", p.pool, 2048ull << 20, true), 0);
	c.volume = rack.d.c.res.id;
	slip.unix_ms = rack.d.port.unix_ms(&rack.d.port);
	must(&rack.d.c, &slip);
	use.node = mdm_deleted_volume(ST, c.volume)->layer;
	use.extents = mib;
	for (unsigned i = 0; i < 5; i++) {
		desk_servers[i].stats.nodes = &uses;
		desk_servers[i].stats.n_nodes = 1;
		desk_servers[i].stats.free = (1024 - mib) << 20;
	}
	use_each_disk(mib << 20);
	assert_non_null(mdm_deleted_volume(ST, c.volume));
	if (start(OP(REMOVE_SERVER), "host4", false))
		fail_msg("%s", rack.cli->reply->error->message);
	return c.volume;
}

static void purgeable_volumes_do_not_keep_a_server(void **state)
{
	open_with_double_host4();
	start_removal_despite_purgeable(600);
	rack_close();
}

static void a_removal_waits_for_a_slow_purge(void **state)
{
	uint64_t old;

	rack_open(5);
	old = start_removal_despite_purgeable(780);
	rack_pass(30000);
	assert_null(mdm_deleted_volume(ST, old));
	assert_int_equal(newest()->state, STATE(RUNNING));
	for (unsigned i = 0; i < 5; i++)
		desk_servers[i].stats.n_nodes = 0;
	use_each_disk(0);
	assert_int_equal(run_to_halt(), STATE(SUCCEEDED));
	rack_close();
}

static void older_mdms_never_see_these_operations(void **state)
{
	rack_open(4);
	ST->system->level = 17;
	for (Pb__OperationOp op = OP(ENTER_MAINTENANCE); op <= OP(REMOVE_SERVER); op++)
		assert_int_equal(start(op, "host4", false), ASH_E_UNSUPPORTED);
	rack_close();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_leader_changes_at_every_command),
		cmocka_unit_test(a_server_that_the_quorum_needs_is_refused),
		cmocka_unit_test(an_entry_that_becomes_unsafe_is_undone),
		cmocka_unit_test(a_repeated_entry_checks_again_and_undoes_nothing),
		cmocka_unit_test(a_repeated_entry_waits_for_current_reports),
		cmocka_unit_test(only_the_exit_ends_the_hold),
		cmocka_unit_test(a_dead_server_without_a_target_node_leaves_by_force),
		cmocka_unit_test(a_recovery_resumes_only_the_node_that_the_maintenance_drained),
		cmocka_unit_test(a_node_that_was_drained_before_stays_drained),
		cmocka_unit_test(a_removal_does_not_weaken_the_quorum),
		cmocka_unit_test(a_removal_names_the_operation_that_has_the_server),
		cmocka_unit_test(the_sdss_of_a_server_must_fit_together),
		cmocka_unit_test(purgeable_volumes_do_not_keep_a_server),
		cmocka_unit_test(a_removal_waits_for_a_slow_purge),
		cmocka_unit_test(older_mdms_never_see_these_operations),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
