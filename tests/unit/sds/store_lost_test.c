// SPDX-License-Identifier: MIT
/* A lost block is reported for exactly as long as it is lost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "tests/unit/sds/store_rig.h"

static struct rig rig;

static void write_blocks(uint64_t node, uint64_t chunk, unsigned first, unsigned blocks)
{
	for (size_t i = 0; i < blocks; i++)
		rig.crc[i] = ash_crc32c(rig.data + i * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES);
	assert_int_equal(rig_op(&rig, SDS_STORE_WRITE, node, chunk, first, blocks), 0);
}

static void lose(uint64_t node, uint64_t chunk, unsigned block)
{
	uint32_t ext = sds_index_find(rig.store, node, chunk);

	simdisk_rot(rig.disk, sds_data_offset(rig.store, ext, block), 99);
	assert_int_equal(rig_op(&rig, SDS_STORE_READ, node, chunk, block, 1), -EBADMSG);
	sds_store_note_lost(rig.store, node, chunk, block);
}

static const struct sds_lost *lost(void)
{
	return sds_store_review_lost(rig.store);
}

static void restart(void)
{
	assert_int_equal(rig_close(&rig), 0);
	assert_int_equal(rig_open(&rig), 0);
}

static int setup(void **state)
{
	rig_init(&rig, 5, 300ULL << 20, false);
	assert_int_equal(rig_format(&rig, NULL), 0);
	assert_int_equal(rig_open(&rig), 0);
	write_blocks(1, 2, 0, ASH_CHUNK_BLOCKS);
	return 0;
}

static int teardown(void **state)
{
	rig_close(&rig);
	rig_done(&rig);
	return 0;
}

static void outlasts_a_restart_until_it_is_overwritten(void **state)
{
	lose(1, 2, 3);
	sds_store_note_lost(rig.store, 1, 2, 3);
	restart();
	write_blocks(1, 2, 0, 3);
	write_blocks(1, 2, 4, 3);
	write_blocks(1, 3, 3, 1);
	write_blocks(2, 2, 3, 1);
	assert_int_equal(lost()->count, 1);
	assert_int_equal(lost()->entry[0].node, 1);
	assert_int_equal(lost()->entry[0].block, 2 * ASH_CHUNK_BLOCKS + 3);
	write_blocks(1, 2, 3, 1);
	restart();
	assert_int_equal(lost()->count, 0);
}

static void outlasts_a_power_cut(void **state)
{
	uint64_t seq;

	restart();
	lose(1, 2, 3);
	seq = rig.store->label.seq;
	for (unsigned i = 0; i < RIG_STEPS && sds_store_label(rig.store)->durable_seq <= seq; i++)
		simworld_step(&rig.w);
	rig_cut(&rig);
	assert_int_equal(rig_open(&rig), 0);
	assert_int_equal(lost()->count, 1);
}

static void ends_when_the_block_reads_again(void **state)
{
	lose(1, 2, 3);
	sds_store_note_lost(rig.store, 1, 2, 4);
	assert_int_equal(rig_op(&rig, SDS_STORE_READ, 1, 2, 3, 1), -EBADMSG);
	assert_int_equal(rig_op(&rig, SDS_STORE_READ, 1, 2, 4, 1), 0);
	assert_int_equal(lost()->count, 1);
	assert_int_equal(lost()->entry[0].block, 2 * ASH_CHUNK_BLOCKS + 3);
}

static void bad_marks_count_until_they_are_freed(void **state)
{
	assert_int_equal(rig_op(&rig, SDS_STORE_BAD, 1, 2, 5, 3), 0);
	assert_int_equal(lost()->count, 3);
	assert_int_equal(rig_op(&rig, SDS_STORE_DISCARD, 1, 2, 5, 1), 0);
	assert_int_equal(rig_op(&rig, SDS_STORE_ZERO, 1, 2, 6, 1), 0);
	assert_int_equal(lost()->count, 1);
	assert_int_equal(rig_op(&rig, SDS_STORE_DROP, 1, 2, 0, ASH_CHUNK_BLOCKS), 0);
	assert_int_equal(lost()->count, 0);
}

/* More blocks than the device's error history holds. */
static void wide_damage_hides_no_volume(void **state)
{
	write_blocks(1, 3, 0, ASH_CHUNK_BLOCKS);
	for (unsigned i = 0; i < 2 * ASH_CHUNK_BLOCKS; i++)
		lose(1, 2 + i / ASH_CHUNK_BLOCKS, i % ASH_CHUNK_BLOCKS);
	assert_int_equal(lost()->count, SDS_LOST_MAX);
	for (uint64_t node = 2; node <= SDS_LOST_MAX + 1; node++) {
		write_blocks(node, 0, 0, 1);
		lose(node, 0, 0);
	}
	restart();
	assert_int_equal(lost()->count, SDS_LOST_MAX);
	for (unsigned i = 0; i < SDS_LOST_MAX; i++)
		assert_int_equal(lost()->entry[i].node, i + 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(outlasts_a_restart_until_it_is_overwritten),
		TEST(outlasts_a_power_cut),
		TEST(ends_when_the_block_reads_again),
		TEST(bad_marks_count_until_they_are_freed),
		TEST(wide_damage_hides_no_volume),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
