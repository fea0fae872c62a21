/* SPDX-License-Identifier: MIT */
/* Maps for many at once: the log needs its turn meanwhile, or somebody else is elected. */
#include "common/base/check.h"
#include "desk.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/packed_map.h"
#include "mdm/core/state/restore/reconcile.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "random.h"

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

/* ---------------------------------------------------------------- who gets what */

static struct desk_client *follow(struct desk *d, uint64_t guid, uint64_t version)
{
	struct desk_client *c = desk_client(d, "sdc", guid, guid + 1);
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t bytes[16];

	uuid_of(guid, bytes);
	reg.guid = (ProtobufCBinaryData){sizeof(bytes), bytes};
	reg.map_version = version;
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(c, &req), 0);
	return c;
}

/* Two hosts with one volume each. */
struct tenants {
	struct desk d;
	uint64_t sdc[2], volume[2];
	struct desk_client *host[2];
};

static void push_changes(struct desk *d)
{
	mdm_service_applied(d->svc, &(Pb__Command)PB__COMMAND__INIT, &d->c.res);
	desk_run(d);
}

static void open_tenants(struct tenants *t)
{
	struct cluster *c = &t->d.c;

	desk_cluster(&t->d, 3);
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(add_volume(c, i ? "b" : "a", c->pool, 1 << 20, true), 0);
		t->volume[i] = c->res.id;
		assert_int_equal(add_sdc(c, i ? "b" : "a", 70 + 10 * i), 0);
		t->sdc[i] = c->res.id;
		assert_int_equal(map_volume(c, t->volume[i], t->sdc[i], false), 0);
	}
	for (unsigned i = 0; i < 2; i++) {
		t->host[i] = follow(&t->d, 70 + 10 * i, 0);
		assert_int_equal(t->host[i]->map->n_volumes, 1);
		assert_int_equal(t->host[i]->map->volumes[0]->id, t->volume[i]);
		assert_int_equal(t->host[i]->map->n_rows, 16);
		t->host[i]->pushes = 0;
	}
}

static bool removes(const Pb__Map *map, Pb__Kind kind)
{
	for (size_t i = 0; i < map->n_removed; i++)
		if (map->removed[i]->kind == kind)
			return true;
	return false;
}

static void changes_reach_only_the_host_concerned(void **state)
{
	struct tenants t;
	struct cluster *c = &t.d.c;

	open_tenants(&t);
	assert_int_equal(add_volume(c, "other", c->pool, 1 << 20, true), 0);
	push_changes(&t.d);
	assert_int_equal(t.host[0]->pushes, 0);
	assert_int_equal(open_volume(c, t.volume[0], t.sdc[0]), 0);
	push_changes(&t.d);
	assert_int_equal(t.host[0]->map->mappings[0]->epoch, c->st->version);
	assert_int_equal(unmap_volume(c, t.volume[0], t.sdc[0], true), 0);
	push_changes(&t.d);
	assert_true(removes(t.host[0]->map, PB__KIND__KIND_MAPPING));
	assert_int_equal(remove_object(c, PB__KIND__KIND_SDC, t.sdc[0], false), 0);
	push_changes(&t.d);
	assert_true(removes(t.host[0]->map, PB__KIND__KIND_SDC));
	assert_int_equal(t.host[0]->pushes, 3);
	assert_int_equal(t.host[1]->pushes, 0);
	assert_int_equal(desk_servers[0].c->map->version, c->st->version);
	desk_close(&t.d);
}

/* A restored state has no change log, and a removed mapping does not name its SDC. */
static void an_unmap_reaches_a_host_through_a_restarted_mdm(void **state)
{
	struct ash_error err;
	struct mdm_state *old;
	uint64_t version;
	struct tenants t;
	uint8_t *data;
	size_t bytes;

	open_tenants(&t);
	old = t.d.c.st;
	version = t.host[0]->map->version;
	desk_hang_up(t.host[0]);
	assert_int_equal(unmap_volume(&t.d.c, t.volume[0], t.sdc[0], true), 0);
	data = mdm_snapshot(old, &bytes);
	t.d.c.st = mdm_restore(data, bytes, &err);
	mdm_service_set_state(t.d.svc, t.d.c.st);
	mdm_state_free(old);
	free(data);
	t.host[0] = follow(&t.d, 70, version);
	assert_int_equal(t.host[0]->map->base_version, version);
	assert_true(removes(t.host[0]->map, PB__KIND__KIND_MAPPING));
	desk_close(&t.d);
}

/* Otherwise every host would need a whole map at the next failover. */
static void idle_hosts_stay_within_reach_of_deltas(void **state)
{
	struct tenants t;
	struct cluster *c = &t.d.c;

	open_tenants(&t);
	for (unsigned i = 0; i < MDM_REMOVED_MAX + 100; i++) {
		assert_int_equal(map_volume(c, t.volume[0], t.sdc[1], true), 0);
		assert_int_equal(unmap_volume(c, t.volume[0], t.sdc[1], true), 0);
		if (i % 64 == 0)
			push_changes(&t.d);
	}
	assert_true(c->st->removed_floor > 0);
	assert_true(t.host[0]->map->version >= c->st->removed_floor);
	assert_true(t.host[0]->map->base_version > 0);
	assert_in_range(t.host[0]->pushes, 2, 10);
	desk_close(&t.d);
}

/* Each map takes a whole turn here. */
static void servers_and_deltas_go_first_but_nobody_starves(void **state)
{
	struct desk_client *late;
	struct tenants t;
	char name[16];

	open_tenants(&t);
	assert_int_equal(add_sdc(&t.d.c, "late", 90), 0);
	t.d.map_ns = 30 * DESK_MS;
	ash_timer_cancel(&t.d.timers, &t.d.svc->tick_timer);
	late = desk_client(&t.d, "sdc", 90, 91);
	late->s->sdc = t.d.c.res.id;
	svc_follow(late->s, 0);
	assert_int_equal(sds_down(&t.d.c, t.d.c.sds[2], desk_servers[2].process), 0);
	for (unsigned turn = 0; turn < 6; turn++) {
		assert_int_equal(t.host[0]->pushes + t.host[1]->pushes, turn < 3 ? 0 : turn - 3);
		assert_int_equal(late->pushes, 0);
		ash_timers_run(&t.d.timers, t.d.now);
	}
	assert_int_equal(late->pushes, 1);
	assert_int_equal(open_volume(&t.d.c, t.volume[0], t.sdc[0]), 0);
	for (unsigned turn = 0; turn < 10; turn++) {
		snprintf(name, sizeof(name), "v%u", turn);
		assert_int_equal(add_sdc(&t.d.c, name, 1000 + turn), 0);
		svc_push_soon(t.d.svc);
		ash_timers_run(&t.d.timers, t.d.now);
	}
	assert_int_equal(t.host[0]->pushes, 2);
	desk_close(&t.d);
}

static size_t unsent_bytes;

static size_t backlog(struct mdm_port *port)
{
	return unsent_bytes;
}

/* Hundreds of them would otherwise pile up in the MDM's memory on a slow network. */
static void whole_maps_wait_for_the_network(void **state)
{
	struct desk_client *late[3];
	struct tenants t;
	char name[16];

	open_tenants(&t);
	t.d.port.backlog = backlog;
	unsent_bytes = 1 << 30;
	for (unsigned i = 0; i < 3; i++) {
		snprintf(name, sizeof(name), "late%u", i);
		assert_int_equal(add_sdc(&t.d.c, name, 1000 + 10 * i), 0);
		late[i] = follow(&t.d, 1000 + 10 * i, 0);
		assert_int_equal(ask_map(late[i]), PB__REPLY__R__NOT_SET);
	}
	assert_int_equal(open_volume(&t.d.c, t.volume[0], t.sdc[0]), 0);
	push_changes(&t.d);
	assert_int_equal(t.host[0]->pushes, 1);
	assert_int_equal(late[0]->pushes, 0);
	desk_pass(&t.d, 1100); /* the backlog may be that of a peer that hangs */
	assert_int_equal(late[0]->pushes, 1);
	assert_int_equal(late[1]->pushes + late[2]->pushes, 0);
	desk_hang_up(late[1]);
	unsent_bytes = 0;
	desk_pass(&t.d, 30);
	assert_int_equal(late[2]->pushes, 1);
	assert_int_equal(ask_map(late[2]), PB__REPLY__R_MAP);
	desk_close(&t.d);
}

/* ---------------------------------------------------------------- contents */

static void compare_receivers(struct random_run *r, struct mdm_map_packer *packer, int kind)
{
	enum mdm_audience audience = kind == PB__KIND__KIND_SDS	  ? MDM_FOR_SDS
				     : kind == PB__KIND__KIND_SDC ? MDM_FOR_SDC
								  : MDM_FOR_ADMIN;
	const struct mdm_state *st = r->c.st;

	for (size_t i = 0; i < st->table[kind].count && i < 3; i++) {
		uint64_t id = mdm_obj_id(st->table[kind].obj[i]);
		uint64_t back = ash_prng_below(&r->rng, 1ull << ash_prng_below(&r->rng, 11));
		uint64_t have = st->version > back ? st->version - back : 0;

		assert_true(mdm_map_is_exact(st, audience, id, have,
					     mdm_map_pack(packer, audience, id, have)));
	}
}

static void packed_maps_equal_a_scan_of_the_state(void **state)
{
	ash_slow_asserts = false; /* they would repeat the comparison */
	for (uint64_t seed = 1; seed <= 4; seed++) {
		struct mdm_map_packer *packer;
		struct random_run r;

		random_start(&r, seed + 700);
		packer = mdm_map_packer_new(r.c.st);
		for (unsigned i = 0; i < 1000; i++) {
			random_step(&r);
			compare_receivers(&r, packer, PB__KIND__KIND_SDS);
			compare_receivers(&r, packer, PB__KIND__KIND_SDC);
			compare_receivers(&r, packer, PB__KIND__KIND_MDM);
		}
		assert_true(mdm_index_is_exact(r.c.st));
		mdm_map_packer_free(packer);
		free_cluster(&r.c);
	}
}

/* ---------------------------------------------------------------- tombstones */

/* Return: the node of a volume that has just been deleted. */
static uint64_t delete_a_volume(struct cluster *c)
{
	uint64_t node;

	assert_int_equal(add_volume(c, "v", c->pool, 1 << 20, true), 0);
	node = mdm_volume(c->st, c->res.id)->node;
	assert_int_equal(remove_object(c, PB__KIND__KIND_VOLUME, c->res.id, false), 0);
	return node;
}

/* Return: how many devices the only tombstone of the SDS's delta lists. */
static size_t listed_for(const struct cluster *c, struct mdm_map_packer *packer, unsigned server,
			 uint64_t have)
{
	Pb__Map *map = ash_pb_clone(mdm_map_pack(packer, MDM_FOR_SDS, c->sds[server], have));
	size_t count;

	assert_int_equal(map->n_tombstones, 1);
	count = map->tombstones[0]->n_pending_devices;
	ash_pb_free(map);
	return count;
}

static void a_tombstone_lists_only_the_receivers_devices(void **state)
{
	COMMAND(cmd, move, DeviceMove, DEVICE_MOVE, CMD_DEVICE_MOVE, device_move);
	struct mdm_map_packer *packer;
	struct cluster c;
	uint64_t have;

	make_cluster(&c, 4, 1024);
	packer = mdm_map_packer_new(c.st);
	delete_a_volume(&c);
	assert_int_equal(listed_for(&c, packer, 1, 0), 1);
	c.st->system->features &= ~ASH_GATE_LARGE_CLUSTERS;
	assert_int_equal(listed_for(&c, packer, 1, 0), 4);
	c.st->system->features |= ASH_GATE_LARGE_CLUSTERS;

	assert_int_equal(fail_device(&c, c.dev[3], 1), 0);
	have = c.st->version;
	move.device = c.dev[3];
	move.sds = c.sds[1];
	move.path = (char *)"/dev/moved";
	must(&c, &cmd);
	assert_int_equal(listed_for(&c, packer, 1, have), 2);
	assert_int_equal(listed_for(&c, packer, 3, have), 0);
	mdm_map_packer_free(packer);
	free_cluster(&c);
}

static void a_restore_from_an_sds_asks_all_devices_again(void **state)
{
	COMMAND(cmd, recover, Recover, RECOVER, CMD_RECOVER, recover);
	Pb__MdmMember member = PB__MDM_MEMBER__INIT;
	struct ash_map_file file = {0};
	struct ash_error err;
	struct cluster c;
	uint64_t node;
	Pb__Map *saved;

	make_cluster(&c, 4, 1024);
	node = delete_a_volume(&c);
	saved = mdm_map_for(c.st, MDM_FOR_SDS, c.sds[0], 0);
	ash_map_file_add(&file, saved);
	mdm_state_free(c.st);
	c.st = mdm_backup_read(&file, &err);
	assert_int_equal(mdm_tombstone(c.st, node)->n_pending_devices, 1);
	recover.dr_epoch = 1;
	recover.member = &member;
	member.id = (1ull << MDM_EPOCH_SHIFT) + 1;
	member.name = (char *)"mdm1";
	must(&c, &cmd);
	assert_int_equal(mdm_tombstone(c.st, node)->n_pending_devices, 4);
	ash_pb_free(saved);
	free(file.data);
	free_cluster(&c);
}

static void compare_capacity(const struct mdm_state *st, const Pb__Pool *pool)
{
	struct mdm_capacity summed, counted;
	uint64_t bytes[2] = {0};

	mdm_capacity(st, pool, pool->spare_pct, &summed);
	mdm_capacity_without(st, pool, pool->spare_pct, PB__KIND__KIND_NONE, 0, &counted);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (mdm_volume_counts_in(st, vol, pool->id) && mdm_volume_provisioned(vol))
			bytes[vol->thin != 0] += vol->size;
	assert_int_equal(summed.usable, counted.usable);
	assert_int_equal(summed.units, counted.units);
	assert_int_equal(summed.thick, bytes[0]);
	assert_int_equal(summed.thin, bytes[1]);
}

static void capacity_sums_equal_a_count(void **state)
{
	ash_slow_asserts = false;
	for (uint64_t seed = 1; seed <= 4; seed++) {
		struct random_run r;

		random_start(&r, seed + 800);
		for (unsigned i = 0; i < 2000; i++) {
			random_step(&r);
			MDM_EACH(r.c.st, PB__KIND__KIND_POOL, Pb__Pool, pool)
				compare_capacity(r.c.st, pool);
		}
		free_cluster(&r.c);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(changes_reach_only_the_host_concerned),
		cmocka_unit_test(an_unmap_reaches_a_host_through_a_restarted_mdm),
		cmocka_unit_test(idle_hosts_stay_within_reach_of_deltas),
		cmocka_unit_test(servers_and_deltas_go_first_but_nobody_starves),
		cmocka_unit_test(whole_maps_wait_for_the_network),
		cmocka_unit_test(all_servers_come_back_at_once),
		cmocka_unit_test(clients_know_the_number_of_what_does_not_concern_them),
		cmocka_unit_test(the_last_one_may_take_long),
		cmocka_unit_test(pushes_leave_the_log_its_turn),
		cmocka_unit_test(packed_maps_equal_a_scan_of_the_state),
		cmocka_unit_test(a_tombstone_lists_only_the_receivers_devices),
		cmocka_unit_test(a_restore_from_an_sds_asks_all_devices_again),
		cmocka_unit_test(capacity_sums_equal_a_count),
	};

	ash_slow_asserts = true;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
