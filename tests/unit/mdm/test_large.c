/* SPDX-License-Identifier: MIT */
/*
 * What an MDM of a large system does again and again. It hears nobody meanwhile, and one that is
 * silent for a third of a second leads no more; who leads next does the same. Done once for each
 * device, or with each heartbeat, all of this would take longer than the tests may.
 */
#include "desk.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/slow_devices.h"
#include "mdm/core/state/migration/tables.h"

extern const struct controller disk_health_controller, leave_controller, slow_controller;

#define UNITS 40
#define SDSS 400
#define DISKS 10 /* of each */
#define PGS 32768
#define VOLUMES 1000 /* with data on every device */

struct large {
	struct desk d;
	uint64_t fault_set[UNITS], sds[SDSS];
	struct desk_client *all; /* one connection speaks for all servers */
};

static void hear_all(struct large *l)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	uint8_t process[16];

	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	for (unsigned i = 0; i < SDSS; i++) {
		uuid_of(20000 + i, process);
		hb.sds = l->sds[i];
		hb.session = (ProtobufCBinaryData){16, process};
		hb.map_version = l->d.c.st->version;
		mdm_service_request(l->d.svc, l->all->s, &req);
	}
}

static void pass(struct large *l, unsigned ms)
{
	for (unsigned t = 0; t < ms; t += 200) {
		hear_all(l);
		desk_pass(&l->d, 200);
	}
}

static void add_server(struct large *l, unsigned i)
{
	struct cluster *c = &l->d.c;
	char name[16];

	snprintf(name, sizeof(name), "sds%u", i);
	l->sds[i] = add_sds(c, name, c->domain, l->fault_set[i % UNITS], 10000 + i);
	assert_int_equal(register_sds(c, 10000 + i, 20000 + i), 0);
	for (unsigned k = 0; k < DISKS; k++) {
		uint64_t dev = add_device(c, l->sds[i], c->pool, 100000 + i * DISKS + k);

		assert_int_equal(open_device(c, dev, 1, dev, 1ull << 40), 0);
	}
}

static int open_large(void **state)
{
	struct large *l = calloc(1, sizeof(*l));
	struct cluster *c = &l->d.c;
	char name[16];

	desk_open(&l->d);
	c->domain = add_domain(c, "pd1");
	c->pool = add_pool(c, "pool1", c->domain, PGS);
	for (unsigned i = 0; i < UNITS; i++) {
		snprintf(name, sizeof(name), "fs%u", i);
		l->fault_set[i] = add_fault_set(c, name, c->domain);
	}
	for (unsigned i = 0; i < SDSS; i++)
		add_server(l, i);
	l->all = desk_client(&l->d, "sds", 1, 2);
	pass(l, 1000);
	desk_volume(&l->d, NULL);
	*state = l;
	return 0;
}

static int close_large(void **state)
{
	struct large *l = *state;

	desk_close(&l->d);
	free(l);
	return 0;
}

/* Spinning disks under load all take their time. */
static void slow_disks_are_compared(void **state)
{
	struct large *l = *state;
	const Pb__Device *slow = NULL;
	char text[200];

	for (unsigned look = 0; look < 10; look++) {
		MDM_EACH(l->d.c.st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
			struct svc_dev *d = svc_dev(l->d.svc, dev->id);

			d->reported = true;
			d->stats.work += 50;
			slow = slow ? slow : dev;
			d->stats.wait_ns += 50 * (dev == slow ? 205 : 10) * DESK_MS;
		}
		slow_controller.tick(l->d.svc, l->d.now + look * SLOW_LOOK_MS * DESK_MS);
		disk_health_controller.tick(l->d.svc, l->d.now + look * SLOW_LOOK_MS * DESK_MS);
	}
	MDM_EACH(l->d.c.st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		assert_int_equal(health_text(l->d.svc, dev, text, sizeof(text)), dev == slow);
	assert_non_null(strstr(text, "20 times"));
	/* Their clocks are ahead. */
	controller_reset(l->d.svc, &slow_controller);
	controller_reset(l->d.svc, &disk_health_controller);
}

static int report_nothing(struct large *l)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__PgReport rep = PB__PG_REPORT__INIT;
	Pb__PgChange change = PB__PG_CHANGE__INIT, *list = &change;

	change.action = PB__PG_ACTION__PG_PLACE; /* refused */
	rep.n_changes = 1;
	rep.changes = &list;
	req.r_case = PB__REQUEST__R_PG_REPORT;
	req.pg_report = &rep;
	return desk_ask(l->all, &req);
}

/* Each names a hundred that it does not hear, and all report what comes of that. */
static void half_does_not_hear_the_other_half(void **state)
{
	struct large *l = *state;

	for (unsigned i = 0; i < SDSS; i++) {
		Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
		Pb__PeerSilent silent[100], *list[100];

		for (unsigned k = 0; k < 100; k++) {
			pb__peer_silent__init(&silent[k]);
			silent[k].sds = l->sds[(i + 2 * k + 1) % SDSS];
			list[k] = &silent[k];
		}
		hb.silent = list;
		hb.n_silent = 100;
		links_take(l->d.svc, svc_sds(l->d.svc, l->sds[i]), &hb);
	}
	l->all->s->sds = l->sds[0];
	for (unsigned i = 0; i < 10000; i++)
		assert_int_equal(report_nothing(l), 0);
	pass(l, 200); /* they hear each other again */
}

/* Nobody hands over, so whoever asked for it waits for long. */
static void a_server_goes_into_maintenance(void **state)
{
	struct large *l = *state;
	struct desk_client *cli = desk_client(&l->d, "cli", 55, 56);
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	ADMIN(admin, cmd);

	c.kind = PB__KIND__KIND_SDS;
	c.id = l->sds[7];
	c.mode = PB__MAINTENANCE__MAINTENANCE_INSTANT;
	assert_int_equal(desk_admin(cli, &admin), -1);
	pass(l, 7000);
	assert_int_equal(cli->replies, 1); /* to HELLO */
	pass(l, 2000);
	assert_int_equal(cli->replies, 2);
}

static void a_fault_set_leaves(void **state)
{
	struct large *l = *state;
	struct cluster *c = &l->d.c;
	char name[16];
	COMMAND(leave, b, Leave, LEAVE, CMD_LEAVE, leave);
	COMMAND(rename, r, Rename, RENAME, CMD_RENAME, rename);

	b.kind = PB__KIND__KIND_FAULT_SET;
	b.id = l->fault_set[3];
	must(c, &leave);
	r.name = name;
	for (unsigned i = 0; i < 500; i++) {
		snprintf(name, sizeof(name), "system%u", i);
		must(c, &rename);
		leave_controller.tick(l->d.svc, l->d.now);
	}
	assert_int_equal(l->d.of_case[PB__COMMAND__C_REMOVE], 0);
	b.stay = true;
	must(c, &leave);
}

static void report_volumes(struct large *l)
{
	static Pb__NodeUse uses[VOLUMES], *list[VOLUMES];
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	Pb__DeviceStats stats = PB__DEVICE_STATS__INIT, *devices = &stats;

	MDM_EACH(l->d.c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (stats.n_nodes == VOLUMES)
			continue;
		list[stats.n_nodes] = &uses[stats.n_nodes];
		pb__node_use__init(list[stats.n_nodes]);
		uses[stats.n_nodes].node = vol->node;
		uses[stats.n_nodes++].extents = 1;
	}
	stats.nodes = list;
	stats.used = (uint64_t)VOLUMES << 20;
	stats.free = (1ull << 40) - stats.used;
	hb.devices = &devices;
	hb.n_devices = 1;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	MDM_EACH(l->d.c.st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->pool != l->d.c.pool)
			continue;
		stats.device = dev->id;
		hb.sds = dev->sds;
		hb.session = mdm_sds(l->d.c.st, dev->sds)->session;
		mdm_service_request(l->d.svc, l->all->s, &req);
	}
}

static uint64_t add_target_pool(struct large *l)
{
	struct cluster *c = &l->d.c;
	uint64_t pool = add_pool(c, "target", c->domain, 16);

	for (unsigned i = 0; i < 3; i++) {
		uint64_t dev = add_device(c, l->sds[i], pool, 900 + i);

		assert_int_equal(open_device(c, dev, 1, dev, 1ull << 42), 0);
	}
	pass(l, 4000);
	return pool;
}

/* The ledger charges each of them every second, and with every command that takes space. */
static void migrations_are_queued(void **state)
{
	struct large *l = *state;
	struct cluster *c = &l->d.c;
	const uint64_t volume_bytes = (uint64_t)SDSS * DISKS / 2 << 20;
	COMMAND(cmd, m, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	char name[16];

	m.pool = add_target_pool(l);
	for (unsigned i = 0; i < VOLUMES; i++) {
		snprintf(name, sizeof(name), "volume%u", i);
		assert_int_equal(add_volume(c, name, c->pool, 2 * volume_bytes, false), 0);
		m.volume = c->res.id;
		if (i < MDM_MIGRATIONS_QUEUED_MAX)
			must(c, &cmd);
	}
	report_volumes(l);
	for (unsigned i = 0; i < 30; i++) {
		ledger_of(l->d.svc)->stale = true;
		ledger_tick(l->d.svc, l->d.now);
		assert_int_equal(svc_pool(l->d.svc, m.pool)->ledger.reserved,
				 2 * volume_bytes * MDM_MIGRATIONS_QUEUED_MAX);
	}
}

static void power_cut(struct large *l)
{
	static Pb__CmdSdsState one[SDSS], *also[SDSS];
	Pb__Command cmd = PB__COMMAND__INIT;

	for (unsigned i = 0; i < SDSS; i++) {
		pb__cmd_sds_state__init(&one[i]);
		one[i].sds = l->sds[i];
		one[i].session = mdm_sds(l->d.c.st, l->sds[i])->session;
		also[i] = &one[i];
	}
	one[0].also = also + 1;
	one[0].n_also = SDSS - 1;
	cmd.c_case = PB__COMMAND__C_SDS_STATE;
	cmd.sds_state = &one[0];
	must(&l->d.c, &cmd);
}

/* With all their disks, again and again. */
static void all_servers_are_restarted(void **state)
{
	struct large *l = *state;
	struct cluster *c = &l->d.c;
	uint64_t round = 2;

	for (; round < 22; round++) {
		power_cut(l);
		assert_int_equal(mdm_row_in_sync(row_of(c, 0)), 0);
		for (unsigned i = 0; i < SDSS; i++)
			assert_int_equal(register_sds(c, 10000 + i, 20000 + round * SDSS + i), 0);
		MDM_EACH(c->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			assert_int_equal(open_device(c, dev->id, round, dev->id, 1ull << 40), 0);
	}
	check_state(c->st);
}

/* Each of them is told what is new to it. */
static void clients_follow_a_restart(void **state)
{
	struct large *l = *state;
	struct cluster *c = &l->d.c;
	uint64_t sdc, before = c->st->version;

	for (unsigned i = 0; i < SDSS; i++)
		assert_int_equal(register_sds(c, 10000 + i, 10 + i), 0);
	assert_int_equal(add_sdc(c, "idle", 5), 0);
	sdc = c->res.id;
	for (unsigned i = 0; i < 40000; i++) {
		Pb__Map *map = mdm_map_for(c->st, MDM_FOR_SDC, sdc, before);

		assert_int_equal(map->n_sdss, 0); /* it has no volume */
		pb__map__free_unpacked(map, NULL);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(slow_disks_are_compared),
		cmocka_unit_test(half_does_not_hear_the_other_half),
		cmocka_unit_test(a_fault_set_leaves),
		cmocka_unit_test(a_server_goes_into_maintenance),
		cmocka_unit_test(all_servers_are_restarted),
		cmocka_unit_test(clients_follow_a_restart),
	};
	const struct CMUnitTest with_volumes[] = {cmocka_unit_test(migrations_are_queued)};

	return cmocka_run_group_tests(tests, open_large, close_large) +
	       cmocka_run_group_tests(with_volumes, open_large, close_large);
}
