/* SPDX-License-Identifier: MIT */
/* Copies that do not come back are made anew elsewhere. */
#include "desk.h"
#include "mdm/core/control/control.h"

#define GRACE_MS 60000 /* of a new pool */
#define GROUPS 16

/* Copies of a device in that state, -1 = any. */
static unsigned copies(struct desk *d, uint64_t dev, int state)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		int i = mdm_row_find(row(d, pg), dev);

		n += i >= 0 && (state < 0 || row(d, pg)->replica[i].state == state);
	}
	return n;
}

static unsigned building(struct desk *d)
{
	unsigned n = 0;

	for (unsigned i = 0; i < d->c.sdss; i++)
		n += copies(d, d->c.dev[i], ASH_REPLICA_BUILDING);
	return n;
}

static uint64_t builds(const struct mdm_row *r)
{
	for (unsigned i = 0; i < r->replicas; i++)
		if (r->replica[i].state == ASH_REPLICA_BUILDING)
			return r->replica[i].device;
	return 0;
}

/* The primaries say that what is being built is done. Return: how many groups. */
static unsigned join_all(struct desk *d)
{
	unsigned n = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		uint64_t dev = builds(row(d, pg));
		unsigned p = server_of(d, row(d, pg)->replica[row(d, pg)->primary - 1].device);
		bool applied;

		if (!dev)
			continue;
		assert_int_equal(
			report(d, &desk_servers[p], PB__PG_ACTION__PG_JOIN, pg, dev, &applied), 0);
		assert_true(applied);
		n++;
	}
	return n;
}

static void lost_copies_are_made_anew_after_the_grace(void **state)
{
	struct desk d;
	unsigned lost, most = 0;

	desk_cluster(&d, 5);
	desk_volume(&d, NULL);
	lost = copies(&d, d.c.dev[0], -1);
	assert_true(lost > 4);
	desk_servers[0].alive = false;
	desk_pass(&d, GRACE_MS);
	assert_int_equal(in_state(&d, 1), lost);
	assert_int_equal(building(&d), 0);
	desk_pass(&d, 2000);
	assert_int_equal(building(&d), lost);
	check_state(d.c.st); /* among it: never two copies in one fault unit */
	for (unsigned i = 1; i < 5; i++) {
		unsigned n = copies(&d, d.c.dev[i], ASH_REPLICA_BUILDING);

		most = n > most ? n : most;
		assert_in_range(copies(&d, d.c.dev[i], ASH_REPLICA_BUILDING) +
					copies(&d, d.c.dev[i], ASH_REPLICA_IN_SYNC),
				8, 8); /* 16 groups, 2 copies, 4 devices */
	}
	assert_true(most < lost); /* spread over several */
	assert_int_equal(copies(&d, d.c.dev[0], ASH_REPLICA_ABSENT), lost);
	assert_int_equal(join_all(&d), lost);
	desk_pass(&d, 1000);
	assert_int_equal(in_state(&d, 2), GROUPS);
	assert_int_equal(copies(&d, d.c.dev[0], -1), 0); /* forgotten */
	/* Back, it has no part in anything. */
	desk_servers[0].process = 900;
	assert_int_equal(desk_register(&d, &desk_servers[0]), 0);
	assert_int_equal(desk_open_device(&d, &desk_servers[0], d.c.dev[0], 2), 0);
	desk_pass(&d, 2000);
	assert_int_equal(copies(&d, d.c.dev[0], -1), 0);
	assert_int_equal(in_state(&d, 2), GROUPS);
	desk_close(&d);
}

/* Return: the PGs that begin a rebuild during the grace period. */
static unsigned rescued_from(Pb__DiskCondition condition, uint32_t errors, bool leaves,
			     unsigned *ret_last)
{
	COMMAND(cmd, c, Leave, LEAVE, CMD_LEAVE, leave);
	unsigned rescued = 0;
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_servers[1].stats.device = d.c.dev[1];
	desk_servers[1].stats.recent_errors = errors;
	mdm_device(d.c.st, d.c.dev[1])->disk_condition = condition;
	desk_pass(&d, 3000);
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = d.c.dev[1];
	if (leaves)
		must(&d.c, &cmd);
	desk_pass(&d, 3000);
	*ret_last = 0;
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		if (mdm_row_find(row(&d, pg), d.c.dev[0]) < 0)
			continue;
		*ret_last += mdm_row_find(row(&d, pg), d.c.dev[1]) >= 0;
		rescued += builds(row(&d, pg)) != 0;
	}
	desk_close(&d);
	return rescued;
}

static void the_last_replicas_of_an_ailing_disk_leave_without_a_grace(void **state)
{
	unsigned last, rescued = rescued_from(PB__DISK_CONDITION__DISK_FAILING, 0, true, &last);

	assert_true(last > 0);
	assert_int_equal(rescued, last);
	assert_int_equal(rescued_from(PB__DISK_CONDITION__DISK_BAD_SECTORS, 0, true, &last),
			 rescued);
	assert_int_equal(rescued_from(PB__DISK_CONDITION__DISK_SOUND, 1, true, &last), rescued);
	assert_int_equal(rescued_from(PB__DISK_CONDITION__DISK_WORN, 0, true, &last), 0);
	assert_int_equal(rescued_from(PB__DISK_CONDITION__DISK_FAILING, 0, false, &last), 0);
}

static void the_grace_is_the_pools(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	c.pool = d.c.pool;
	c.rebuild_grace_ms = 5000;
	must(&d.c, &cmd);
	desk_servers[1].alive = false;
	desk_pass(&d, 5000);
	assert_int_equal(building(&d), 0);
	desk_pass(&d, 2000);
	assert_int_equal(building(&d), copies(&d, d.c.dev[1], ASH_REPLICA_ABSENT));
	assert_int_not_equal(building(&d), 0);
	desk_close(&d);
}

static void a_failed_device_is_not_waited_for(void **state)
{
	struct desk d;
	unsigned lost;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	lost = copies(&d, d.c.dev[2], -1);
	assert_int_equal(fail_device(&d.c, d.c.dev[2], 1), 0);
	desk_pass(&d, 300);
	assert_int_equal(building(&d), lost);
	check_state(d.c.st);
	desk_close(&d);
}

static void a_new_leader_gives_the_grace_anew(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_pass(&d, 40000);
	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	desk_pass(&d, GRACE_MS - 1000);
	assert_int_equal(building(&d), 0);
	desk_pass(&d, 3000);
	assert_int_not_equal(building(&d), 0);
	desk_close(&d);
}

static uint32_t countdown_s(struct desk *d)
{
	struct desk_client *cli = desk_client(d, "cli", 55, 56);
	uint32_t seconds;

	desk_ask_status(cli);
	seconds = cli->reply->query->pools[0]->rebuild_in_s;
	desk_hang_up(cli);
	return seconds;
}

static void a_third_fault_unit_gets_a_countdown(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_pass(&d, 5000);
	assert_true(desk_status_says(&d, "PGs degraded; rebuild starts after"));
	assert_in_range(countdown_s(&d), 55, 57);
	desk_close(&d);
}

/* With two fault units there is nowhere to go, which is said. */
static void nowhere_to_go(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_pass(&d, 5000);
	assert_true(desk_status_says(&d, "16 PGs degraded; too few fault units are up"));
	assert_false(desk_status_says(&d, "rebuild starts after"));
	assert_int_equal(countdown_s(&d), 0);
	assert_false(desk_status_says(&d, "is blocked"));
	desk_pass(&d, GRACE_MS);
	assert_int_equal(building(&d), 0);
	assert_int_equal(in_state(&d, 1), GROUPS);
	assert_true(desk_status_says(&d, "16 PGs is blocked: no device"));
	assert_false(desk_status_says(&d, "rebuild starts after"));
	desk_close(&d);
}

static void a_lack_of_space_is_told_during_the_grace_period(void **state)
{
	/* Two of the three devices hold two replicas of 1 GiB, less what a pool keeps free. */
	for (uint64_t used_mib = 640; used_mib <= 700; used_mib += 60) {
		bool fits = used_mib == 640;
		struct desk d;

		desk_cluster(&d, 3);
		desk_volume(&d, NULL);
		for (unsigned i = 0; i < 3; i++) {
			desk_servers[i].stats.device = d.c.dev[i];
			desk_servers[i].stats.used = used_mib << 20;
			desk_servers[i].stats.free = (1024 - used_mib) << 20;
		}
		desk_pass(&d, 1000);
		desk_servers[0].alive = false;
		desk_pass(&d, 5000);
		assert_int_equal(desk_status_says(&d, "rebuild starts after"), fits);
		assert_int_equal(desk_status_says(&d, "degraded; the other devices lack "), !fits);
		assert_in_range(countdown_s(&d), 55, 57);
		desk_close(&d);
	}
}

/* A device without room is passed over, also when the plan would fill it. */
static void room_is_looked_at(void **state)
{
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 1; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 600ull << 20;
		desk_servers[i].stats.free = i == 1 ? 0 : 424ull << 20;
	}
	desk_servers[0].alive = false;
	desk_pass(&d, GRACE_MS + 2000);
	assert_int_equal(copies(&d, d.c.dev[1], ASH_REPLICA_BUILDING), 0);
	assert_int_not_equal(building(&d), 0);
	desk_close(&d);
}

/* Only the second server has room. What it holds already gets no extra copy for the maintenance of
 * the first; what the last one held is made anew all the same. */
static void protection_without_room_holds_up_no_rebuild(void **state)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	unsigned extra = 0, alone = 0;
	char text[80];
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 0; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 400ull << 20;
		desk_servers[i].stats.free = i == 1 ? 624ull << 20 : 0;
	}
	desk_pass(&d, 500);
	c.kind = PB__KIND__KIND_SDS;
	c.id = d.c.sds[0];
	c.mode = PB__MAINTENANCE__MAINTENANCE_PROTECTED;
	must(&d.c, &cmd);
	assert_int_equal(fail_device(&d.c, d.c.dev[3], 1), 0);
	for (unsigned i = 0; i < 50; i++) {
		desk_pass(&d, 100);
		join_all(&d);
	}
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&d, pg);

		if (mdm_row_find(r, d.c.dev[2]) >= 0)
			assert_int_equal(mdm_row_in_sync(r), 2);
		else if (mdm_row_in_sync(r) == 2)
			extra++;
		else
			alone++;
	}
	assert_true(extra && alone);
	snprintf(text, sizeof(text), "%u PGs is blocked", alone);
	assert_true(desk_status_says(&d, text));
	snprintf(text, sizeof(text), "%u PGs cannot get an extra replica", extra);
	assert_true(desk_status_says(&d, text));
	desk_close(&d);
}

static void come_back(struct desk *d, unsigned server)
{
	struct desk_server *s = &desk_servers[server];

	s->process = 900;
	assert_int_equal(desk_register(d, s), 0);
	assert_int_equal(desk_open_device(d, s, d->c.dev[server], 2), 0);
}

static unsigned events(struct desk *d, const char *code)
{
	unsigned n = 0;

	for (size_t i = 0; i < d->c.st->events_count; i++)
		n += !strcmp(d->c.st->events[i]->code, code);
	return n;
}

static bool says_no_room(struct desk *d, uint32_t pg, uint64_t bytes)
{
	const struct mdm_row *r = row(d, pg);
	const struct mdm_replica *p = &r->replica[r->primary - 1];
	Pb__PgChange change, *list = &change;
	Pb__PgReport reports = PB__PG_REPORT__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct desk_client *c = desk_servers[server_of(d, p->device)].c;
	int at = mdm_row_find(r, builds(r));

	pb__pg_change__init(&change);
	change.action = PB__PG_ACTION__PG_NO_ROOM;
	change.pool = d->c.pool;
	change.pg = pg;
	change.expect_gen = r->gen;
	change.device = r->replica[at].device;
	change.incarnation = r->replica[at].incarnation;
	change.proposer_incarnation = p->incarnation;
	change.bytes = bytes;
	reports.n_changes = 1;
	reports.changes = &list;
	req.r_case = PB__REQUEST__R_PG_REPORT;
	req.pg_report = &reports;
	assert_int_equal(desk_ask(c, &req), 0);
	return c->reply->pg_report->answers[0]->applied;
}

/* A copy did not fit where it was to be made: it is made where it does, or somebody is told. */
static void a_copy_without_room_goes_elsewhere(void **state)
{
	struct desk d;
	uint32_t pg = 0;
	uint64_t first;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 1; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 400ull << 20;
		desk_servers[i].stats.free = 624ull << 20;
	}
	assert_int_equal(fail_device(&d.c, d.c.dev[0], 1), 0);
	desk_pass(&d, 500);
	while (!builds(row(&d, pg)))
		pg++;
	first = builds(row(&d, pg));
	desk_servers[server_of(&d, first)].stats.free = 100ull << 20;
	assert_true(says_no_room(&d, pg, 150ull << 20));
	desk_pass(&d, 1000);
	assert_int_not_equal(builds(row(&d, pg)), 0);
	assert_int_not_equal(builds(row(&d, pg)), first);
	assert_int_equal(mdm_row_find(row(&d, pg), first), -1);
	check_state(d.c.st);
	/* Nor does it fit there. */
	for (unsigned i = 1; i < 4; i++)
		desk_servers[i].stats.free = 140ull << 20;
	desk_pass(&d, 300);
	assert_true(says_no_room(&d, pg, 150ull << 20));
	desk_pass(&d, 10000);
	assert_int_equal(builds(row(&d, pg)), 0);
	assert_int_equal(events(&d, "NO_PLACE"), 1);
	assert_true(desk_status_says(&d, "1 PGs is blocked: no device"));
	/* Somebody makes room. */
	for (unsigned i = 1; i < 4; i++)
		desk_servers[i].stats.free = 900ull << 20;
	desk_pass(&d, 5000);
	assert_int_not_equal(builds(row(&d, pg)), 0);
	assert_int_equal(events(&d, "PLACE_FOUND"), 1);
	assert_int_equal(events(&d, "NO_PLACE"), 1);
	desk_close(&d);
}

/* The devices report enough space, but reserve part of it for thick volumes. */
static void repeated_refusals_block_the_rebuild(void **state)
{
	uint32_t pg = 0;
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 1; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.free = 200ull << 20;
	}
	assert_int_equal(fail_device(&d.c, d.c.dev[0], 1), 0);
	desk_pass(&d, 500);
	while (!builds(row(&d, pg)))
		pg++;
	for (unsigned i = 0; i < 3; i++) {
		assert_true(says_no_room(&d, pg, 150ull << 20));
		desk_pass(&d, 5000);
	}
	assert_int_equal(builds(row(&d, pg)), 0);
	assert_true(desk_status_says(&d, "is blocked: no device"));
	desk_close(&d);
}

static void the_size_of_a_refused_replica_expires_despite_other_refusals(void **state)
{
	uint32_t pg = 0, other;
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 1; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 100ull << 20;
		desk_servers[i].stats.free = 900ull << 20;
	}
	assert_int_equal(fail_device(&d.c, d.c.dev[0], 1), 0);
	desk_pass(&d, 500);
	while (!builds(row(&d, pg)))
		pg++;
	for (other = pg + 1; !builds(row(&d, other));)
		other++;
	assert_true(says_no_room(&d, pg, 950ull << 20));
	for (unsigned i = 0; i < 3; i++) {
		assert_true(says_no_room(&d, other, (i + 1) << 20));
		desk_pass(&d, 19000);
		assert_int_equal(builds(row(&d, pg)), 0);
	}
	desk_pass(&d, 10000);
	assert_int_not_equal(builds(row(&d, pg)), 0);
	desk_close(&d);
}

/* What returns to a device that has filled up is tried seldom, and another place looked for. */
static void a_returned_copy_without_room_is_replaced(void **state)
{
	struct desk d;
	uint32_t pg = 0;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_pass(&d, 5000);
	come_back(&d, 0);
	desk_pass(&d, 1000);
	while (builds(row(&d, pg)) != d.c.dev[0])
		pg++;
	assert_true(says_no_room(&d, pg, 10 << 20));
	desk_pass(&d, 1000);
	assert_int_not_equal(builds(row(&d, pg)), 0);
	assert_int_not_equal(builds(row(&d, pg)), d.c.dev[0]);
	assert_true(mdm_row_find(row(&d, pg), d.c.dev[0]) >= 0); /* it may be of use yet */
	join_all(&d);
	desk_pass(&d, 1000);
	assert_int_equal(in_state(&d, 2), GROUPS);
	assert_int_equal(mdm_row_find(row(&d, pg), d.c.dev[0]), -1);
	desk_close(&d);
}

/* What is large takes longer than the half minute after which the device is tried again. */
static void a_copy_that_found_another_place_is_finished(void **state)
{
	struct desk d;
	uint64_t instead;
	uint32_t pg = 0;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_pass(&d, 5000);
	come_back(&d, 0);
	desk_pass(&d, 1000);
	while (builds(row(&d, pg)) != d.c.dev[0])
		pg++;
	assert_true(says_no_room(&d, pg, 10 << 20));
	desk_pass(&d, 1000);
	instead = builds(row(&d, pg));
	assert_int_not_equal(instead, 0);
	for (unsigned i = 0; i < 100; i++) {
		char name[16];

		snprintf(name, sizeof(name), "client%u", i);
		assert_int_equal(add_sdc(&d.c, name, 1000 + i), 0); /* the map changes */
		desk_pass(&d, 1000);
		assert_int_equal(builds(row(&d, pg)), instead);
	}
	desk_close(&d);
}

/* A removal waits for better times. */
static void who_leaves_takes_copies_when_nobody_else_can(void **state)
{
	COMMAND(cmd, c, Leave, LEAVE, CMD_LEAVE, leave);
	struct desk d;
	unsigned lost;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = d.c.dev[0];
	must(&d.c, &cmd);
	lost = copies(&d, d.c.dev[2], -1);
	assert_int_equal(fail_device(&d.c, d.c.dev[2], 1), 0);
	desk_pass(&d, 1000);
	/* Of groups that the one that leaves has, the new copy goes to the other; the rest to it.
	 */
	assert_int_equal(building(&d), lost);
	assert_int_not_equal(copies(&d, d.c.dev[0], ASH_REPLICA_BUILDING), 0);
	assert_int_equal(join_all(&d), lost);
	desk_pass(&d, 10000);
	assert_int_equal(in_state(&d, 2), GROUPS);
	assert_true(mdm_device(d.c.st, d.c.dev[0])->leaving);
	assert_int_equal(copies(&d, d.c.dev[0], ASH_REPLICA_IN_SYNC), GROUPS);
	desk_close(&d);
}

/* The lost copy is back while others are made in its place: the quicker way is finished. */
static void the_quicker_way_is_finished(void **state)
{
	struct desk d;
	unsigned lost;
	uint32_t pg = 0;
	uint64_t keeps;
	struct desk_server *p;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	lost = copies(&d, d.c.dev[0], -1);
	desk_servers[0].alive = false;
	desk_pass(&d, GRACE_MS + 2000);
	assert_int_equal(building(&d), lost);
	while (!builds(row(&d, pg)))
		pg++;
	keeps = builds(row(&d, pg));
	p = &desk_servers[server_of(&d, row(&d, pg)->replica[row(&d, pg)->primary - 1].device)];
	p->resync.pool = d.c.pool;
	p->resync.pg = pg;
	p->resync.done = 3 << 20;
	p->resync.left = 2 << 20;
	desk_pass(&d, 500);
	come_back(&d, 0);
	desk_pass(&d, 1000);
	assert_int_equal(builds(row(&d, pg)), keeps);
	assert_int_equal(copies(&d, d.c.dev[0], ASH_REPLICA_BUILDING), lost - 1);
	check_state(d.c.st);
	assert_int_equal(join_all(&d), lost);
	desk_pass(&d, 1000);
	assert_int_equal(in_state(&d, 2), GROUPS);
	assert_int_equal(copies(&d, d.c.dev[0], ASH_REPLICA_IN_SYNC), lost - 1);
	assert_int_equal(copies(&d, d.c.dev[0], -1), lost - 1);
	desk_close(&d);
}

/* It was accused once, two hours ago, and is trusted again. */
static void an_old_accusation_does_not_cost_the_quicker_way(void **state)
{
	const uint64_t long_ago = 2ull * 3600 * 1000 * SVC_MS;
	struct svc_dev *dev;
	unsigned lost;
	struct desk d;

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	ctl_accused(d.svc, d.c.dev[0]);
	dev = svc_dev(d.svc, d.c.dev[0]);
	dev->accused_ns -= long_ago;
	dev->readd_ns = 0;
	lost = copies(&d, d.c.dev[0], -1);
	desk_servers[0].alive = false;
	desk_pass(&d, GRACE_MS + 2000);
	assert_int_equal(building(&d), lost);
	come_back(&d, 0);
	desk_pass(&d, 1000);
	assert_int_equal(copies(&d, d.c.dev[0], ASH_REPLICA_BUILDING), lost);
	desk_close(&d);
}

/* Servers 0 and 1 die, in a pool with a write minimum. Return: a PG that had replicas on both. */
static uint32_t block_writes(struct desk *d, unsigned servers)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	uint32_t pg = 0;

	desk_cluster(d, servers);
	layout.replicas = 3;
	c.pool = d->c.pool;
	c.layout = &layout;
	c.min_write_replicas = 2;
	must(&d->c, &cmd);
	desk_pass(d, 2000);
	desk_volume(d, NULL);
	assert_int_equal(in_state(d, 3), GROUPS);
	desk_servers[0].alive = desk_servers[1].alive = false;
	desk_pass(d, 3000);
	while (mdm_row_in_sync(row(d, pg)) > 1)
		pg++;
	return pg;
}

static void accuse(struct desk *d, unsigned server, unsigned times)
{
	while (times--) {
		svc_dev(d->svc, d->c.dev[server])->readd_ns = 0;
		ctl_accused(d->svc, d->c.dev[server]);
	}
}

static void waiting_writes_shorten_the_delay_of_their_only_target(void **state)
{
	struct desk d;
	uint32_t pg = block_writes(&d, 3);

	accuse(&d, 0, 10);
	come_back(&d, 0);
	desk_pass(&d, 500);
	assert_int_equal(builds(row(&d, pg)), 0);
	desk_pass(&d, 2000);
	assert_int_equal(builds(row(&d, pg)), d.c.dev[0]);
	desk_close(&d);
}

/* After a second accusation the rebuild goes on, or it might never end. */
static void waiting_writes_try_a_returned_replica_once(void **state)
{
	for (unsigned accusations = 1; accusations <= 2; accusations++) {
		struct desk d;
		uint32_t pg = block_writes(&d, 4);
		uint64_t fresh = builds(row(&d, pg));

		assert_int_not_equal(fresh, 0);
		accuse(&d, 0, accusations);
		come_back(&d, 0);
		desk_pass(&d, 5000);
		assert_int_equal(builds(row(&d, pg)), accusations == 1 ? d.c.dev[0] : fresh);
		desk_close(&d);
	}
}

/* The new copies' devices are lost in turn, until the row is full, and beyond. */
static void one_loss_after_the_other(void **state)
{
	struct desk d;

	desk_cluster(&d, 7);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_pass(&d, GRACE_MS + 2000);
	for (unsigned round = 1; round < 5; round++) {
		uint32_t pg = 0;
		uint64_t dev;

		while (mdm_row_find(row(&d, pg), d.c.dev[0]) < 0 || !builds(row(&d, pg)))
			pg++;
		dev = builds(row(&d, pg));
		assert_int_equal(fail_device(&d.c, dev, 1), 0);
		desk_pass(&d, 1000);
		check_state(d.c.st);
		assert_true(!row(&d, pg)->primary || builds(row(&d, pg)));
		assert_int_not_equal(builds(row(&d, pg)), dev);
	}
	desk_close(&d);
}

static void says_used(struct desk *d, struct desk_client *c, uint64_t mib, uint64_t raw_gib)
{
	const Pb__QueryReply *r;

	desk_ask_status(c);
	r = c->reply->query;
	assert_int_equal(r->capacity->raw, raw_gib << 30);
	assert_in_range(r->capacity->used, (mib - 1) << 20, mib << 20);
	assert_in_range(r->volumes[0]->allocated, (mib - 1) << 20, mib << 20);
}

/* Each server tells that it has so many MiB of the only volume for each of its copies. */
static void tell_use(struct desk *d, Pb__NodeUse use[4], unsigned mib)
{
	static Pb__NodeUse *list[4];
	const Pb__Volume *vol = d->c.st->table[PB__KIND__KIND_VOLUME].obj[0];

	for (unsigned i = 0; i < 4; i++) {
		Pb__DeviceStats *s = &desk_servers[i].stats;

		pb__node_use__init(list[i] = &use[i]);
		use[i].node = vol->node;
		use[i].extents = mib * copies(d, d->c.dev[i], ASH_REPLICA_IN_SYNC);
		s->device = d->c.dev[i];
		s->used = use[i].extents << 20;
		s->free = 700ull << 20;
		s->n_nodes = 1;
		s->nodes = &list[i];
	}
	desk_pass(d, 500);
}

/* Not twice, there and where its copies were made anew; and then its room is lost. */
static void what_a_lost_server_held_is_counted_once(void **state)
{
	struct desk d;
	struct desk_client *c;
	Pb__NodeUse use[4];

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	c = desk_client(&d, "cli", 1, 1);
	tell_use(&d, use, 10);
	says_used(&d, c, 10 * GROUPS, 4);
	desk_servers[0].alive = false;
	desk_pass(&d, 2000);
	assert_int_not_equal(in_state(&d, 1), 0);
	says_used(&d, c, 10 * GROUPS, 4);
	desk_pass(&d, GRACE_MS);
	assert_int_not_equal(join_all(&d), 0);
	assert_int_equal(in_state(&d, 2), GROUPS);
	desk_pass(&d, 500);
	tell_use(&d, use, 10);
	says_used(&d, c, 10 * GROUPS, 3);
	desk_close(&d);
}

static void a_new_leader_knows_what_a_lost_server_held(void **state)
{
	struct desk d;
	struct desk_client *c;
	Pb__NodeUse use[4];

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	tell_use(&d, use, 10);
	desk_servers[0].alive = false;
	desk_pass(&d, 2000);
	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	for (unsigned i = 1; i < 4; i++)
		assert_int_equal(desk_register(&d, &desk_servers[i]), 0);
	desk_pass(&d, 500);
	c = desk_client(&d, "cli", 1, 1);
	says_used(&d, c, 10 * GROUPS, 4);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lost_copies_are_made_anew_after_the_grace),
		cmocka_unit_test(the_last_replicas_of_an_ailing_disk_leave_without_a_grace),
		cmocka_unit_test(the_grace_is_the_pools),
		cmocka_unit_test(a_failed_device_is_not_waited_for),
		cmocka_unit_test(a_new_leader_gives_the_grace_anew),
		cmocka_unit_test(a_third_fault_unit_gets_a_countdown),
		cmocka_unit_test(nowhere_to_go),
		cmocka_unit_test(a_lack_of_space_is_told_during_the_grace_period),
		cmocka_unit_test(room_is_looked_at),
		cmocka_unit_test(protection_without_room_holds_up_no_rebuild),
		cmocka_unit_test(a_copy_without_room_goes_elsewhere),
		cmocka_unit_test(repeated_refusals_block_the_rebuild),
		cmocka_unit_test(the_size_of_a_refused_replica_expires_despite_other_refusals),
		cmocka_unit_test(a_returned_copy_without_room_is_replaced),
		cmocka_unit_test(a_copy_that_found_another_place_is_finished),
		cmocka_unit_test(who_leaves_takes_copies_when_nobody_else_can),
		cmocka_unit_test(the_quicker_way_is_finished),
		cmocka_unit_test(an_old_accusation_does_not_cost_the_quicker_way),
		cmocka_unit_test(waiting_writes_shorten_the_delay_of_their_only_target),
		cmocka_unit_test(waiting_writes_try_a_returned_replica_once),
		cmocka_unit_test(one_loss_after_the_other),
		cmocka_unit_test(what_a_lost_server_held_is_counted_once),
		cmocka_unit_test(a_new_leader_knows_what_a_lost_server_held),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
