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

static void map_pool(struct side *x)
{
	Pb__Pool pool = PB__POOL__INIT, *list = &pool;
	Pb__Map pb = PB__MAP__INIT;

	pb.version = pool.version = ash_map_version(x->s.map) + 1;
	pb.pools = &list;
	pb.n_pools = 1;
	pool.id = POOL;
	pool.pg_count = PGS;
	assert_int_equal(ash_map_apply(x->s.map, &pb, NULL), 0);
	sds_store_set_floor(x->dev.store, space_floor, &x->dev);
}

static uint64_t kept(struct side *x)
{
	return space_floor(&x->dev, SDS_SPACE_SEALED);
}

static void the_share_of_a_departed_replica_is_withheld_immediately(void **state)
{
	struct side *x = side_new(0);

	map_pool(x);
	ash_map_pool(x->s.map, POOL)->spare_pct = 90;
	x->dev.label.extents = 100;
	x->dev.parts = PGS;
	x->dev.space.replica_bytes = 20ull * ASH_CHUNK_BYTES;
	space_follow_map(&x->s, SEC);
	assert_int_equal(kept(x), 20);

	x->dev.parts--;
	assert_int_equal(kept(x), 40);
	x->dev.space.strict = true;
	x->dev.parts--;
	assert_int_equal(kept(x), 60);
	side_free(x);
}

/* The device has 100 extents, of which 50 are spare or kept for moves. */
static struct side *side_with_spare(void)
{
	struct side *x = side_new(0);

	map_pool(x);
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
	space_follow_map(&x->s, now);
}

static void the_extents_of_a_departed_replica_count_as_free_until_they_are(void **state)
{
	struct side *x = side_with_spare();

	hear_limit(x, 20, SEC);
	x->dev.parts--;
	space_build_abandoned(&x->dev, 15, 0);
	assert_int_equal(kept(x), 25);
	space_strays_freed(&x->dev, 1);
	assert_int_equal(kept(x), 26);
	hear_limit(x, 0, 2 * SEC);
	assert_int_equal(kept(x), 50 - 14);
	space_strays_freed(&x->dev, UINT64_MAX);
	assert_int_equal(kept(x), 50);
	side_free(x);
}

static Pb__DeviceStats report_of(struct side *x, uint64_t used_extents)
{
	Pb__DeviceStats stats = PB__DEVICE_STATS__INIT;

	stats.used = used_extents * ASH_CHUNK_BYTES;
	space_report(&x->dev, &stats);
	return stats;
}

static void leftovers_that_must_stay_are_neither_data_nor_about_to_be_freed(void **state)
{
	struct side *x = side_with_spare();

	hear_limit(x, 0, SEC);
	space_strays_kept(&x->dev, 3, true);
	space_strays_kept(&x->dev, 4, true); /* the sweep has begun again */
	space_strays_kept(&x->dev, 6, false);
	space_strays_freed(&x->dev, UINT64_MAX);
	assert_int_equal(report_of(x, 40).arrived_bytes, 10 * ASH_CHUNK_BYTES);
	assert_int_equal(report_of(x, 40).stray_bytes, 0);
	assert_int_equal(kept(x), 50 - 10);
	space_strays_freed(&x->dev, 1);
	assert_int_equal(report_of(x, 39).arrived_bytes, 9 * ASH_CHUNK_BYTES);
	x->dev.parts++;
	assert_int_equal(report_of(x, 39).arrived_bytes, 0);
	side_free(x);
}

static void a_restarted_device_does_not_take_its_replicas_for_strays(void **state)
{
	struct side *x = side_with_spare();

	stray_due(&x->dev);
	hear_limit(x, 0, SEC);
	assert_int_equal(report_of(x, 40).stray_bytes, 0);
	x->dev.parts = 0;
	assert_int_equal(report_of(x, 40).stray_bytes, 40 * ASH_CHUNK_BYTES);
	side_free(x);
}

static void a_hung_device_lists_only_the_replicas_that_it_still_holds(void **state)
{
	struct side *x = side_with_spare();

	x->dev.parts = 1;
	x->dev.space.unswept_parts = 3;
	for (unsigned hangs = 0; hangs < 2; hangs++) {
		Pb__NodeUse nodes[2] = {{.extents = 38}, {.extents = 2}};
		Pb__DeviceStats stats;

		x->dev.hangs = hangs;
		stats = report_of(x, 40);
		stats.stubs = 100;
		space_omit_replaced(&x->dev, &stats, nodes, 2);
		assert_int_equal(stats.unlisted_bytes, hangs ? 30 * ASH_CHUNK_BYTES : 0);
		assert_int_equal(stats.stubs, hangs ? 25 : 100);
		assert_int_equal(nodes[0].extents, hangs ? 9 : 38);
		assert_int_equal(nodes[1].extents, hangs ? 1 : 2);
	}
	side_free(x);
}

static void the_replaced_replicas_of_a_hung_device_are_not_data(void **state)
{
	struct side *x = side_with_spare();

	x->dev.parts = 1;
	x->dev.space.unswept_parts = 3;
	x->dev.hangs = true;
	assert_int_equal(report_of(x, 40).held_replicas, 1);
	assert_int_equal(report_of(x, 40).arrived_bytes, 30 * ASH_CHUNK_BYTES);
	assert_int_equal(report_of(x, 40).stray_bytes, 0);
	x->dev.hangs = false;
	assert_int_equal(report_of(x, 40).arrived_bytes, 0);
	assert_int_equal(report_of(x, 40).stray_bytes, 30 * ASH_CHUNK_BYTES);
	space_strays_freed(&x->dev, UINT64_MAX);
	assert_int_equal(report_of(x, 10).stray_bytes, 0);
	side_free(x);
}

static void a_rebuild_uses_the_spare_before_the_ledger_says_so(void **state)
{
	struct side *x = side_with_spare();

	hear_limit(x, 0, 10 * SEC);
	for (unsigned i = 0; i < 10; i++)
		space_arrived(&x->dev);
	assert_int_equal(kept(x), 40);
	hear_limit(x, 0, 11 * SEC); /* computed before the failure */
	assert_int_equal(kept(x), 40);
	hear_limit(x, 0, 13 * SEC);
	assert_int_equal(kept(x), 50);
	side_free(x);
}

static void a_new_replica_raises_the_limit_immediately(void **state)
{
	struct side *x = side_with_spare();

	hear_limit(x, 15, SEC);
	assert_int_equal(kept(x), 40);
	x->dev.parts++;
	assert_int_equal(kept(x), 25);
	/* Under a strict limit, thin writes leave its share to it. */
	x->dev.space.strict = true;
	x->dev.space.new_parts = 1;
	for (unsigned i = 0; i < 10; i++) {
		assert_int_equal(kept(x), 40 - i);
		space_arrived(&x->dev);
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
	assert_true(space_admits(&x->dev, SDS_SPACE_REPAIR) &&
		    space_admits(&x->dev, SDS_SPACE_SALVAGE));
	x->dev.space.thick_margin++;
	assert_false(space_admits(&x->dev, SDS_SPACE_REPAIR) ||
		     space_admits(&x->dev, SDS_SPACE_SALVAGE));
	side_free(x);
}

static void shard_done(struct sds_shard_op *op, int status)
{
	on_end(op->owner, status);
}

static void put_shard(struct side *x)
{
	struct sds_shard_op op = {.kind = SDS_SHARD_PUT,
				  .all = true,
				  .blocks = 1,
				  .key = {.layer = NODE, .seal = 1},
				  .gen = 1,
				  .buf_index = -1,
				  .data = x->data,
				  .done = shard_done,
				  .owner = x};

	fill(x, 's');
	op.checksum = x->crc[0];
	sds_store_shard_submit(x->dev.store, &op);
	assert_int_equal(wait_for(x), 0);
}

static void a_new_replica_must_fit_with_its_share_of_the_thick_volumes(void **state)
{
	struct side *x = side_new(0);
	struct sds_store_stats st;
	uint64_t share;

	sds_store_stats(x->dev.store, &st);
	share = (st.extents - st.used - st.mark_tables) / 2;
	add_thick_volumes(x, 1, PGS * share);
	x->dev.parts = 1;
	space_follow_map(&x->s, SEC);

	x->dev.parts++;
	x->dev.space.new_parts++;
	x->s.port->turn_ns = SEC;
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_RETRY);
	x->s.port->turn_ns += MS;
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_OK);
	assert_int_equal(sds_store_owed(x->dev.store), 2 * share);

	sds_store_forget_promises(x->dev.store);
	put_shard(x);
	x->s.port->turn_ns = 3 * SEC;
	space_follow_map(&x->s, 3 * SEC);
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_NOSPACE);
	x->s.port->turn_ns += 100 * SEC;
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_OK);
	side_free(x);
}

static void abandoned_replicas_of_thick_volumes_count_against_a_new_one(void **state)
{
	struct side *x = side_new(0);
	struct sds_store_stats st;
	uint64_t room;

	sds_store_stats(x->dev.store, &st);
	room = st.extents - st.used - st.mark_tables;
	add_thick_volumes(x, 1, PGS);
	x->dev.parts = x->dev.space.new_parts = 1;
	x->s.port->turn_ns = SEC;
	space_follow_map(&x->s, SEC);
	space_build_abandoned(&x->dev, 0, room - 1);
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_OK);
	space_build_abandoned(&x->dev, 0, 1);
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_NOSPACE);
	space_strays_freed(&x->dev, UINT64_MAX);
	assert_int_equal(space_admits_replica(&x->dev), ASH_ST_OK);
	side_free(x);
}

static void only_a_pool_that_seals_has_a_margin(void **state)
{
	struct side *x = side_new(0);
	const struct sds_store *store = x->dev.store;

	map_pool(x);
	x->dev.label.extents = 100;
	space_follow_map(&x->s, SEC);
	assert_int_equal(sds_store_floor(store, SDS_SPACE_THIN), ASH_MOVING_PCT);
	ash_map_pool(x->s.map, POOL)->sealing.data_shards = 4;
	space_follow_map(&x->s, 2 * SEC);
	assert_int_equal(sds_store_floor(store, SDS_SPACE_SEALED), ASH_MOVING_PCT);
	assert_int_equal(sds_store_floor(store, SDS_SPACE_THIN), 5);
	side_free(x);
}

static void hear_round(struct side *x, uint64_t round, uint64_t version, uint64_t extents)
{
	Pb__Allowance allowance = PB__ALLOWANCE__INIT, *list = &allowance;
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;

	allowance.pool = POOL;
	allowance.extents = extents;
	reply.registered = true;
	reply.round = round;
	reply.round_version = version;
	reply.allowances = &list;
	reply.n_allowances = 1;
	allowance_update(&x->s, &reply);
}

static uint16_t take(struct side *x, uint64_t chunk)
{
	return allowance_take(&x->dev, &(struct allowance_request){.layer = NODE, .chunk = chunk});
}

static void only_a_new_round_or_the_loss_of_the_leader_ends_an_allowance(void **state)
{
	struct side *x = side_new(0);

	x->s.port->turn_ns = SEC;
	hear_round(x, 10, 0, 2);
	assert_int_equal(take(x, 0), ASH_ST_RETRY); /* its last process may have spent it */
	hear_round(x, 11, 0, 2);
	assert_int_equal(take(x, 0), ASH_ST_OK);
	assert_int_equal(take(x, 0), ASH_ST_OK);
	assert_int_equal(take(x, 3), ASH_ST_OK);
	allowance_return(&x->dev, NODE, 3);
	assert_int_equal(take(x, 1), ASH_ST_OK);
	for (unsigned i = 0; i < 60; i++) {
		x->s.port->turn_ns += SEC;
		hear_round(x, 11, 0, 2);
		assert_int_equal(take(x, 2), ASH_ST_RETRY);
	}
	x->s.port->turn_ns += 5 * SEC;
	assert_int_equal(take(x, 2), ASH_ST_OK);
	allowance_free(&x->s);
	side_free(x);
}

static void a_migrating_volume_waits_for_a_round_in_which_its_source_knows_it(void **state)
{
	uint64_t vtree = 7;
	struct allowance_request req = {.vtree = vtree, .layer = NODE, .source = POOL + 1};
	Pb__Allowance source = PB__ALLOWANCE__INIT, *list = &source;
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;
	struct side *x = side_new(0);

	x->s.port->turn_ns = SEC;
	hear_round(x, 10, 0, 2);
	source.pool = req.source;
	source.extents = 1;
	source.vtrees = &vtree;
	reply.registered = true;
	reply.round = 11;
	reply.allowances = &list;
	reply.n_allowances = 1;
	allowance_update(&x->s, &reply);
	assert_int_equal(take(x, 5), ASH_ST_OK);
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_RETRY);
	assert_true(allowance_is_awaited(&x->s));

	source.n_vtrees = 1;
	reply.round++;
	allowance_update(&x->s, &reply);
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_OK);
	req.chunk++;
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_RETRY);
	allowance_free(&x->s);
	side_free(x);
}

static void optional_extents_and_cells_stay_within_their_round(void **state)
{
	const struct allowance_request cells = {.layer = NODE, .chunk = 5, .cells = true};
	struct side *x = side_new(0);

	x->s.port->turn_ns = SEC;
	assert_true(allowance_take_optional(&x->dev, NODE));
	hear_round(x, 10, 0, 2);
	hear_round(x, 11, 0, 2);
	assert_true(allowance_take_optional(&x->dev, NODE));
	assert_int_equal(take(x, 0), ASH_ST_OK);
	assert_false(allowance_take_optional(&x->dev, NODE));
	assert_int_equal(take(x, 1), ASH_ST_RETRY);
	x->dev.space.allowed_blocks = 100;
	hear_round(x, 11, 0, 2);
	assert_int_equal(x->dev.space.allowed_blocks, 100);
	hear_round(x, 12, 0, 1);
	assert_int_equal(x->dev.space.allowed_blocks, 0);
	assert_int_equal(allowance_take(&x->dev, &cells), ASH_ST_OK);
	assert_int_equal(allowance_take(&x->dev, &cells), ASH_ST_RETRY);
	assert_int_equal(take(x, cells.chunk), ASH_ST_RETRY);
	allowance_free(&x->s);
	side_free(x);
}

static void seals_spend_the_allowance_of_their_cold_pool(void **state)
{
	struct side *x = side_new(0);

	x->s.port->turn_ns = SEC;
	x->dev.label.pool = POOL + 1;
	assert_int_equal(allowance_for_seal(&x->dev, POOL), ASH_ST_OK);
	hear_round(x, 10, 0, 1);
	hear_round(x, 11, 0, 1);
	assert_int_equal(allowance_for_seal(&x->dev, POOL), ASH_ST_OK);
	allowance_count_seal(&x->dev, POOL);
	assert_int_equal(allowance_for_seal(&x->dev, POOL), ASH_ST_RETRY);
	assert_int_equal(take(x, 0), ASH_ST_OK); /* its own pool is not rationed */
	hear_round(x, 12, 0, 1);
	assert_int_equal(allowance_for_seal(&x->dev, POOL), ASH_ST_OK);
	allowance_free(&x->s);
	side_free(x);
}

static void hear_new_leader(struct side *x, bool known)
{
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;

	reply.registered = true;
	reply.incoming_unknown = !known;
	allowance_update(&x->s, &reply);
}

static void a_new_process_waits_for_the_limits_of_a_new_leader(void **state)
{
	struct side *x = side_new(0);

	for (x->s.port->turn_ns = SEC; x->s.port->turn_ns <= 90 * SEC; x->s.port->turn_ns += SEC) {
		hear_new_leader(x, false);
		assert_int_equal(take(x, 0), ASH_ST_RETRY);
	}
	assert_int_equal(take(x, 0), ASH_ST_OK);
	allowance_free(&x->s);

	hear_new_leader(x, false);
	assert_int_equal(take(x, 0), ASH_ST_RETRY);
	hear_new_leader(x, true);
	assert_int_equal(take(x, 0), ASH_ST_OK);
	hear_new_leader(x, false); /* the last leader's limits stay in force */
	assert_int_equal(take(x, 1), ASH_ST_OK);
	allowance_free(&x->s);
	side_free(x);
}

static void growth_since_the_counted_report_is_already_spent(void **state)
{
	Pb__Allowance allowance = PB__ALLOWANCE__INIT, *allowances = &allowance;
	Pb__CountedUse counted = PB__COUNTED_USE__INIT, *list = &counted;
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;
	struct side *x = side_new(0);
	struct sds_store_stats st;

	other_leaves(x, 1);
	end_startup(x);
	assert_int_equal(change(x, 0, 'a'), ASH_ST_OK);
	x->s.port->turn_ns += SEC;
	hear_round(x, 10, 0, 2);
	sds_store_stats(x->dev.store, &st);
	assert_int_equal(st.used, 1);
	counted.device = MINE;
	allowance.pool = POOL;
	allowance.extents = 2;
	allowance.counted = &list;
	allowance.n_counted = 1;
	reply.registered = true;
	reply.round = 11;
	reply.allowances = &allowances;
	reply.n_allowances = 1;
	allowance_update(&x->s, &reply);
	assert_int_equal(take(x, 1), ASH_ST_OK);
	assert_int_equal(take(x, 2), ASH_ST_RETRY);
	allowance_free(&x->s);
	side_free(x);
}

static void hear_assessment(struct side *x, uint64_t version)
{
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;

	reply.registered = true;
	reply.round_version = version;
	allowance_update(&x->s, &reply);
	space_set_incoming(&x->s, &reply);
}

static void a_missing_replica_is_charged_to_the_primary_until_the_ledger_knows(void **state)
{
	struct allowance_request req = {.layer = NODE, .missing = 1, .gen = 7};
	struct side *x = side_new(0);
	struct sds_store_stats st;
	uint64_t floor;

	sds_store_stats(x->dev.store, &st);
	x->dev.label.extents = st.extents;
	map_pool(x);
	hear_assessment(x, 0); /* an MDM before 0.5.0 */
	floor = sds_store_floor(x->dev.store, SDS_SPACE_THIN);
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_OK);
	assert_int_equal(sds_store_floor(x->dev.store, SDS_SPACE_THIN), floor);
	hear_assessment(x, 6);
	while (req.chunk < x->dev.label.extents && allowance_take(&x->dev, &req) == ASH_ST_OK)
		req.chunk++;
	assert_in_range(req.chunk, 1, x->dev.label.extents / 8);
	hear_assessment(x, 6);
	assert_int_equal(sds_store_floor(x->dev.store, SDS_SPACE_THIN), floor + req.chunk);
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_RETRY);
	assert_int_equal(take(x, 0), ASH_ST_OK);
	hear_assessment(x, 7);
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_OK);
	assert_int_equal(sds_store_floor(x->dev.store, SDS_SPACE_THIN), floor);
	allowance_free(&x->s);
	side_free(x);
}

static void hear_ample_round(struct side *x, uint64_t round, bool provisional)
{
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;
	Pb__CountedUse counted = PB__COUNTED_USE__INIT, *list = &counted;
	Pb__Allowance allowance = PB__ALLOWANCE__INIT, *allowances = &allowance;

	counted.device = MINE;
	allowance.pool = POOL;
	allowance.extents = x->dev.label.extents;
	allowance.counted = &list;
	allowance.n_counted = provisional;
	reply.registered = true;
	reply.round = round;
	reply.round_version = 7;
	reply.allowances = &allowances;
	reply.n_allowances = 1;
	allowance_update(&x->s, &reply);
	space_set_incoming(&x->s, &reply);
}

static void a_missing_replica_is_charged_to_the_primary_in_the_first_rounds(void **state)
{
	struct allowance_request req = {.layer = NODE, .missing = 1, .gen = 7};
	struct side *x = side_new(0);
	struct sds_store_stats st;

	sds_store_stats(x->dev.store, &st);
	x->dev.label.extents = st.extents;
	map_pool(x);
	hear_assessment(x, 6);
	hear_ample_round(x, 10, true);
	while (allowance_take(&x->dev, &req) == ASH_ST_OK)
		req.chunk++;
	assert_in_range(req.chunk, 1, x->dev.label.extents / 8);
	hear_ample_round(x, 11, true);
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_RETRY);
	hear_ample_round(x, 12, false);
	assert_int_equal(allowance_take(&x->dev, &req), ASH_ST_OK);
	allowance_free(&x->s);
	side_free(x);
}

static void a_round_is_answered_once_its_map_is_enforced(void **state)
{
	struct side *x = side_new(0);

	hear_round(x, 10, 1, 2);
	map_pool(x);
	assert_int_equal(allowance_answer(&x->s), 1);
	space_follow_map(&x->s, SEC);
	assert_int_equal(allowance_open_round(&x->s), 10);
	assert_int_equal(allowance_answer(&x->s), 10);
	assert_int_equal(allowance_open_round(&x->s), 0);
	allowance_free(&x->s);
	side_free(x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_small_system_follows_changes_at_once),
		cmocka_unit_test(a_large_system_looks_once_a_second),
		cmocka_unit_test(the_share_of_a_departed_replica_is_withheld_immediately),
		cmocka_unit_test(the_extents_of_a_departed_replica_count_as_free_until_they_are),
		cmocka_unit_test(leftovers_that_must_stay_are_neither_data_nor_about_to_be_freed),
		cmocka_unit_test(a_restarted_device_does_not_take_its_replicas_for_strays),
		cmocka_unit_test(a_hung_device_lists_only_the_replicas_that_it_still_holds),
		cmocka_unit_test(the_replaced_replicas_of_a_hung_device_are_not_data),
		cmocka_unit_test(a_rebuild_uses_the_spare_before_the_ledger_says_so),
		cmocka_unit_test(a_new_replica_raises_the_limit_immediately),
		cmocka_unit_test(the_thick_margin_outlasts_the_average_share),
		cmocka_unit_test(a_new_replica_must_fit_with_its_share_of_the_thick_volumes),
		cmocka_unit_test(a_migrating_volume_waits_for_a_round_in_which_its_source_knows_it),
		cmocka_unit_test(abandoned_replicas_of_thick_volumes_count_against_a_new_one),
		cmocka_unit_test(only_a_pool_that_seals_has_a_margin),
		cmocka_unit_test(optional_extents_and_cells_stay_within_their_round),
		cmocka_unit_test(seals_spend_the_allowance_of_their_cold_pool),
		cmocka_unit_test(only_a_new_round_or_the_loss_of_the_leader_ends_an_allowance),
		cmocka_unit_test(a_new_process_waits_for_the_limits_of_a_new_leader),
		cmocka_unit_test(growth_since_the_counted_report_is_already_spent),
		cmocka_unit_test(
			a_missing_replica_is_charged_to_the_primary_until_the_ledger_knows),
		cmocka_unit_test(a_missing_replica_is_charged_to_the_primary_in_the_first_rounds),
		cmocka_unit_test(a_round_is_answered_once_its_map_is_enforced),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
