// SPDX-License-Identifier: MIT
/* The sums of the SDSs' reports by node, and what the ledger derives from them. */
#include <sys/param.h>

#include "common/shared/chunk_pg.h"
#include "desk.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/node_use.h"
#include "mdm/core/control/ledger/pg_usage.h"
#include "mdm/core/state/migration/tables.h"

#define MIB (1ull << 20)
#define SDSS 5
#define NODES 12

static void report_with(struct desk *d, unsigned server, Pb__DeviceStats stats, Pb__NodeUse *uses,
			size_t count)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	Pb__DeviceStats *devices = &stats;
	Pb__NodeUse *list[NODES];
	uint8_t process[16];

	for (size_t i = 0; i < count; i++) {
		list[i] = &uses[i];
		stats.used += uses[i].extents * MIB;
	}
	stats.free = 1024 * MIB - stats.used;
	stats.nodes = list;
	stats.n_nodes = count;
	uuid_of(desk_servers[server].process, process);
	hb.session = (ProtobufCBinaryData){16, process};
	hb.devices = &devices;
	hb.n_devices = 1;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	assert_int_equal(desk_ask(desk_servers[server].c, &req), 0);
}

static void report_use(struct desk *d, unsigned server, uint64_t device, Pb__NodeUse *uses,
		       size_t count)
{
	Pb__DeviceStats stats = PB__DEVICE_STATS__INIT;

	stats.device = device;
	report_with(d, server, stats, uses, count);
}

static unsigned below(uint64_t *seed, unsigned limit)
{
	return (unsigned)(ash_mix64(++*seed) % limit);
}

/* Nodes come and go, grow and shrink, and change places in the list. */
static void report_at_random(struct desk *d, unsigned server, uint64_t *seed)
{
	Pb__NodeUse uses[NODES];
	unsigned first = below(seed, 4) ? 0 : below(seed, NODES), gaps = below(seed, 5);
	size_t count = 0;

	for (unsigned i = 0; i < NODES; i++) {
		if (below(seed, 4) < gaps)
			continue;
		pb__node_use__init(&uses[count]);
		uses[count].node = 1000 + (first + i) % NODES;
		uses[count++].extents = 1 + below(seed, 3);
	}
	report_use(d, server, d->c.dev[server], uses, count);
}

/* Without accounts, the lists are scaled by the replicas that the map has on their devices. */
static double expected_size(struct desk *d, uint64_t node)
{
	double bytes = 0;

	groups_count(d->svc);
	MDM_EACH(d->c.st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *known = svc_dev(d->svc, dev->id);

		for (struct use_reader use = use_list_read(&known->uses); use_list_next(&use);)
			bytes +=
				known->counts && use.node == node ? (double)(use.extents * MIB) : 0;
	}
	return bytes * mdm_pool(d->c.st, d->c.pool)->pg_count /
	       (double)svc_pool(d->svc, d->c.pool)->copies_there;
}

static uint64_t allocated(struct desk *d, uint64_t node)
{
	struct ash_htab by_node = {0};
	uint64_t bytes = 0;

	assert_int_equal(ash_htab_put(&by_node, node, &bytes), 0);
	room_allocated(d->svc, 0, &by_node);
	ash_htab_done(&by_node);
	return bytes;
}

static void expect_sums(struct desk *d)
{
	for (uint64_t node = 1000; node < 1000 + NODES; node++) {
		uint64_t expected = (uint64_t)expected_size(d, node);

		assert_in_range(allocated(d, node) + SDSS, expected, expected + 2ull * SDSS);
	}
}

static void churn(struct desk *d, uint64_t *seed)
{
	expect_sums(d);
	for (unsigned i = 0; i < 200; i++) {
		unsigned server = below(seed, SDSS);

		if (desk_servers[server].alive)
			report_at_random(d, server, seed);
		expect_sums(d);
	}
}

static void sums_follow_reports_and_devices(void **state)
{
	struct desk_server *s = &desk_servers[1];
	uint64_t seed = 0;
	struct desk d;

	desk_cluster(&d, SDSS);
	desk_volume(&d, NULL);
	churn(&d, &seed);

	s->alive = false;
	desk_pass(&d, 1500);
	assert_false(mdm_sds(d.c.st, s->id)->up);
	churn(&d, &seed);

	s->process += 50;
	assert_int_equal(desk_register(&d, s), 0);
	churn(&d, &seed); /* it reports a device that does not count yet */
	assert_int_equal(desk_open_device(&d, s, d.c.dev[1], 2), 0);
	churn(&d, &seed);

	assert_int_equal(fail_device(&d.c, d.c.dev[1], 2), 0);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[1], true), 0);
	assert_null(mdm_device(d.c.st, d.c.dev[1]));
	churn(&d, &seed);
	desk_close(&d);
}

static uint64_t vtree_bytes(struct mdm_service *svc, uint64_t vtree, uint64_t pool)
{
	struct ash_usage u = usage_estimate_vtree(svc, vtree, pool);

	return ash_usage_mirrored_bytes(&u);
}

static int migrate(struct desk_client *cli, uint64_t volume, Pb__MigrateAction action,
		   uint64_t pool)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	ADMIN(admin, cmd);
	unsigned replies = cli->replies;

	c.volume = volume;
	c.action = action;
	c.pool = pool;
	if (desk_admin(cli, &admin) < 0) /* it waits for the target's first placement */
		desk_pass(cli->desk, 300);
	assert_int_equal(cli->replies, replies + 1);
	return cli->reply->error ? cli->reply->error->code : 0;
}

static uint64_t open_two_pools(struct desk *d)
{
	uint64_t pool;

	desk_cluster(d, 3);
	pool = add_pool(&d->c, "pool2", d->c.domain, 16);
	for (unsigned i = 0; i < 3; i++) {
		uint64_t device = add_device(&d->c, d->c.sds[i], pool, 900 + i);

		desk_open_device(d, &desk_servers[i], device, 1);
		report_use(d, i, device, NULL, 0);
	}
	desk_pass(d, 4000);
	return pool;
}

static void a_vtree_is_charged_for_its_current_size(void **state)
{
	COMMAND(cmd, resize, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	Pb__NodeUse use = PB__NODE_USE__INIT;
	const Pb__Volume *vol;
	uint64_t target;
	struct desk d;

	target = open_two_pools(&d);
	assert_int_equal(add_volume(&d.c, "thick", d.c.pool, 100 * MIB, false), 0);
	vol = mdm_volume(d.c.st, d.c.res.id);
	use.node = vol->node;
	use.extents = 20;
	for (unsigned i = 0; i < 3; i++)
		report_use(&d, i, d.c.dev[i], &use, 1);
	assert_int_equal(vtree_bytes(d.svc, vol->vtree, d.c.pool), 30 * MIB);
	assert_int_equal(vtree_bytes(d.svc, vol->vtree, target), 0);
	assert_int_equal(ledger_account(d.svc, mdm_pool(d.c.st, d.c.pool)).thick, 70 * MIB);

	resize.volume = vol->id;
	resize.size = 200 * MIB;
	must(&d.c, &cmd);
	assert_int_equal(ledger_account(d.svc, mdm_pool(d.c.st, d.c.pool)).thick, 170 * MIB);
	desk_close(&d);
}

/* A cancellation releases the target's reservation, which another volume may take. */
static void reversing_a_cancellation_needs_space(void **state)
{
	Pb__NodeUse use = PB__NODE_USE__INIT;
	const Pb__Volume *vol;
	struct desk_client *cli;
	uint64_t target, other;
	struct desk d;

	target = open_two_pools(&d);
	cli = desk_client(&d, "cli", 55, 56);
	assert_int_equal(add_volume(&d.c, "thin", d.c.pool, 1024 * MIB, true), 0);
	vol = mdm_volume(d.c.st, d.c.res.id);
	use.node = vol->node;
	use.extents = 400;
	for (unsigned i = 0; i < 3; i++)
		report_use(&d, i, d.c.dev[i], &use, 1);
	assert_int_equal(migrate(cli, vol->id, PB__MIGRATE_ACTION__MIGRATE_START, target), 0);
	desk_pass(&d, 2000);
	assert_int_equal(migrate(cli, vol->id, PB__MIGRATE_ACTION__MIGRATE_CANCEL, 0), 0);
	assert_true(mdm_migration(mdm_pool(d.c.st, d.c.pool), vol->vtree)->cancelled);

	assert_int_equal(add_volume(&d.c, "other", target, 1200 * MIB, false), 0);
	other = d.c.res.id;
	assert_int_equal(migrate(cli, vol->id, PB__MIGRATE_ACTION__MIGRATE_START, target),
			 ASH_E_CAPACITY);
	SAYS(cli, "needs 600");
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_VOLUME, other, false), 0);
	assert_int_equal(migrate(cli, vol->id, PB__MIGRATE_ACTION__MIGRATE_START, target), 0);
	desk_close(&d);
}

static uint64_t taken(struct desk *d, uint64_t pool)
{
	return ledger_account(d->svc, mdm_pool(d->c.st, pool)).taken;
}

/* Both devices of an SDS list @node, with @extents for each replica that they have in @table. */
static void report_table(struct desk *d, uint64_t table, uint64_t node, uint64_t extents)
{
	const struct mdm_rows *rows = mdm_rows(d->c.st, table);

	MDM_EACH(d->c.st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		Pb__NodeUse use = PB__NODE_USE__INIT;
		unsigned server = 0;

		while (d->c.sds[server] != dev->sds)
			server++;
		use.node = node;
		for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
			int i = mdm_row_find(&rows->row[pg], dev->id);

			if (i >= 0 && rows->row[pg].replica[i].state == ASH_REPLICA_IN_SYNC)
				use.extents += extents;
		}
		report_use(d, server, dev->id, &use, use.extents != 0);
	}
}

static void join_one(struct desk *d, uint64_t table)
{
	const struct mdm_rows *rows = mdm_rows(d->c.st, table);

	for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
		const struct mdm_row *row = &rows->row[pg];

		for (unsigned i = 0; i < row->replicas; i++) {
			Pb__PgChange c = PB__PG_CHANGE__INIT;

			if (row->replica[i].state != ASH_REPLICA_BUILDING)
				continue;
			c.pool = table;
			c.pg = pg;
			c.action = PB__PG_ACTION__PG_JOIN;
			c.device = row->replica[i].device;
			c.incarnation = row->replica[i].incarnation;
			c.proposer_incarnation = row->replica[row->primary - 1].incarnation;
			c.expect_gen = row->gen;
			assert_true(change_pg_as(&d->c, &c));
			return;
		}
	}
}

/* Its PGs gain their third replica in the target while the source still has two. */
static void a_migrating_vtree_is_scaled_by_the_replicas_of_its_table(void **state)
{
	COMMAND(cmd, set, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	uint64_t target, node, vtree, table;
	struct desk d;

	target = set.pool = open_two_pools(&d);
	set.layout = &layout;
	layout.replicas = 3;
	must(&d.c, &cmd);
	assert_int_equal(add_volume(&d.c, "thin", d.c.pool, 1024 * MIB, true), 0);
	node = mdm_volume(d.c.st, d.c.res.id)->node;
	vtree = mdm_volume(d.c.st, d.c.res.id)->vtree;
	desk_pass(&d, 1000);
	report_table(&d, d.c.pool, node, 30);
	assert_int_equal(migrate(desk_client(&d, "cli", 55, 56),
				 mdm_vtree_volume(d.c.st, vtree)->id,
				 PB__MIGRATE_ACTION__MIGRATE_START, target),
			 0);
	desk_pass(&d, 2000);
	table = mdm_migration(mdm_pool(d.c.st, d.c.pool), vtree)->table;
	for (unsigned step = 0; step < 12; step++) {
		join_one(&d, table);
		report_table(&d, table, node, 30);
		assert_int_equal(vtree_bytes(d.svc, vtree, 0), 480 * MIB);
		assert_int_equal(taken(&d, target), 480 * MIB);
		desk_pass(&d, 300);
	}
	assert_int_equal(vtree_bytes(d.svc, vtree, target), 12 * 30 * MIB / 3);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(sums_follow_reports_and_devices),
		cmocka_unit_test(a_vtree_is_charged_for_its_current_size),
		cmocka_unit_test(reversing_a_cancellation_needs_space),
		cmocka_unit_test(a_migrating_vtree_is_scaled_by_the_replicas_of_its_table),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
