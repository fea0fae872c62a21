// SPDX-License-Identifier: MIT
/* A secondary's change log: what it forgets, what it must keep, and its wire form. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sds/core/pg/change_log.h"

#define DEVICE 7

static struct sds_change change(uint64_t gen, uint32_t number)
{
	return (struct sds_change){
		.node = 3, .chunk = 9, .gen = gen, .device = DEVICE, .number = number, .blocks = 1};
}

static void add(struct sds_change_log *log, uint64_t gen, uint32_t number)
{
	struct sds_change c = change(gen, number);

	change_log_add(log, &c);
}

static bool has(const struct sds_change_log *log, uint64_t gen, uint32_t number)
{
	struct sds_change c = change(gen, number);

	return change_log_has(log, DEVICE, &c);
}

static void a_watermark_trims_lower_numbers_across_a_wrap(void **state)
{
	struct sds_change_log log = {.term_gen = 5};

	add(&log, 5, UINT32_MAX - 1);
	add(&log, 5, UINT32_MAX);
	add(&log, 6, 1);
	change_log_trim(&log, 6, UINT32_MAX);
	assert_int_equal(log.count, 2);
	assert_true(has(&log, 5, UINT32_MAX) && has(&log, 6, 1));
	change_log_trim(&log, 6, 1);
	assert_int_equal(log.count, 1);
	assert_true(has(&log, 6, 1));
	change_log_clear(&log);
}

static void only_the_current_primary_trims(void **state)
{
	struct sds_change_log log = {.term_gen = 5};

	add(&log, 5, 900);
	log.term_gen = 8;
	add(&log, 8, 2);
	change_log_trim(&log, 5, 901); /* a late completion of the old primary's change */
	assert_int_equal(log.count, 2);
	change_log_trim(&log, 8, 2);
	assert_false(has(&log, 5, 900));
	assert_true(has(&log, 8, 2));
	change_log_clear(&log);
}

static void an_overflow_lasts_until_its_newest_change_is_complete(void **state)
{
	struct sds_change_log log = {.term_gen = 5};
	uint32_t newest = CHANGE_LOG_MAX + 10;

	for (uint32_t n = 1; n <= CHANGE_LOG_MAX; n++)
		add(&log, 5, n);
	assert_false(change_log_overflowed(&log));
	add(&log, 5, newest);
	add(&log, 5, newest - 3);
	assert_true(change_log_overflowed(&log));
	assert_false(has(&log, 5, newest));
	change_log_trim(&log, 5, newest);
	assert_true(change_log_overflowed(&log));
	change_log_trim(&log, 5, newest + 1);
	assert_int_equal(log.count, 0);
	change_log_clear(&log);
}

static void another_devices_changes_are_sent_as_not_applied(void **state)
{
	static uint8_t wire[ASH_AUX_MAX_BYTES];
	struct sds_change_log log = {0}, copy = {0};
	struct sds_change whole = change(5, 2);
	uint32_t bytes;

	add(&log, 5, 1);
	whole.device = DEVICE + 1;
	whole.blocks = ASH_CHUNK_BLOCKS;
	change_log_add(&log, &whole);
	bytes = change_log_encode(&log, DEVICE, wire);
	assert_int_equal(change_log_decode(&copy, DEVICE, wire, bytes), 0);
	assert_true(has(&copy, 5, 1));
	assert_false(has(&copy, 5, 2));
	assert_int_equal(copy.entry[1].blocks, ASH_CHUNK_BLOCKS);
	assert_int_equal(copy.entry[1].chunk, 9);

	assert_int_equal(change_log_decode(&copy, DEVICE, wire, bytes - 1), -EBADMSG);
	wire[sizeof(struct ash_wire_change) + offsetof(struct ash_wire_change, first)] = 1;
	assert_int_equal(change_log_decode(&copy, DEVICE, wire, bytes), -EBADMSG);
	change_log_clear(&log);
	change_log_clear(&copy);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_watermark_trims_lower_numbers_across_a_wrap),
		cmocka_unit_test(only_the_current_primary_trims),
		cmocka_unit_test(an_overflow_lasts_until_its_newest_change_is_complete),
		cmocka_unit_test(another_devices_changes_are_sent_as_not_applied),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
