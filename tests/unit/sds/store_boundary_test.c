// SPDX-License-Identifier: MIT
/* One discard that covers checksum pages, and perhaps the data behind them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/store_cases.h"

#define CHUNKS 4U

static struct rig r;
static struct sds_geo geo;
static uint8_t discarded_byte;

static uint64_t page_at(uint64_t ext)
{
	return geo.csum_offset + ext * ASH_BLOCK_BYTES;
}

static uint64_t data_at(uint64_t ext, uint64_t block)
{
	return geo.data_offset + ext * ASH_CHUNK_BYTES + block * ASH_BLOCK_BYTES;
}

static void discard(uint64_t from, uint64_t to)
{
	uint8_t block[ASH_BLOCK_BYTES];

	memset(block, discarded_byte, sizeof(block));
	for (; from < to; from += ASH_BLOCK_BYTES)
		simdisk_poke(r.disk, from, block);
}

static void restart(void)
{
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
}

/* Each chunk has data in its blocks 0 and 1, and written zeros in block 2. */
static int start(void **state)
{
	begin(&r, false);
	geo = r.store->label.geo;
	discarded_byte = 0;
	for (uint64_t chunk = 0; chunk < CHUNKS; chunk++) {
		assert_int_equal(put(&r, chunk, 0, 2, 1), 0);
		assert_int_equal(put(&r, chunk, 2, 1, 0), 0);
	}
	return 0;
}

static int end(void **state)
{
	rig_done(&r);
	return 0;
}

static int open_after_discard(uint64_t from, uint64_t to)
{
	assert_int_equal(rig_close(&r), 0);
	discard(from, to);
	return rig_open(&r);
}

static void a_discard_of_pages_and_data_is_refused(void **state)
{
	assert_int_equal(open_after_discard(page_at(2), data_at(3, 0)), -EBADMSG);
	assert_int_equal(rig_open(&r), -EBADMSG);
}

static void one_block_of_data_is_enough(void **state)
{
	assert_int_equal(open_after_discard(page_at(0), data_at(0, 1)), -EBADMSG);
}

static void a_disk_without_dirty_chunks_is_refused_too(void **state)
{
	sds_store_mark(r.store, 2);
	for (uint64_t chunk = 0; chunk < CHUNKS; chunk++)
		assert_true(sds_store_equal(r.store, 1, chunk, 2));
	assert_int_equal(open_after_discard(page_at(0), data_at(1, 0)), -EBADMSG);
}

static void an_earlier_crash_does_not_hide_it(void **state)
{
	reopen(&r);
	assert_int_equal(open_after_discard(page_at(0), data_at(1, 0)), -EBADMSG);
}

static void later_writes_do_not_hide_it(void **state)
{
	restart();
	expect(&r, 0, 0, 2, 1);
	expect(&r, CHUNKS - 1, 0, 2, 1);
	discard(page_at(0), data_at(CHUNKS, 0));
	assert_int_equal(put(&r, 0, 0, 1, 7), 0);
	assert_int_equal(put(&r, CHUNKS - 1, 0, 1, 7), 0);
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), -EBADMSG);
}

static void a_running_store_fails_before_it_serves_the_zeros(void **state)
{
	restart();
	discard(page_at(0), data_at(CHUNKS, 0));
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 1, 0, 2), -ENODEV);
	rig_kill(&r);
	assert_int_equal(rig_open(&r), -EBADMSG);
}

static void a_discard_that_reads_as_garbage_is_found_too(void **state)
{
	discarded_byte = 0xa5;
	a_running_store_fails_before_it_serves_the_zeros(state);
}

static void the_first_open_after_an_upgrade_finds_it(void **state)
{
	r.store->label.has_marker = false;
	assert_int_equal(open_after_discard(page_at(1), data_at(2, 0)), -EBADMSG);
}

static void that_open_tolerates_one_damaged_page(void **state)
{
	r.store->label.has_marker = false;
	discarded_byte = 0xa5;
	assert_int_equal(open_after_discard(page_at(CHUNKS - 1), page_at(CHUNKS)), 0);
}

static void a_block_of_a_write_back_cache_does_not_show_its_end(void **state)
{
	r.store->label.label.cache.binding = 1;
	assert_int_equal(rig_close(&r), 0);
	discard(page_at(0), data_at(0, 0));
	discard(data_at(0, 1), data_at(1, 0));
	assert_int_equal(rig_open(&r), -EBADMSG);
}

static void expect_unverified(uint64_t chunk)
{
	expect(&r, chunk, 0, 2, 1);
	assert_true(r.op.unknown);
	expect(&r, chunk, 2, 1, 0);
}

static void a_discard_of_pages_alone_leaves_blocks_unverified(void **state)
{
	assert_int_equal(open_after_discard(page_at(0), data_at(0, 0)), 0);
	expect_unverified(0);
	/* The marker is back. */
	assert_int_equal(open_after_discard(page_at(0), data_at(0, 1)), -EBADMSG);
}

static void data_that_has_kept_its_page_fails_its_checksum(void **state)
{
	assert_int_equal(open_after_discard(page_at(1), data_at(1, 0)), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 0, 1), -EBADMSG);
	expect_unverified(1);
}

static void a_zeroed_page_or_marker_costs_nothing_else(void **state)
{
	uint64_t marker = sds_geo_marker_offset(&geo);

	assert_int_equal(open_after_discard(marker, marker + ASH_BLOCK_BYTES), 0);
	discard(page_at(1), page_at(2));
	expect_unverified(1);
	expect(&r, 0, 0, 2, 1);
	assert_false(r.op.unknown);
}

static void a_damaged_marker_does_not_refuse_the_last_writes_before_a_crash(void **state)
{
	restart();
	assert_int_equal(put(&r, 0, 9, 1, 0), 0);
	assert_int_equal(put(&r, CHUNKS, 0, 1, 0), 0);
	rig_kill(&r);
	discarded_byte = 0xa5;
	discard(data_at(0, 0) - ASH_BLOCK_BYTES, data_at(0, 0));
	assert_int_equal(rig_open(&r), 0);
}

static int open_after_crash_and_discard(uint64_t from, uint64_t to)
{
	for (unsigned tenths = 0; tenths < 15; tenths++) { /* the checksums reach the journal */
		r.w.port.turn_ns = r.w.now_ns += 100000000ULL;
		sds_store_pulse(r.store);
		while (simworld_step(&r.w))
			;
	}
	rig_kill(&r);
	discard(from, to);
	return rig_open(&r);
}

static void journalled_checksums_show_it_after_a_crash(void **state)
{
	assert_int_equal(open_after_crash_and_discard(page_at(0), data_at(0, 1)), -EBADMSG);
	r.accept_loss = true;
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 0, 1), -ENODATA);
	expect(&r, 0, 1, 1, 2);
}

static void they_show_garbage_too(void **state)
{
	discarded_byte = 0xa5;
	assert_int_equal(open_after_crash_and_discard(page_at(0), data_at(1, 0)), -EBADMSG);
}

static void so_does_the_intact_page_of_a_hot_chunk(void **state)
{
	restart();
	assert_int_equal(put(&r, 0, 0, 1, 7), 0);
	assert_int_equal(open_after_crash_and_discard(page_at(CHUNKS), data_at(0, 1)), -EBADMSG);
}

static void a_damaged_marker_does_not_refuse_the_last_overwrites(void **state)
{
	for (unsigned garbage = 0; garbage < 2; garbage++) {
		restart();
		assert_int_equal(put(&r, 0, 1, 1, (uint8_t)(7 + garbage)), 0);
		rig_kill(&r);
		discarded_byte = garbage ? 0xa5 : 0;
		discard(data_at(0, 0) - ASH_BLOCK_BYTES, data_at(0, 0));
		assert_int_equal(rig_open(&r), 0);
	}
}

static void garbage_that_ends_inside_a_hot_chunk_is_found(void **state)
{
	discarded_byte = 0xa5;
	so_does_the_intact_page_of_a_hot_chunk(state);
	r.accept_loss = true;
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 0, 1), -ENODATA);
	expect(&r, 0, 1, 1, 2);
}

static void an_intact_cold_chunk_vouches_for_the_last_writes_behind_it(void **state)
{
	for (uint8_t garbage = 0; garbage < 2; garbage++) {
		restart();
		assert_int_equal(put(&r, 1 + garbage, 0, 1, 0), 0);
		assert_int_equal(put(&r, 1 + garbage, 1, 2, 7), 0);
		rig_kill(&r);
		discarded_byte = garbage ? 0xa5 : 0;
		discard(data_at(0, 0) - ASH_BLOCK_BYTES, data_at(0, 0));
		assert_int_equal(rig_open(&r), 0);
		expect(&r, 1 + garbage, 0, 1, 0);
		expect(&r, 1 + garbage, 1, 2, 7);
	}
}

static void after_a_damaged_cold_chunk_a_later_write_is_not_the_end(void **state)
{
	restart();
	discarded_byte = 0xa5;
	discard(page_at(CHUNKS), data_at(2, 0));
	assert_int_equal(put(&r, 1, 0, 1, 7), 0);
	assert_int_equal(open_after_crash_and_discard(0, 0), -EBADMSG);
}

static void a_page_write_does_not_hide_the_discard(void **state)
{
	restart();
	discard(page_at(0), data_at(CHUNKS, 0));
	for (uint64_t chunk = 0; chunk < CHUNKS; chunk++)
		put(&r, chunk, 5, 1, 7); /* the store fails at its first eviction */
	assert_int_equal(rig_close(&r), -EBADMSG);
	assert_int_equal(rig_open(&r), -EBADMSG);
}

static void a_disk_of_an_older_release_gains_the_marker(void **state)
{
	r.store->label.has_marker = false;
	sds_store_note_map(r.store, 1, 1, 0, true); /* writes the label */
	while (simworld_step(&r.w))
		;
	discard(data_at(0, 0) - ASH_BLOCK_BYTES, data_at(0, 0));
	assert_int_equal(put(&r, 0, 0, 1, 0), 0);
	reopen(&r);
	assert_true(r.store->label.has_marker);
	assert_int_equal(open_after_discard(page_at(0), data_at(2, 0)), -EBADMSG);
}

static void the_override_loses_only_what_was_discarded(void **state)
{
	assert_int_equal(open_after_discard(page_at(0), data_at(1, 1)), -EBADMSG);
	r.accept_loss = true;
	assert_int_equal(rig_open(&r), 0);
	r.accept_loss = false;
	restart();
	for (unsigned block = 0; block < 3; block++)
		assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, block, 1), -ENODATA);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 1, 0, 1), -ENODATA);
	expect(&r, 1, 1, 1, 2);
	expect_unverified(2);
}

int main(int argc, char **argv)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)
	const struct CMUnitTest tests[] = {
		TEST(a_discard_of_pages_and_data_is_refused),
		TEST(one_block_of_data_is_enough),
		TEST(a_disk_without_dirty_chunks_is_refused_too),
		TEST(an_earlier_crash_does_not_hide_it),
		TEST(later_writes_do_not_hide_it),
		TEST(a_running_store_fails_before_it_serves_the_zeros),
		TEST(a_discard_that_reads_as_garbage_is_found_too),
		TEST(the_first_open_after_an_upgrade_finds_it),
		TEST(that_open_tolerates_one_damaged_page),
		TEST(a_block_of_a_write_back_cache_does_not_show_its_end),
		TEST(a_discard_of_pages_alone_leaves_blocks_unverified),
		TEST(data_that_has_kept_its_page_fails_its_checksum),
		TEST(a_zeroed_page_or_marker_costs_nothing_else),
		TEST(a_damaged_marker_does_not_refuse_the_last_writes_before_a_crash),
		TEST(journalled_checksums_show_it_after_a_crash),
		TEST(they_show_garbage_too),
		TEST(so_does_the_intact_page_of_a_hot_chunk),
		TEST(a_damaged_marker_does_not_refuse_the_last_overwrites),
		TEST(garbage_that_ends_inside_a_hot_chunk_is_found),
		TEST(an_intact_cold_chunk_vouches_for_the_last_writes_behind_it),
		TEST(after_a_damaged_cold_chunk_a_later_write_is_not_the_end),
		TEST(a_page_write_does_not_hide_the_discard),
		TEST(a_disk_of_an_older_release_gains_the_marker),
		TEST(the_override_loses_only_what_was_discarded),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
