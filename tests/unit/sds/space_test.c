// SPDX-License-Identifier: MIT
/* What a reactor's devices withhold from thin volumes, and how often it recomputes that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "sds/core/store/store_seal.h"
#include "tests/unit/sds/side.h"

static void add_thick_volumes(struct side *x, size_t count)
{
	Pb__Volume *volumes = ash_xcalloc(count, sizeof(*volumes));
	Pb__Map pb = PB__MAP__INIT;

	pb.volumes = ash_xcalloc(count, sizeof(*pb.volumes));
	pb.n_volumes = count;
	pb.version = 1;
	for (size_t i = 0; i < count; i++) {
		pb__volume__init(&volumes[i]);
		volumes[i].id = volumes[i].node = 100 + i;
		volumes[i].pool = POOL;
		volumes[i].size = ASH_CHUNK_BYTES;
		volumes[i].version = 1;
		pb.volumes[i] = &volumes[i];
	}
	assert_int_equal(ash_map_apply(x->s.map, &pb, NULL), 0);
	free(pb.volumes);
	free(volumes);
}

/* During a rebuild the map changes all the time. */
static unsigned looks_in_ten_seconds(size_t volumes)
{
	struct side *x = side_new(0);
	unsigned looks = 0;

	add_thick_volumes(x, volumes);
	for (uint64_t now = SEC; now < 11 * SEC; now += 50 * MS) {
		x->s.space_version = 0;
		space_tick(&x->s, now);
		looks += x->s.space_version != 0;
	}
	side_free(x);
	return looks;
}

static void a_small_system_follows_changes_at_once(void **state)
{
	assert_int_equal(looks_in_ten_seconds(100), 100);
}

/* No I/O is served while the reactor goes through the volumes. */
static void a_large_system_looks_once_a_second(void **state)
{
	assert_int_equal(looks_in_ten_seconds(30000), 10);
}

#define TABLE 2
#define PGS 4

/* The device has all PGs of its pool, and those of a migration from @moved on. */
static void map_migration(struct side *x, uint32_t moved)
{
	Pb__Pool pools[2] = {PB__POOL__INIT, PB__POOL__INIT}, *list[] = {&pools[0], &pools[1]};
	Pb__MigrationTable table = PB__MIGRATION_TABLE__INIT;
	Pb__Map pb = PB__MAP__INIT;

	pb.version = ash_map_version(x->s.map) + 1;
	pb.pools = list;
	pb.n_pools = 2;
	table.vtree = NODE;
	table.source = POOL;
	pools[1].table = &table;
	for (unsigned i = 0; i < 2; i++) {
		pools[i].id = i ? TABLE : POOL;
		pools[i].pg_count = PGS;
		pools[i].version = pb.version;
	}
	assert_int_equal(ash_map_apply(x->s.map, &pb, NULL), 0);
	for (uint32_t pg = 0; pg < PGS; pg++) {
		ash_map_pool(x->s.map, POOL)->rows[pg] = x->row;
		ash_map_pool(x->s.map, TABLE)->rows[pg] = x->row;
		ash_map_pool(x->s.map, TABLE)->rows[pg].replica[0].device =
			pg < moved ? THIRD : MINE;
	}
}

/* The vtree has 3 extents per PG. */
static void hear_ledger(struct side *x, uint32_t moved)
{
	Pb__IncomingBytes entry = PB__INCOMING_BYTES__INIT, *entries = &entry;
	Pb__MigrationSize size = PB__MIGRATION_SIZE__INIT, *sizes = &size;
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;

	entry.device = MINE;
	entry.bytes = entry.returning_bytes = 3ull * moved * ASH_CHUNK_BYTES;
	size.table = TABLE;
	size.bytes = 3ull * PGS * ASH_CHUNK_BYTES;
	reply.incoming = &entries;
	reply.migrations = &sizes;
	reply.n_incoming = reply.n_migrations = 1;
	space_set_incoming(&x->s, &reply);
}

static void what_a_migration_frees_is_withheld_before_the_mdm_says_so(void **state)
{
	struct side *x = side_new(0);

	map_migration(x, 0);
	hear_ledger(x, 0);
	space_tick(&x->s, SEC);
	assert_int_equal(sds_store_kept(x->dev.store), 0);

	map_migration(x, 2);
	space_departed(&x->dev, TABLE);
	space_departed(&x->dev, POOL);
	assert_int_equal(sds_store_kept(x->dev.store), 1);
	space_tick(&x->s, 2 * SEC);
	space_departed(&x->dev, TABLE);
	assert_int_equal(sds_store_kept(x->dev.store), 6);

	hear_ledger(x, 2);
	space_tick(&x->s, 3 * SEC);
	assert_int_equal(sds_store_kept(x->dev.store), 6);
	ash_htab_done(&x->s.table_sizes);
	side_free(x);
}

static void the_share_of_a_departed_replica_is_withheld_immediately(void **state)
{
	struct side *x = side_new(0);

	map_migration(x, 0);
	ash_map_pool(x->s.map, POOL)->spare_pct = 90;
	x->dev.label.extents = 100;
	x->dev.parts = PGS;
	x->dev.space.replica_bytes = 20ull * ASH_CHUNK_BYTES;
	space_tick(&x->s, SEC);
	assert_int_equal(x->dev.space.keep, 20);

	x->dev.parts--;
	space_replica_left(&x->dev);
	assert_int_equal(x->dev.space.keep, 40);
	space_tick(&x->s, 2 * SEC);
	assert_int_equal(x->dev.space.keep, 40);
	side_free(x);
}

/* The device has 100 extents, of which 50 are spare or kept for moves. */
static struct side *side_with_spare(void)
{
	struct side *x = side_new(0);

	map_migration(x, 0);
	ash_map_pool(x->s.map, POOL)->spare_pct = 50 - ASH_MOVING_PCT;
	x->dev.label.extents = 100;
	x->dev.parts = PGS;
	return x;
}

static void hear_limit(struct side *x, uint64_t extents_per_replica, uint64_t now)
{
	Pb__IncomingBytes entry = PB__INCOMING_BYTES__INIT, *entries = &entry;
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;

	entry.device = MINE;
	entry.replica_bytes = extents_per_replica * ASH_CHUNK_BYTES;
	reply.incoming = &entries;
	reply.n_incoming = 1;
	x->s.port->turn_ns = now;
	space_set_incoming(&x->s, &reply);
	space_tick(&x->s, now);
}

static void the_extents_of_a_departed_replica_count_as_free_until_they_are(void **state)
{
	struct side *x = side_with_spare();

	hear_limit(x, 20, SEC);
	x->dev.parts--;
	space_build_abandoned(&x->dev, 15);
	space_replica_left(&x->dev);
	assert_int_equal(x->dev.space.keep, 25);
	space_strays_freed(&x->dev, 1);
	assert_int_equal(x->dev.space.keep, 26);
	hear_limit(x, 0, 2 * SEC);
	assert_int_equal(x->dev.space.keep, 50 - 14);
	space_strays_freed(&x->dev, UINT64_MAX);
	assert_int_equal(x->dev.space.keep, 50);
	side_free(x);
}

static void a_rebuild_uses_the_spare_before_the_ledger_says_so(void **state)
{
	struct side *x = side_with_spare();

	hear_limit(x, 0, 10 * SEC);
	for (unsigned i = 0; i < 10; i++)
		space_arrived(&x->dev);
	assert_int_equal(x->dev.space.keep, 40);
	hear_limit(x, 0, 11 * SEC); /* computed before the failure */
	assert_int_equal(x->dev.space.keep, 40);
	hear_limit(x, 0, 13 * SEC);
	assert_int_equal(x->dev.space.keep, 50);
	side_free(x);
}

static void an_arrival_uses_its_share_of_the_limit_before_the_next_look(void **state)
{
	struct side *x = side_with_spare();

	hear_limit(x, 15, SEC);
	assert_int_equal(x->dev.space.keep, 40);
	x->dev.parts++;
	for (unsigned i = 1; i < 20; i++) {
		space_arrived(&x->dev);
		assert_int_equal(x->dev.space.keep, i < 15 ? 40 - i : 25);
	}
	side_free(x);
}

/* Its PGs may hold more than the average share, which is all that the store counts as owed. */
static void the_thick_margin_outlasts_the_average_share(void **state)
{
	struct side *x = side_with_spare();
	struct sds_store_stats st;

	sds_store_stats(x->dev.store, &st);
	assert_int_equal(sds_store_owed(x->dev.store), 0);
	x->dev.space.thick_margin = st.extents - st.used - st.mark_tables - 1;
	assert_false(space_only_promised_left(&x->dev) || space_is_exhausted(&x->dev));
	x->dev.space.thick_margin++;
	assert_true(space_only_promised_left(&x->dev) && space_is_exhausted(&x->dev));
	side_free(x);
}

static void only_a_pool_that_seals_has_a_margin(void **state)
{
	struct side *x = side_new(0);
	const struct sds_store *store = x->dev.store;

	map_migration(x, 0);
	x->dev.label.extents = 100;
	space_tick(&x->s, SEC);
	assert_int_equal(sds_store_withheld(store), ASH_MOVING_PCT);
	ash_map_pool(x->s.map, POOL)->sealing.data_shards = 4;
	space_tick(&x->s, 2 * SEC);
	assert_int_equal(sds_store_kept(store), ASH_MOVING_PCT);
	assert_int_equal(sds_store_withheld(store), 5);
	side_free(x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_small_system_follows_changes_at_once),
		cmocka_unit_test(a_large_system_looks_once_a_second),
		cmocka_unit_test(what_a_migration_frees_is_withheld_before_the_mdm_says_so),
		cmocka_unit_test(the_share_of_a_departed_replica_is_withheld_immediately),
		cmocka_unit_test(the_extents_of_a_departed_replica_count_as_free_until_they_are),
		cmocka_unit_test(a_rebuild_uses_the_spare_before_the_ledger_says_so),
		cmocka_unit_test(an_arrival_uses_its_share_of_the_limit_before_the_next_look),
		cmocka_unit_test(the_thick_margin_outlasts_the_average_share),
		cmocka_unit_test(only_a_pool_that_seals_has_a_margin),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
