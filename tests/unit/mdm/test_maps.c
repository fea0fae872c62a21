/* SPDX-License-Identifier: MIT */
/* Maps for many at once: the log needs its turn meanwhile, or somebody else is elected. */
#include "desk.h"
#include "proto/mgmt/ashlar.pb-c.h"

static int ask_map(struct desk_client *c)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__GetMap get = PB__GET_MAP__INIT;

	req.r_case = PB__REQUEST__R_GET_MAP;
	req.get_map = &get;
	mdm_service_request(c->desk->svc, c->s, &req);
	return (int)c->reply->r_case;
}

/* Each needs the whole map, and that of a large pool takes its time. */
static void all_servers_come_back_at_once(void **state)
{
	struct desk d;
	unsigned pushed = 0;

	desk_cluster(&d, 8);
	for (unsigned i = 0; i < 8; i++) {
		desk_servers[i].alive = false;
		desk_hang_up(desk_servers[i].c);
		desk_servers[i].c = NULL;
	}
	desk_pass(&d, 3000);
	d.hold = true;
	for (unsigned i = 0; i < 8; i++) {
		desk_servers[i].process += 100;
		assert_int_equal(desk_register(&d, &desk_servers[i]), -1);
	}
	d.map_ns = 100 * DESK_MS;
	d.worst_ns = 0;
	d.hold = false;
	desk_run(&d);
	/* One map in an answer, and one pushed. */
	assert_in_range(d.worst_ns, 100 * DESK_MS, 201 * DESK_MS);
	for (unsigned i = 0; i < 8; i++) {
		struct desk_client *c = desk_servers[i].c;

		assert_null(c->reply->error);
		if (c->reply->r_case == PB__REPLY__R_MAP)
			continue;
		pushed++;
		assert_int_equal(c->map->n_sdss, 8);
		/* It has not come yet, and is not made again. */
		assert_int_equal(ask_map(c), PB__REPLY__R__NOT_SET);
	}
	assert_int_equal(pushed, 7);
	desk_pass(&d, 6000);
	assert_int_equal(ask_map(desk_servers[7].c), PB__REPLY__R_MAP);
	desk_close(&d);
}

/* While it changes all the time, too, nobody is forgotten. */
static void pushes_leave_the_log_its_turn(void **state)
{
	struct desk d;
	char name[8];

	desk_cluster(&d, 8);
	d.map_ns = 30 * DESK_MS;
	d.worst_ns = 0;
	for (unsigned i = 0; i < 8; i++) {
		snprintf(name, sizeof(name), "pd%u", i + 10);
		add_domain(&d.c, name);
		mdm_service_set_state(d.svc, d.c.st);
		ash_timers_run(&d.timers, d.now);
	}
	for (unsigned i = 0; i < 8; i++)
		assert_int_equal(desk_servers[i].c->map->version, d.c.st->version - 7 + i);
	desk_run(&d);
	for (unsigned i = 0; i < 8; i++)
		assert_int_equal(desk_servers[i].c->map->version, d.c.st->version);
	assert_in_range(d.worst_ns, 30 * DESK_MS, 31 * DESK_MS);
	desk_close(&d);
}

/* One map takes the time of all, and nobody comes after it. The others were lost with that. */
static void the_last_one_may_take_long(void **state)
{
	for (unsigned servers = 1; servers <= 3; servers++) {
		struct desk d;

		desk_cluster(&d, servers);
		for (unsigned i = 0; i < 3; i++) {
			char name[8];

			snprintf(name, sizeof(name), "pd%u", i + 10);
			add_domain(&d.c, name);
			d.map_ns = (servers == 1 ? 30 : 11) * DESK_MS;
			mdm_service_set_state(d.svc, d.c.st);
			desk_run(&d);
			for (unsigned k = 0; k < servers; k++)
				assert_int_equal(desk_servers[k].c->map->version, d.c.st->version);
		}
		desk_close(&d);
	}
}

/* What changes has nothing to do with its volumes. But its flushes wait for a number that servers
 * tell it, and perhaps no MDM leads by then. */
static void clients_know_the_number_of_what_does_not_concern_them(void **state)
{
	uint64_t volume = 0, owner = 0;
	struct desk_client *sdc;
	unsigned pushes;
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, &sdc);
	MDM_EACH(d.c.st, PB__KIND__KIND_MAPPING, Pb__Mapping, m) {
		volume = m->volume;
		owner = m->sdc;
	}
	assert_int_equal(unmap_volume(&d.c, volume, owner, true), 0);
	mdm_service_set_state(d.svc, d.c.st);
	desk_pass(&d, 3000);
	pushes = sdc->pushes;
	desk_servers[2].alive = false;
	desk_pass(&d, 5000);
	assert_true(mdm_place_version(d.c.st, 0) > 0);
	assert_int_equal(sdc->map->place_version, mdm_place_version(d.c.st, 0));
	assert_in_range(sdc->pushes, pushes + 1, pushes + 5); /* not with each change */
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_servers_come_back_at_once),
		cmocka_unit_test(clients_know_the_number_of_what_does_not_concern_them),
		cmocka_unit_test(the_last_one_may_take_long),
		cmocka_unit_test(pushes_leave_the_log_its_turn),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
