// SPDX-License-Identifier: MIT
/* Cases of the merge, the cut and DIFF that the simulator seldom reaches. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/gate.h"
#include "sds/core/op/flush_pool.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/floors.h"
#include "tests/unit/sds/side.h"

#define HEAD 30
#define VTREE 40
#define CUT 50
#define BASE 60 /* the handle of a snapshot of the root */

static void apply(struct side *x, Pb__Map *pb)
{
	struct ash_map_watch watch = pg_map_watch(&x->s);

	pb->base_version = ash_map_version(x->s.map);
	pb->version = pb->base_version + 1;
	assert_int_equal(ash_map_apply(x->s.map, pb, &watch), 0);
	snapshots_map_changed(&x->s);
}

static void wait_for_label(struct side *x)
{
	while (sds_store_label(x->dev.store)->durable_map_version < ash_map_version(x->s.map))
		assert_true(simworld_step(&x->w));
}

/* The volume has a head on its root. Either a snapshot references the root, or they merge. */
static void set_layers(struct side *x, bool merging)
{
	Pb__Layer root = PB__LAYER__INIT, head, *layers[] = {&root, &head};
	Pb__Volume vol = PB__VOLUME__INIT, base, *vols[] = {&vol, &base};
	Pb__Map pb = PB__MAP__INIT;

	root.id = vol.id = vol.node = vol.layer = NODE;
	root.pool = vol.pool = POOL;
	root.vtree = vol.vtree = VTREE;
	root.size = vol.size = 1ULL << 30;
	root.version = vol.version = ash_map_version(x->s.map) + 1;
	base = vol;
	base.id = base.node = BASE;
	head = root;
	head.id = vol.layer = HEAD;
	head.parent = NODE;
	head.merge_into = merging ? NODE : 0;
	head.merge_since = merging ? head.version : 0;
	pb.layers = layers;
	pb.n_layers = 2;
	pb.volumes = vols;
	pb.n_volumes = merging ? 1 : 2;
	apply(x, &pb);
}

static void set_cut(struct side *x, Pb__CutPhase phase)
{
	Pb__CutMember member = PB__CUT_MEMBER__INIT, *members = &member;
	Pb__Cut cut = PB__CUT__INIT, *cuts = &cut;
	Pb__Map pb = PB__MAP__INIT;

	member.volume = member.layer = NODE;
	cut.id = CUT;
	cut.phase = phase;
	cut.version = ash_map_version(x->s.map) + 1;
	cut.members = &members;
	pb.cuts = &cuts;
	cut.n_members = pb.n_cuts = 1;
	apply(x, &pb);
	cut_turn(&x->s);
	flush_turn(&x->s);
}

static void stored(struct sds_store_op *op, int status)
{
	on_end(op->owner, status);
}

static void store(struct side *x, uint8_t kind, uint64_t layer, uint16_t first, uint16_t blocks)
{
	struct sds_store_op op = {.kind = kind,
				  .node = layer,
				  .chunk = CHUNK,
				  .first_block = first,
				  .blocks = blocks,
				  .data = x->data,
				  .crc = x->crc,
				  .buf_index = -1,
				  .done = stored,
				  .owner = x};

	fill(x, (uint8_t)layer);
	sds_store_submit(x->dev.store, &op);
	assert_int_equal(wait_for(x), 0);
}

/* A primary whose secondary is absent. */
static struct side *start(struct wire *wire)
{
	struct side *x = side_new(0);

	client_init(wire, x);
	x->row.replica[1].state = ASH_REPLICA_ABSENT;
	new_row(x, EPOCH);
	return x;
}

static void stop(struct side *x)
{
	struct sds_pool *pool;

	for (size_t at = 0; (pool = ash_htab_next(&x->s.pool_by_id, &at, NULL));)
		if (pool != &x->pool)
			pg_pool_free(&x->s, pool);
	merge_free_all(&x->s);
	cut_free_all(&x->s);
	ash_iostat_done(&x->s.iostat.deltas);
	snapshots_destroy(&x->s);
	side_free(x);
}

static bool merge(struct side *x)
{
	wait_for_label(x);
	x->s.ticked = true;
	for (unsigned i = 0; i < 10; i++) {
		x->dev.merge.next_ns = 0;
		merge_turn(&x->s);
		while (x->dev.merge.busy)
			assert_true(simworld_step(&x->w));
	}
	await_label(x);
	struct ash_htab busy = op_busy_nodes(&x->s);
	bool done = merge_is_done(&x->s, &busy, ash_map_layer(x->s.map, HEAD));

	ash_htab_done(&busy);
	return done;
}

static void unreadable_block_waits_for_absent_replica_then_is_marked_bad(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);

	store(x, SDS_STORE_WRITE, NODE, 0, BLOCKS);
	store(x, SDS_STORE_WRITE, HEAD, 0, 4);
	x->bad = x->at + 2ULL * ASH_BLOCK_BYTES;
	x->error = -EIO;
	x->dead = true;
	set_layers(x, true);
	assert_false(merge(x));
	expect(x, 1, 0, HEAD);
	expect(x, 2, 0, NODE);

	x->row.replicas = 1;
	new_row(x, EPOCH + 1);
	for (int attempt = 0; attempt < 2; attempt++) { /* the error may still pass */
		assert_false(merge(x));
		x->w.now_ns += 30 * SEC;
		x->w.port.turn_ns = x->w.now_ns;
	}
	assert_true(merge(x));
	expect(x, 2, -ENODATA, 0);
	expect(x, 3, 0, HEAD);
	expect(x, 4, 0, NODE);
	stop(x);
}

static void zero_marks_free_the_root(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);

	store(x, SDS_STORE_WRITE, NODE, 0, BLOCKS);
	store(x, SDS_STORE_ZERO, HEAD, 0, 100);
	set_layers(x, true);
	assert_true(merge(x));
	assert_int_equal(sds_store_extents_of(x->dev.store, NODE), 0);
	stop(x);
}

static void merge_waits_for_the_label_and_uses_reserved_space(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);

	store(x, SDS_STORE_WRITE, HEAD, 0, BLOCKS);
	floors_keep(x->dev.store, FLOOR_ALL);
	set_layers(x, true);
	merge_turn(&x->s);
	assert_false(x->dev.merge.busy);
	assert_true(merge(x));
	assert_true(sds_store_label(x->dev.store)->incompat & SDS_INCOMPAT_LAYERS);
	expect(x, 0, 0, HEAD);
	stop(x);
}

static void enable_reclaim(struct side *x)
{
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map pb = PB__MAP__INIT;
	uint8_t uuid[16] = {1};

	system.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	system.features = ASH_GATE_LAYER_RECLAIM;
	system.version = ash_map_version(x->s.map) + 1;
	pb.system = &system;
	apply(x, &pb);
}

static void write_refused_by_a_full_secondary_restores_the_zero_marks(void **state)
{
	struct ash_msg answer = {.h = {.status = ASH_ST_NOSPACE}};
	struct side *x = side_new(0);
	struct sds_preq *preq;
	struct sds_op *op;
	struct wire wire;
	uint8_t after;

	client_init(&wire, x);
	new_row(x, EPOCH);
	enable_reclaim(x);
	store(x, SDS_STORE_MASK, NODE, 0, ASH_CHUNK_BLOCKS);
	op = begin_change(x, 0, 10);
	preq = &op->change.slot[0].preq;
	preq_cancel(preq);
	preq->answered(preq, &answer);
	wait_for(x);
	assert_true(ash_list_empty(&x->s.wants)); /* the secondary stays in sync */
	assert_true(sds_store_states(x->dev.store, NODE, CHUNK, 0, 1, &after));
	assert_int_equal(after, ASH_BLK_ZERO);
	assert_int_equal(sds_store_extents_of(x->dev.store, NODE), 0);
	stop(x);
}

/* A former primary with an old map writes to a head that has since been frozen and merged. */
static void write_to_a_retired_layer_is_not_acknowledged(void **state)
{
	struct ash_msg answer = {.h = {.status = ASH_ST_NOT_MAPPED}};
	struct side *x = side_new(0);
	struct sds_preq *preq;
	struct sds_op *op;
	struct wire wire;

	client_init(&wire, x);
	new_row(x, EPOCH);
	op = begin_change(x, 0, 10);
	preq = &op->change.slot[0].preq;
	preq_cancel(preq);
	preq->answered(preq, &answer);
	wait_for(x);
	assert_int_equal(op->outcome, ASH_ST_RETRY);
	assert_true(ash_list_empty(&x->s.wants)); /* the secondary stays in sync */
	stop(x);
}

static void cut_fails_after_a_failed_write(void **state)
{
	for (int blocked = 0; blocked < 2; blocked++) {
		struct wire wire;
		struct side *x = start(&wire);

		set_layers(x, false);
		set_cut(x, PB__CUT_PHASE__CUT_PREPARE);
		assert_int_equal(x->s.cuts->done, PB__CUT_PHASE__CUT_NONE);
		wait_for_label(x);
		cut_turn(&x->s);
		assert_int_equal(x->s.cuts->done, PB__CUT_PHASE__CUT_PREPARE);
		set_cut(x, PB__CUT_PHASE__CUT_SWITCH);
		assert_true(cut_holds(&x->s, NODE));
		assert_false(cut_holds(&x->s, BASE));
		x->pg.blocked = blocked;
		set_cut(x, PB__CUT_PHASE__CUT_RELEASE);
		assert_false(cut_holds(&x->s, NODE));
		assert_int_equal(x->s.cuts->failed, blocked);
		assert_int_equal(x->s.cuts->done == PB__CUT_PHASE__CUT_RELEASE, !blocked);
		stop(x);
	}
}

/* The MDM waits for a slow disk, so the SDS must tell it of one that hangs. */
/* With three pools it flushes all, which then includes the fourth. */
static void cut_flushes_the_pool_of_each_member(void **state)
{
	for (unsigned count = 2; count <= 3; count++) {
		Pb__CutMember member[3], *members[3];
		Pb__Layer layer[3], *layers[3];
		Pb__Pool pool[3], *pools[3];
		Pb__Cut cut = PB__CUT__INIT, *cuts = &cut;
		Pb__Map pb = PB__MAP__INIT;
		struct wire wire;
		struct side *x = start(&wire);

		for (unsigned i = 0; i < count; i++) {
			pb__cut_member__init(members[i] = &member[i]);
			pb__layer__init(layers[i] = &layer[i]);
			pb__pool__init(pools[i] = &pool[i]);
			pool[i].id = layer[i].pool = 100 + i;
			pool[i].pg_count = 1;
			member[i].volume = member[i].layer = layer[i].id = layer[i].vtree = 200 + i;
			layer[i].size = ASH_CHUNK_BYTES;
			pool[i].version = layer[i].version = ash_map_version(x->s.map) + 1;
		}
		pb.pools = pools;
		pb.layers = layers;
		pb.cuts = &cuts;
		cut.id = CUT;
		cut.members = members;
		pb.n_pools = pb.n_layers = cut.n_members = count;
		pb.n_cuts = 1;
		for (cut.phase = PB__CUT_PHASE__CUT_SWITCH; cut.phase <= PB__CUT_PHASE__CUT_RELEASE;
		     cut.phase++) {
			cut.version = ash_map_version(x->s.map) + 1;
			apply(x, &pb);
			cut_turn(&x->s);
			flush_turn(&x->s);
		}
		assert_int_equal(x->s.cuts->done, PB__CUT_PHASE__CUT_RELEASE);
		for (unsigned i = 0; i < count; i++)
			assert_true(flush_pool_get(&x->s, pool[i].id)->peers.done);
		assert_int_equal(flush_pool_get(&x->s, POOL)->own.done > 0, count > POOL_SET_MAX);
		stop(x);
	}
}

static void cut_fails_only_for_a_hung_last_replica(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);

	set_layers(x, false);
	x->dev.hangs = x->dev.current = x->dev.shared = true;
	set_cut(x, PB__CUT_PHASE__CUT_PREPARE);
	assert_false(x->s.cuts->failed);
	x->dev.hangs = x->dev.shared = false;
	cut_turn(&x->s);
	assert_false(x->s.cuts->failed);
	x->dev.hangs = true;
	cut_turn(&x->s);
	assert_true(x->s.cuts->failed);
	stop(x);
}

/* A merge step that waits for a returned replica has no PG of its own yet. */
static void cut_ends_beside_a_parked_step(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);
	struct sds_op *op = op_get(&x->s, false);

	op_park(op, &x->pg);
	set_layers(x, false);
	set_cut(x, PB__CUT_PHASE__CUT_SWITCH);
	set_cut(x, PB__CUT_PHASE__CUT_RELEASE);
	assert_false(cut_holds(&x->s, NODE));
	assert_int_equal(op->stage, OP_PARKED);
	ash_list_remove(&op->link);
	op_put(op);
	stop(x);
}

/* The write goes to the layer that the cut freezes, so it must not complete after the snapshot. */
static void cut_waits_for_a_write_from_before_the_switch(void **state)
{
	struct side *x = side_new(0);
	struct sds_preq *replication;
	struct ash_msg write = {.h = {.op = ASH_OP_WRITE_ZEROES,
				      .node = NODE,
				      .mark = EPOCH,
				      .gen = EPOCH,
				      .length = ASH_BLOCK_BYTES}};
	struct wire wire;
	struct sds_op *op;

	client_init(&wire, x);
	new_row(x, EPOCH);
	set_layers(x, false);
	set_cut(x, PB__CUT_PHASE__CUT_PREPARE);
	wait_for_label(x);
	session_message(&wire.ses, &write);
	while (op_store_busy(&x->pg, &x->dev))
		assert_true(simworld_step(&x->w));
	assert_false(ash_list_empty(&x->pg.inflight));
	op = ash_list_first(&x->pg.inflight, struct sds_op, begun);
	set_cut(x, PB__CUT_PHASE__CUT_SWITCH);
	set_cut(x, PB__CUT_PHASE__CUT_RELEASE);
	assert_null(x->s.cuts->flush);
	assert_int_equal(x->s.cuts->done, PB__CUT_PHASE__CUT_SWITCH);

	replication = &op->change.slot[0].preq;
	preq_cancel(replication);
	replication->answered(replication, &(struct ash_msg){.h.status = ASH_ST_OK});
	assert_int_equal(wire.answer->h.status, ASH_ST_OK);
	wire.answer->sent(wire.answer);
	cut_turn(&x->s);
	assert_non_null(x->s.cuts->flush);
	stop(x);
}

static void diff_needs_a_mapping_of_the_base(void **state)
{
	static const uint8_t expected[] = {ASH_BLK_INHERIT, ASH_BLK_DATA, ASH_BLK_ZERO,
					   ASH_BLK_INHERIT};
	struct ash_msg msg = {.h = {.op = ASH_OP_DIFF,
				    .gen = EPOCH,
				    .node = NODE,
				    .offset = CHUNK * (uint64_t)ASH_CHUNK_BYTES,
				    .length = 4 * ASH_BLOCK_BYTES,
				    .place_version = BASE,
				    .mark = EPOCH}};
	Pb__Mapping mapping = PB__MAPPING__INIT, *mappings = &mapping;
	Pb__Map pb = PB__MAP__INIT;
	struct wire wire;
	struct side *x = start(&wire);

	store(x, SDS_STORE_WRITE, NODE, 0, 3);
	store(x, SDS_STORE_WRITE, HEAD, 1, 1);
	store(x, SDS_STORE_ZERO, HEAD, 2, 2);
	set_layers(x, false);
	session_message(&wire.ses, &msg);
	assert_int_equal(wire.answer->h.status, ASH_ST_BEHIND);
	assert_int_equal(wire.answer->data_bytes, 0);
	wire.answer->sent(wire.answer);

	mapping.id = mapping.volume = mapping.node = BASE;
	mapping.sdc = wire.sender.id;
	mapping.version = ash_map_version(x->s.map) + 1;
	pb.mappings = &mappings;
	pb.n_mappings = 1;
	apply(x, &pb);
	session_message(&wire.ses, &msg);
	assert_int_equal(wire.answer->data_bytes, sizeof(expected));
	assert_memory_equal(wire.answer->data, expected, sizeof(expected));
	wire.answer->sent(wire.answer);
	stop(x);
}

static unsigned pg_passes;
static bool has_failed_device;

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's names
bool __real_pg_serves_assigned(const struct sds *s, uint64_t pool);
bool __wrap_pg_serves_assigned(const struct sds *s, uint64_t pool);

bool __wrap_pg_serves_assigned(const struct sds *s, uint64_t pool)
{
	pg_passes++;
	return !has_failed_device && __real_pg_serves_assigned(s, pool);
}
// NOLINTEND(bugprone-reserved-identifier)

static void add_empty_run(struct side *x, uint64_t id)
{
	Pb__Layer root = PB__LAYER__INIT, head, *layers[] = {&root, &head};
	Pb__Map pb = PB__MAP__INIT;

	root.id = root.vtree = id;
	root.pool = POOL;
	root.version = ash_map_version(x->s.map) + 1;
	head = root;
	head.id = id + 1;
	head.parent = head.merge_into = id;
	head.merge_since = head.version;
	pb.layers = layers;
	pb.n_layers = 2;
	apply(x, &pb);
}

static void expect_report(struct side *x, bool lists, size_t runs, uint64_t done_as_of)
{
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;

	pg_passes = 0;
	snapshots_report_begin(&x->s, &hb, lists);
	assert_int_equal(hb.n_merges, runs);
	for (size_t i = 0; i < runs; i++)
		assert_int_equal(hb.merges[i]->done_as_of, done_as_of);
	snapshots_report_end(&hb);
}

static void a_heartbeat_checks_the_pgs_once_for_all_runs(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);

	for (uint64_t run = 0; run < 20; run++)
		add_empty_run(x, 1000 + 2 * run);
	wait_for_label(x);
	expect_report(x, true, 20, ash_map_version(x->s.map));
	assert_int_equal(pg_passes, 1);
	has_failed_device = true;
	expect_report(x, true, 20, 0);
	assert_int_equal(pg_passes, 1);
	has_failed_device = false;
	stop(x);
}

static void a_merge_is_done_only_with_a_list_of_its_result(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);

	add_empty_run(x, 1000);
	wait_for_label(x);
	expect_report(x, false, 1, 0);
	assert_true(x->s.barrier_due);
	x->s.barrier_due = false;
	expect_report(x, true, 1, ash_map_version(x->s.map));
	expect_report(x, false, 1, ash_map_version(x->s.map));
	assert_false(x->s.barrier_due);
	stop(x);
}

static size_t occupied_layers(struct side *x, bool lists)
{
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	size_t count;

	snapshots_report_begin(&x->s, &hb, lists);
	assert_int_equal(hb.n_drains, 1);
	count = hb.drains[0]->n_occupied;
	snapshots_report_end(&hb);
	return count;
}

static void an_inner_layer_is_empty_only_with_a_list_that_shows_it(void **state)
{
	Pb__Layer top = PB__LAYER__INIT, inner, *layers[] = {&inner, &top};
	Pb__Map pb = PB__MAP__INIT;
	struct wire wire;
	struct side *x = start(&wire);

	add_empty_run(x, 1000);
	enable_reclaim(x);
	top.vtree = top.merge_into = 1000;
	top.pool = POOL;
	top.version = ash_map_version(x->s.map) + 1;
	inner = top;
	inner.id = top.parent = 1001;
	inner.parent = 1000;
	top.id = 1002;
	top.merge_since = top.version;
	pb.layers = layers;
	pb.n_layers = 2;
	apply(x, &pb);
	wait_for_label(x);
	assert_int_equal(occupied_layers(x, false), 1);
	assert_int_equal(occupied_layers(x, true), 0);
	assert_int_equal(occupied_layers(x, false), 0);
	stop(x);
}

/* It has held no write, so the members may show different points in time. */
static void cut_fails_if_the_switch_was_missed(void **state)
{
	struct wire wire;
	struct side *x = start(&wire);

	set_layers(x, false);
	set_cut(x, PB__CUT_PHASE__CUT_PREPARE);
	wait_for_label(x);
	set_cut(x, PB__CUT_PHASE__CUT_RELEASE);
	assert_true(x->s.cuts->failed);
	stop(x);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(unreadable_block_waits_for_absent_replica_then_is_marked_bad),
		cmocka_unit_test(zero_marks_free_the_root),
		cmocka_unit_test(merge_waits_for_the_label_and_uses_reserved_space),
		cmocka_unit_test(write_refused_by_a_full_secondary_restores_the_zero_marks),
		cmocka_unit_test(write_to_a_retired_layer_is_not_acknowledged),
		cmocka_unit_test(cut_fails_after_a_failed_write),
		cmocka_unit_test(cut_flushes_the_pool_of_each_member),
		cmocka_unit_test(cut_fails_only_for_a_hung_last_replica),
		cmocka_unit_test(cut_ends_beside_a_parked_step),
		cmocka_unit_test(cut_waits_for_a_write_from_before_the_switch),
		cmocka_unit_test(diff_needs_a_mapping_of_the_base),
		cmocka_unit_test(a_heartbeat_checks_the_pgs_once_for_all_runs),
		cmocka_unit_test(a_merge_is_done_only_with_a_list_of_its_result),
		cmocka_unit_test(an_inner_layer_is_empty_only_with_a_list_that_shows_it),
		cmocka_unit_test(cut_fails_if_the_switch_was_missed),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
