// SPDX-License-Identifier: MIT
/* Checksum pages of chunks that were idle while the low 32 bits of the journal's number wrapped. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

static const uint64_t ages[] = {0x40000000, 0x90000000, 0x120000000, 0x1f0000000};
static struct rig r;

/* Restarts as if the journal had advanced by @blocks, a multiple of the ring. */
static void age(uint64_t blocks)
{
	const struct sds_geo geo = r.store->label.geo;
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_jhdr h;

	assert_int_equal(rig_close(&r), 0);
	for (uint64_t i = 0; i < geo.journal_blocks; i++) {
		simdisk_peek(r.disk, geo.journal_offset + i * ASH_BLOCK_BYTES, block);
		if (sds_jblock_decode(block, &h))
			continue;
		h.seq += blocks;
		h.tail += blocks;
		h.durable += h.durable ? blocks : 0;
		sds_jblock_encode(&h, block);
		simdisk_poke(r.disk, geo.journal_offset + i * ASH_BLOCK_BYTES, block);
	}
	assert_int_equal(rig_open(&r), 0);
}

static void write_and_age(uint64_t blocks)
{
	begin(&r, false);
	assert_int_equal(put(&r, 0, 0, 2, 10), 0);
	age(blocks);
}

static void restart(void)
{
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
}

static void expect_verified(bool verified)
{
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 0, 1), 0);
	assert_int_equal(!r.op.unknown, verified);
}

static void a_page_that_is_rewritten_without_its_entry_stays_current(void **state)
{
	for (size_t i = 0; i < sizeof(ages) / sizeof(ages[0]); i++) {
		write_and_age(ages[i]);
		expect_verified(true);
		sds_page_rewrite(r.store, sds_page_of(r.store, 0));
		restart();
		expect_verified(true);
		age(ages[i]);
		assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, 1, 0, 1, 1), 0);
		restart();
		expect_verified(true);
		rig_done(&r);
	}
}

static void a_page_that_a_checkpoint_wrote_is_current_after_a_crash(void **state)
{
	for (size_t i = 0; i < sizeof(ages) / sizeof(ages[0]); i++) {
		uint64_t tail;

		write_and_age(ages[i]);
		assert_int_equal(put(&r, 0, 1, 1, 20), 0);
		for (tail = r.store->j.next_seq + 1; r.store->j.durable_tail <= tail;) {
			assert_int_equal(rig_op(&r, SDS_STORE_MASK, 2, 0, 0, 1), 0);
			assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, 2, 0, 0, 1), 0);
		}
		assert_int_not_equal(r.store->ext[0].slot, SDS_NONE);
		reopen(&r);
		expect_verified(true);
		rig_done(&r);
	}
}

static void a_page_whose_successor_was_lost_is_outdated(void **state)
{
	for (size_t i = 0; i < sizeof(ages) / sizeof(ages[0]); i++) {
		uint8_t page[ASH_BLOCK_BYTES];

		write_and_age(ages[i]);
		simdisk_peek(r.disk, sds_csum_offset(r.store, 0), page);
		assert_int_equal(put(&r, 0, 0, 1, 20), 0);
		restart();
		simdisk_poke(r.disk, sds_csum_offset(r.store, 0), page);
		expect_verified(false);
		rig_done(&r);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_page_that_is_rewritten_without_its_entry_stays_current),
		cmocka_unit_test(a_page_that_a_checkpoint_wrote_is_current_after_a_crash),
		cmocka_unit_test(a_page_whose_successor_was_lost_is_outdated),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
