// SPDX-License-Identifier: MIT
/* What a reactor's devices withhold from thin volumes, and how often it recomputes that. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/map/thick.h"
#include "sds/core/op/admit.h"
#include "sds/core/store/sealing/store_seal.h"
#include "sds/core/store/store_usage.h"
#include "tests/unit/sds/side.h"

#define PGS 4

static void add_thick_volumes(struct side *x, size_t count, uint64_t chunks)
{
	Pb__Volume *volumes = ash_xcalloc(count, sizeof(*volumes));
	Pb__Pool pool = PB__POOL__INIT, *list = &pool;
	Pb__Map pb = PB__MAP__INIT;

	pool.id = POOL;
	pool.pg_count = PGS;
	pool.version = 1;
	pb.pools = &list;
	pb.n_pools = 1;
	pb.volumes = ash_xcalloc(count, sizeof(*pb.volumes));
	pb.n_volumes = count;
	pb.version = 1;
	for (size_t i = 0; i < count; i++) {
		pb__volume__init(&volumes[i]);
		volumes[i].id = volumes[i].node = 100 + i;
		volumes[i].pool = POOL;
		volumes[i].size = chunks * ASH_CHUNK_BYTES;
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

	add_thick_volumes(x, volumes, 1);
	for (uint64_t now = SEC; now < 11 * SEC; now += 50 * MS) {
		x->s.space_version = 0;
		space_follow_map(&x->s, now);
		looks += x->s.space_version != 0;
	}
	side_free(x);
	return looks;
}

static void a_small_system_follows_changes_at_once(void **state)
{
	assert_int_equal(looks_in_ten_seconds(100), 200);
}

/* No I/O is served while the reactor goes through the volumes. */
static void a_large_system_looks_once_a_second(void **state)
{
	assert_int_equal(looks_in_ten_seconds(30000), 10);
}

/* ------------------------------------------------------------ accounts and shares */

static void look(struct side *x)
{
	x->s.port->turn_ns += SEC;
	space_follow_map(&x->s, x->s.port->turn_ns);
}

/* The pool has one volume. @thick_chunks: its size if it is thick, else 0. */
static void map_volume(struct side *x, uint32_t pgs, uint64_t thick_chunks)
{
	Pb__Volume vol = PB__VOLUME__INIT, *volumes = &vol;
	Pb__Pool pool = PB__POOL__INIT, *pools = &pool;
	Pb__Map pb = PB__MAP__INIT;

	pb.version = pool.version = vol.version = ash_map_version(x->s.map) + 1;
	pb.pools = &pools;
	pb.volumes = &volumes;
	pb.n_pools = pb.n_volumes = 1;
	pool.id = vol.pool = POOL;
	pool.layout = pool.pg_count = pgs;
	pool.pg_shift = 4;
	pool.spare_pct = 50 - ASH_MOVING_PCT;
	vol.id = vol.node = NODE;
	vol.thin = !thick_chunks;
	vol.size = (thick_chunks ?: 1024) * ASH_CHUNK_BYTES;
	assert_int_equal(ash_map_apply(x->s.map, &pb, NULL), 0);
	look(x);
}

static void set_role(struct side *x, uint32_t pg, enum account_role role)
{
	const uint32_t *pgs;

	accounts_set_role(&x->dev, POOL, pg, role);
	pgs = accounts_of(&x->dev, POOL)->pgs;
	x->dev.parts = pgs[ACCOUNT_IN_SYNC] + pgs[ACCOUNT_BUILDING];
}

static void written(struct sds_store_op *op, int status)
{
	on_end(op->owner, status);
}

static int allocate(struct side *x, uint64_t chunk)
{
	struct sds_store_op op = {.kind = SDS_STORE_WRITE,
				  .node = NODE,
				  .chunk = chunk,
				  .blocks = 1,
				  .gen = 1,
				  .buf_index = -1,
				  .data = x->data,
				  .crc = x->crc,
				  .done = written,
				  .owner = x};

	fill(x, 'a');
	sds_store_submit(x->dev.store, &op);
	return wait_for(x);
}

static Pb__PoolShare share_of_mib(uint64_t mib)
{
	Pb__PoolShare share = PB__POOL_SHARE__INIT;

	share.pool = POOL;
	share.capacity = share.budget = share.thick_unwritten = mib * ASH_CHUNK_BYTES;
	share.raw = 200ULL * ASH_CHUNK_BYTES;
	share.replicas = 2 * PGS;
	return share;
}

static void hear(struct side *x, Pb__PoolShare share)
{
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;
	Pb__PoolShare *list = &share;

	reply.registered = true;
	reply.shares = &list;
	reply.n_shares = 1;
	share_update(&x->s, &reply);
}

/* Every PG is in sync here with two chunks, which were written before the accounts were opened. */
static struct side *side_with_data(void)
{
	struct side *x = side_new(0);

	for (uint32_t i = 0; i < 2 * PGS; i++) {
		assert_int_equal(allocate(x, i), 0);
		set_role(x, i % PGS, ACCOUNT_IN_SYNC);
	}
	x->dev.label.extents = 100;
	sds_store_set_floor(x->dev.store, space_floor, &x->dev);
	sds_store_set_room(x->dev.store, share_room);
	accounts_open(&x->dev);
	map_volume(x, PGS, 0);
	return x;
}

static uint64_t room(struct side *x)
{
	return share_room(&x->dev, SDS_SPACE_THIN);
}

static void a_replica_brings_its_charge_and_its_share(void **state)
{
	struct side *x = side_with_data();

	hear(x, share_of_mib(20));
	assert_int_equal(room(x), 20 - 8);
	set_role(x, 0, ACCOUNT_STRAY);
	assert_int_equal(room(x), 15 - 6);
	set_role(x, 1, ACCOUNT_BUILDING);
	assert_int_equal(room(x), 10 - 4);
	set_role(x, 2, ACCOUNT_STRAY);
	assert_int_equal(room(x), UINT64_MAX); /* under half its replicas */
	side_free(x);
}

static void the_store_refuses_the_first_extent_beyond_the_share(void **state)
{
	struct side *x = side_with_data();

	hear(x, share_of_mib(9));
	assert_int_equal(allocate(x, 8), 0);
	assert_int_equal(allocate(x, 9), -ENOSPC);
	assert_int_equal(allocate(x, 8), 0);
	assert_true(space_admits(&x->dev, SDS_SPACE_CONVERSION) &&
		    space_admits(&x->dev, SDS_SPACE_REPAIR));
	assert_int_equal(share_room(&x->dev, SDS_SPACE_SEALED), 0);
	ash_map_pool(x->s.map, POOL)->sealing.data_shards = 2;
	assert_int_equal(share_room(&x->dev, SDS_SPACE_SEALED), ASH_OVERWRITE_PCT);
	side_free(x);
}

static void only_thin_writes_in_flight_count_against_the_share(void **state)
{
	struct side *x = side_with_data();
	struct sds_store *store = x->dev.store;
	const uint64_t thick = NODE + 1;

	hear(x, share_of_mib(9));
	sds_store_promise(store, thick, 4);
	assert_int_equal(sds_store_reserve(store, thick, 0, false), 0);
	assert_int_equal(sds_store_reserve(store, NODE, 8, false), 0);
	assert_int_equal(sds_store_reserve(store, NODE, 9, false), -ENOSPC);
	sds_store_unreserve(store, thick, 0);
	assert_int_equal(sds_store_reserved(store), 1);
	sds_store_unreserve(store, NODE, 8);
	side_free(x);
}

static void entries_are_filed_again_when_their_pg_or_kind_changes(void **state)
{
	struct side *x = side_with_data();

	map_volume(x, 2 * PGS, 0);
	assert_int_equal(accounts_sum(&x->dev, ACCOUNT_IN_SYNC).n[ASH_USAGE_THIN],
			 PGS * ASH_CHUNK_BLOCKS);
	map_volume(x, 2 * PGS, 16);
	assert_int_equal(accounts_sum(&x->dev, ACCOUNT_STRAY).n[ASH_USAGE_THICK],
			 PGS * ASH_CHUNK_BLOCKS);
	assert_int_equal(x->dev.accounts.version, ash_map_version(x->s.map));
	hear(x, share_of_mib(20));
	assert_int_equal(room(x), (20 - 16) / 2);
	/* The strays do not count towards the 8 extents that the volume is promised here. */
	assert_int_equal(sds_store_floor(x->dev.store, SDS_SPACE_REPAIR), 4);
	side_free(x);
}

static void without_a_share_the_spare_stays_free(void **state)
{
	struct side *x = side_with_data();

	assert_int_equal(space_floor(&x->dev, SDS_SPACE_THIN), 50);
	x->dev.space.replica_bytes = 20ULL * ASH_CHUNK_BYTES;
	assert_int_equal(space_floor(&x->dev, SDS_SPACE_THIN), 20);
	hear(x, share_of_mib(20));
	assert_int_equal(space_floor(&x->dev, SDS_SPACE_THIN), ASH_MOVING_PCT);
	side_free(x);
}

static void a_barrier_holds_until_the_promise_replaces_it(void **state)
{
	Pb__PoolShare share = share_of_mib(20);
	struct side *x = side_with_data();
	struct sds_op write = {.s = &x->s, .dev = &x->dev, .ses = (void *)x};

	x->s.mdm_since_ns = 1;
	share.barrier = 7;
	share.claim = 12ULL * ASH_CHUNK_BYTES;
	hear(x, share);
	assert_true(x->s.barrier_due);
	assert_int_equal(share_admits_write(&x->dev, 0), ASH_ST_RETRY);
	x->s.mdm_since_ns = 0;
	assert_int_equal(share_admits_write(&x->dev, 0), ASH_ST_OK);
	assert_int_equal(starve_refuse(&write, x->dev.space.share, x->dev.space.claim),
			 ASH_ST_RETRY);

	share.barrier = share.claim = 0;
	share.barrier_version = ash_map_version(x->s.map) + 2;
	hear(x, share);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(x->dev.space.barrier, i < 2 ? 7 : 0);
		assert_int_equal(sds_store_floor(x->dev.store, SDS_SPACE_REPAIR), 12);
		map_volume(x, PGS, 20);
	}
	side_free(x);
}

static bool no_seal_helps(struct sds_pg *pg, uint64_t layer)
{
	return false;
}

static bool no_pressure(const struct sds_pg *pg)
{
	return false;
}

static void a_write_waits_for_lent_space_through_an_election(void **state)
{
	const struct sds_seal_events events = {.starved = no_seal_helps,
					       .under_pressure = no_pressure};
	Pb__PoolShare share = share_of_mib(20), other = share;
	struct side *x = side_with_data();
	struct sds_op write = {.s = &x->s, .dev = &x->dev, .ses = (void *)x};
	const struct sds_seal_events *before = x->s.seal_events;

	x->s.seal_events = &events;
	share.lent = true;
	hear(x, share);
	x->s.mdm_since_ns = 0;
	x->s.mdm_answered_ns = x->s.port->turn_ns;
	assert_int_equal(starve_refuse(&write, &other, false), ASH_ST_NOSPACE);
	x->s.port->turn_ns += 29 * SEC;
	assert_int_equal(starve_refuse(&write, &share, false), ASH_ST_RETRY);
	x->s.port->turn_ns += SEC;
	assert_int_equal(starve_refuse(&write, &share, false), ASH_ST_NOSPACE);
	assert_int_equal(x->dev.awaited_room, 1);
	x->s.seal_events = before;
	side_free(x);
}

static uint64_t free_extents(struct side *x)
{
	struct sds_store_stats st;

	sds_store_stats(x->dev.store, &st);
	return st.extents - st.used - st.mark_tables;
}

/* Its PGs may hold more than the average share, which is all that the store counts as owed. */
static void the_thick_margin_outlasts_the_average_share(void **state)
{
	struct side *x = side_with_data();

	x->dev.space.thick_margin = free_extents(x) - 2;
	assert_true(space_admits(&x->dev, SDS_SPACE_SALVAGE));
	x->dev.space.thick_margin++; /* the last extent is for seals */
	assert_true(space_admits(&x->dev, SDS_SPACE_REPAIR));
	assert_false(space_admits(&x->dev, SDS_SPACE_SALVAGE));
	x->dev.space.thick_margin++;
	assert_false(space_admits(&x->dev, SDS_SPACE_REPAIR) ||
		     space_admits(&x->dev, SDS_SPACE_SALVAGE));
	side_free(x);
}

#define BURST 64U /* more than the device's queue starts at once */

/* Return: how many of a burst of new chunks a replica takes that has @room above the floor. */
static uint64_t taken_by_a_burst(uint64_t room, bool is_new, bool overcommitted, bool thick)
{
	struct side *x = side_new(1);
	Pb__PoolShare share = share_of_mib(0);
	struct ash_msg burst[BURST];
	struct wire wire;
	uint64_t before = free_extents(x), taken;

	wire_init(&wire, x);
	map_volume(x, 1, thick ? BURST : 0);
	x->row.replica[0].state = ASH_REPLICA_BUILDING;
	new_row(x, 5);
	x->pg.sync_from = 2;
	x->pg.sync_session = 77;
	x->pg.built_new = is_new;
	share.overcommitted = overcommitted;
	x->dev.space.share = &share;
	x->dev.space.thick_margin = before - room;
	sds_store_set_floor(x->dev.store, space_floor, &x->dev);
	fill(x, 'a');
	for (uint64_t chunk = 0; chunk < BURST; chunk++) {
		burst[chunk] = (struct ash_msg){.h = {.op = ASH_OP_XFER,
						      .flags = ASH_F_BUILD,
						      .gen = 5,
						      .node = NODE,
						      .offset = chunk * ASH_CHUNK_BYTES,
						      .status = ASH_BLK_DATA,
						      .length = BLOCKS * ASH_BLOCK_BYTES},
						.data = x->data,
						.data_bytes = BLOCKS * ASH_BLOCK_BYTES,
						.crc = x->crc,
						.crcs = BLOCKS};
		repl_message(&wire.ses, &burst[chunk]);
	}
	for (; x->dev.ops; admit_turn(&x->s))
		assert_true(simworld_step(&x->w));
	taken = before - free_extents(x);
	assert_int_equal(x->dev.refused, 0); /* no application's write has failed */
	side_free(x);
	return taken;
}

static void queued_writes_of_a_rebuild_leave_the_thick_space(void **state)
{
	assert_int_equal(taken_by_a_burst(40, true, false, false), 40);
	assert_int_equal(taken_by_a_burst(40, false, false, false), 40);
	assert_int_equal(taken_by_a_burst(0, true, false, true), BURST);
}

static void a_new_replica_leaves_the_seal_reserve_if_not_all_replicas_fit(void **state)
{
	assert_int_equal(taken_by_a_burst(ASH_FIRST_SEAL_EXTENTS + 1, true, true, false), 1);
	assert_int_equal(taken_by_a_burst(ASH_FIRST_SEAL_EXTENTS + 1, false, true, false),
			 ASH_FIRST_SEAL_EXTENTS + 1);
}

static void a_new_replica_must_fit_with_its_share_of_the_thick_volumes(void **state)
{
	struct side *x = side_with_data();
	uint64_t per_pg = (free_extents(x) + 4) / 2;

	for (uint32_t pg = 1; pg < PGS; pg++)
		set_role(x, pg, ACCOUNT_STRAY);
	map_volume(x, PGS, PGS * per_pg);
	hear(x, share_of_mib(1000));
	set_role(x, 1, ACCOUNT_BUILDING);
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_RETRY);
	x->s.port->turn_ns += MS;
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_OK);
	map_volume(x, PGS, PGS * (per_pg + 1));
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_NOSPACE);
	hear(x, share_of_mib(0)); /* from reports that predate a discard */
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_NOSPACE);
	side_free(x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_small_system_follows_changes_at_once),
		cmocka_unit_test(a_large_system_looks_once_a_second),
		cmocka_unit_test(a_replica_brings_its_charge_and_its_share),
		cmocka_unit_test(the_store_refuses_the_first_extent_beyond_the_share),
		cmocka_unit_test(only_thin_writes_in_flight_count_against_the_share),
		cmocka_unit_test(entries_are_filed_again_when_their_pg_or_kind_changes),
		cmocka_unit_test(without_a_share_the_spare_stays_free),
		cmocka_unit_test(a_barrier_holds_until_the_promise_replaces_it),
		cmocka_unit_test(a_write_waits_for_lent_space_through_an_election),
		cmocka_unit_test(the_thick_margin_outlasts_the_average_share),
		cmocka_unit_test(queued_writes_of_a_rebuild_leave_the_thick_space),
		cmocka_unit_test(a_new_replica_leaves_the_seal_reserve_if_not_all_replicas_fit),
		cmocka_unit_test(a_new_replica_must_fit_with_its_share_of_the_thick_volumes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
