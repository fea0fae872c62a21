/* SPDX-License-Identifier: MIT */
/* Devices, servers and fault sets go when their copies have moved away. */
#include <errno.h>

#include "moves.h"
#include "proto/mgmt/commands.pb-c.h"

#define LONG_MS 30000

static int leave(struct desk *d, Pb__Kind kind, uint64_t id, bool stay)
{
	COMMAND(cmd, c, Leave, LEAVE, CMD_LEAVE, leave);

	c.kind = kind;
	c.id = id;
	c.stay = stay;
	return run(&d->c, &cmd);
}

static int remove_by_hand(struct desk *d, struct desk_client *cli, Pb__Kind kind, uint64_t id)
{
	COMMAND(cmd, c, Remove, REMOVE, CMD_REMOVE, remove);
	ADMIN(admin, cmd);
	int code;

	c.kind = kind;
	c.id = id;
	code = desk_admin(cli, &admin);
	desk_pass(d, 1000);
	return code;
}

static void a_server_goes_when_its_copies_have_moved(void **state)
{
	struct desk d;
	unsigned held;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	held = copies_on(&d, d.c.dev[1], false);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[1], false), 0);
	assert_true(mdm_sds(d.c.st, d.c.sds[1])->leaving);
	assert_int_equal(let_work(&d, LONG_MS), held);
	assert_null(mdm_device(d.c.st, d.c.dev[1]));
	assert_null(mdm_sds(d.c.st, d.c.sds[1]));
	assert_balanced(&d, 4);
	desk_close(&d);
}

static void who_stays_after_all_keeps_what_it_has(void **state)
{
	struct desk d;
	unsigned built = 0, before, held;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	held = copies_on(&d, d.c.dev[1], false);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[1], false), 0);
	while (built < 3) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
	}
	desk_pass(&d, 100);
	before = copies_on(&d, d.c.dev[1], false);
	assert_true(before > 0 && before < held);
	assert_int_equal(ask_work(&d, "removal").groups_left, before);
	assert_int_equal(ask_work(&d, "removal").groups_done, held - before);
	assert_int_equal(leave(&d, PB__KIND__KIND_DEVICE, d.c.dev[1], true), 0);
	built = let_work(&d, LONG_MS);
	assert_balanced(&d, 5);
	assert_true(built <= 7);
	assert_int_equal(leave(&d, PB__KIND__KIND_DEVICE, d.c.dev[1], true), ASH_E_STATE);
	desk_close(&d);
}

/* The leader found it empty and proposed its end while an operator took the removal back. */
static void a_removal_that_was_taken_back_does_not_end_late(void **state)
{
	struct desk d;
	COMMAND(cmd, c, Remove, REMOVE, CMD_REMOVE, remove);

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = d.c.dev[4];
	c.emptied = true;
	assert_int_equal(run(&d.c, &cmd), ASH_E_STATE);
	assert_non_null(mdm_device(d.c.st, d.c.dev[4]));
	c.kind = PB__KIND__KIND_SDS;
	c.id = d.c.sds[4];
	assert_int_equal(run(&d.c, &cmd), ASH_E_STATE);
	desk_close(&d);
}

/* Nobody waits for one that is down: its copies are made anew at once. */
static void a_dead_server_goes_without_grace(void **state)
{
	struct desk_client *cli;
	struct desk d;
	unsigned built = 0;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	desk_servers[3].alive = false;
	desk_pass(&d, 3000);
	cli = desk_client(&d, "cli", 55, 56);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_SDS, d.c.sds[3]), 0);
	assert_non_null(strstr(cli->reply->admin->note, "it is down, so its replicas are first"));
	for (unsigned i = 0; i < 100; i++) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
	}
	assert_null(mdm_sds(d.c.st, d.c.sds[3]));
	let_work(&d, LONG_MS);
	assert_balanced(&d, 4);
	desk_close(&d);
}

static void the_removal_of_a_dead_server_has_the_rate_of_the_rebuild(void **state)
{
	struct desk d;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	desk_servers[0].stats.device = d.c.dev[0];
	desk_servers[0].stats.free = 1ULL << 30;
	desk_servers[3].alive = false;
	desk_pass(&d, 3000);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[3], false), 0);
	for (unsigned i = 0; i < 5; i++) {
		desk_servers[0].stats.rebuild_bytes += 10 << 20;
		desk_pass(&d, 1000);
	}
	assert_in_range(ask_work(&d, "removal").bytes_per_s, 9 << 20, 11 << 20);
	assert_int_not_equal(ask_work(&d, "removal").seconds_left, 0);

	/* It cannot end while PGs are unavailable. */
	assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
	assert_int_equal(fail_device(&d.c, d.c.dev[2], 1), 0);
	desk_pass(&d, 200);
	assert_true(desk_status_says(&d, "PGs unavailable"));
	assert_int_not_equal(ask_work(&d, "removal").bytes_per_s, 0);
	assert_int_equal(ask_work(&d, "removal").seconds_left, 0);
	desk_close(&d);
}

static void no_rebuild_is_promised_for_unavailable_pgs(void **state)
{
	unsigned first, second;
	struct desk_client *cli;
	struct desk d;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	first = server_of(&d, row(&d, 0)->replica[0].device);
	second = server_of(&d, row(&d, 0)->replica[1].device);
	desk_servers[first].alive = desk_servers[second].alive = false;
	desk_pass(&d, 10000);
	cli = desk_client(&d, "cli", 55, 56);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_SDS, d.c.sds[first]), 0);
	assert_non_null(strstr(cli->reply->admin->note, "no current replica online"));
	assert_non_null(strstr(cli->reply->admin->note, "--cancel"));
	desk_close(&d);
}

static void no_drain_is_promised_for_the_failed_disk_of_a_running_server(void **state)
{
	struct desk_client *cli;
	unsigned first;
	struct desk d;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	first = server_of(&d, row(&d, 0)->replica[0].device);
	desk_servers[server_of(&d, row(&d, 0)->replica[1].device)].alive = false;
	desk_pass(&d, 3000);
	assert_int_equal(fail_device(&d.c, d.c.dev[first], 1), 0);
	cli = desk_client(&d, "cli", 55, 56);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_SDS, d.c.sds[first]), 0);
	assert_true(mdm_sds(d.c.st, d.c.sds[first])->up);
	assert_non_null(strstr(cli->reply->admin->note, "no current replica online"));
	desk_close(&d);
}

static void a_fault_set_is_cleared(void **state)
{
	struct desk d;
	uint64_t fs[3];

	desk_fault_sets(&d, fs);
	assert_int_equal(leave(&d, PB__KIND__KIND_FAULT_SET, fs[0], false), 0);
	let_work(&d, LONG_MS);
	assert_null(mdm_sds(d.c.st, d.c.sds[0]));
	assert_null(mdm_sds(d.c.st, d.c.sds[3]));
	assert_non_null(mdm_fault_set(d.c.st, fs[0]));
	assert_balanced(&d, 4);
	/* The second would leave one fault set. */
	assert_int_equal(leave(&d, PB__KIND__KIND_FAULT_SET, fs[1], false), ASH_E_CAPACITY);
	assert_non_null(strstr(d.c.res.err.message, "1 fault unit"));
	desk_close(&d);
}

/* With two servers each has a copy of every group: one disk of a server is replaced by another. */
static void a_disk_goes_when_its_neighbour_has_all(void **state)
{
	struct desk d;
	uint64_t second;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[0], false),
			 ASH_E_CAPACITY);
	second = add_device(&d.c, d.c.sds[0], d.c.pool, 900);
	assert_int_equal(desk_open_device(&d, &desk_servers[0], second, 1), 0);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[0], false), 0);
	let_work(&d, LONG_MS);
	assert_null(mdm_device(d.c.st, d.c.dev[0]));
	assert_int_equal(copies_on(&d, second, false), GROUPS);
	assert_int_equal(copies_on(&d, second, true), GROUPS / 2);
	desk_close(&d);
}

/* In a pool of two servers nobody can take its copies before the new disk is there; and the new one
 * may have the path of the old one, which has to be free by then. */
static void a_disk_that_failed_goes_at_once(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[1], false), 0);
	assert_null(mdm_device(d.c.st, d.c.dev[1]));
	/* The other one now has what nobody else has; even if it fails, and by force. */
	assert_int_equal(fail_device(&d.c, d.c.dev[0], 1), 0);
	for (unsigned force = 0; force < 2; force++) {
		assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[0], force),
				 ASH_E_IN_USE);
		assert_non_null(strstr(d.c.res.err.message, "when the disk returns"));
	}
	desk_close(&d);
}

/* What an older version decided is decided again when its log is replayed: else the placement
 * groups of this MDM would be others than those of the rest. */
static void an_older_log_is_applied_as_it_was(void **state)
{
	struct desk d;
	COMMAND(cmd, c, Remove, REMOVE, CMD_REMOVE, remove);

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	assert_int_equal(fail_device(&d.c, d.c.dev[2], 1), 0);
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = d.c.dev[2];
	must(&d.c, &cmd);
	assert_true(mdm_device(d.c.st, d.c.dev[2])->leaving);
	d.c.sds[4] = add_sds(&d.c, "absent", d.c.domain, 0, 104);
	add_device(&d.c, d.c.sds[4], d.c.pool, 304);
	c.kind = PB__KIND__KIND_SDS;
	c.id = d.c.sds[4];
	must(&d.c, &cmd);
	assert_true(mdm_sds(d.c.st, d.c.sds[4])->leaving);
	desk_close(&d);
}

/* One server is lost, and the only one that is left is restarted: for that moment no group has a
 * copy in sync. What is to go is still the only place for second ones. */
static void the_only_place_for_second_copies_stays(void **state)
{
	unsigned built = 0;
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	desk_servers[1].alive = false;
	desk_pass(&d, 3000);
	assert_int_equal(leave(&d, PB__KIND__KIND_DEVICE, d.c.dev[2], false), 0);
	desk_pass(&d, 1000);
	desk_servers[0].alive = false;
	desk_pass(&d, 10000);
	assert_int_equal(in_state(&d, 0), GROUPS);
	desk_servers[0].process += 50;
	assert_int_equal(desk_register(&d, &desk_servers[0]), 0);
	assert_int_equal(desk_open_device(&d, &desk_servers[0], d.c.dev[0], 2), 0);
	for (unsigned i = 0; i < 1000; i++) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
	}
	assert_non_null(mdm_device(d.c.st, d.c.dev[2]));
	assert_int_equal(in_state(&d, 2), GROUPS);
	desk_close(&d);
}

/* A new server that has no copy yet would go at once; but another one is moving its copies there.
 */
static void the_only_place_for_what_leaves_stays(void **state)
{
	struct desk_client *cli;
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	desk_pass(&d, 300); /* it tells how full it is */
	cli = desk_client(&d, "cli", 55, 56);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_SDS, d.c.sds[0]), 0);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_SDS, d.c.sds[2]), ASH_E_CAPACITY);
	let_work(&d, LONG_MS);
	assert_null(mdm_sds(d.c.st, d.c.sds[0]));
	desk_close(&d);
}

/* Nothing has to move away from a disk that was never there, nor from one that has failed. */
static void a_server_without_data_goes_at_once(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	d.c.sds[2] = add_sds(&d.c, "absent", d.c.domain, 0, 102);
	add_device(&d.c, d.c.sds[2], d.c.pool, 302);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[2], false), 0);
	assert_null(mdm_sds(d.c.st, d.c.sds[2]));
	assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[1], false), 0);
	assert_null(mdm_sds(d.c.st, d.c.sds[1]));
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[0], false),
			 ASH_E_CAPACITY);
	desk_close(&d);
}

/* 4 x 1 GiB with 10 % spare: 3 could hold 1.4 GiB. */
static void what_is_used_has_to_fit(void **state)
{
	struct desk_client *cli;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;
	ADMIN(admin, cmd);
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 0; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 800ull << 20;
		desk_servers[i].stats.free = 224ull << 20;
	}
	desk_pass(&d, 500);
	cli = desk_client(&d, "cli", 55, 56);
	c.kind = PB__KIND__KIND_SDS;
	c.id = d.c.sds[0];
	cmd.c_case = PB__COMMAND__C_REMOVE;
	cmd.remove = &c;
	assert_int_equal(desk_admin(cli, &admin), ASH_E_CAPACITY);
	SAYS(cli, "holds 1.5 GiB");
	assert_false(mdm_sds(d.c.st, d.c.sds[0])->leaving);
	for (unsigned i = 0; i < 4; i++)
		desk_servers[i].stats.used = 600ull << 20;
	desk_pass(&d, 500);
	assert_int_equal(desk_admin(cli, &admin), 0);
	assert_non_null(strstr(cli->reply->admin->note, "draining its replicas first"));
	desk_close(&d);
}

/* A disk that was just added has no copy yet, and goes at once; but what it can hold is promised.
 */
static void what_is_promised_has_to_fit(void **state)
{
	struct desk_client *cli;
	COMMAND(cmd, c, Remove, REMOVE, CMD_REMOVE, remove);
	ADMIN(admin, cmd);
	struct desk d;

	desk_cluster(&d, 3);
	assert_int_equal(add_volume(&d.c, "v1", d.c.pool, 1400ull << 20, false), 0);
	add_server(&d, 0);
	desk_pass(&d, 300);
	assert_int_equal(add_volume(&d.c, "v2", d.c.pool, 500ull << 20, false), 0);
	cli = desk_client(&d, "cli", 55, 56);
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = d.c.dev[3];
	assert_int_equal(desk_admin(cli, &admin), ASH_E_CAPACITY);
	SAYS(cli, "thick volumes of storage pool \"pool1\" hold 1.8 GiB");
	assert_non_null(mdm_device(d.c.st, d.c.dev[3]));
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_VOLUME, d.c.res.id, false), 0);
	assert_int_equal(desk_admin(cli, &admin), 0);
	assert_null(mdm_device(d.c.st, d.c.dev[3]));
	desk_close(&d);
}

/* Another disk fails while it leaves, and comes back later. */
static void what_is_promised_keeps_who_leaves(void **state)
{
	unsigned built = 0;
	struct desk d;

	desk_cluster(&d, 5);
	assert_int_equal(add_volume(&d.c, "v1", d.c.pool, 1700ull << 20, false), 0);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[1], false), 0);
	assert_int_equal(fail_device(&d.c, d.c.dev[2], 1), 0);
	for (unsigned i = 0; i < 100; i++) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
	}
	assert_int_equal(in_state(&d, 2), GROUPS);
	/* The others cannot hold all of the volume, so it keeps the replicas that do not fit. */
	assert_int_not_equal(copies_on(&d, d.c.dev[1], false), 0);
	assert_true(desk_status_says(&d, "thick volumes need its capacity"));
	assert_int_equal(desk_open_device(&d, &desk_servers[2], d.c.dev[2], 2), 0);
	for (unsigned i = 0; i < 100; i++) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
	}
	assert_null(mdm_device(d.c.st, d.c.dev[1]));
	desk_close(&d);
}

/* Its groups have nothing that would have to move, though they had once. */
static void a_pool_without_volumes_is_taken_apart(void **state)
{
	struct desk_client *cli;
	struct desk d;
	uint64_t vol;

	desk_cluster(&d, 4);
	assert_int_equal(add_volume(&d.c, "v1", d.c.pool, 8 << 20, true), 0);
	vol = d.c.res.id;
	cli = desk_client(&d, "cli", 55, 56);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_DEVICE, d.c.dev[0]), 0);
	assert_true(mdm_device(d.c.st, d.c.dev[0])->leaving); /* it has data */
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_VOLUME, vol), 0);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_DEVICE, d.c.dev[1]), 0);
	assert_null(mdm_device(d.c.st, d.c.dev[0]));
	assert_null(mdm_device(d.c.st, d.c.dev[1]));
	/* What is left can be used again, as if it were new. */
	assert_int_equal(in_state(&d, 2), GROUPS);
	assert_int_equal(add_volume(&d.c, "v2", d.c.pool, 8 << 20, true), 0);
	vol = d.c.res.id;
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_SDS, d.c.sds[2]), ASH_E_CAPACITY);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_VOLUME, vol), 0);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_SDS, d.c.sds[2]), 0);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_DEVICE, d.c.dev[3]), 0);
	assert_int_equal(remove_by_hand(&d, cli, PB__KIND__KIND_POOL, d.c.pool), 0);
	assert_null(mdm_pool(d.c.st, d.c.pool));
	desk_close(&d);
}

/* As while leadership was to go to another MDM, which did not take it. Nothing else changes then.
 */
static void what_the_log_did_not_take_is_proposed_again(void **state)
{
	struct desk d;
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);

	desk_cluster(&d, 4);
	d.fail_with = -ENOTSUP;
	assert_int_equal(leave(&d, PB__KIND__KIND_SDS, d.c.sds[3], false), 0);
	c.kind = PB__KIND__KIND_SDS;
	c.id = d.c.sds[0];
	c.mode = PB__MAINTENANCE__MAINTENANCE_INSTANT;
	must(&d.c, &cmd);
	c.mode = PB__MAINTENANCE__MAINTENANCE_NONE;
	must(&d.c, &cmd);
	desk_pass(&d, 300);
	assert_true(d.of_case[PB__COMMAND__C_REMOVE] && d.of_case[PB__COMMAND__C_MAINTAIN]);
	d.fail_with = 0;
	desk_pass(&d, 6000);
	assert_null(mdm_sds(d.c.st, d.c.sds[3]));
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_server_goes_when_its_copies_have_moved),
		cmocka_unit_test(who_stays_after_all_keeps_what_it_has),
		cmocka_unit_test(a_removal_that_was_taken_back_does_not_end_late),
		cmocka_unit_test(a_dead_server_goes_without_grace),
		cmocka_unit_test(the_removal_of_a_dead_server_has_the_rate_of_the_rebuild),
		cmocka_unit_test(no_rebuild_is_promised_for_unavailable_pgs),
		cmocka_unit_test(no_drain_is_promised_for_the_failed_disk_of_a_running_server),
		cmocka_unit_test(a_fault_set_is_cleared),
		cmocka_unit_test(a_disk_goes_when_its_neighbour_has_all),
		cmocka_unit_test(a_disk_that_failed_goes_at_once),
		cmocka_unit_test(an_older_log_is_applied_as_it_was),
		cmocka_unit_test(the_only_place_for_second_copies_stays),
		cmocka_unit_test(the_only_place_for_what_leaves_stays),
		cmocka_unit_test(a_server_without_data_goes_at_once),
		cmocka_unit_test(what_is_used_has_to_fit),
		cmocka_unit_test(what_is_promised_has_to_fit),
		cmocka_unit_test(what_is_promised_keeps_who_leaves),
		cmocka_unit_test(a_pool_without_volumes_is_taken_apart),
		cmocka_unit_test(what_the_log_did_not_take_is_proposed_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
