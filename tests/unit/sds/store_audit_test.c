// SPDX-License-Identifier: MIT
/* The first open of a device whose journal has no table digest, as earlier releases leave it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"
#include "tests/unit/sds/store_shard_cases.h"

#define MARKS 80U /* more than two table blocks */

static struct rig r;
static struct sds_geo geo;
static uint8_t saved[ASH_BLOCK_BYTES];

static void start(void)
{
	begin(&r, false);
	geo = r.store->label.geo;
}

static void restart(void)
{
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
}

static void restart_and_save(uint64_t offset)
{
	restart();
	simdisk_peek(r.disk, offset, saved);
}

/* Afterwards the ring has no record of the earlier changes. */
static void wrap_journal(void)
{
	for (uint64_t end = r.store->j.next_seq + geo.journal_blocks; r.store->j.next_seq <= end;) {
		assert_int_equal(rig_op(&r, SDS_STORE_MASK, 2, 0, 0, 1), 0);
		assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, 2, 0, 0, 1), 0);
	}
}

static void stop_as_old_release(void)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_jhdr h;

	assert_int_equal(rig_close(&r), 0);
	for (uint64_t i = 0; i < geo.journal_blocks; i++) {
		simdisk_peek(r.disk, geo.journal_offset + i * ASH_BLOCK_BYTES, block);
		if (sds_jblock_decode(block, &h))
			continue;
		h.digest = 0;
		sds_jblock_encode(&h, block);
		simdisk_poke(r.disk, geo.journal_offset + i * ASH_BLOCK_BYTES, block);
	}
}

/* The same device opens once the block is right again. */
static void expect_refusal(uint64_t offset, const uint8_t *wrong)
{
	uint8_t right[ASH_BLOCK_BYTES];

	stop_as_old_release();
	simdisk_peek(r.disk, offset, right);
	simdisk_poke(r.disk, offset, wrong);
	assert_int_equal(rig_open(&r), -EBADMSG);
	assert_int_equal(rig_open(&r), -EBADMSG);
	simdisk_poke(r.disk, offset, right);
	assert_int_equal(rig_open(&r), 0);
	rig_done(&r);
}

static void the_journal_reveals_a_lost_discard(void **state)
{
	start();
	assert_int_equal(put(&r, 0, 0, 2, 10), 0);
	restart_and_save(geo.table_offset);
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, 1, 0, 0, 1), 0);
	restart();
	expect_refusal(geo.table_offset, saved);
}

static void a_page_reveals_that_an_extent_has_a_new_owner(void **state)
{
	start();
	wrap_journal(); /* takes an extent for the mark table */
	assert_int_equal(put(&r, 0, 0, 2, 10), 0);
	restart_and_save(geo.table_offset);
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, 1, 0, 0, 2), 0);
	assert_int_equal(put(&r, 1, 0, 2, 20), 0);
	restart();
	wrap_journal();
	expect_refusal(geo.table_offset, saved);
}

static void pages_of_any_age_reveal_a_zeroed_block(void **state)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];

	start();
	assert_int_equal(put(&r, 0, 0, 2, 10), 0);
	restart();
	wrap_journal();
	expect_refusal(geo.table_offset, zeros);
}

static void later_marks_reveal_a_zeroed_block_of_a_mark_table(void **state)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];

	start();
	for (unsigned chunk = 0; chunk < MARKS; chunk++)
		assert_int_equal(rig_op(&r, SDS_STORE_MASK, 1, chunk, 0, 1), 0);
	restart();
	wrap_journal();
	expect_refusal(sds_data_offset(r.store, r.store->marks.table[0], 1), zeros);
}

static void later_shards_reveal_a_zeroed_block_of_a_shard_table(void **state)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];

	start();
	for (unsigned shard = 0; shard < MARKS; shard++)
		assert_int_equal(shard_put(&r, shard, 1, 0), 0);
	restart();
	wrap_journal();
	expect_refusal(sds_data_offset(r.store, r.store->shard_tables.table[0], 1), zeros);
}

static void blocks_that_only_the_page_knows_become_dirty(void **state)
{
	const unsigned block = 3 * ASH_REGION_BLOCKS;
	struct sds_chunk_info info;

	start();
	wrap_journal();
	assert_int_equal(put(&r, 0, 0, 1, 10), 0);
	assert_int_equal(put(&r, 1, 0, 1, 20), 0);
	restart();
	sds_store_settle(r.store, 1, 0);
	sds_store_settle(r.store, 1, 1);
	restart_and_save(geo.table_offset);
	assert_int_equal(put(&r, 0, block, 1, 30), 0);
	restart();
	wrap_journal();
	stop_as_old_release();
	simdisk_poke(r.disk, geo.table_offset, saved);
	assert_int_equal(rig_open(&r), 0);
	reopen(&r);
	assert_true(sds_store_lookup(r.store, 1, 0, &info) && info.unsettled);
	assert_int_equal(info.clean, ASH_REGIONS_ALL & ~ash_regions_of(block, 1));
	assert_true(sds_store_lookup(r.store, 1, 1, &info) && !info.unsettled);
	rig_done(&r);
}

static void stubs_and_zero_marks_become_dirty(void **state)
{
	const uint64_t nodes[] = {1, sds_twin(1)};
	struct sds_chunk_info info;

	start();
	r.stub = (struct sds_stub){.visible = {3}, .seal = 7, .k = 2, .m = 1};
	assert_int_equal(rig_op(&r, SDS_STORE_STUB, nodes[1], 0, 0, 0), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_MASK, nodes[0], 0, 0, 1), 0);
	sds_store_mark(r.store, 2);
	for (unsigned i = 0; i < 2; i++)
		assert_true(sds_store_equal(r.store, nodes[i], 0, 2));
	restart();
	for (unsigned i = 0; i < 2; i++)
		assert_true(sds_store_lookup(r.store, nodes[i], 0, &info) && !info.unsettled);
	stop_as_old_release();
	assert_int_equal(rig_open(&r), 0);
	reopen(&r);
	for (unsigned i = 0; i < 2; i++)
		assert_true(sds_store_lookup(r.store, nodes[i], 0, &info) && info.unsettled);
	rig_done(&r);
}

static void pages_of_an_earlier_format_prove_nothing(void **state)
{
	start();
	for (unsigned round = 0; round < 8; round++) {
		assert_int_equal(put(&r, 0, 0, 2, 10), 0);
		assert_int_equal(rig_close(&r), 0);
		assert_int_equal(rig_format(&r, &params), 0);
		assert_int_equal(rig_open(&r), 0);
		stop_as_old_release();
		assert_int_equal(rig_open(&r), 0);
	}
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_journal_reveals_a_lost_discard),
		cmocka_unit_test(a_page_reveals_that_an_extent_has_a_new_owner),
		cmocka_unit_test(pages_of_any_age_reveal_a_zeroed_block),
		cmocka_unit_test(later_marks_reveal_a_zeroed_block_of_a_mark_table),
		cmocka_unit_test(later_shards_reveal_a_zeroed_block_of_a_shard_table),
		cmocka_unit_test(blocks_that_only_the_page_knows_become_dirty),
		cmocka_unit_test(stubs_and_zero_marks_become_dirty),
		cmocka_unit_test(pages_of_an_earlier_format_prove_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
