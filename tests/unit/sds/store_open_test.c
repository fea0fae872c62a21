// SPDX-License-Identifier: MIT
/* Opening devices on which much has to be done. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

#define CHUNKS 70u /* in three blocks of the table */

static void begin_many(struct rig *r)
{
	static const struct sds_format_params many = {
		.al_capacity = 96, .journal_blocks = 96, .extents = 96};

	rig_init(r, 11, 100u << 20, false);
	assert_int_equal(rig_format(r, &many), 0);
	assert_int_equal(rig_open(r), 0);
	for (unsigned i = 0; i < CHUNKS; i++)
		assert_int_equal(put(r, i, 0, 1, (uint8_t)i), 0);
}

static unsigned table_writes;

static int count_table_writes(void *arg, const struct ash_disk_op *op)
{
	const struct sds_geo *g = arg;

	table_writes += op->kind == ASH_DISK_WRITE && op->offset >= g->table_offset &&
			op->offset < g->csum_offset;
	return 0;
}

static void changed_table_blocks_are_written_together(void **state)
{
	struct sds_geo g;
	struct rig r;

	begin_many(&r);
	g = r.store->label.geo;
	rig_cut(&r);
	table_writes = 0;
	simdisk_set_fault(r.disk, count_table_writes, &g);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(table_writes, 1);
	reopen(&r);
	for (unsigned i = 0; i < CHUNKS; i++)
		expect(&r, i, 0, 1, (int)i);
	rig_done(&r);
}

/* Blocks are counted from their first change until they are written. */
static void dirty_table_blocks_are_counted(void **state)
{
	struct rig r;

	begin_many(&r);
	assert_int_not_equal(r.store->ck.dirty, 0);
	for (unsigned i = 0; i < 600; i++) /* several checkpoints */
		assert_int_equal(put(&r, i % CHUNKS, i / CHUNKS + 1, 1, 1), 0);
	assert_in_range(r.store->ck.dirty, 0, 3);
	assert_int_not_equal(r.store->stats.checkpoints, 0);
	rig_done(&r);
}

static void on_open(void *arg, int result, struct sds_store *store)
{
	struct rig *r = arg;

	assert_int_equal(result, 0);
	r->flag = true;
}

/* Other devices of the reactor have their turns meanwhile. */
static void a_large_device_is_indexed_in_slices(void **state)
{
	static const uint8_t boot[16];
	struct sds_store_stats st;
	struct rig r;

	begin_many(&r);
	r.gen = 9;
	r.shrunk_at = 9;
	assert_int_equal(put(&r, 5, 0, 1, 5), 0);
	rig_cut(&r);
	r.flag = false;
	r.store = sds_store_open(&r.w.port, simdisk_handle(r.disk), boot, on_open, &r);
	r.store->recovery->slice = 10;
	for (uint32_t before = 0; !r.flag; before = r.store->used) {
		assert_true(simworld_step(&r.w));
		assert_in_range(r.store->used - before, 0, 10);
	}
	sds_store_stats(r.store, &st);
	assert_int_equal(st.used, CHUNKS);
	assert_int_equal(st.newest_stamp, 9);
	for (unsigned i = 0; i < CHUNKS; i++)
		expect(&r, i, 0, 1, (int)i);
	rig_done(&r);
}

static const uint8_t others[ASH_BLOCK_BYTES] = {[100] = 1};

static int others_begin(void *arg, const struct ash_disk_op *op)
{
	struct rig *r = arg;

	if (op->kind == ASH_DISK_FLUSH)
		simdisk_poke(r->disk, SDS_LABEL_A_OFFSET, others);
	return 0;
}

/* Through another of its paths, say. Both saw an empty disk. */
static void a_disk_that_others_format_meanwhile(void **state)
{
	uint8_t page[ASH_BLOCK_BYTES];
	struct rig r;

	rig_init(&r, 5, SMALL, true);
	simdisk_set_fault(r.disk, others_begin, &r);
	assert_int_equal(rig_format(&r, &params), -EEXIST);
	simdisk_peek(r.disk, SDS_LABEL_A_OFFSET, page);
	assert_memory_equal(page, others, sizeof(page));
	assert_int_equal(rig_probe(&r), -ENODATA);
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_disk_that_others_format_meanwhile),
		cmocka_unit_test(a_large_device_is_indexed_in_slices),
		cmocka_unit_test(changed_table_blocks_are_written_together),
		cmocka_unit_test(dirty_table_blocks_are_counted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
