/* SPDX-License-Identifier: MIT */
/* Where copies go while two servers do not hear each other and all others hear both. */
#include "mdm/core/control/control.h"
#include "moves.h"

#define TIMEOUT_MS 1500 /* from naming a silent peer to a write's timeout */
#define GRACE_MS 60000
#define LONG_MS 30000

static void cut(unsigned one, unsigned other)
{
	desk_servers[one].unheard |= 1u << other;
	desk_servers[other].unheard |= 1u << one;
}

static bool on(struct desk *d, uint32_t pg, unsigned server)
{
	return mdm_row_find(row(d, pg), d->c.dev[server]) >= 0;
}

static unsigned primary(struct desk *d, uint32_t pg)
{
	return server_of(d, row(d, pg)->replica[row(d, pg)->primary - 1].device);
}

static unsigned building(struct desk *d, unsigned server, int led_by)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++)
		n += third(row(d, pg)) && third(row(d, pg))->device == d->c.dev[server] &&
		     (led_by < 0 || (int)primary(d, pg) == led_by);
	return n;
}

/* It has no clients yet, and so would be the one to leave; those that reach it bring it copies. */
static void a_new_server_that_one_other_does_not_reach(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	for (unsigned i = 0; i < 3; i++)
		desk_servers[i].clients = 5;
	add_server(&d, 0);
	cut(0, 3);
	assert_true(let_work(&d, LONG_MS) > 0);
	/* Its share is eight, two of which it would have with the other. */
	assert_int_equal(copies_on(&d, d.c.dev[3], false), 6);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_false(on(&d, pg, 0) && on(&d, pg, 3));
	assert_int_equal(svc_dev(d.svc, d.c.dev[3])->readd_ms, 0); /* nobody accused it */
	assert_int_equal(let_work(&d, LONG_MS), 0);
	desk_servers[0].unheard = desk_servers[3].unheard = 0;
	let_work(&d, LONG_MS);
	assert_balanced(&d, 4);
	desk_close(&d);
}

/* One server in each. */
static void two_sets(struct desk *d, uint64_t ret_fs[2])
{
	desk_open(d);
	d->c.domain = add_domain(&d->c, "pd1");
	d->c.pool = add_pool(&d->c, "pool1", d->c.domain, GROUPS);
	ret_fs[0] = add_fault_set(&d->c, "fs1", d->c.domain);
	ret_fs[1] = add_fault_set(&d->c, "fs2", d->c.domain);
	d->c.sdss = 0;
	for (unsigned i = 0; i < 2; i++)
		add_server(d, ret_fs[i]);
	desk_pass(d, 1000);
	desk_volume(d, NULL);
}

/* The primary changes hands so that a copy can be built, and not for ever. */
static void primaries_do_not_go_to_and_fro(void **state)
{
	struct desk d;
	uint64_t fs[2];
	unsigned proposed;

	two_sets(&d, fs);
	for (unsigned i = 0; i < 6; i++)
		add_server(&d, fs[i % 2]);
	cut(1, 2);
	assert_true(let_work(&d, LONG_MS) > 0);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_false(on(&d, pg, 1) && on(&d, pg, 2));
	proposed = d.proposed;
	let_work(&d, 10000);
	assert_int_equal(d.proposed, proposed);
	for (unsigned i = 1; i < 8; i++)
		desk_servers[i].unheard = 0;
	let_work(&d, LONG_MS);
	assert_balanced(&d, 8);
	desk_close(&d);
}

/* It would lose the copy there, although that one reaches it. */
static void nobody_is_to_lead_who_does_not_hear_the_others(void **state)
{
	struct desk d;
	uint64_t fs[2];

	two_sets(&d, fs);
	desk_servers[1].unheard = 1;
	add_server(&d, fs[0]);
	desk_pass(&d, 10000);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_int_equal(row(&d, pg)->handover, 0);
	assert_true(building(&d, 2, 1) > 0);
	assert_int_equal(building(&d, 2, 0), 0);
	desk_close(&d);
}

/* It has yet to hear who hears whom. */
static void a_new_leader_gives_up_nothing(void **state)
{
	struct desk d;
	uint64_t gen[GROUPS];
	bool applied;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	cut(0, 1);
	desk_pass(&d, TIMEOUT_MS);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		if (on(&d, pg, 0) && on(&d, pg, 1))
			report(&d, &desk_servers[primary(&d, pg)], PB__PG_ACTION__PG_DROP, pg,
			       d.c.dev[!primary(&d, pg)], &applied);
	desk_pass(&d, GRACE_MS + 5000);
	assert_true(building(&d, 2, -1) > 0);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		gen[pg] = row(&d, pg)->gen;
	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	desk_pass(&d, 5000);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_int_equal(row(&d, pg)->gen, gen[pg]);
	desk_close(&d);
}

/* Nothing else may begin on the device that the copy comes from while too many are on their way. */
static void a_third_copy_that_cannot_be_built_goes(void **state)
{
	struct desk d;
	unsigned begun;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	add_server(&d, 0);
	desk_pass(&d, 5000);
	begun = building(&d, 3, 0);
	assert_true(begun > 0);
	cut(0, 3);
	desk_pass(&d, GRACE_MS - 5000);
	assert_int_equal(building(&d, 3, 0), begun);
	desk_pass(&d, 10000);
	assert_int_equal(building(&d, 3, 0), 0);
	let_work(&d, LONG_MS);
	assert_true(copies_on(&d, d.c.dev[3], false) >= 4);
	desk_close(&d);
}

/* A firewall: the one cannot begin to talk, and does not have to. */
static void what_the_primary_hears_is_enough(void **state)
{
	struct desk d;
	unsigned led = 0;
	bool applied;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		led += primary(&d, pg) == 0;
	desk_servers[1].unheard = 1;
	desk_pass(&d, TIMEOUT_MS);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		if (primary(&d, pg) == 0)
			report(&d, &desk_servers[0], PB__PG_ACTION__PG_DROP, pg, d.c.dev[1],
			       &applied);
	desk_pass(&d, 5000);
	assert_int_equal(building(&d, 1, 0), led);
	desk_pass(&d, GRACE_MS);
	assert_int_equal(building(&d, 1, 0), led);
	desk_close(&d);
}

/* That it is not heard at once does not mean that it was not heard for as long as it was away. */
static void who_was_away_is_not_parted(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	desk_servers[1].alive = false;
	desk_servers[0].unheard = desk_servers[2].unheard = 2;
	desk_pass(&d, GRACE_MS - 5000);
	desk_servers[1].process = 900;
	assert_int_equal(desk_register(&d, &desk_servers[1]), 0);
	assert_int_equal(desk_open_device(&d, &desk_servers[1], d.c.dev[1], 2), 0);
	desk_pass(&d, 15000);
	assert_int_equal(building(&d, 0, -1) + building(&d, 2, -1), 0);
	desk_servers[0].unheard = desk_servers[2].unheard = 0;
	desk_pass(&d, 1000);
	assert_true(building(&d, 1, -1) > 0);
	assert_int_equal(building(&d, 0, -1) + building(&d, 2, -1), 0);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_server_that_one_other_does_not_reach),
		cmocka_unit_test(primaries_do_not_go_to_and_fro),
		cmocka_unit_test(nobody_is_to_lead_who_does_not_hear_the_others),
		cmocka_unit_test(a_new_leader_gives_up_nothing),
		cmocka_unit_test(a_third_copy_that_cannot_be_built_goes),
		cmocka_unit_test(what_the_primary_hears_is_enough),
		cmocka_unit_test(who_was_away_is_not_parted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
