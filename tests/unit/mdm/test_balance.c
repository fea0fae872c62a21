/* SPDX-License-Identifier: MIT */
/* Copies and primaries go to where they belong, and never fewer than two copies are in sync. */
#include "mdm/core/control/control.h"
#include "moves.h"

#define SHORT_MS 1000 /* too short for rebalance to begin */
#define LONG_MS 20000

static void a_new_server_gets_its_share_and_no_more_moves(void **state)
{
	struct desk d;
	unsigned built;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	assert_int_equal(let_work(&d, LONG_MS), 0);
	add_server(&d, 0);
	assert_int_equal(let_work(&d, SHORT_MS), 0);
	built = let_work(&d, LONG_MS);
	assert_balanced(&d, 5);
	assert_int_equal(built, copies_on(&d, d.c.dev[4], false));
	assert_int_equal(let_work(&d, LONG_MS), 0); /* and stays so */
	desk_close(&d);
}

static void a_server_that_was_replaced_gets_its_share_again(void **state)
{
	struct desk d;
	unsigned built = 0;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	desk_servers[2].alive = false;
	desk_pass(&d, 62000); /* the grace period */
	for (unsigned i = 0; i < 100; i++) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
	}
	assert_balanced(&d, 4);
	desk_servers[2].process = 900;
	assert_int_equal(desk_register(&d, &desk_servers[2]), 0);
	assert_int_equal(desk_open_device(&d, &desk_servers[2], d.c.dev[2], 2), 0);
	built = let_work(&d, LONG_MS);
	assert_int_equal(built, copies_on(&d, d.c.dev[2], false));
	assert_balanced(&d, 5);
	desk_close(&d);
}

/* With two fault sets a copy can only move inside of its own, and takes the old one's place in the
 * moment in which it joins. */
static void copies_move_inside_of_a_fault_set(void **state)
{
	struct desk d;
	uint64_t fs[2];

	desk_open(&d);
	d.c.domain = add_domain(&d.c, "pd1");
	d.c.pool = add_pool(&d.c, "pool1", d.c.domain, GROUPS);
	fs[0] = add_fault_set(&d.c, "fs1", d.c.domain);
	fs[1] = add_fault_set(&d.c, "fs2", d.c.domain);
	d.c.sdss = 0;
	for (unsigned i = 0; i < 3; i++)
		add_server(&d, fs[i % 2]);
	desk_pass(&d, SHORT_MS);
	desk_volume(&d, NULL);
	assert_int_equal(copies_on(&d, d.c.dev[1], false), GROUPS);
	add_server(&d, fs[1]);
	assert_int_equal(let_work(&d, LONG_MS), GROUPS / 2);
	assert_balanced(&d, 4);
	desk_close(&d);
}

/* A second disk in one of three servers: half of what the first one has goes over, though the
 * server keeps a copy of all those groups. So a first disk that is full to the last extent is
 * helped. */
static void copies_move_between_the_disks_of_a_server(void **state)
{
	struct desk d;
	uint64_t second;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	for (unsigned i = 0; i < 3; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 1024ull << 20;
	}
	second = add_device(&d.c, d.c.sds[0], d.c.pool, 900);
	assert_int_equal(desk_open_device(&d, &desk_servers[0], second, 1), 0);
	let_work(&d, LONG_MS);
	assert_int_equal(copies_on(&d, second, false), GROUPS / 2);
	assert_balanced(&d, 4);
	desk_close(&d);
}

/* While a copy is lost and made anew nothing is evened out. */
static void rebuild_goes_first(void **state)
{
	struct desk d;
	unsigned thirds = 0;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	assert_int_equal(fail_device(&d.c, d.c.dev[0], 1), 0);
	desk_pass(&d, 500);
	add_server(&d, 0);
	desk_pass(&d, LONG_MS);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		thirds += third(row(&d, pg)) && mdm_row_in_sync(row(&d, pg)) == 2;
	assert_int_equal(thirds, 0);
	for (unsigned i = 0; i < 100; i++) {
		desk_pass(&d, 100);
		primaries_work(&d, &thirds);
	}
	let_work(&d, LONG_MS);
	assert_balanced(&d, 5);
	desk_close(&d);
}

/* Nothing else happens when its time is over: somebody has to look by the clock. */
static void a_device_that_had_to_stay_away_gets_its_share(void **state)
{
	struct desk d;
	unsigned built;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	/* As after many accusations: longer than the grace period. */
	svc_dev(d.svc, d.c.dev[4])->readd_ns = svc_now(d.svc) + 128000 * SVC_MS;
	assert_int_equal(let_work(&d, 127000), 0);
	built = let_work(&d, LONG_MS);
	assert_int_equal(built, copies_on(&d, d.c.dev[4], false));
	assert_balanced(&d, 5);
	desk_close(&d);
}

static unsigned thirds(struct desk *d)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++)
		n += third(row(d, pg)) != NULL;
	return n;
}

static void a_device_keeps_its_last_room(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	desk_servers[4].stats.device = d.c.dev[4];
	desk_servers[4].stats.used = 1020ull << 20;
	desk_servers[4].stats.free = 4ull << 20;
	assert_int_equal(let_work(&d, LONG_MS), 0);
	assert_int_equal(thirds(&d), 0);
	/* There is room again; then it fills up while a copy is on its way. */
	desk_servers[4].stats.used = 0;
	desk_servers[4].stats.free = 1024ull << 20;
	desk_pass(&d, LONG_MS);
	assert_int_not_equal(thirds(&d), 0);
	desk_servers[4].stats.used = 1020ull << 20;
	desk_servers[4].stats.free = 4ull << 20;
	desk_pass(&d, 1000);
	assert_int_equal(thirds(&d), 0);
	assert_int_equal(copies_on(&d, d.c.dev[4], false), 0);
	desk_close(&d);
}

static void no_replica_is_dropped_in_favour_of_a_silent_one(void **state)
{
	struct desk d;
	unsigned built = 0;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	for (unsigned t = 0; t < LONG_MS && !copies_on(&d, d.c.dev[4], false); t += 100)
		desk_pass(&d, 100);
	desk_servers[4].alive = false;
	desk_pass(&d, 500); /* silent, but not yet down */
	primaries_work(&d, &built);
	assert_int_not_equal(built, 0);
	desk_pass(&d, SHORT_MS);
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&d, pg);
		unsigned alive = 0;

		for (const struct mdm_replica *c = r->replica; c < r->replica + r->replicas; c++)
			alive += c->state == ASH_REPLICA_IN_SYNC && c->device != d.c.dev[4];
		assert_int_equal(alive, 2);
	}
	desk_close(&d);
}

/* It knows nothing of the plan, and goes on with what it finds. */
static void a_new_leader_goes_on(void **state)
{
	struct desk d;
	unsigned built = 0;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	while (!built) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
	}
	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	built += let_work(&d, LONG_MS);
	assert_balanced(&d, 5);
	assert_in_range(built, copies_on(&d, d.c.dev[4], false),
			copies_on(&d, d.c.dev[4], false) + 1);
	desk_close(&d);
}

static void progress_is_told(void **state)
{
	struct desk d;
	struct desk_server *s = &desk_servers[0];
	unsigned built = 0, share;
	Pb__Work w;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	assert_int_equal(ask_work(&d, "rebalance").groups_left, 0);
	add_server(&d, 0);
	s->stats.device = d.c.dev[0];
	s->stats.used = 320ull << 20; /* of 16 groups with two copies: 10 MiB each */
	s->stats.free = 700ull << 20;
	desk_pass(&d, SHORT_MS);
	share = ask_work(&d, "rebalance").groups_left;
	assert_in_range(share, 6, 7);
	desk_pass(&d, 8000); /* nothing moves yet: that is not its speed */
	for (unsigned t = 0; t < 4; t++) {
		s->stats.rebalance_bytes += 5 << 20;
		desk_pass(&d, 1000);
	}
	w = ask_work(&d, "rebalance");
	assert_int_equal(w.bytes_left, share * (10ull << 20));
	assert_in_range(w.bytes_per_s, 4 << 20, 6 << 20);
	assert_in_range(w.seconds_left, share * 10 / 6, share * 10 / 4 + 1);
	primaries_work(&d, &built);
	desk_pass(&d, 100);
	w = ask_work(&d, "rebalance");
	assert_int_equal(w.groups_done + w.groups_left, share);
	let_work(&d, LONG_MS);
	assert_int_equal(ask_work(&d, "rebalance").groups_left, 0);
	assert_int_equal(ask_work(&d, "rebuild").groups_left, 0);
	assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
	desk_pass(&d, 200);
	assert_int_not_equal(ask_work(&d, "rebuild").groups_left, 0);
	desk_close(&d);
}

static void report_rebuild_traffic(struct desk *d, struct desk_server *s)
{
	for (unsigned t = 0; t < 4; t++) {
		s->stats.rebuild_bytes += 1 << 20;
		desk_pass(d, 1000);
	}
}

static void a_rebuild_that_cannot_complete_has_no_time_left(void **state)
{
	struct desk_server *s = &desk_servers[3];
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 0; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 80ull << 20;
		desk_servers[i].stats.free = 700ull << 20;
	}
	desk_pass(&d, 500);
	assert_int_equal(fail_device(&d.c, d.c.dev[0], 1), 0);
	report_rebuild_traffic(&d, s);
	assert_int_not_equal(ask_work(&d, "rebuild").seconds_left, 0);

	assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
	report_rebuild_traffic(&d, s);
	assert_true(desk_status_says(&d, "PGs unavailable"));
	assert_int_not_equal(ask_work(&d, "rebuild").bytes_per_s, 0);
	assert_int_equal(ask_work(&d, "rebuild").seconds_left, 0);
	desk_close(&d);
}

/* The only other copy of a group has a block that cannot be read, and a server takes longer to
 * start than the grace time: its copies were made anew, and that one without the block. */
static void lost_copy_comes_back(struct desk *d, uint32_t pg, unsigned partner)
{
	unsigned built = 0;

	desk_servers[0].alive = false;
	for (unsigned i = 0; i < 700; i++) {
		desk_pass(d, 100);
		primaries_work(d, &built);
	}
	for (uint32_t i = 0; i < GROUPS; i++) {
		assert_int_equal(mdm_row_in_sync(row(d, i)), 2);
		assert_int_equal(mdm_row_find(row(d, i), d->c.dev[0]) >= 0, i == pg);
	}
	desk_servers[0].process += 50;
	assert_int_equal(desk_register(d, &desk_servers[0]), 0);
	assert_int_equal(desk_open_device(d, &desk_servers[0], d->c.dev[0], 2), 0);
	let_work(d, 30000);
	assert_int_equal(row(d, pg)->replicas, 2);
	assert_true(mdm_row_find(row(d, pg), d->c.dev[0]) >= 0);
	assert_true(mdm_row_find(row(d, pg), d->c.dev[partner]) >= 0);
}

static void what_others_cannot_read_is_waited_for(void **state)
{
	static uint32_t damaged[1];
	struct desk d;
	unsigned partner;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	while (mdm_row_find(row(&d, *damaged), d.c.dev[0]) < 0)
		++*damaged;
	partner = server_of(
		&d,
		row(&d, *damaged)->replica[!mdm_row_find(row(&d, *damaged), d.c.dev[0])].device);
	desk_servers[partner].stats.device = d.c.dev[partner];
	desk_servers[partner].stats.free = 1ull << 30;
	desk_servers[partner].stats.damaged = damaged;
	desk_servers[partner].stats.n_damaged = 1;
	desk_pass(&d, 500);
	lost_copy_comes_back(&d, *damaged, partner);
	/* But not for ever. */
	desk_servers[0].alive = false;
	for (unsigned i = 0, built = 0; i < 37000; i++) {
		desk_pass(&d, 100);
		primaries_work(&d, &built);
		if (i == 34000)
			assert_int_equal(copies_on(&d, d.c.dev[0], false), 1);
	}
	assert_int_equal(copies_on(&d, d.c.dev[0], false), 0);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_server_gets_its_share_and_no_more_moves),
		cmocka_unit_test(a_server_that_was_replaced_gets_its_share_again),
		cmocka_unit_test(copies_move_inside_of_a_fault_set),
		cmocka_unit_test(copies_move_between_the_disks_of_a_server),
		cmocka_unit_test(rebuild_goes_first),
		cmocka_unit_test(a_device_that_had_to_stay_away_gets_its_share),
		cmocka_unit_test(a_device_keeps_its_last_room),
		cmocka_unit_test(no_replica_is_dropped_in_favour_of_a_silent_one),
		cmocka_unit_test(a_new_leader_goes_on),
		cmocka_unit_test(progress_is_told),
		cmocka_unit_test(a_rebuild_that_cannot_complete_has_no_time_left),
		cmocka_unit_test(what_others_cannot_read_is_waited_for),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
