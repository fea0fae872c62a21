// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/running_clock.h"

#define MS 1000000ULL

static struct ash_real_time at_ms(uint64_t ms)
{
	return ash_real_at(ms * MS);
}

static void short_turns_and_intended_sleeps_count_in_full(void **state)
{
	struct ash_running_clock c = {0};

	assert_int_equal(ash_running_turn(&c, at_ms(5000)), 5000 * MS);
	assert_int_equal(ash_running_turn(&c, at_ms(5100)), 5100 * MS);
	ash_running_sleep(&c, at_ms(5150), 9000 * MS);
	assert_int_equal(ash_running_turn(&c, at_ms(9100)), 9100 * MS);
	ash_running_sleep(&c, at_ms(9100), UINT64_MAX);
	assert_int_equal(ash_running_turn(&c, at_ms(900000)), 900000 * MS);
}

static void a_long_turn_counts_once_and_keeps_its_order(void **state)
{
	struct ash_running_clock c = {0};
	uint64_t last = ash_running_turn(&c, at_ms(1000));

	for (unsigned ms = 1010; ms < 9000; ms += 10) {
		uint64_t now = ash_running_read(&c, at_ms(ms));

		assert_true(now > last);
		assert_int_equal(ash_running_to_real(&c, now).ns, ms * MS);
		last = now;
	}
	assert_int_equal(ash_running_turn(&c, at_ms(9000)) / MS, 1100);
	assert_int_equal(ash_running_read(&c, at_ms(9030)) / MS, 1130);
}

static void a_late_wake_up_adds_one_turn_to_the_sleep(void **state)
{
	struct ash_running_clock c = {0};

	ash_running_sleep(&c, at_ms(1000), 1200 * MS);
	assert_int_equal(ash_running_turn(&c, at_ms(60000)) / MS, 1300);
	ash_running_sleep(&c, at_ms(60000), 0); /* a timer is overdue */
	assert_int_equal(ash_running_turn(&c, at_ms(90000)) / MS, 1400);
}

static void an_early_wake_up_ends_the_sleep(void **state)
{
	struct ash_running_clock c = {0};

	ash_running_sleep(&c, at_ms(1000), 50000 * MS);
	ash_running_turn(&c, at_ms(2000));
	assert_int_equal(ash_running_read(&c, at_ms(40000)) / MS, 2100);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(short_turns_and_intended_sleeps_count_in_full),
		cmocka_unit_test(a_long_turn_counts_once_and_keeps_its_order),
		cmocka_unit_test(a_late_wake_up_adds_one_turn_to_the_sleep),
		cmocka_unit_test(an_early_wake_up_ends_the_sleep),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
