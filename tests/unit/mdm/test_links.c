/* SPDX-License-Identifier: MIT */
/* Servers that the MDM hears, and that do not hear each other. */
#include "moves.h"

#include "mdm/core/control/control.h"

#define GRACE_MS 60000
#define TIMEOUT_MS 1500 /* from naming a silent peer to a write's timeout */

/* What each of them does not hear any more, both ways. */
static void cut(unsigned one, unsigned others)
{
	desk_servers[one].unheard |= others;
	for (unsigned i = 0; i < 8; i++)
		if (others >> i & 1)
			desk_servers[i].unheard |= 1u << one;
}

static void heal(void)
{
	for (unsigned i = 0; i < 8; i++)
		desk_servers[i].unheard = 0;
}

static uint64_t primary(struct desk *d, uint32_t pg)
{
	return row(d, pg)->replica[row(d, pg)->primary - 1].device;
}

static uint64_t secondary(struct desk *d, uint32_t pg)
{
	const struct mdm_row *r = row(d, pg);

	return r->replica[r->primary == 1 ? 1 : 0].device;
}

static unsigned copies_left(struct desk *d, uint64_t device)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < 16; pg++) {
		int i = mdm_row_find(row(d, pg), device);

		n += i >= 0 && row(d, pg)->replica[i].state != ASH_REPLICA_ABSENT;
	}
	return n;
}

static Pb__Health health(struct desk *d)
{
	struct desk_client *c = desk_client(d, "cli", 99, 99);
	Pb__Health found;

	desk_ask_status(c);
	found = c->reply->query->health;
	desk_hang_up(c);
	return found;
}

/* Each primary accuses the other copies that it does not hear. Return: how many. */
static unsigned accuse(struct desk *d)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < 16; pg++) {
		struct desk_server *p = &desk_servers[server_of(d, primary(d, pg))];
		unsigned other = server_of(d, secondary(d, pg));
		bool applied;

		if (mdm_row_in_sync(row(d, pg)) < 2 || !(p->unheard >> other & 1))
			continue;
		assert_int_equal(
			report(d, p, PB__PG_ACTION__PG_DROP, pg, secondary(d, pg), &applied), 0);
		assert_true(applied);
		n++;
	}
	return n;
}

/* Whatever is being built is up to date at once, where the primary reaches it. */
static void finish_building(struct desk *d)
{
	bool applied;

	for (uint32_t pg = 0; pg < 16; pg++)
		for (unsigned i = 0; i < row(d, pg)->replicas; i++) {
			struct desk_server *p = &desk_servers[server_of(d, primary(d, pg))];
			uint64_t device = row(d, pg)->replica[i].device;

			if (row(d, pg)->replica[i].state == ASH_REPLICA_BUILDING &&
			    !(p->unheard >> server_of(d, device) & 1))
				report(d, p, PB__PG_ACTION__PG_JOIN, pg, device, &applied);
		}
}

static void pass_and_build(struct desk *d, unsigned ms)
{
	for (unsigned t = 0; t < ms; t += 1000) {
		desk_pass(d, 1000);
		finish_building(d);
	}
}

/* Groups with copies on both that are in that state or a better one. */
static unsigned shared(struct desk *d, unsigned one, unsigned other, int state)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < 16; pg++) {
		int a = mdm_row_find(row(d, pg), d->c.dev[one]);
		int b = mdm_row_find(row(d, pg), d->c.dev[other]);

		n += a >= 0 && b >= 0 && row(d, pg)->replica[a].state >= state &&
		     row(d, pg)->replica[b].state >= state;
	}
	return n;
}

static void who_is_cut_off_leaves_itself(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(1, 0xd);
	desk_pass(&d, 500);
	assert_true(copies_left(&d, d.c.dev[1]) > 4);
	assert_true(accuse(&d) > 4);
	assert_int_equal(copies_left(&d, d.c.dev[1]), 0);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_true(primary(&d, pg) != d.c.dev[1]);
	/* The others are as good as before. */
	for (unsigned i = 0; i < 4; i++)
		assert_true(!svc_dev(d.svc, d.c.dev[i])->readd_ms == (i != 1));

	/* Nothing is tried there while nobody reaches it, and it is not waited for for ever. */
	desk_pass(&d, GRACE_MS / 2);
	assert_int_equal(copies_left(&d, d.c.dev[1]), 0);
	assert_true(in_state(&d, 2) < 16);
	for (unsigned i = 0; i < 10; i++) {
		desk_pass(&d, GRACE_MS / 10);
		finish_building(&d);
	}
	assert_int_equal(copies_left(&d, d.c.dev[1]), 0);
	assert_int_equal(in_state(&d, 2), 16);
	/* All data has two copies again, and a server is missing all the same. */
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_DEGRADED);

	heal();
	for (unsigned i = 0; i < 60; i++) {
		desk_pass(&d, 1000);
		finish_building(&d);
	}
	assert_true(copies_left(&d, d.c.dev[1]) > 0);
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_OK);
	desk_close(&d);
}

/* Groups that nobody writes to at the moment, and of which nobody would notice, too. */
static void nobody_has_to_say_it(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(2, 0xb);
	desk_pass(&d, 250);
	assert_true(copies_left(&d, d.c.dev[2]) > 4); /* it may pass */
	desk_pass(&d, 500);
	assert_int_equal(copies_left(&d, d.c.dev[2]), 0);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_true(row(&d, pg)->primary);
	desk_close(&d);
}

/* Half of them do not hear the other half: either could go on, and both do. */
static void nobody_leaves_a_tie(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(0, 0xc);
	cut(1, 0xc);
	desk_pass(&d, 5000);
	assert_int_equal(in_state(&d, 2), 16);
	desk_close(&d);
}

static void reach(unsigned server, uint32_t clients, uint32_t lost)
{
	desk_servers[server].clients = clients;
	desk_servers[server].clients_lost = lost;
}

/* Two servers are all there are: each could be at fault. */
static void whom_clients_reach_stays(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	assert_false(desk_servers[0].asked);
	cut(0, 0x2);
	reach(0, 0, 5);
	reach(1, 5, 0);
	/* Both have to say so, and it has to last. */
	desk_pass(&d, 400);
	assert_int_equal(in_state(&d, 2), 16);
	desk_pass(&d, 500);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_int_equal(primary(&d, pg), d.c.dev[1]);
	assert_int_equal(health(&d), PB__HEALTH__HEALTH_DEGRADED);
	/* Nothing is tried there, until they hear each other. */
	desk_pass(&d, 10000);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	heal();
	desk_pass(&d, 1000);
	assert_false(desk_servers[0].asked);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 16);
	finish_building(&d);
	assert_int_equal(in_state(&d, 2), 16);
	desk_close(&d);
}

static void whom_fewer_clients_reach_is_not_believed(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 1, 2);
	reach(1, 3, 0);
	desk_pass(&d, 900);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	assert_true(links_blame(d.svc, d.c.sds[0], d.c.sds[1]));
	assert_false(links_blame(d.svc, d.c.sds[1], d.c.sds[0]));
	desk_close(&d);
}

/* The clients' network fails for both, and the one notices it first. */
static void who_says_it_first_does_not_leave(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 5, 0);
	reach(1, 5, 0);
	desk_pass(&d, 1000);
	reach(1, 3, 2);
	for (unsigned i = 0; i < 100; i++) {
		desk_servers[0].asked = false;
		desk_pass(&d, 10);
	}
	assert_int_equal(in_state(&d, 2), 16);
	assert_false(links_blame(d.svc, d.c.sds[1], d.c.sds[0]));
	reach(0, 0, 5);
	desk_pass(&d, 1500);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	desk_close(&d);
}

/* What stands between them is given up before the second count. */
static void who_is_given_up_stays_lost(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 0, 5);
	reach(1, 5, 0);
	desk_pass(&d, 420);
	reach(0, 0, 0);
	desk_pass(&d, 800);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	assert_int_equal(copies_left(&d, d.c.dev[1]), 16);
	desk_close(&d);
}

/* A client has lost the one, and nobody has tried the other. */
static void who_was_lost_leaves(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 0, 0);
	reach(1, 0, 1);
	desk_pass(&d, 900);
	assert_int_equal(copies_left(&d, d.c.dev[1]), 0);
	desk_close(&d);
}

/* They were started a second ago. */
static void who_has_no_clients_yet_gets_time(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 0, 0);
	reach(1, 3, 0);
	desk_pass(&d, 1500);
	assert_int_equal(in_state(&d, 2), 16);
	desk_pass(&d, 1500);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	desk_close(&d);
}

/* Somebody may be waiting for the first answer from it. */
static void who_never_had_clients_leaves_as_soon(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	desk_pass(&d, 3000);
	cut(0, 0x2);
	reach(0, 0, 0);
	reach(1, 3, 0);
	desk_pass(&d, 900);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	desk_close(&d);
}

static void the_primary_is_believed(struct desk *d)
{
	uint64_t p[16];

	assert_int_equal(in_state(d, 2), 16);
	for (uint32_t pg = 0; pg < 16; pg++)
		p[pg] = primary(d, pg);
	assert_int_equal(accuse(d), 16);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_int_equal(primary(d, pg), p[pg]);
}

static void as_many_clients_say_nothing(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 4, 1);
	reach(1, 4, 1);
	desk_pass(&d, 2000);
	the_primary_is_believed(&d);
	desk_close(&d);
}

static void clients_of_one_alone_say_nothing(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 6, 0);
	reach(1, 4, 0);
	desk_pass(&d, 2000);
	the_primary_is_believed(&d);
	desk_close(&d);
}

/* One of them is of a version that does not count. */
static void one_count_says_nothing(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 4, 0);
	for (unsigned i = 0; i < 200; i++) {
		desk_servers[1].asked = false;
		desk_pass(&d, 10);
	}
	the_primary_is_believed(&d);
	desk_close(&d);
}

/* Whom more clients reach may be the one that is cut off from the others. */
static void clients_decide_only_a_tie(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(1, 0xd);
	reach(1, 9, 0);
	desk_pass(&d, 1000);
	assert_int_equal(copies_left(&d, d.c.dev[1]), 0);
	desk_close(&d);
}

/* A server that is cut off has the other copy of what was on one that died a moment ago. */
static void no_copy_goes_in_trust_of_a_dead_one(void **state)
{
	struct desk d;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	desk_pass(&d, 3000);
	desk_servers[2].alive = false;
	desk_pass(&d, 500); /* a peer is named when it was silent for so long */
	cut(4, 0xb);
	desk_pass(&d, 5000);
	assert_int_equal(in_state(&d, 0), 0);
	desk_close(&d);
}

/* Nobody was to blame for the broken links, until one more server fell silent. */
static void a_death_makes_nobody_look_cut_off(void **state)
{
	struct desk d;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	desk_pass(&d, 3000);
	cut(4, 0x3);
	cut(1, 0x4);
	for (unsigned i = 0; i < 30; i++) {
		desk_pass(&d, 1000);
		finish_building(&d);
	}
	desk_servers[2].alive = false;
	desk_pass(&d, 5000);
	assert_int_equal(in_state(&d, 0), 0);
	desk_close(&d);
}

/* A switch between them has failed, and the clients are all on one side. */
static void a_half_without_clients_leaves(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(0, 0xc);
	cut(1, 0xc);
	for (unsigned i = 0; i < 4; i++)
		reach(i, i < 2 ? 0 : 3, i < 2 ? 3 : 0);
	desk_pass(&d, 1000);
	for (uint32_t pg = 0; pg < 16; pg++) {
		unsigned first = server_of(&d, row(&d, pg)->replica[0].device);
		unsigned other = server_of(&d, row(&d, pg)->replica[1].device);
		bool across = (first < 2) != (other < 2);

		assert_int_equal(mdm_row_in_sync(row(&d, pg)), across ? 1 : 2);
		if (across)
			assert_true(server_of(&d, primary(&d, pg)) >= 2);
	}
	desk_close(&d);
}

/* Two servers of one fault set have lost the third, which is all that the other set has. They are
 * more, and it is they that are cut off. */
static void clients_say_more_than_numbers(void **state)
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
		add_server(&d, fs[i / 2]);
	desk_pass(&d, 1000);
	desk_volume(&d, NULL);
	cut(2, 0x3);
	reach(0, 0, 2);
	reach(1, 0, 2);
	reach(2, 2, 0);
	desk_pass(&d, 1000);
	for (uint32_t pg = 0; pg < GROUPS; pg++)
		assert_int_equal(primary(&d, pg), d.c.dev[2]);
	assert_int_equal(in_state(&d, 1), GROUPS);
	heal();
	desk_pass(&d, 5000);
	finish_building(&d);
	assert_int_equal(in_state(&d, 2), GROUPS);

	/* Without their word the one that misses most is at fault. */
	cut(2, 0x3);
	for (unsigned i = 0; i < 150; i++) {
		desk_servers[2].asked = false;
		desk_pass(&d, 10);
	}
	assert_int_equal(copies_left(&d, d.c.dev[2]), 0);
	desk_close(&d);
}

/* Of one broken link only the groups are a matter that lie at both its ends. */
static void other_groups_keep_their_copies(void **state)
{
	unsigned both = 0;
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (uint32_t pg = 0; pg < 16; pg++)
		both += mdm_row_find(row(&d, pg), d.c.dev[0]) >= 0 &&
			mdm_row_find(row(&d, pg), d.c.dev[1]) >= 0;
	assert_true(both > 0);
	cut(0, 0x2);
	reach(0, 2, 0);
	reach(1, 1, 1);
	desk_pass(&d, 900);
	assert_int_equal(in_state(&d, 2), 16 - both);
	for (uint32_t pg = 0; pg < 16; pg++)
		if (mdm_row_in_sync(row(&d, pg)) == 1)
			assert_int_equal(primary(&d, pg), d.c.dev[0]);
	desk_close(&d);
}

/* All that is broken is one link, and a third server is there for both. */
static void another_place_is_found(struct desk *d, uint32_t clients, uint32_t lost)
{
	unsigned both;

	desk_cluster(d, 3);
	desk_volume(d, NULL);
	reach(0, clients, lost);
	reach(1, 3, 0);
	both = shared(d, 0, 1, ASH_REPLICA_IN_SYNC);
	assert_true(both > 0);
	cut(0, 0x2);
	desk_pass(d, TIMEOUT_MS);
	accuse(d);
	/* Neither is anything built where it does not arrive, nor elsewhere too soon. */
	pass_and_build(d, GRACE_MS - 5000);
	assert_int_equal(in_state(d, 2), 16 - both);
	assert_int_equal(shared(d, 0, 1, ASH_REPLICA_BUILDING), 0);
	pass_and_build(d, 10000);
	assert_int_equal(in_state(d, 2), 16);
	/* There it stays, until they hear each other. */
	pass_and_build(d, 2 * GRACE_MS);
	assert_int_equal(in_state(d, 2), 16);
	assert_int_equal(shared(d, 0, 1, ASH_REPLICA_ABSENT), 0);
	heal();
	pass_and_build(d, GRACE_MS);
	assert_int_equal(in_state(d, 2), 16);
	assert_true(shared(d, 0, 1, ASH_REPLICA_IN_SYNC) > 0);
	desk_close(d);
}

static void copies_that_left_are_made_anew(void **state)
{
	struct desk d;

	another_place_is_found(&d, 0, 3);
}

static void accused_copies_are_made_anew(void **state)
{
	struct desk d;

	another_place_is_found(&d, 1, 0);
}

static void what_is_built_in_vain_goes_elsewhere(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	desk_pass(&d, TIMEOUT_MS);
	assert_true(accuse(&d) > 0);
	heal();
	desk_pass(&d, 3000);
	assert_true(shared(&d, 0, 1, ASH_REPLICA_BUILDING) > 0);
	cut(0, 0x2);
	pass_and_build(&d, GRACE_MS - 5000);
	assert_true(shared(&d, 0, 1, ASH_REPLICA_BUILDING) > 0); /* it may go on */
	pass_and_build(&d, 10000);
	assert_int_equal(in_state(&d, 2), 16);
	desk_close(&d);
}

static void a_copy_returns_when_the_network_does(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(0, 0xe);
	desk_pass(&d, 500);
	accuse(&d);
	desk_pass(&d, 5000);
	assert_int_equal(copies_left(&d, d.c.dev[0]), 0);
	heal();
	desk_pass(&d, 1000);
	assert_true(copies_left(&d, d.c.dev[0]) > 4);
	finish_building(&d);
	assert_int_equal(in_state(&d, 2), 16);
	desk_close(&d);
}

static void one_link_says_nothing_so_the_primary_is_believed(void **state)
{
	uint64_t p[16];
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	desk_pass(&d, TIMEOUT_MS);
	for (uint32_t pg = 0; pg < 16; pg++)
		p[pg] = primary(&d, pg);
	assert_true(accuse(&d) > 0);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_int_equal(primary(&d, pg), p[pg]);
	desk_close(&d);
}

/* Everybody misses it, and it can say nothing against that. */
static void the_dead_accuse_nobody(void **state)
{
	uint64_t p[16];
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	cut(3, 0x7);
	desk_servers[3].alive = false;
	d.c.st->system->fail_after_ms = GRACE_MS;
	desk_pass(&d, TIMEOUT_MS);
	for (uint32_t pg = 0; pg < 16; pg++)
		p[pg] = primary(&d, pg);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(svc_sds(d.svc, d.c.sds[i])->cut_peers, 0);
	for (uint32_t pg = 0; pg < 16; pg++) {
		bool applied;

		if (secondary(&d, pg) != d.c.dev[3])
			continue;
		report(&d, &desk_servers[server_of(&d, p[pg])], PB__PG_ACTION__PG_DROP, pg,
		       d.c.dev[3], &applied);
		assert_true(applied);
		assert_int_equal(primary(&d, pg), p[pg]);
	}
	desk_close(&d);
}

/* A disk that hangs is accused by primaries that hear its server well. */
static void a_silent_disk_is_not_the_network(void **state)
{
	struct desk d;
	uint64_t p, other;
	bool applied;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	p = primary(&d, 0);
	other = secondary(&d, 0);
	cut(server_of(&d, p), 0xf & ~(1u << server_of(&d, other)) & ~(1u << server_of(&d, p)));
	desk_pass(&d, 250);
	assert_int_equal(report(&d, &desk_servers[server_of(&d, p)], PB__PG_ACTION__PG_DROP, 0,
				other, &applied),
			 0);
	assert_true(applied);
	assert_int_equal(primary(&d, 0), p);
	desk_close(&d);
}

/* @server reports the secondaries of all its PGs. Return: how many reports were applied. */
static unsigned report_secondaries(struct desk *d, unsigned server)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < 16; pg++) {
		bool applied;

		if (primary(d, pg) != d->c.dev[server] || mdm_row_in_sync(row(d, pg)) < 2)
			continue;
		assert_int_equal(report(d, &desk_servers[server], PB__PG_ACTION__PG_DROP, pg,
					secondary(d, pg), &applied),
				 0);
		n += applied;
	}
	return n;
}

/* Server 0 is the faulty one, and repeats its reports as an SDS does. */
static void expect_it_to_lose_every_pg(struct desk *d)
{
	for (unsigned i = 0; i < 100; i++) {
		report_secondaries(d, 0);
		desk_pass(d, 20);
	}
	assert_int_equal(copies_left(d, d->c.dev[0]), 0);
	assert_int_equal(in_state(d, 0), 0);
	assert_false(desk_status_says(d, "only in-sync replica of"));
	desk_close(d);
}

static void a_report_waits_for_the_client_counts(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	reach(0, 0, 3);
	reach(1, 3, 0);
	desk_pass(&d, 200);
	expect_it_to_lose_every_pg(&d);
}

static void a_report_waits_for_the_second_broken_link(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	cut(0, 0x2);
	desk_pass(&d, 700);
	for (uint32_t pg = 0; pg < 16; pg++) {
		bool applied;

		if (primary(&d, pg) == d.c.dev[0] && secondary(&d, pg) == d.c.dev[1])
			report(&d, &desk_servers[0], PB__PG_ACTION__PG_DROP, pg, d.c.dev[1],
			       &applied);
	}
	cut(0, 0x4);
	desk_pass(&d, 200);
	expect_it_to_lose_every_pg(&d);
}

static void a_report_waits_for_a_late_heartbeat(void **state)
{
	for (unsigned late = 0; late < 2; late++) {
		struct desk d;

		desk_cluster(&d, 3);
		desk_volume(&d, NULL);
		desk_servers[late].next_ns = d.now + 700 * DESK_MS;
		cut(0, 0x6);
		desk_pass(&d, 450);
		expect_it_to_lose_every_pg(&d);
	}
}

static void a_new_leader_waits_for_heartbeats(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	cut(0, 0x6);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(desk_register(&d, &desk_servers[i]), 0);
		desk_servers[i].next_ns = d.now + (i ? 600 : 50) * DESK_MS;
	}
	expect_it_to_lose_every_pg(&d);
}

/* The other replicas were dropped first, for a reason of their own. */
static void health_names_an_isolated_sole_replica(void **state)
{
	struct desk d;
	char text[64];

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	snprintf(text, sizeof(text), "only in-sync replica of %u PGs", report_secondaries(&d, 0));
	cut(0, 0x6);
	desk_pass(&d, 5000);
	assert_true(desk_status_says(&d, text));
	heal();
	pass_and_build(&d, 10000);
	assert_int_equal(in_state(&d, 2), 16);
	assert_false(desk_status_says(&d, "partitioned"));
	desk_close(&d);
}

static void an_sds_that_cannot_encrypt_is_not_called_partitioned(void **state)
{
	Pb__EncryptionReport encryption = PB__ENCRYPTION_REPORT__INIT;
	Pb__DataAuthReport report = PB__DATA_AUTH_REPORT__INIT;
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	cut(0, 0x6);
	desk_pass(&d, 5000);
	assert_true(desk_status_says(&d, "check the network"));
	encryption.n_refused = 1;
	encryption.refused = &desk_servers[0].id;
	report.encryption = &encryption;
	svc_sds(d.svc, desk_servers[1].id)->data_auth = ash_pb_clone(&report);
	d.c.st->system->encryption = PB__ENCRYPTION_POLICY__ENCRYPTION_REQUIRED;
	assert_true(desk_status_says(&d, "refused because encryption is required"));
	assert_false(desk_status_says(&d, "check the network"));
	heal();
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_is_cut_off_leaves_itself),
		cmocka_unit_test(nobody_has_to_say_it),
		cmocka_unit_test(an_sds_that_cannot_encrypt_is_not_called_partitioned),
		cmocka_unit_test(nobody_leaves_a_tie),
		cmocka_unit_test(whom_clients_reach_stays),
		cmocka_unit_test(whom_fewer_clients_reach_is_not_believed),
		cmocka_unit_test(who_says_it_first_does_not_leave),
		cmocka_unit_test(who_is_given_up_stays_lost),
		cmocka_unit_test(who_was_lost_leaves),
		cmocka_unit_test(who_has_no_clients_yet_gets_time),
		cmocka_unit_test(who_never_had_clients_leaves_as_soon),
		cmocka_unit_test(as_many_clients_say_nothing),
		cmocka_unit_test(clients_of_one_alone_say_nothing),
		cmocka_unit_test(one_count_says_nothing),
		cmocka_unit_test(clients_decide_only_a_tie),
		cmocka_unit_test(no_copy_goes_in_trust_of_a_dead_one),
		cmocka_unit_test(a_death_makes_nobody_look_cut_off),
		cmocka_unit_test(a_half_without_clients_leaves),
		cmocka_unit_test(clients_say_more_than_numbers),
		cmocka_unit_test(other_groups_keep_their_copies),
		cmocka_unit_test(copies_that_left_are_made_anew),
		cmocka_unit_test(accused_copies_are_made_anew),
		cmocka_unit_test(what_is_built_in_vain_goes_elsewhere),
		cmocka_unit_test(a_copy_returns_when_the_network_does),
		cmocka_unit_test(one_link_says_nothing_so_the_primary_is_believed),
		cmocka_unit_test(the_dead_accuse_nobody),
		cmocka_unit_test(a_silent_disk_is_not_the_network),
		cmocka_unit_test(a_report_waits_for_the_client_counts),
		cmocka_unit_test(a_report_waits_for_the_second_broken_link),
		cmocka_unit_test(a_report_waits_for_a_late_heartbeat),
		cmocka_unit_test(a_new_leader_waits_for_heartbeats),
		cmocka_unit_test(health_names_an_isolated_sole_replica),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
