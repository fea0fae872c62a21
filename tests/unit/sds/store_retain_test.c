// SPDX-License-Identifier: MIT
/* A lost end of the journal must not undo background work in a way that costs old data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

#define EXTENTS 40U
#define OLD 1U /* nodes */
#define OTHER 2U
#define KEPT 9U /* a chunk that keeps OLD from becoming empty */

static struct rig r;

static void write_chunk(uint64_t node, uint64_t chunk)
{
	fill(&r, 1, (uint8_t)(10 * node));
	assert_int_equal(rig_op(&r, SDS_STORE_WRITE, node, chunk, 0, 1), 0);
}

static void idle(unsigned tenths)
{
	while (tenths--) {
		r.w.now_ns += 100000000ULL;
		r.w.port.turn_ns = r.w.now_ns;
		sds_store_pulse(r.store);
		while (simworld_step(&r.w))
			;
	}
}

static void start_device(void)
{
	const struct sds_format_params geometry = {
		.al_capacity = 4, .journal_blocks = 256, .extents = EXTENTS};

	rig_init(&r, 42, (EXTENTS + 4) << 20, false);
	assert_int_equal(rig_format(&r, &geometry), 0);
	assert_int_equal(rig_open(&r), 0);
	r.stub = (struct sds_stub){.visible = {1}, .seal = 1, .k = 2, .m = 1};
	assert_int_equal(rig_op(&r, SDS_STORE_STUB, sds_twin(OTHER), 0, 0, 0), 0);
	write_chunk(OLD, 0);
	write_chunk(OLD, KEPT);
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
}

static void free_old_chunk(unsigned kind)
{
	start_device();
	r.all = true;
	if (kind == SDS_STORE_STRIP)
		assert_int_equal(rig_op(&r, SDS_STORE_STUB, sds_twin(OLD), 0, 0, 0), 0);
	assert_int_equal(rig_op(&r, kind, OLD, 0, 0, ASH_CHUNK_BLOCKS), 0);
}

static void crash_and_lose_journal_end(void)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];
	const struct sds_label_full label = r.store->label;
	uint64_t end = r.store->j.next_seq;

	rig_kill(&r);
	for (uint64_t seq = label.journal_durable + 1; seq < end; seq++)
		simdisk_poke(r.disk,
			     label.geo.journal_offset +
				     seq % label.geo.journal_blocks * ASH_BLOCK_BYTES,
			     zeros);
	assert_int_equal(rig_open(&r), 0);
}

static void assert_verified(uint64_t chunk)
{
	assert_int_equal(rig_op(&r, SDS_STORE_READ, OLD, chunk, 0, 1), 0);
	assert_int_equal(r.state[0], ASH_BLK_DATA);
	assert_false(r.op.unknown);
}

static void lose_free_record(unsigned kind)
{
	free_old_chunk(kind);
	write_chunk(OTHER, 1);
	crash_and_lose_journal_end();
	assert_verified(0);
}

static void flushed(struct sds_store_op *op, int status)
{
	assert_int_equal(status, 0);
	*(bool *)op->owner = true;
}

static void the_flush_of_a_resync_covers_chunks_and_checksums(void **state)
{
	struct sds_store_op op = {.kind = SDS_STORE_FLUSH, .building = true, .done = flushed};

	start_device();
	write_chunk(OLD, 1);
	fill(&r, 1, 77);
	assert_int_equal(rig_op(&r, SDS_STORE_WRITE, OLD, 0, 0, 1), 0);
	r.flag = false;
	op.owner = &r.flag;
	sds_store_submit(r.store, &op);
	assert_true(simworld_until(&r.w, &r.flag, 1000));
	crash_and_lose_journal_end();
	assert_verified(0);
	assert_verified(1);
}

static void a_flush_ends_while_a_full_device_keeps_freeing(void **state)
{
	struct sds_store_op op = {.kind = SDS_STORE_FLUSH, .building = true, .done = flushed};
	bool done = false;
	unsigned chunk;

	start_device();
	for (chunk = 2; chunk < EXTENTS - 1; chunk++)
		write_chunk(OTHER, chunk);
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, OTHER, 2, 0, ASH_CHUNK_BLOCKS), 0);
	op.owner = &done;
	sds_store_submit(r.store, &op);
	for (chunk = 3; !done; chunk++) {
		assert_true(chunk < EXTENTS / 2);
		assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, OTHER, chunk, 0, ASH_CHUNK_BLOCKS),
				 0);
	}
}

static void a_lost_strip_leaves_the_data(void **state)
{
	lose_free_record(SDS_STORE_STRIP);
}

static void a_lost_discard_of_a_merge_leaves_the_data(void **state)
{
	lose_free_record(SDS_STORE_DISCARD);
}

static void a_lost_discard_of_a_client_leaves_the_data(void **state)
{
	start_device();
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, OLD, 0, 0, ASH_CHUNK_BLOCKS), 0);
	write_chunk(OTHER, 1);
	crash_and_lose_journal_end();
	assert_verified(0);
}

static void a_layer_is_empty_for_good_once_the_label_says_so(void **state)
{
	free_old_chunk(SDS_STORE_DISCARD);
	assert_true(sds_store_emptied_for_good(r.store));
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, OLD, KEPT, 0, ASH_CHUNK_BLOCKS), 0);
	assert_false(sds_store_emptied_for_good(r.store));
	while (!sds_store_emptied_for_good(r.store))
		assert_true(simworld_step(&r.w));
	crash_and_lose_journal_end();
	assert_int_equal(sds_store_chunks_of(r.store, OLD), 0);
}

static void the_next_label_releases_the_extent(void **state)
{
	free_old_chunk(SDS_STORE_STRIP);
	assert_int_equal(r.store->pending_free, 1);
	idle(11);
	assert_int_equal(r.store->pending_free, 0);
}

static void a_full_device_writes_the_label_before_it_reuses_the_extent(void **state)
{
	uint64_t began;

	start_device();
	for (unsigned chunk = 2; chunk < EXTENTS - 1; chunk++) /* one is the mark table */
		write_chunk(OTHER, chunk);
	assert_int_equal(sds_space_free(r.store), 0);
	r.all = true;
	began = r.w.now_ns;
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, OLD, 0, 0, ASH_CHUNK_BLOCKS), 0);
	write_chunk(OTHER, EXTENTS);
	assert_true(r.w.now_ns - began < SDS_CHANGED_LABEL_NS);
	crash_and_lose_journal_end();
	assert_int_equal(sds_index_find(r.store, OLD, 0), SDS_NONE);
}

static int end_rig(void **state)
{
	rig_done(&r);
	return 0;
}

static void the_label_lags_by_the_oldest_change_that_it_lacks(void **state)
{
	const uint64_t late_ns = 2000000000;

	start_device();
	assert_int_equal(sds_store_label_lag_ns(r.store), 0);
	write_chunk(OTHER, 1);
	r.w.port.turn_ns = r.w.now_ns += late_ns;
	write_chunk(OTHER, 2);
	assert_true(sds_store_label_lag_ns(r.store) >= late_ns);
	sds_store_pulse(r.store); /* the label is in flight */
	assert_true(sds_store_label_lag_ns(r.store) >= late_ns);
	idle(1);
	assert_int_equal(sds_store_label_lag_ns(r.store), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(the_flush_of_a_resync_covers_chunks_and_checksums,
					  end_rig),
		cmocka_unit_test_teardown(a_flush_ends_while_a_full_device_keeps_freeing, end_rig),
		cmocka_unit_test_teardown(a_lost_strip_leaves_the_data, end_rig),
		cmocka_unit_test_teardown(a_lost_discard_of_a_merge_leaves_the_data, end_rig),
		cmocka_unit_test_teardown(a_lost_discard_of_a_client_leaves_the_data, end_rig),
		cmocka_unit_test_teardown(a_layer_is_empty_for_good_once_the_label_says_so,
					  end_rig),
		cmocka_unit_test_teardown(the_label_lags_by_the_oldest_change_that_it_lacks,
					  end_rig),
		cmocka_unit_test_teardown(the_next_label_releases_the_extent, end_rig),
		cmocka_unit_test_teardown(
			a_full_device_writes_the_label_before_it_reuses_the_extent, end_rig),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
