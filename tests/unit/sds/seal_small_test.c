// SPDX-License-Identifier: MIT
/* When a primary seals small overlays, with a real store and map but no peers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/gate.h"
#include "sds/core/op/op.h"
#include "sds/core/shard/memory_limit.h"
#include "tests/unit/sds/seal_rig.h"

static enum sds_small_policy always_small(void *arg, uint64_t node, uint64_t chunk)
{
	return SDS_SMALL_NEW;
}

/* Writes every third block from block 1 on, @blocks in all. */
static void scatter(struct rig *r, uint64_t chunk, unsigned blocks)
{
	struct sds_chunk_info info;

	if (!(r->system.features & ASH_GATE_SMALL_OVERLAYS)) {
		r->system.features |= ASH_GATE_SMALL_OVERLAYS;
		publish(r);
		sds_store_note_incompat(r->x->dev.store, SDS_INCOMPAT_SMALL);
	}
	sds_store_set_policy(r->x->dev.store, always_small, NULL);
	while (sds_store_write_needs(r->x->dev.store, NODE, chunk, 2, 1) != SDS_NEEDS_CELLS)
		assert_true(simworld_step(&r->x->w)); /* until the label has the bit */
	fill(r->x, 1);
	for (unsigned i = 0; i < blocks; i++)
		submit(r, (struct sds_store_op){.kind = SDS_STORE_WRITE,
						.node = NODE,
						.chunk = chunk,
						.first_block = 1 + 3 * i,
						.blocks = 1,
						.data = r->x->data,
						.crc = r->x->crc});
	assert_true(sds_store_lookup(r->x->dev.store, NODE, chunk, &info) && info.small);
	sds_store_set_policy(r->x->dev.store, NULL, NULL);
}

static void a_small_overlay_is_due_after_a_pause_and_only_with_enough_blocks(void **state)
{
	struct rig *r = *state;

	r->sealing.after_s = 20 * 288;
	add_stub(r, 1, 7);
	add_stub(r, 2, 7);
	scatter(r, 1, SEAL_SMALL_BLOCKS - 1);
	scatter(r, 2, SEAL_SMALL_BLOCKS);
	run(r, 12);
	scatter(r, 2, 1);
	run(r, 12);
	assert_int_equal(use(r)->due, 0);
	run(r, 10);
	assert_int_equal(use(r)->due, 1);
	assert_int_equal(use(r)->hot_bytes, (2 * SEAL_SMALL_BLOCKS - 1) * ASH_BLOCK_BYTES);
	r->sealing.after_s = 1;
	publish(r);
	assert_int_equal(use(r)->due, 1);
	assert_int_equal(next(r, SEAL_OVERLAY)->chunk, 2);
	r->volume.seal_request = r->version + 1;
	publish(r);
	run(r, 2);
	assert_int_equal(use(r)->requested, 2);
}

static void pressure_seals_extents_first_and_no_lone_cells(void **state)
{
	struct rig *r = *state;

	for (unsigned chunk = 2; chunk <= 4; chunk++) {
		if (chunk < 4)
			add_stub(r, chunk, 7);
		scatter(r, chunk, 5 - chunk);
	}
	run(r, 5);
	write_chunk(r, 1);
	assert_true(seal_op_events.starved(&r->x->pg, NODE));
	assert_int_equal(use(r)->due, 3);
	for (unsigned chunk = 1; chunk <= 3; chunk++) {
		assert_int_equal(next(r, SEAL_OVERLAY)->chunk, chunk);
		seal_queue_pop(&r->x->dev.seal->work[SEAL_OVERLAY].queue);
	}
}

static void reseals_of_small_overlays_are_spread(void **state)
{
	struct rig *r = *state;
	struct seal_queue *queue = &r->x->dev.seal->work[SEAL_OVERLAY].queue;
	Pb__Policy unlimited = PB__POLICY__INIT;

	unlimited.kind = PB__POLICY_KIND__POLICY_UNLIMITED;
	r->pool.rebalance = &unlimited;
	for (unsigned chunk = 0; chunk < 3; chunk++) {
		add_stub(r, chunk, 7);
		scatter(r, chunk, SEAL_SMALL_BLOCKS);
	}
	run(r, 5);
	assert_int_equal(queue->count, 3);
	r->x->w.port.bufs = ash_bufs_new(64 * ASH_CHUNK_BYTES);
	seal_dispatch(&r->x->s, r->x->w.now_ns);
	seal_dispatch(&r->x->s, r->x->w.now_ns + 800 * MS);
	assert_int_equal(queue->count, 2);
	seal_dispatch(&r->x->s, r->x->w.now_ns + SEC);
	assert_int_equal(queue->count, 1);
}

/* The overlay may never be sealed, so the stub's shards cannot wait for it. */
static void discards_beneath_a_small_overlay_are_reclaimed(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	scatter(r, CHUNK, 1);
	run(r, 2);
	assert_null(next(r, SEAL_RECODE));
	submit(r, (struct sds_store_op){.kind = SDS_STORE_DISCARD,
					.node = sds_twin(NODE),
					.chunk = CHUNK,
					.first_block = 64,
					.blocks = 192});
	run(r, 3);
	assert_non_null(next(r, SEAL_RECODE));
}

static void small_overlays_count_as_memory_in_a_pool_that_does_not_seal(void **state)
{
	struct rig *r = *state;
	struct sds_seal_stats held;

	r->pool.sealing = NULL;
	scatter(r, CHUNK, 1);
	sds_store_seal_stats(r->x->dev.store, &held);
	r->x->s.cfg.memory_bytes = 4 * 2 * held.entry_bytes;
	report(r);
	assert_int_equal(r->stats.seal_memory_percent, 50);
}

static void hold_percent(struct rig *r, uint64_t percent)
{
	struct sds_seal_stats held;

	sds_store_seal_stats(r->x->dev.store, &held);
	r->x->s.cfg.memory_bytes = SHARD_MEMORY_DIVISOR * (held.entry_bytes * 100 / percent);
	r->x->dev.space.entry_bytes = held.entry_bytes;
	report(r);
	assert_int_equal(r->stats.seal_memory_percent, percent);
}

static void small_overlays_may_exceed_the_memory_limit_by_half(void **state)
{
	struct rig *r = *state;
	struct ash_sealing automatic = {0};

	add_stub(r, 1, 7);
	for (unsigned chunk = 1; chunk < 9; chunk++)
		scatter(r, chunk, 60);
	hold_percent(r, 140);
	assert_int_equal(overlay_policy(&r->x->dev, NODE, 1), SDS_SMALL_NEW);
	assert_true(seal_has_memory(&r->x->dev, &automatic));
	hold_percent(r, 147);
	assert_int_equal(overlay_policy(&r->x->dev, NODE, 1), SDS_SMALL_COPIES);
	assert_true(seal_has_memory(&r->x->dev, &automatic));
	hold_percent(r, 151);
	assert_false(seal_has_memory(&r->x->dev, &automatic));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_small_overlay_is_due_after_a_pause_and_only_with_enough_blocks),
		TEST(pressure_seals_extents_first_and_no_lone_cells),
		TEST(reseals_of_small_overlays_are_spread),
		TEST(small_overlays_may_exceed_the_memory_limit_by_half),
		TEST(discards_beneath_a_small_overlay_are_reclaimed),
		TEST(small_overlays_count_as_memory_in_a_pool_that_does_not_seal),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
