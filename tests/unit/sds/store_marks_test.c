// SPDX-License-Identifier: MIT
/* Zero marks without an extent. Crashes at random points: store_crash.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/floors.h"
#include "tests/unit/sds/store_cases.h"

static int mask(struct rig *r, uint64_t chunk, unsigned first, unsigned blocks)
{
	return rig_op(r, SDS_STORE_MASK, 1, chunk, first, blocks);
}

static void expect_state(struct rig *r, uint64_t chunk, unsigned block, uint8_t expected)
{
	uint8_t state;

	assert_true(sds_store_states(r->store, 1, chunk, block, 1, &state));
	assert_int_equal(state, expected);
}

static void expect_space(struct rig *r, uint64_t used, uint64_t tables)
{
	struct sds_store_stats st;

	sds_store_stats(r->store, &st);
	assert_int_equal(st.used, used);
	assert_int_equal(st.mark_tables, tables);
	assert_int_equal(sds_store_extents_of(r->store, 1), used);
}

static void an_extent_comes_with_data_and_goes_with_it(void **state)
{
	struct sds_chunk_info info;
	struct rig r;

	begin(&r, true);
	assert_int_equal(mask(&r, 3, 0, 256), 0);
	expect_space(&r, 0, 1);
	assert_true(sds_store_label(r.store)->incompat & SDS_INCOMPAT_MARKS);
	assert_true(sds_store_lookup(r.store, 1, 3, &info));
	assert_true(info.no_extent && info.unsettled);

	assert_int_equal(put(&r, 3, 10, 2, 7), 0);
	assert_true(r.op.zero_only && !r.op.first_only);
	assert_int_equal(mask(&r, 3, 10, 1), 0);
	assert_int_equal(rig_flush(&r), 0);
	reopen(&r);
	expect_space(&r, 1, 1);
	expect_state(&r, 3, 255, ASH_BLK_ZERO);
	expect(&r, 3, 11, 1, 8);

	assert_int_equal(mask(&r, 3, 11, 1), 0);
	reopen(&r);
	expect_space(&r, 0, 1);
	expect(&r, 3, 0, 256, -1);
	assert_int_equal(rig_op(&r, SDS_STORE_ZERO, 1, 3, 0, 1), 0); /* asks for the space */
	expect_space(&r, 1, 1);
	rig_done(&r);
}

static void a_full_device_takes_marks_but_no_data(void **state)
{
	struct rig r;

	begin(&r, false);
	floors_keep(r.store, FLOOR_ALL);
	assert_int_equal(mask(&r, 0, 0, 128), 0);
	assert_int_equal(sds_store_reserve(r.store, 1, 0, false), -ENOSPC);
	assert_int_equal(put(&r, 0, 0, 1, 1), -ENOSPC);
	assert_true(r.op.zero_only && !r.op.existed);
	expect_state(&r, 0, 0, ASH_BLK_ZERO);
	/* This one could not be undone, so a secondary must not refuse it. */
	assert_int_equal(put(&r, 0, 127, 2, 1), 0);
	rig_done(&r);
}

static void marks_take_extents_once_the_tables_are_full(void **state)
{
	struct rig r;

	begin(&r, false);
	for (unsigned chunk = 0; chunk <= SDS_MARK_TABLE_ENTRIES; chunk++)
		assert_int_equal(mask(&r, chunk, 0, 256), 0);
	expect_space(&r, 1, 1);
	expect_state(&r, SDS_MARK_TABLE_ENTRIES, 0, ASH_BLK_ZERO);
	rig_done(&r);
}

static void dropped(void *arg, int status)
{
	*(int *)arg = status;
}

static void several_tables_survive_a_crash_and_a_close(void **state)
{
	const struct sds_format_params large = {.al_capacity = 4, .journal_blocks = 64};
	const unsigned chunks = SDS_MARK_TABLE_ENTRIES + 300;
	int status = 1;
	struct rig r;

	rig_init(&r, 42, 9ULL << 30, true);
	assert_int_equal(rig_format(&r, &large), 0);
	assert_int_equal(rig_open(&r), 0);
	for (unsigned i = 0; i < chunks; i++)
		assert_int_equal(mask(&r, 1000ULL * i, i % 256, 1), 0);
	for (int clean = 0; clean < 2; clean++) {
		if (clean)
			assert_int_equal(rig_close(&r), 0);
		else
			rig_cut(&r);
		assert_int_equal(rig_open(&r), 0);
		expect_space(&r, 0, 2);
		assert_int_equal(sds_store_chunks_of(r.store, 1), chunks);
		for (unsigned i = 0; i < chunks; i++)
			expect_state(&r, 1000ULL * i, i % 256, ASH_BLK_ZERO);
	}
	sds_store_drop_node(r.store, 1, dropped, &status);
	while (status > 0)
		assert_true(simworld_step(&r.w));
	assert_int_equal(status, 0);
	assert_int_equal(sds_store_chunks_of(r.store, 1), 0);
	rig_done(&r);
}

/* Opening without the mark would show the snapshot's data again. */
static void a_damaged_table_fails_the_open(void **state)
{
	struct rig r;
	uint64_t offset;

	begin(&r, false);
	assert_int_equal(mask(&r, 0, 0, 256), 0);
	offset = sds_data_offset(r.store, r.store->marks.table[0], 0);
	assert_int_equal(rig_close(&r), 0);
	simdisk_rot(r.disk, offset, 8);
	assert_int_equal(rig_open(&r), -EBADMSG);
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_extent_comes_with_data_and_goes_with_it),
		cmocka_unit_test(a_full_device_takes_marks_but_no_data),
		cmocka_unit_test(marks_take_extents_once_the_tables_are_full),
		cmocka_unit_test(several_tables_survive_a_crash_and_a_close),
		cmocka_unit_test(a_damaged_table_fails_the_open),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
