// SPDX-License-Identifier: MIT
/* Checksums after a crash: when a block counts as verified again, and that it stays so. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

static void idle(struct rig *r, unsigned seconds)
{
	while (seconds--) {
		r->w.now_ns += 1000000000ull;
		r->w.port.turn_ns = r->w.now_ns;
		sds_store_pulse(r->store);
		while (simworld_step(&r->w))
			;
	}
}

static void restart(struct rig *r)
{
	assert_int_equal(rig_close(r), 0);
	assert_int_equal(rig_open(r), 0);
}

/* An overwrite, since the record of a first write has its checksums. */
static void write_and_crash(struct rig *r, uint64_t chunk, unsigned blocks, uint8_t seed)
{
	assert_int_equal(put(r, chunk, 0, blocks, (uint8_t)~seed), 0);
	assert_int_equal(put(r, chunk, 0, blocks, seed), 0);
	assert_int_equal(rig_flush(r), 0);
	reopen(r);
}

static void expect_rot_detected(struct rig *r, uint64_t chunk, unsigned block)
{
	uint32_t ext = sds_index_find(r->store, 1, chunk);

	simdisk_rot(r->disk, sds_data_offset(r->store, ext, block), 7);
	assert_int_equal(rig_op(r, SDS_STORE_READ, 1, chunk, block, 1), -EBADMSG);
}

static void idle_checksums_survive_a_crash(void **state)
{
	struct rig r;

	begin(&r, true);
	assert_int_equal(put(&r, 1, 0, 4, 1), 0);
	idle(&r, 6);
	reopen(&r);
	expect_rot_detected(&r, 1, 2);
	rig_done(&r);
}

/* A scrub reads all the time. */
static void reads_do_not_hold_back_idle_checksums(void **state)
{
	struct rig r;
	const struct sds_format_params large_log = {
		.al_capacity = 32, .journal_blocks = 256, .extents = 40};
	const uint64_t chunks = 20;

	rig_init(&r, 42, 4 * SMALL, true);
	assert_int_equal(rig_probe(&r), -ENODATA);
	assert_int_equal(rig_format(&r, &large_log), 0);
	assert_int_equal(rig_open(&r), 0);
	for (uint64_t chunk = 0; chunk < chunks; chunk++)
		assert_int_equal(put(&r, chunk, 0, 1, 1), 0);
	idle(&r, 4);
	expect(&r, 0, 0, 1, 1);
	idle(&r, 1);
	reopen(&r);
	for (uint64_t chunk = 0; chunk < chunks; chunk++)
		expect_rot_detected(&r, chunk, 0);
	rig_done(&r);
}

static void only_confirmed_checksums_survive_a_crash(void **state)
{
	struct rig r;

	begin(&r, true);
	write_and_crash(&r, 1, 4, 1);
	expect(&r, 1, 0, 4, 1);
	expect(&r, 1, 0, 4, 1);
	assert_int_equal(r.op.unverified[0], 0xf);
	sds_store_confirm(r.store, 1, 1, 0, 2);
	idle(&r, 2);
	reopen(&r);
	expect_rot_detected(&r, 1, 0);
	expect(&r, 1, 1, 3, 2);
	assert_int_equal(r.op.unverified[0], 0x6);
	expect_rot_detected(&r, 1, 3); /* by its provisional checksum */
	rig_done(&r);
}

static void a_stale_page_verifies_unchanged_blocks(void **state)
{
	struct rig r;

	begin(&r, true);
	assert_int_equal(put(&r, 1, 0, 4, 1), 0);
	restart(&r);
	write_and_crash(&r, 1, 1, 9);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 1, 0, 4), 0);
	assert_int_equal(r.op.unverified[0], 0x1);
	restart(&r);
	expect_rot_detected(&r, 1, 2);
	rig_done(&r);
}

static void more_pages_are_restored_than_the_cache_holds(void **state)
{
	struct rig r;

	begin(&r, true);
	assert_true(r.store->pages.count < params.extents);
	for (uint64_t chunk = 0; chunk < params.extents; chunk++)
		write_and_crash(&r, chunk, 1, 1);
	for (uint64_t chunk = 0; chunk < params.extents; chunk++) {
		expect(&r, chunk, 0, 1, 1);
		sds_store_confirm(r.store, 1, chunk, 0, 1);
	}
	restart(&r);
	for (uint64_t chunk = 0; chunk < params.extents; chunk++)
		expect_rot_detected(&r, chunk, 0);
	rig_done(&r);
}

static void the_record_of_a_first_write_verifies_it(void **state)
{
	struct rig r;

	for (unsigned flushed = 0; flushed < 2; flushed++) {
		begin(&r, false);
		assert_int_equal(put(&r, 1, 0, 4, 1), 0);
		if (flushed)
			assert_int_equal(rig_flush(&r), 0);
		reopen(&r);
		expect(&r, 1, 0, 4, 1);
		assert_false(r.op.unknown);
		rig_done(&r);
	}
}

/* Otherwise a lost write would match the older page, and overrule the other replica. */
static void a_clean_stop_saves_the_recovered_checksums(void **state)
{
	const uint64_t chunks = params.al_capacity - 1;
	struct rig r;

	begin(&r, false);
	for (uint64_t chunk = 0; chunk < chunks; chunk++)
		assert_int_equal(put(&r, chunk, 0, 1, 1), 0);
	restart(&r);
	for (uint64_t chunk = 0; chunk < chunks; chunk++)
		assert_int_equal(put(&r, chunk, 0, 1, 2), 0);
	idle(&r, 1);
	reopen(&r);
	restart(&r);
	for (uint64_t chunk = 0; chunk < chunks; chunk++) {
		expect(&r, chunk, 0, 1, 2);
		assert_false(r.op.unknown);
	}
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(idle_checksums_survive_a_crash),
		cmocka_unit_test(reads_do_not_hold_back_idle_checksums),
		cmocka_unit_test(only_confirmed_checksums_survive_a_crash),
		cmocka_unit_test(a_stale_page_verifies_unchanged_blocks),
		cmocka_unit_test(the_record_of_a_first_write_verifies_it),
		cmocka_unit_test(a_clean_stop_saves_the_recovered_checksums),
		cmocka_unit_test(more_pages_are_restored_than_the_cache_holds),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
