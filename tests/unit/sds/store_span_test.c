// SPDX-License-Identifier: MIT
/* Merged checksum-page I/O and discards must not harm neighbouring chunks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

#define CHUNKS 12u

static void restart(struct rig *r)
{
	assert_int_equal(rig_close(r), 0);
	assert_int_equal(rig_open(r), 0);
}

static void begin_cold(struct rig *r, uint64_t seed)
{
	const struct sds_format_params layout = {.journal_blocks = 64, .extents = CHUNKS};

	rig_init(r, seed, SMALL, seed & 1);
	assert_int_equal(rig_format(r, &layout), 0);
	assert_int_equal(rig_open(r), 0);
	for (unsigned chunk = 0; chunk < CHUNKS; chunk++)
		assert_int_equal(put(r, chunk, 0, 2, (uint8_t)chunk), 0);
	restart(r);
}

static void overwrite_even_chunks(struct rig *r)
{
	for (unsigned chunk = 0; chunk < CHUNKS; chunk += 2)
		assert_int_equal(put(r, chunk, 0, 1, 99), 0);
}

static void expect_verified_except(struct rig *r, unsigned lost)
{
	for (unsigned chunk = 0; chunk < CHUNKS; chunk++) {
		expect(r, chunk, 1, 1, (int)chunk + 1);
		assert_int_equal(r->op.unknown, chunk == lost);
	}
}

static void pulse_later(struct rig *r)
{
	r->w.now_ns += 2 * SDS_IDLE_NS;
	r->w.port.turn_ns = r->w.now_ns;
	sds_store_pulse(r->store);
}

static void a_power_cut_spares_the_gaps(void **state)
{
	for (unsigned seed = 0; seed < 60; seed++) {
		struct rig r;

		begin_cold(&r, seed);
		overwrite_even_chunks(&r);
		pulse_later(&r);
		for (unsigned step = 0; step < seed / 6; step++)
			simworld_step(&r.w);
		reopen(&r);
		for (unsigned chunk = 1; chunk < CHUNKS; chunk += 2) {
			expect(&r, chunk, 0, 2, (int)chunk);
			assert_false(r.op.unknown);
		}
		rig_done(&r);
	}
}

static void an_unreadable_page_spares_its_neighbours(void **state)
{
	for (unsigned lost = 3; lost <= 4; lost++) { /* in a gap, then a dirty one */
		struct rig r;

		begin_cold(&r, 1);
		simdisk_medium_error(r.disk, sds_csum_offset(r.store, lost));
		overwrite_even_chunks(&r);
		restart(&r);
		expect_verified_except(&r, lost);
		rig_done(&r);
	}
}

static void failed_read_ahead_is_retried_per_page(void **state)
{
	struct sds_cache *cache = sds_cache_new(1 << 20);
	struct rig r;

	begin_cold(&r, 1);
	r.store->pages.count = 2;
	sds_store_use_cache(r.store, cache);
	sds_cache_put(cache);
	simdisk_medium_error(r.disk, sds_csum_offset(r.store, 5));
	expect_verified_except(&r, 5);
	assert_int_equal(r.store->stats.csum_page_reads, 1 + CHUNKS);
	rig_done(&r);
}

static int refuse_write(void *arg, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_WRITE && *(uint64_t *)arg - op->offset < op->bytes ? -EIO : 0;
}

static void an_unwritable_page_is_distrusted_alone(void **state)
{
	uint64_t offset;
	struct rig r;

	begin_cold(&r, 1);
	offset = sds_csum_offset(r.store, 4);
	simdisk_set_fault(r.disk, refuse_write, &offset);
	overwrite_even_chunks(&r);
	restart(&r);
	for (unsigned chunk = 0; chunk < CHUNKS; chunk += 2) {
		assert_int_equal(r.store->ext[chunk].e.distrust != 0, chunk == 4);
		expect(&r, chunk, 0, 1, 99);
		assert_true(chunk == 4 || !r.op.unknown);
	}
	rig_done(&r);
}

static void allocation_waits_for_a_discard(void **state)
{
	struct rig r;

	begin_cold(&r, 1);
	simdisk_handle(r.disk)->discards = true;
	assert_int_equal(rig_op(&r, SDS_STORE_DROP, 1, 5, 0, 0), 0);
	pulse_later(&r);
	assert_true(r.store->discard.inflight);
	assert_int_equal(sds_store_reserve(r.store, 1, 5, false), 0);
	assert_int_equal(put(&r, 5, 0, 2, 5), 0);
	pulse_later(&r);
	restart(&r);
	expect_verified_except(&r, CHUNKS);
	rig_done(&r);
}

static void a_slow_discard_is_no_hang_and_pauses_the_next(void **state)
{
	struct sds_store_stats stats;
	struct rig r;

	begin_cold(&r, 1);
	simdisk_handle(r.disk)->discards = true;
	assert_int_equal(rig_op(&r, SDS_STORE_DROP, 1, 5, 0, 0), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_DROP, 1, 7, 0, 0), 0);
	sds_discard_run(r.store);
	assert_true(r.store->discard.inflight);
	sds_store_stats(r.store, &stats);
	assert_int_equal(stats.oldest_op_ns, 0);
	r.w.now_ns += SDS_IDLE_NS;
	while (simworld_step(&r.w))
		;
	pulse_later(&r);
	assert_int_equal(r.store->discard.done, 1);
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_power_cut_spares_the_gaps),
		cmocka_unit_test(an_unreadable_page_spares_its_neighbours),
		cmocka_unit_test(failed_read_ahead_is_retried_per_page),
		cmocka_unit_test(an_unwritable_page_is_distrusted_alone),
		cmocka_unit_test(allocation_waits_for_a_discard),
		cmocka_unit_test(a_slow_discard_is_no_hang_and_pauses_the_next),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
