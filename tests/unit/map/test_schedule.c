// SPDX-License-Identifier: MIT
/* Time zones against the C library, and slots around daylight saving changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "common/io/host/zone.h"
#include "common/map/schedule.h"

#define HOUR 3600ull
#define DAY 86400ull
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"

static uint64_t utc(const char *text)
{
	struct tm tm = {0};

	assert_non_null(strptime(text, "%Y-%m-%d %H:%M", &tm));
	return (uint64_t)timegm(&tm);
}

static Pb__Schedule schedule(const char *rule, uint64_t at_s, uint32_t weekday)
{
	Pb__Schedule s = PB__SCHEDULE__INIT;

	s.zone_rule = (char *)rule;
	s.at_s = (uint32_t)at_s;
	s.weekday = weekday;
	return s;
}

static void test_offsets_match_the_c_library(void **state)
{
	static const char *const rules[] = {
		"UTC0",
		"<+0545>-5:45",
		BERLIN,
		"EST5EDT,M3.2.0,M11.1.0",
		"AEST-10AEDT,M10.1.0,M4.1.0/3",
		"IST-1GMT0,M10.5.0,M3.5.0/1",
		"<+1030>-10:30<+11>-11,M10.1.0,M4.1.0",
		"<-02>2<-01>,M3.5.0/-1,M10.5.0/0",
		"EET-2EEST,M3.4.4/50,M10.4.4/50",
		"AAA3BBB,M2.5.1,M12.5.0",
	};

	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
		setenv("TZ", rules[i], 1);
		tzset();
		for (time_t t = (time_t)utc("2026-01-01 00:00"), end = t + 2200 * (time_t)DAY;
		     t < end; t += 1800) {
			int32_t offset_s;
			struct tm tm;

			assert_true(ash_zone_offset(rules[i], t, &offset_s));
			if (offset_s != localtime_r(&t, &tm)->tm_gmtoff)
				fail_msg("%s at %lld: %d", rules[i], (long long)t, offset_s);
		}
	}
}

static void test_zones_with_listed_changes_match_the_c_library(void **state)
{
	static const char *const zones[] = {"Africa/Casablanca", "Africa/El_Aaiun", "Asia/Gaza",
					    "Europe/Berlin", "Asia/Tokyo"};
	char rule[ASH_ZONE_RULE_BYTES];

	if (!ash_zone_rule_read("Europe/Berlin", rule))
		skip();
	assert_true(ash_zone_rule_trim(rule, false));
	assert_string_equal(rule, BERLIN);
	for (size_t i = 0; i < sizeof(zones) / sizeof(zones[0]); i++) {
		Pb__Schedule sunday = schedule(rule, 12 * HOUR, 7);
		time_t t = time(NULL);

		assert_true(ash_zone_rule_read(zones[i], rule) && ash_zone_rule_trim(rule, false));
		assert_null(ash_schedule_check(&sunday, 7 * DAY));
		setenv("TZ", zones[i], 1);
		tzset();
		for (unsigned week = 0; week < 25 * 52; week++) {
			struct tm tm;

			t = (time_t)ash_schedule_next(&sunday, 7 * DAY, (uint64_t)t);
			if (localtime_r(&t, &tm)->tm_hour != 12 || tm.tm_wday)
				fail_msg("%s at %lld", zones[i], (long long)t);
		}
	}
}

static void test_listed_changes_are_trimmed(void **state)
{
	char rule[] = "<+01>-1;100=3600;200=0;300=3600;400=3600";

	assert_true(ash_zone_rule_trim(rule, false));
	assert_string_equal(rule, "<+01>-1;100=3600;200=0;300=3600");
	assert_true(ash_zone_lists_changes(rule) && ash_zone_rule_trim(rule, true));
	assert_string_equal(rule, "<+01>-1");
}

static void test_malformed_zones_are_refused(void **state)
{
	static const char *const rules[] = {"",
					    "UTC",
					    "Europe/Berlin",
					    "<+03",
					    "UTC0;",
					    "UTC0;2=0;1=0",
					    "UTC0;1=90000",
					    "CET-1CEST",
					    "CET-99999999999",
					    (BERLIN ","),
					    "CET-1CEST,M13.1.0,M1.1.0"};
	int32_t offset_s;

	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
		assert_false(ash_zone_offset(rules[i], 0, &offset_s));
}

static void expect_slots(Pb__Schedule s, uint64_t interval_s, const char *const *slots)
{
	assert_null(ash_schedule_check(&s, interval_s));
	for (; slots[1]; slots++) {
		uint64_t at = utc(slots[0]), next = utc(slots[1]);

		for (uint64_t t = at; t < next; t += 60) {
			assert_int_equal(ash_schedule_last(&s, interval_s, t), at);
			assert_int_equal(ash_schedule_next(&s, interval_s, t), next);
		}
	}
}

#define SLOTS(...) ((const char *const[]){__VA_ARGS__, NULL})

static void test_a_daily_slot_runs_once_when_the_clocks_change(void **state)
{
	expect_slots(schedule(BERLIN, 2 * HOUR + 1800, 0), DAY,
		     SLOTS("2027-03-27 01:30", "2027-03-28 01:30", "2027-03-29 00:30"));
	expect_slots(schedule(BERLIN, 2 * HOUR + 1800, 0), DAY,
		     SLOTS("2027-10-30 00:30", "2027-10-31 00:30", "2027-11-01 01:30"));
}

static void test_hourly_slots_leave_no_gap(void **state)
{
	expect_slots(schedule(BERLIN, 900, 0), HOUR,
		     SLOTS("2027-10-30 23:15", "2027-10-31 00:15", "2027-10-31 01:15",
			   "2027-10-31 02:15"));
}

static void test_weekly_slots(void **state)
{
	expect_slots(schedule("EST5EDT,M3.2.0,M11.1.0", 23 * HOUR, 7), 7 * DAY,
		     SLOTS("2027-03-08 04:00", "2027-03-15 03:00", "2027-03-22 03:00"));
}

static void test_without_a_schedule_slots_are_multiples_of_the_interval(void **state)
{
	assert_int_equal(ash_schedule_last(NULL, 7, 1000), 994);
	assert_int_equal(ash_schedule_next(NULL, 7, 994), 1001);
}

static void test_intervals_that_would_drift_are_refused(void **state)
{
	Pb__Schedule daily = schedule("UTC0", 0, 0), weekly = schedule("UTC0", 0, 1);

	assert_non_null(strstr(ash_schedule_check(&daily, 7 * HOUR), "divides a day"));
	assert_non_null(strstr(ash_schedule_check(&weekly, DAY), "whole weeks"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_offsets_match_the_c_library),
		cmocka_unit_test(test_zones_with_listed_changes_match_the_c_library),
		cmocka_unit_test(test_listed_changes_are_trimmed),
		cmocka_unit_test(test_malformed_zones_are_refused),
		cmocka_unit_test(test_a_daily_slot_runs_once_when_the_clocks_change),
		cmocka_unit_test(test_hourly_slots_leave_no_gap),
		cmocka_unit_test(test_weekly_slots),
		cmocka_unit_test(test_without_a_schedule_slots_are_multiples_of_the_interval),
		cmocka_unit_test(test_intervals_that_would_drift_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
