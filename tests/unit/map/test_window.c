// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/map/window.h"

#define HOUR 3600ULL
#define MONDAY 1774224000ULL /* 2026-03-23 in UTC; Berlin's clocks advance on the next Sunday */
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"

static void lengths_and_mistakes(void **state)
{
	static const char *const bad[] = {" ",		 "22:00",     "22-06",	     "10:00-10:00",
					  "24:00-01:00", "1:60-3:00", "01:00-24:01", "monday",
					  "mon-",	 "mon,",      "mon tue",     "1:0-2:00",
					  "001:00-2:00"};

	assert_int_equal(ash_window_minutes(""), ASH_WEEK_MINUTES);
	assert_int_equal(ash_window_minutes("00:00-24:00"), ASH_WEEK_MINUTES);
	assert_int_equal(ash_window_minutes(" 22:00 - 6:30 "), 7 * 510);
	assert_int_equal(ash_window_minutes("Fri-Mon"), 4 * 24 * 60);
	assert_int_equal(ash_window_minutes("mon-fri 22:00-06:00, sat-sun"), (4 * 8 + 2 + 48) * 60);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_int_equal(ash_window_minutes(bad[i]), 0);
}

static void edges_and_zones(void **state)
{
	assert_false(ash_window_is_open("sun 22:00-06:00", "", MONDAY - 2 * HOUR - 1));
	assert_true(ash_window_is_open("sun 22:00-06:00", "", MONDAY - 2 * HOUR));
	assert_true(ash_window_is_open("sun 22:00-06:00", "", MONDAY + 6 * HOUR - 1));
	assert_false(ash_window_is_open("sun 22:00-06:00", "", MONDAY + 6 * HOUR));
	assert_true(ash_window_is_open("mon 01:00-02:00", BERLIN, MONDAY));
	assert_false(ash_window_is_open("mon 01:00-02:00", BERLIN, MONDAY + 168 * HOUR));
	assert_true(ash_window_is_open("mon 01:00-02:00", BERLIN, MONDAY + 167 * HOUR));
	assert_true(ash_window_is_open("sun", "EST5", MONDAY));
}

static unsigned open_hours(const char *window, uint64_t monday)
{
	unsigned count = 0;

	for (unsigned hour = 0; hour < 168; hour++)
		count += ash_window_is_open(window, BERLIN, monday + hour * HOUR);
	return count;
}

static void windows_follow_the_wall_clock(void **state)
{
	uint64_t autumn = MONDAY + HOUR * 168 * 30;

	assert_int_equal(open_hours("sat 22:00-06:00", MONDAY), 7);
	assert_int_equal(open_hours("sat 22:00-06:00", autumn), 9);
	assert_int_equal(open_hours("sun 02:00-03:00", MONDAY), 0);
	assert_int_equal(open_hours("sun 02:00-03:00", autumn), 2);
	assert_int_equal(open_hours("sun", MONDAY), 23);
	assert_int_equal(open_hours("sun", autumn), 25);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lengths_and_mistakes),
		cmocka_unit_test(edges_and_zones),
		cmocka_unit_test(windows_follow_the_wall_clock),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
