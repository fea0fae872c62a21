/* SPDX-License-Identifier: MIT */
/* What the MDM says about the system's health and room. */
#include "desk.h"
#include "proto/mgmt/ashlar.pb-c.h"

static void status_tells_health_and_capacity(void **state)
{
	struct desk d;
	struct desk_client *c;
	Pb__Request req = PB__REQUEST__INIT, hreq = PB__REQUEST__INIT;
	Pb__Query q = PB__QUERY__INIT;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	Pb__DeviceStats stats = PB__DEVICE_STATS__INIT, *list = &stats;
	Pb__NodeUse use = PB__NODE_USE__INIT, *uses = &use;
	const Pb__QueryReply *r;
	uint8_t process[16];

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	/* 100 extents on each of two devices. */
	use.node =
		mdm_volume(d.c.st, mdm_obj_id(d.c.st->table[PB__KIND__KIND_VOLUME].obj[0]))->node;
	use.extents = 100;
	stats.n_nodes = 1;
	stats.nodes = &uses;
	stats.used = 100 << 20;
	stats.free = 900 << 20;
	hb.n_devices = 1;
	hb.devices = &list;
	hreq.r_case = PB__REQUEST__R_HEARTBEAT;
	hreq.heartbeat = &hb;
	for (unsigned i = 0; i < 2; i++) {
		uuid_of(desk_servers[i].process, process);
		hb.session.data = process;
		hb.session.len = 16;
		stats.device = d.c.dev[i];
		assert_int_equal(desk_ask(desk_servers[i].c, &hreq), 0);
	}
	c = desk_client(&d, "cli", 1, 1);
	desk_ask_status(c);
	r = c->reply->query;
	assert_int_equal(r->health, PB__HEALTH__HEALTH_OK);
	assert_int_equal(r->pgs, 16);
	assert_int_equal(r->degraded_pgs, 0);
	assert_int_equal(r->capacity->raw, 3ull << 30);
	assert_int_equal(r->capacity->used, 100 << 20);
	assert_int_equal(r->volumes[0]->allocated, 100 << 20);
	assert_true(r->pools[0]->n_warnings >= 2); /* no spare, few replicas per device */
	assert_non_null(strstr(r->pools[0]->warnings[0], "spare"));
	desk_servers[0].alive = false;
	desk_pass(&d, 1500);
	desk_ask_status(c);
	r = c->reply->query;
	assert_int_equal(r->health, PB__HEALTH__HEALTH_DEGRADED);
	assert_true(r->degraded_pgs > 0);
	assert_int_equal(r->failed_pgs, 0);
	desk_servers[1].alive = false;
	desk_pass(&d, 5500); /* it may only be overloaded */
	desk_ask_status(c);
	assert_int_equal(c->reply->query->health, PB__HEALTH__HEALTH_FAILED);
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &q;
	q.what = (char *)"events";
	q.limit = 3;
	assert_int_equal(desk_ask(c, &req), 0);
	assert_int_equal(c->reply->query->n_events, 3);
	q.after = c->reply->query->events[0]->seq;
	assert_int_equal(desk_ask(c, &req), 0);
	assert_int_equal(c->reply->query->events[0]->seq, q.after + 1);
	q.what = (char *)"weather";
	assert_int_equal(desk_ask(c, &req), ASH_E_INVALID);
	desk_close(&d);
}

/* Nobody is to look for devices that are there. */
static void groups_that_are_about_to_be_placed(void **state)
{
	struct desk d;
	uint64_t pool;

	desk_cluster(&d, 2);
	pool = add_pool(&d.c, "pool2", d.c.domain, 16);
	for (unsigned i = 0; i < 2; i++) {
		struct desk_server *s = &desk_servers[i];
		uint64_t dev = add_device(&d.c, s->id, pool, 400 + i);

		assert_true(desk_status_says(&d, "not placed: devices in two fault units"));
		assert_int_equal(desk_open_device(&d, s, dev, 1), 0);
	}
	assert_true(desk_status_says(&d, "16 of 16 PGs are not placed yet"));
	desk_pass(&d, 1000);
	assert_false(desk_status_says(&d, "not placed"));
	desk_close(&d);
}

static void reasons_name_the_domain_of_an_ambiguous_pool(void **state)
{
	struct desk d;

	desk_cluster(&d, 2);
	add_pool(&d.c, "twin", add_domain(&d.c, "east"), 16);
	assert_true(desk_status_says(&d, "storage pool \"twin\": 16 of 16 PGs"));
	add_pool(&d.c, "twin", add_domain(&d.c, "west"), 32);
	assert_true(desk_status_says(&d, "\"twin\" in protection domain \"east\": 16 of 16 PGs"));
	assert_true(desk_status_says(&d, "\"twin\" in protection domain \"west\": 32 of 32 PGs"));
	desk_close(&d);
}

static bool asked_for_nodes(struct desk *d, struct desk_server *s)
{
	desk_pass(d, 200);
	assert_non_null(s->c->reply->heartbeat);
	return s->c->reply->heartbeat->list_nodes;
}

/* Who has many volumes tells seldom what they have. */
static void lists_that_are_missing_are_asked_for(void **state)
{
	struct desk_server *s = &desk_servers[0];
	Pb__NodeUse use = PB__NODE_USE__INIT, *uses = &use;
	struct desk d;

	desk_cluster(&d, 2);
	s->stats.device = d.c.dev[0];
	assert_false(asked_for_nodes(&d, s)); /* nothing is there yet */
	s->stats.used = 100 << 20;
	assert_true(asked_for_nodes(&d, s));
	s->stats.nodes = &uses;
	s->stats.n_nodes = 1;
	assert_false(asked_for_nodes(&d, s));
	s->stats.n_nodes = 0;
	assert_false(asked_for_nodes(&d, s));
	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	assert_true(asked_for_nodes(&d, s));
	desk_close(&d);
}

static bool untold(struct desk *d)
{
	struct desk_client *c = desk_client(d, "cli", 1, 1);
	bool all;

	desk_ask_status(c);
	all = c->reply->query->capacity->untold;
	assert_int_equal(c->reply->query->pools[0]->capacity->untold, all);
	desk_hang_up(c);
	return all;
}

/* What it does not know yet is not shown as nothing. */
static void a_new_leader_has_to_hear_how_full_it_is(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	mdm_service_role(d.svc, false, NULL);
	assert_true(untold(&d));
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	for (unsigned i = 0; i < 3; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		assert_int_equal(desk_register(&d, &desk_servers[i]), 0);
		assert_true(untold(&d));
	}
	desk_servers[2].stats.device = 0;
	desk_pass(&d, 500);
	assert_true(untold(&d)); /* some have said it, not all */
	desk_servers[2].stats.device = d.c.dev[2];
	desk_pass(&d, 500);
	assert_false(untold(&d));
	desk_close(&d);
}

/* Two of three run, and nobody serves: better to hear of it before. */
static void one_that_serves_among_tie_breakers_is_told(void **state)
{
	struct desk d;
	struct desk_client *c;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query q = PB__QUERY__INIT;
	COMMAND(cmd, set, MdmSet, MDM_SET, CMD_MDM_SET, mdm_set);
	static char *const names[] = {"a", "b", "c"};
	Pb__MdmMember m[3], *members[] = {&m[0], &m[1], &m[2]};

	desk_cluster(&d, 3);
	set.members = members;
	set.n_members = 3;
	q.what = (char *)"status";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &q;
	for (unsigned managers = 1; managers <= 2; managers++) {
		bool told = false;

		for (unsigned i = 0; i < 3; i++) {
			pb__mdm_member__init(&m[i]);
			m[i].id = i + 1;
			m[i].name = names[i];
			m[i].role = i < managers ? PB__MDM_ROLE__MDM_MANAGER
						 : PB__MDM_ROLE__MDM_TIE_BREAKER;
		}
		assert_int_equal(run(&d.c, &cmd), 0);
		c = desk_client(&d, "cli", 1, 1);
		assert_int_equal(desk_ask(c, &req), 0);
		for (size_t i = 0; i < c->reply->query->n_reasons; i++)
			told |= !!strstr(c->reply->query->reasons[i], "only one of 3 MDMs");
		assert_int_equal(told, managers == 1);
		desk_hang_up(c);
	}
	desk_close(&d);
}

/* A spare of a quarter is the share of one of four equal units, to the byte. */
static void the_spare_asked_for_is_enough(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(pool, p, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	ADMIN(admin, pool);

	desk_cluster(&d, 4);
	c = desk_client(&d, "cli", 1, 1);
	p.has_spare = true;
	p.spare_pct = 25;
	admin.pool = (char *)"pool1";
	assert_int_equal(desk_admin(c, &admin), 0);
	desk_ask_status(c);
	assert_int_equal(c->reply->query->capacity->raw, 4ull << 30);
	assert_int_equal(c->reply->query->capacity->spare, 1ull << 30);
	for (size_t i = 0; i < c->reply->query->pools[0]->n_warnings; i++)
		assert_null(strstr(c->reply->query->pools[0]->warnings[i], "spare"));
	desk_close(&d);
}

/* 2 GiB for one copy of everything, of which half is in use. What more spare takes away,
 * applications cannot write any more. */
static void spare_is_not_taken_from_what_is_in_use(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(pool, p, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	ADMIN(admin, pool);

	desk_cluster(&d, 4);
	desk_volume(&d, NULL);
	for (unsigned i = 0; i < 4; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = desk_servers[i].stats.free = 512ull << 20;
	}
	desk_pass(&d, 500);
	c = desk_client(&d, "cli", 1, 1);
	p.has_spare = true;
	p.spare_pct = 60;
	admin.pool = (char *)"pool1";
	assert_int_equal(desk_admin(c, &admin), ASH_E_CAPACITY);
	SAYS(c, "1 GiB are in use");
	assert_true(mdm_pool(d.c.st, d.c.pool)->spare_pct < 40);
	p.spare_pct = 40;
	assert_int_equal(desk_admin(c, &admin), 0);
	/* Less is always possible, however full the pool is by now. */
	for (unsigned i = 0; i < 4; i++)
		desk_servers[i].stats.used = 1000ull << 20;
	desk_pass(&d, 500);
	p.spare_pct = 30;
	assert_int_equal(desk_admin(c, &admin), 0);
	desk_close(&d);
}

static void full_pools_warn_once(void **state)
{
	struct desk d;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	Pb__DeviceStats stats = PB__DEVICE_STATS__INIT, *list = &stats;
	uint8_t process[16];
	unsigned events;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	stats.used = 850 << 20;
	hb.n_devices = 1;
	hb.devices = &list;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	for (unsigned i = 0; i < 2; i++) {
		uuid_of(desk_servers[i].process, process);
		hb.session.data = process;
		hb.session.len = 16;
		stats.device = d.c.dev[i];
		assert_int_equal(desk_ask(desk_servers[i].c, &req), 0);
	}
	events = d.of_case[PB__COMMAND__C_EVENT];
	desk_pass(&d, 10000);
	assert_int_equal(d.of_case[PB__COMMAND__C_EVENT], events + 1);
	assert_string_equal(d.c.st->events[d.c.st->events_count - 1]->code, "POOL_HIGH");
	desk_close(&d);
}

static int health_now(struct desk *d)
{
	struct desk_client *c = desk_client(d, "cli", 1, 1);

	desk_ask_status(c);
	return (int)c->reply->query->health;
}

/* Servers that refuse applications room are told of once, with the way out. */
static void refusals_are_told_once(void **state)
{
	struct desk d;
	struct desk_server *s = &desk_servers[0];
	const Pb__Event *e;

	desk_cluster(&d, 2);
	desk_volume(&d, NULL);
	s->stats.device = d.c.dev[0];
	s->stats.used = 100 << 20;
	s->stats.free = 901 << 20;
	s->stats.kept = 900 << 20;
	desk_pass(&d, 5000);
	assert_int_equal(health_now(&d), PB__HEALTH__HEALTH_OK);
	s->stats.free = s->stats.kept;
	desk_pass(&d, 5000);
	assert_int_equal(health_now(&d), PB__HEALTH__HEALTH_DEGRADED);
	assert_string_not_equal(d.c.st->events[d.c.st->events_count - 1]->code, "POOL_FULL");
	for (unsigned i = 0; i < 20; i++) {
		s->stats.refused += 7;
		desk_pass(&d, 1000);
	}
	e = d.c.st->events[d.c.st->events_count - 1];
	assert_string_equal(e->code, "POOL_FULL");
	assert_non_null(strstr(e->message, "16 of 16 PGs"));
	assert_string_not_equal(d.c.st->events[d.c.st->events_count - 2]->code, "POOL_FULL");
	desk_close(&d);
}

/* What data servers keep free cannot be promised. */
static void thick_volumes_leave_room(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(add, a, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	COMMAND(grow, g, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	ADMIN(adding, add);
	ADMIN(growing, grow);

	desk_cluster(&d, 2);
	c = desk_client(&d, "cli", 1, 1);
	a.name = (char *)"v";
	a.pool = d.c.pool;
	a.size = 1010ull << 20;
	assert_int_equal(desk_admin(c, &adding), ASH_E_CAPACITY);
	SAYS(c, "kept free");
	a.size = 1000ull << 20;
	assert_int_equal(desk_admin(c, &adding), 0);
	g.volume = c->reply->admin->id;
	g.size = 1010ull << 20;
	assert_int_equal(desk_admin(c, &growing), ASH_E_CAPACITY);
	SAYS(c, "10 MiB more");
	a.name = (char *)"w";
	a.thin = true;
	assert_int_equal(desk_admin(c, &adding), 0);
	desk_close(&d);
}

/* What thin volumes have written is gone; and what a thick one has written was promised once. */
static void thick_volumes_do_not_get_what_is_in_use(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(add, a, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	ADMIN(adding, add);

	desk_cluster(&d, 2);
	c = desk_client(&d, "cli", 1, 1);
	a.name = (char *)"v";
	a.pool = d.c.pool;
	a.size = 400ull << 20;
	assert_int_equal(desk_admin(c, &adding), 0);
	for (unsigned i = 0; i < 2; i++) {
		desk_servers[i].stats.device = d.c.dev[i];
		desk_servers[i].stats.used = 500ull << 20;
		desk_servers[i].stats.free = 524ull << 20;
	}
	desk_pass(&d, 500);
	a.name = (char *)"w";
	a.size = 200ull << 20;
	assert_int_equal(desk_admin(c, &adding), ASH_E_CAPACITY);
	SAYS(c, "900 MiB of that are in use or reserved");
	/* A new leader has to hear that first. */
	mdm_service_role(d.svc, false, NULL);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(desk_register(&d, &desk_servers[i]), 0);
	assert_int_equal(desk_admin(c, &adding), -1);
	desk_pass(&d, 500);
	SAYS(c, "900 MiB of that are in use or reserved");
	a.size = 100ull << 20;
	assert_int_equal(desk_admin(c, &adding), 0);
	desk_close(&d);
}

static void ask_for_thick(struct desk *d, struct desk_client *c[], unsigned n, const char *prefix)
{
	COMMAND(add, a, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	ADMIN(adding, add);
	char name[16];

	a.name = name;
	a.pool = d->c.pool;
	a.size = 300ull << 20;
	for (unsigned i = 0; i < n; i++) {
		snprintf(name, sizeof(name), "%s%u", prefix, i);
		assert_int_equal(desk_admin(c[i], &adding), -1);
	}
}

/* Thin ones use half, so that one fits; whether they come while one is under way, or all wait for a
 * new leader to know. */
static void thick_volumes_are_not_promised_the_same(void **state)
{
	struct desk d;
	struct desk_client *c[5];
	unsigned made;

	for (unsigned round = 0; round < 2; round++) {
		desk_cluster(&d, 2);
		for (unsigned i = 0; i < 5; i++)
			c[i] = desk_client(&d, "cli", 1, i + 1);
		for (unsigned i = 0; i < 2; i++) {
			desk_servers[i].stats.device = d.c.dev[i];
			desk_servers[i].stats.used = 500ull << 20;
			desk_servers[i].stats.free = 524ull << 20;
		}
		desk_pass(&d, 500);
		if (round) {
			mdm_service_role(d.svc, false, NULL);
			mdm_service_role(d.svc, true, "127.0.0.1:6611");
			for (unsigned i = 0; i < 2; i++)
				assert_int_equal(desk_register(&d, &desk_servers[i]), 0);
		}
		d.hold = !round;
		ask_for_thick(&d, c, 5, "v");
		d.hold = false;
		desk_pass(&d, round ? 500 : 1);
		made = 0;
		for (unsigned i = 0; i < 5; i++) {
			made += !c[i]->reply->error;
			if (c[i]->reply->error)
				SAYS(c[i], "in use or reserved for thick volumes");
		}
		assert_int_equal(made, 1);
		desk_close(&d);
	}
}

/* Who waits for one that no majority takes is answered, too; and so when the service ends. */
static void who_waits_for_room_is_answered(void **state)
{
	struct desk d;
	struct desk_client *c[3];

	desk_cluster(&d, 2);
	for (unsigned i = 0; i < 3; i++)
		c[i] = desk_client(&d, "cli", 1, i + 1);
	d.hold = true;
	ask_for_thick(&d, c, 3, "v");
	desk_pass(&d, 11000);
	for (unsigned i = 0; i < 3; i++)
		SAYS(c[i], "no MDM quorum");
	ask_for_thick(&d, c, 3, "w");
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(status_tells_health_and_capacity),
		cmocka_unit_test(groups_that_are_about_to_be_placed),
		cmocka_unit_test(reasons_name_the_domain_of_an_ambiguous_pool),
		cmocka_unit_test(lists_that_are_missing_are_asked_for),
		cmocka_unit_test(a_new_leader_has_to_hear_how_full_it_is),
		cmocka_unit_test(one_that_serves_among_tie_breakers_is_told),
		cmocka_unit_test(the_spare_asked_for_is_enough),
		cmocka_unit_test(spare_is_not_taken_from_what_is_in_use),
		cmocka_unit_test(full_pools_warn_once),
		cmocka_unit_test(refusals_are_told_once),
		cmocka_unit_test(thick_volumes_leave_room),
		cmocka_unit_test(thick_volumes_do_not_get_what_is_in_use),
		cmocka_unit_test(thick_volumes_are_not_promised_the_same),
		cmocka_unit_test(who_waits_for_room_is_answered),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
