// SPDX-License-Identifier: MIT
/* What a device remembers of its errors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "tests/unit/base/pause.h"
#include "tests/unit/sds/store_rig.h"

#define HOUR 3600000000000ull

static void an_error_counts_once_for_each_block(void **state)
{
	struct sds_health h = {0};
	uint64_t now = 77 * HOUR;

	assert_true(sds_health_error(&h, now, SDS_ILL_READ, 3, 255));
	assert_false(sds_health_error(&h, now, SDS_ILL_READ, 3, 255));
	assert_true(sds_health_error(&h, now, SDS_ILL_CHECKSUM, 4, 0)); /* its neighbour */
	assert_int_equal(sds_health_recent(&h, now), 2);
	assert_int_equal(sds_health_written(&h, 3, 0, 255), 0);
	assert_int_equal(sds_health_written(&h, 3, 250, 6), 1);
	assert_int_equal(h.tally.healed, 1);
	assert_true(
		sds_health_error(&h, now, SDS_ILL_READ, 3, 255)); /* again, after it was healed */
	assert_int_equal(h.tally.ill[SDS_ILL_READ], 2);
	assert_int_equal(h.tally.ill[SDS_ILL_CHECKSUM], 1);
}

static void more_errors_than_are_remembered(void **state)
{
	struct sds_health h = {0};

	for (unsigned i = 0; i < 1000; i++)
		assert_true(sds_health_error(&h, HOUR, SDS_ILL_READ, i, 7));
	assert_int_equal(h.places, SDS_HEALTH_PLACES);
	assert_false(sds_health_error(&h, HOUR, SDS_ILL_READ, 999, 7));
	for (unsigned i = 0; i < 1000; i++)
		sds_health_written(&h, i, 0, 256);
	assert_int_equal(h.places, 0);
	assert_int_equal(h.tally.healed, SDS_HEALTH_PLACES);
}

static void an_hour_is_forgotten_piece_by_piece(void **state)
{
	struct sds_health h = {0};
	uint64_t now = HOUR / 3;

	for (unsigned i = 0; i < 6; i++)
		sds_health_error(&h, now + i * HOUR / 6, SDS_ILL_WRITE, i, 0);
	now += 5 * HOUR / 6;
	assert_int_equal(sds_health_recent(&h, now), 6);
	assert_int_equal(sds_health_recent(&h, now + HOUR / 2), 3);
	assert_int_equal(sds_health_recent(&h, now + 2 * HOUR), 0);
	sds_health_error(&h, now + 5 * HOUR, SDS_ILL_WRITE, 50, 0);
	assert_int_equal(sds_health_recent(&h, now + 5 * HOUR), 1);
}

static void a_hang_counts_once_for_each_operation(void **state)
{
	struct sds_health h = {0};

	assert_true(sds_health_hangs(&h, 2 * HOUR, 5));
	assert_false(sds_health_hangs(&h, 2 * HOUR, 5));
	assert_true(sds_health_hangs(&h, 2 * HOUR, 6));
	assert_int_equal(h.tally.ill[SDS_ILL_TIMEOUT], 2);
	assert_int_equal(sds_health_recent(&h, 2 * HOUR), 2 * SDS_HEALTH_TIMEOUT_ERRORS);
}

#define MS 1000000ull
#define LIMIT (2000 * MS)

/* Checks every @step_ns from @now on. Return: the time until the operation counts as hung. */
static uint64_t time_to_hang(struct sds_hang_watch *w, uint64_t now, uint64_t oldest_ns,
			     uint64_t step_ns)
{
	uint64_t took = 0;

	for (; !sds_hang_check(w, now + took, oldest_ns, LIMIT); took += step_ns)
		assert_true(took < HOUR);
	return took;
}

static void an_operation_hangs_one_check_after_the_limit(void **state)
{
	struct sds_hang_watch w = {0};

	assert_int_equal(sds_hang_check(&w, HOUR, 0, LIMIT), 0);
	assert_int_equal(time_to_hang(&w, HOUR, HOUR, 20 * MS), LIMIT + 20 * MS);
	assert_int_equal(sds_hang_check(&w, HOUR + 2500 * MS, HOUR, LIMIT), 2500 * MS);
	assert_int_equal(sds_hang_check(&w, HOUR + 2520 * MS, HOUR + 1, LIMIT), 0);
}

static void a_pause_of_the_process_counts_for_one_turn(void **state)
{
	struct ash_running_clock clock = {0};
	struct sds_hang_watch w = {0};
	uint64_t now = HOUR;

	pause_turn(&clock, &now, 60000 * MS);
	assert_int_equal(time_to_hang(&w, now, HOUR, 20 * MS), LIMIT - ASH_TURN_MAX_NS + 20 * MS);
}

static void repeated_pauses_do_not_hide_a_hang(void **state)
{
	struct ash_running_clock clock = {0};
	struct sds_hang_watch w = {0};
	uint64_t now = HOUR;

	for (unsigned i = 0; i < LIMIT / ASH_TURN_MAX_NS; i++)
		assert_false(sds_hang_check(&w, pause_turn(&clock, &now, 5000 * MS), HOUR, LIMIT));
	assert_true(sds_hang_check(&w, pause_turn(&clock, &now, 5000 * MS), HOUR, LIMIT));
}

static struct sds_tally tally_of(struct rig *r)
{
	struct sds_store_stats stats;

	sds_store_stats(r->store, &stats);
	return stats.tally;
}

static uint64_t bad_blocks(struct rig *r)
{
	uint64_t cursor = 0, n = 0;

	do
		n += sds_store_bad_blocks(r->store, &cursor, 7, NULL, NULL);
	while (cursor);
	return n;
}

static void count(void *arg, uint64_t node, uint64_t chunk)
{
	assert_int_equal(node, 1);
	assert_int_equal(chunk, 2);
	++*(unsigned *)arg;
}

/* Known not to be good, and not written anew. */
static unsigned ill_blocks(struct rig *r)
{
	unsigned n = 0;

	sds_store_ill_blocks(r->store, count, &n);
	return n;
}

/* A rotten and an unreadable block, read again and again, written anew, and a restart. */
static void a_device_keeps_its_counts(void **state)
{
	struct rig r;
	uint64_t at;

	rig_init(&r, 5, 300ull << 20, false);
	assert_int_equal(rig_format(&r, NULL), 0);
	assert_int_equal(rig_open(&r), 0);
	for (unsigned i = 0; i < 16; i++)
		r.crc[i] = ash_crc32c(r.data + i * 4096, 4096);
	assert_int_equal(rig_op(&r, SDS_STORE_WRITE, 1, 2, 0, 16), 0);
	at = sds_data_offset(r.store, sds_index_find(r.store, 1, 2), 0);
	simdisk_rot(r.disk, at + 3 * 4096, 99);
	simdisk_medium_error(r.disk, at + 9 * 4096);
	for (unsigned i = 0; i < 5; i++) {
		assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 2, 0, 8), -EBADMSG);
		assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 2, 8, 8), -EIO);
	}
	assert_int_equal(tally_of(&r).ill[SDS_ILL_CHECKSUM], 1);
	assert_int_equal(tally_of(&r).ill[SDS_ILL_READ], 1);
	assert_int_equal(tally_of(&r).healed, 0);
	assert_int_equal(ill_blocks(&r), 2);
	assert_int_equal(rig_op(&r, SDS_STORE_WRITE, 1, 2, 3, 1), 0);
	assert_int_equal(ill_blocks(&r), 1);
	assert_int_equal(rig_op(&r, SDS_STORE_WRITE, 1, 2, 9, 1), 0);
	assert_int_equal(tally_of(&r).healed, 2);
	assert_int_equal(rig_op(&r, SDS_STORE_BAD, 1, 2, 5, 2), 0);
	assert_int_equal(bad_blocks(&r), 2);
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(tally_of(&r).ill[SDS_ILL_CHECKSUM], 1);
	assert_int_equal(tally_of(&r).ill[SDS_ILL_READ], 1);
	assert_int_equal(tally_of(&r).healed, 2);
	assert_int_equal(bad_blocks(&r), 2);
	rig_close(&r);
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_error_counts_once_for_each_block),
		cmocka_unit_test(more_errors_than_are_remembered),
		cmocka_unit_test(an_hour_is_forgotten_piece_by_piece),
		cmocka_unit_test(a_hang_counts_once_for_each_operation),
		cmocka_unit_test(an_operation_hangs_one_check_after_the_limit),
		cmocka_unit_test(a_pause_of_the_process_counts_for_one_turn),
		cmocka_unit_test(repeated_pauses_do_not_hide_a_hang),
		cmocka_unit_test(a_device_keeps_its_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
