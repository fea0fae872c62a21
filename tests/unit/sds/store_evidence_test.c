// SPDX-License-Identifier: MIT
/* What an open can still prove about a block after a crash and damage to that block. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

#define TARGET 1U /* nodes */
#define SOURCE 2U
#define LEFT_GEN 7U

static struct rig r;

static void start(bool write_back)
{
	rig_init(&r, 42, 300ULL << 20, write_back);
	assert_int_equal(rig_format(&r, NULL), 0);
	assert_int_equal(rig_open(&r), 0);
}

/* Return: its stored checksum. */
static uint32_t write_block(uint64_t node, unsigned block, uint8_t with)
{
	fill(&r, 1, with);
	assert_int_equal(rig_op(&r, SDS_STORE_WRITE, node, 0, block, 1), 0);
	return sds_checksum_tagged(r.crc[0], r.data, ASH_BLOCK_BYTES);
}

static void journal_checksums(void)
{
	r.w.port.turn_ns = r.w.now_ns += SDS_CHANGED_LABEL_NS;
	sds_store_pulse(r.store);
	while (simworld_step(&r.w))
		;
}

static void crash_and_read(bool damaged)
{
	uint64_t offset = sds_data_offset(r.store, sds_index_find(r.store, TARGET, 0), 0);

	rig_kill(&r);
	if (damaged)
		simdisk_rot(r.disk, offset, 99);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, TARGET, 0, 0, 1), 0);
	assert_int_equal(r.state[0], ASH_BLK_DATA);
	assert_int_equal(r.op.unknown, damaged);
}

static uint32_t checksum_before_crash(void)
{
	return sds_store_checksum_before_crash(r.store, TARGET, 0, 0, LEFT_GEN);
}

static void a_chunk_without_a_stamp_keeps_the_checksum_of_a_damaged_block(void **state)
{
	uint32_t crc;

	start(false);
	crc = write_block(TARGET, 0, 1);
	journal_checksums();
	crash_and_read(true);
	r.gen = r.shrunk_at = LEFT_GEN + 1;
	write_block(TARGET, 1, 2);
	assert_int_equal(checksum_before_crash(), crc);
}

static void a_write_of_the_last_replica_voids_that_checksum(void **state)
{
	start(false);
	write_block(TARGET, 0, 1);
	journal_checksums();
	r.gen = r.shrunk_at = LEFT_GEN;
	write_block(TARGET, 0, 2);
	rig_kill(&r);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, TARGET, 0, 0, 1), 0);
	assert_true(r.op.unknown);
	assert_int_equal(checksum_before_crash(), 0);
}

static void an_earlier_crash_does_not_void_it(void **state)
{
	uint32_t crc;

	start(false);
	crc = write_block(TARGET, 0, 1);
	journal_checksums();
	crash_and_read(false);
	write_block(TARGET, 1, 2);
	journal_checksums();
	crash_and_read(true);
	assert_int_equal(checksum_before_crash(), crc);
}

static void a_write_that_the_last_replica_has_read_is_verified(void **state)
{
	start(false);
	write_block(TARGET, 0, 1);
	journal_checksums();
	write_block(TARGET, 0, 2);
	r.gen = r.shrunk_at = LEFT_GEN;
	assert_true(sds_store_lacks_evidence(r.store, TARGET, 0, LEFT_GEN));
	assert_int_equal(rig_op(&r, SDS_STORE_READ, TARGET, 0, 0, 1), 0);
	crash_and_read(false);
}

static void write_alone(unsigned block, bool crowded)
{
	uint32_t room = r.store->j.room;

	r.gen = r.shrunk_at = LEFT_GEN;
	r.defers_stamp = true;
	sds_store_note_map(r.store, LEFT_GEN, 0, 0, true);
	r.store->j.room = crowded ? 1 : room; /* no checksums fit */
	write_block(TARGET, block, 2);
	r.store->j.room = room;
	assert_int_equal(rig_op(&r, SDS_STORE_EVIDENCE, TARGET, 0, 0, 0), 0);
	assert_int_equal(r.store->label.label.durable_map_version, LEFT_GEN);
}

static void a_deferred_stamp_is_made_only_if_the_checksums_find_no_room(void **state)
{
	for (unsigned crowded = 0; crowded < 2; crowded++) {
		uint32_t crc;

		start(true);
		crc = write_block(TARGET, 0, 1);
		write_block(TARGET, 1, 1);
		journal_checksums();
		write_alone(1, crowded);
		crash_and_read(true);
		assert_int_equal(checksum_before_crash(), crowded ? 0 : crc);
		assert_int_equal(rig_op(&r, SDS_STORE_READ, TARGET, 0, 1, 1), 0);
		assert_int_equal(r.op.unknown, crowded);
		if (!crowded)
			rig_done(&r);
	}
}

static void a_lost_page_write_is_no_evidence_against_an_unstamped_write(void **state)
{
	uint8_t old_page[ASH_BLOCK_BYTES];
	uint64_t offset, passed;

	start(false);
	write_block(TARGET, 0, 1);
	offset = sds_csum_offset(r.store, sds_index_find(r.store, TARGET, 0));
	assert_int_equal(rig_close(&r), 0);
	simdisk_peek(r.disk, offset, old_page);
	assert_int_equal(rig_open(&r), 0);
	write_alone(0, false);
	passed = r.store->j.next_seq;
	while (r.store->j.durable_tail < passed)
		write_alone(1, false);
	rig_kill(&r);
	simdisk_poke(r.disk, offset, old_page);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, TARGET, 0, 0, 1), 0);
	assert_true(r.op.unknown);
	assert_int_equal(checksum_before_crash(), 0);
}

static void a_write_whose_checksums_the_tail_has_passed_is_stamped(void **state)
{
	struct sds_store_op in_flight;

	start(false);
	write_block(TARGET, 0, 1);
	in_flight = r.op;
	sds_store_note_last_replica(r.store, &in_flight, LEFT_GEN);
	journal_checksums();
	assert_false(sds_store_lacks_evidence(r.store, TARGET, 0, LEFT_GEN));
	sds_ckpt_start_all(r.store);
	sds_store_note_last_replica(r.store, &in_flight, LEFT_GEN);
	write_alone(1, false);
	assert_int_equal(r.store->ext[sds_index_find(r.store, TARGET, 0)].e.stamp, LEFT_GEN);
}

/* As a merge does. */
static void move_block(bool crowded)
{
	uint32_t room = r.store->j.room;

	write_block(SOURCE, 0, 1);
	write_block(SOURCE, 1, 1);
	journal_checksums();
	r.all = r.fua = true;
	write_block(TARGET, 0, 1);
	if (crowded) { /* no checksums fit */
		journal_checksums();
		r.store->j.room = 1;
		write_block(TARGET, 0, 2);
		r.store->j.room = room;
	}
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, SOURCE, 0, 0, 1), 0);
}

static void a_damaged_copy_is_not_rolled_back_once_its_source_is_gone(void **state)
{
	start(true);
	move_block(false);
	crash_and_read(true);
}

static void a_copy_is_verified_although_the_journal_was_crowded(void **state)
{
	start(true);
	move_block(true);
	crash_and_read(false);
}

static int end_rig(void **state)
{
	rig_done(&r);
	return 0;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, end_rig)
	const struct CMUnitTest tests[] = {
		TEST(a_chunk_without_a_stamp_keeps_the_checksum_of_a_damaged_block),
		TEST(a_write_of_the_last_replica_voids_that_checksum),
		TEST(an_earlier_crash_does_not_void_it),
		TEST(a_write_that_the_last_replica_has_read_is_verified),
		TEST(a_deferred_stamp_is_made_only_if_the_checksums_find_no_room),
		TEST(a_lost_page_write_is_no_evidence_against_an_unstamped_write),
		TEST(a_write_whose_checksums_the_tail_has_passed_is_stamped),
		TEST(a_damaged_copy_is_not_rolled_back_once_its_source_is_gone),
		TEST(a_copy_is_verified_although_the_journal_was_crowded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
