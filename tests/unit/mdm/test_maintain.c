/* SPDX-License-Identifier: MIT */
/* A server goes into maintenance, away, and comes back. */
#include "mdm/core/control/control.h"
#include "moves.h"

#define LONG_MS 30000

static int maintain_any(struct desk *d, Pb__Kind kind, uint64_t id, Pb__Maintenance mode,
			bool force)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);

	c.kind = kind;
	c.id = id;
	c.mode = mode;
	c.force = force;
	return run(&d->c, &cmd);
}

static int maintain(struct desk *d, uint64_t sds, Pb__Maintenance mode, bool force)
{
	return maintain_any(d, PB__KIND__KIND_SDS, sds, mode, force);
}

static unsigned state_on(struct desk *d, uint64_t dev, int state)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		int i = mdm_row_find(row(d, pg), dev);

		n += i >= 0 && row(d, pg)->replica[i].state == state;
	}
	return n;
}

static unsigned work(struct desk *d, unsigned ms)
{
	unsigned built = 0;

	for (unsigned t = 0; t < ms; t += 100) {
		desk_pass(d, 100);
		check_state(d->c.st);
		primaries_work(d, &built);
	}
	return built;
}

static void stop(struct desk *d, unsigned i)
{
	desk_servers[i].alive = false;
	desk_pass(d, 3000);
	assert_false(mdm_sds(d->c.st, d->c.sds[i])->up);
}

static void start(struct desk *d, unsigned i, uint64_t incarnation)
{
	desk_servers[i].process += 50;
	assert_int_equal(desk_register(d, &desk_servers[i]), 0);
	assert_int_equal(desk_open_device(d, &desk_servers[i], d->c.dev[i], incarnation), 0);
}

/* Nothing is made anew for it, however long it is away; then only its own copies are built. */
static void instant(void **state)
{
	struct desk d;
	unsigned held;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	held = copies_on(&d, d.c.dev[0], false);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	assert_int_equal(work(&d, 2000), 0);
	assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_ABSENT), held);
	stop(&d, 0);
	assert_int_equal(work(&d, 200000), 0);
	assert_int_equal(ask_work(&d, "rebuild").groups_left, 0);
	assert_true(desk_status_says(&d, "one current copy while a server is in maintenance"));
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false),
			 ASH_E_STATE);
	assert_non_null(strstr(d.c.res.err.message, "exit-maintenance"));
	start(&d, 0, 2);
	assert_int_equal(work(&d, 2000), 0);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false),
			 ASH_E_STATE);
	assert_non_null(strstr(d.c.res.err.message, "still leaving maintenance"));
	assert_int_equal(maintain(&d, d.c.sds[1], PB__MAINTENANCE__MAINTENANCE_INSTANT, false),
			 ASH_E_IN_USE);
	assert_non_null(strstr(d.c.res.err.message, "still leaving maintenance"));
	assert_int_equal(work(&d, LONG_MS), held);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	assert_false(mdm_sds(d.c.st, d.c.sds[0])->maintenance_ends);
	assert_balanced(&d, 4);
	desk_close(&d);
}

/* It has the only current copies, and was refused. Then it restarted, and nobody served them for a
 * moment: now it was let go, and was said to be ready to stop. */
static void not_while_a_last_copy_restarts(void **state)
{
	COMMAND(cmd, m, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	ADMIN(admin, cmd);
	struct desk_client *cli;
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cli = desk_client(&d, "cli", 57, 58);
	stop(&d, 1);
	m.kind = PB__KIND__KIND_SDS;
	m.id = d.c.sds[0];
	m.mode = PB__MAINTENANCE__MAINTENANCE_INSTANT;
	assert_int_equal(desk_admin(cli, &admin), ASH_E_IN_USE);
	desk_servers[0].alive = false;
	desk_pass(&d, 10000);
	assert_int_equal(row(&d, 0)->primary, 0);
	assert_int_equal(desk_admin(cli, &admin), ASH_E_IN_USE);
	assert_non_null(strstr(cli->reply->error->message, "only current replica"));
	m.force = true;
	assert_int_equal(desk_admin(cli, &admin), -1); /* taken, answered when it is ready */
	desk_pass(&d, 1000);
	assert_null(cli->reply->error);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance,
			 PB__MAINTENANCE__MAINTENANCE_INSTANT);
	desk_close(&d);
}

/* Copies move to a new disk of the other server, and their groups are handed to it all the same. */
static void instant_does_not_wait_for_copies_that_move(void **state)
{
	unsigned led = 0, handed = 0;
	uint64_t second;
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	second = add_device(&d.c, d.c.sds[1], d.c.pool, 900);
	assert_int_equal(desk_open_device(&d, &desk_servers[1], second, 1), 0);
	desk_pass(&d, 10000);
	assert_true(state_on(&d, second, ASH_REPLICA_BUILDING) > 0);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	desk_pass(&d, 10000);
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&d, pg);

		led += r->replica[r->primary - 1].device == d.c.dev[0];
		handed += r->handover != 0;
	}
	assert_true(led > 0);
	assert_int_equal(handed, led);
	desk_close(&d);
}

/* All of its servers are away together, and are waited for together. */
static void a_whole_fault_set(void **state)
{
	struct desk d;
	uint64_t fs[3];
	unsigned held;

	desk_fault_sets(&d, fs);
	held = copies_on(&d, d.c.dev[0], false) + copies_on(&d, d.c.dev[3], false);
	assert_int_equal(maintain_any(&d, PB__KIND__KIND_FAULT_SET, fs[0],
				      PB__MAINTENANCE__MAINTENANCE_INSTANT, false),
			 0);
	assert_int_equal(work(&d, 2000), 0);
	stop(&d, 0);
	stop(&d, 3);
	assert_int_equal(work(&d, 200000), 0);
	start(&d, 0, 2);
	start(&d, 3, 2);
	assert_int_equal(maintain_any(&d, PB__KIND__KIND_FAULT_SET, fs[0],
				      PB__MAINTENANCE__MAINTENANCE_NONE, false),
			 0);
	assert_int_equal(work(&d, LONG_MS), held);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[3])->maintenance, 0);
	assert_balanced(&d, 6);
	desk_close(&d);
}

/* Every group has two copies in sync while it is away, and the extra ones go afterwards. */
static void protected(void **state)
{
	struct desk d;
	unsigned held;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	held = copies_on(&d, d.c.dev[0], false);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 0);
	assert_int_equal(let_work(&d, 5000), held);
	assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_ABSENT), held);
	stop(&d, 0);
	assert_int_equal(let_work(&d, 100000), 0);
	start(&d, 0, 2);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	assert_int_equal(let_work(&d, LONG_MS), held);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	assert_balanced(&d, 4);
	desk_close(&d);
}

/* What is moved for balance, or made anew for others, may take a day. */
static void copies_that_move_do_not_hold_up_its_end(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 0);
	desk_pass(&d, 2000);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	desk_pass(&d, 20000); /* no copy is done */
	assert_true(state_on(&d, d.c.dev[4], ASH_REPLICA_BUILDING) > 0);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	desk_close(&d);
}

/* Else the next maintenance would be over while its copies are behind. */
static void want_of_room_is_forgotten(void **state)
{
	bool applied = false;
	struct desk d;
	uint32_t pg = 0;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	for (unsigned again = 0; again < 2; again++) {
		assert_int_equal(
			maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
		work(&d, 2000);
		assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_ABSENT), GROUPS);
		assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false),
				 0);
		desk_pass(&d, 3000);
		assert_int_not_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
		while (!third(row(&d, pg)))
			pg++;
		if (!again)
			assert_int_equal(report(&d, &desk_servers[1], PB__PG_ACTION__PG_NO_ROOM, pg,
						d.c.dev[0], &applied),
					 0);
		assert_true(applied);
		work(&d, 2 * LONG_MS);
		assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_IN_SYNC), GROUPS);
		assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	}
	desk_close(&d);
}

/* From the first to the last group that is done. */
static void assert_tells(struct desk *d, unsigned held, uint64_t group_bytes)
{
	Pb__Work w = ask_work(d, "maintenance");
	unsigned built = 0;

	for (unsigned t = 0; w.groups_left; t++) {
		assert_true(t < 300);
		assert_int_equal(w.groups_left + w.groups_done, held);
		assert_int_equal(w.bytes_left, w.groups_left * group_bytes);
		assert_int_equal(w.bytes_done, w.groups_done * group_bytes);
		assert_int_equal(w.seconds_left > 0, w.groups_done > 0);
		primaries_work(d, &built);
		desk_pass(d, 100);
		w = ask_work(d, "maintenance");
	}
	assert_int_equal(built, held);
}

static void how_far_it_is_is_told(void **state)
{
	struct desk d;
	unsigned held;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	held = copies_on(&d, d.c.dev[0], false);
	desk_servers[0].stats.device = d.c.dev[0];
	desk_servers[0].stats.used = (uint64_t)held << 20;
	desk_servers[0].stats.free = 500 << 20;
	desk_pass(&d, 500);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 0);
	assert_tells(&d, held, 1 << 20);
	stop(&d, 0);
	start(&d, 0, 2);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	assert_tells(&d, held, 0); /* only what has changed is copied, and nobody knows how much */
	desk_close(&d);
}

static void a_resync_that_its_sds_has_left_has_no_time_left(void **state)
{
	uint32_t pg = 0;
	struct desk d;
	uint64_t primary;
	bool applied;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 0);
	assert_tells(&d, copies_on(&d, d.c.dev[0], false), 0);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	desk_pass(&d, 2000);
	while (mdm_row_find(row(&d, pg), d.c.dev[0]) < 0)
		pg++;
	primary = row(&d, pg)->replica[row(&d, pg)->primary - 1].device;
	assert_int_equal(report(&d, &desk_servers[server_of(&d, primary)], PB__PG_ACTION__PG_JOIN,
				pg, d.c.dev[0], &applied),
			 0);
	assert_true(applied);
	assert_int_not_equal(ask_work(&d, "maintenance").seconds_left, 0);
	stop(&d, 0);
	assert_int_not_equal(ask_work(&d, "maintenance").groups_left, 0);
	assert_int_equal(ask_work(&d, "maintenance").seconds_left, 0);
	desk_close(&d);
}

static void a_resync_whose_source_is_down_has_no_time_left(void **state)
{
	uint32_t pg = 0;
	struct desk d;
	uint64_t primary;
	bool applied;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	work(&d, 1000);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	desk_pass(&d, 2000);
	while (mdm_row_find(row(&d, pg), d.c.dev[0]) < 0)
		pg++;
	primary = row(&d, pg)->replica[row(&d, pg)->primary - 1].device;
	assert_int_equal(report(&d, &desk_servers[server_of(&d, primary)], PB__PG_ACTION__PG_JOIN,
				pg, d.c.dev[0], &applied),
			 0);
	assert_true(applied);
	assert_int_not_equal(ask_work(&d, "maintenance").seconds_left, 0);
	desk_hang_up(desk_servers[1].c); /* or the MDM waits longer for the last replicas */
	desk_servers[1].c = NULL;
	stop(&d, 1);
	assert_int_not_equal(ask_work(&d, "maintenance").groups_left, 0);
	assert_int_equal(ask_work(&d, "maintenance").seconds_left, 0);
	desk_close(&d);
}

/* As an operator does it. Return: the answer has a note with @words. */
static bool end_notes(struct desk *d, uint64_t sds, const char *words)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	struct desk_client *cli = desk_client(d, "cli", 55, 56);
	ADMIN(admin, cmd);
	bool found;

	c.kind = PB__KIND__KIND_SDS;
	c.id = sds;
	assert_int_equal(desk_admin(cli, &admin), 0);
	found = strstr(cli->reply->admin->note, words) != NULL;
	desk_hang_up(cli);
	return found;
}

/* It ends, and the server does not come: the grace time begins, and its copies are made anew. */
static void one_that_does_not_come_back(void **state)
{
	struct desk d;
	unsigned held;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	held = copies_on(&d, d.c.dev[0], false);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	work(&d, 1000);
	stop(&d, 0);
	work(&d, 100000);
	assert_true(end_notes(&d, d.c.sds[0], "not fully up"));
	assert_int_equal(work(&d, 50000), 0);
	assert_int_equal(work(&d, 30000), held);
	assert_int_equal(in_state(&d, 2), GROUPS);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	desk_close(&d);
}

static void what_would_leave_data_without_a_copy_is_refused(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	work(&d, 1000);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false),
			 ASH_E_STATE);
	assert_int_equal(maintain(&d, d.c.sds[1], PB__MAINTENANCE__MAINTENANCE_INSTANT, false),
			 ASH_E_IN_USE);
	assert_non_null(strstr(d.c.res.err.message, "one fault unit at a time"));
	/* Also when told otherwise: it shares groups with the first. */
	assert_int_equal(maintain(&d, d.c.sds[1], PB__MAINTENANCE__MAINTENANCE_INSTANT, true),
			 ASH_E_IN_USE);
	assert_non_null(strstr(d.c.res.err.message, "only current replica"));
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[0], false), ASH_E_STATE);
	desk_close(&d);
	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 ASH_E_CAPACITY);
	assert_non_null(strstr(d.c.res.err.message, "third fault unit"));
	desk_close(&d);
}

static void crash(struct desk *d, unsigned i, uint64_t incarnation)
{
	stop(d, i);
	desk_servers[i].alive = true;
	start(d, i, incarnation);
}

static void assert_all_served_twice(struct desk *d)
{
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		assert_int_equal(mdm_row_in_sync(row(d, pg)), 2);
		assert_true(row(d, pg)->primary);
	}
}

/* While a protected server is away another disk fails: that is mended at once. */
static void protection_outlives_a_failure(void **state)
{
	struct desk d;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 0);
	let_work(&d, 5000);
	stop(&d, 0);
	assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
	work(&d, LONG_MS);
	assert_all_served_twice(&d);
	desk_close(&d);
}

/* It is restarted before the extra copies are there: they are made all the same. */
static void protection_outlives_a_restart(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 0);
	desk_pass(&d, 500);
	crash(&d, 0, 2);
	work(&d, LONG_MS);
	assert_all_served_twice(&d);
	assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_IN_SYNC), 0);
	desk_close(&d);
}

/* The other copies are on a server that died a moment ago: the last ones are not given up. */
static void trust_in_a_dead_one(unsigned ms)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	desk_servers[1].alive = false;
	desk_pass(&d, ms);
	assert_true(mdm_sds(d.c.st, d.c.sds[1])->up); /* nobody knows */
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	work(&d, LONG_MS);
	assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_IN_SYNC), GROUPS);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_int_equal(row(&d, pg)->replica[row(&d, pg)->primary - 1].device, d.c.dev[0]);
	/* It comes back, is brought up to date, and the other one may go. */
	desk_servers[1].alive = true;
	start(&d, 1, 2);
	work(&d, LONG_MS);
	assert_int_equal(state_on(&d, d.c.dev[1], ASH_REPLICA_IN_SYNC), GROUPS);
	assert_int_equal(maintain_left(d.svc, PB__KIND__KIND_SDS, d.c.sds[0]), 0);
	desk_close(&d);
}

static void no_copy_goes_in_trust_of_a_dead_one(void **state)
{
	for (unsigned ms = 10; ms < 700; ms += 70)
		trust_in_a_dead_one(ms);
}

/* The server is back, one of its disks is not, and nobody else can take the copies. */
static void maintenance_ends_without_a_disk_that_died(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	assert_int_equal(maintain(&d, d.c.sds[1], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	work(&d, 2000);
	stop(&d, 1);
	desk_servers[1].process += 50;
	desk_servers[1].alive = true;
	assert_int_equal(desk_register(&d, &desk_servers[1]), 0);
	assert_int_equal(maintain(&d, d.c.sds[1], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	work(&d, 10000);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[1], false),
			 ASH_E_STATE);
	assert_non_null(strstr(d.c.res.err.message, "still leaving maintenance"));
	work(&d, 60000);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[1])->maintenance, 0);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[1], false),
			 ASH_E_CAPACITY);
	assert_non_null(strstr(d.c.res.err.message, "use --force"));
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[1], true), 0);
	desk_close(&d);
}

static void a_pool_that_holds_nothing_is_not_waited_for(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	desk_pass(&d, 1000);
	assert_int_equal(maintain_left(d.svc, PB__KIND__KIND_SDS, d.c.sds[0]), 0);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_NONE, false), 0);
	desk_pass(&d, 1000);
	assert_int_equal(mdm_sds(d.c.st, d.c.sds[0])->maintenance, 0);
	desk_close(&d);
}

/* They hold no group together, so one more costs no further copy. */
static void servers_of_one_fault_set_go_one_by_one(void **state)
{
	struct desk d;
	uint64_t fs[3];

	desk_fault_sets(&d, fs);
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	assert_int_equal(maintain(&d, d.c.sds[1], PB__MAINTENANCE__MAINTENANCE_INSTANT, false),
			 ASH_E_IN_USE);
	assert_int_equal(maintain(&d, d.c.sds[3], PB__MAINTENANCE__MAINTENANCE_INSTANT, false), 0);
	assert_int_equal(work(&d, 2000), 0);
	assert_int_equal(state_on(&d, d.c.dev[3], ASH_REPLICA_IN_SYNC), 0);
	desk_close(&d);
}

static void protection_covers_returned_replicas(void **state)
{
	struct desk d;
	unsigned held;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	held = copies_on(&d, d.c.dev[0], false);
	for (unsigned i = 0; i < 3; i++)
		desk_servers[i].alive = false;
	desk_pass(&d, 10000);
	for (unsigned i = 3; i-- > 0;) {
		start(&d, i, 2);
		desk_pass(&d, 10000);
	}
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		if (mdm_row_find(row(&d, pg), d.c.dev[0]) >= 0)
			assert_true(change_pg(&d.c, PB__PG_ACTION__PG_CAUGHT_UP, pg, d.c.dev[0]));
	assert_int_equal(maintain(&d, d.c.sds[0], PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 0);
	desk_pass(&d, 3000);
	assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_BUILDING), held);
	work(&d, LONG_MS);
	assert_int_equal(state_on(&d, d.c.dev[0], ASH_REPLICA_ABSENT), held);
	assert_int_equal(in_state(&d, 2), GROUPS);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(instant),
		cmocka_unit_test(not_while_a_last_copy_restarts),
		cmocka_unit_test(instant_does_not_wait_for_copies_that_move),
		cmocka_unit_test(a_whole_fault_set),
		cmocka_unit_test(protected),
		cmocka_unit_test(copies_that_move_do_not_hold_up_its_end),
		cmocka_unit_test(want_of_room_is_forgotten),
		cmocka_unit_test(how_far_it_is_is_told),
		cmocka_unit_test(a_resync_that_its_sds_has_left_has_no_time_left),
		cmocka_unit_test(a_resync_whose_source_is_down_has_no_time_left),
		cmocka_unit_test(one_that_does_not_come_back),
		cmocka_unit_test(what_would_leave_data_without_a_copy_is_refused),
		cmocka_unit_test(protection_outlives_a_failure),
		cmocka_unit_test(protection_outlives_a_restart),
		cmocka_unit_test(protection_covers_returned_replicas),
		cmocka_unit_test(no_copy_goes_in_trust_of_a_dead_one),
		cmocka_unit_test(maintenance_ends_without_a_disk_that_died),
		cmocka_unit_test(a_pool_that_holds_nothing_is_not_waited_for),
		cmocka_unit_test(servers_of_one_fault_set_go_one_by_one),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
