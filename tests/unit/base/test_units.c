// SPDX-License-Identifier: MIT
/* Sizes, rates, durations, percentages and counts as people type them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/units.h"

#define MIB (1ULL << 20)
#define GIB (1ULL << 30)

enum note { EXACT, ROUNDED, AMBIGUOUS, BOTH };

static const struct {
	const char *text;
	uint64_t value;
	enum ash_unit unit;
	enum note note;
} accepted[] = {
	{"16", 16, ASH_UNIT_BYTES, EXACT},
	{"1g", GIB, ASH_UNIT_BYTES, EXACT},
	{"1Gi", GIB, ASH_UNIT_BYTES, EXACT},
	{"16 GiB", 16 * GIB, ASH_UNIT_BYTES, EXACT},
	{".5G", 512 * MIB, ASH_UNIT_BYTES, EXACT},
	{"16GB", 16 * GIB, ASH_UNIT_BYTES, AMBIGUOUS},
	{"1Gb", GIB, ASH_UNIT_BYTES, AMBIGUOUS},
	{"1.1G", 1181116007, ASH_UNIT_BYTES, ROUNDED},
	{"3.84TB", 4222124650660, ASH_UNIT_BYTES, BOTH},
	{"0", 0, ASH_UNIT_RATE, EXACT},
	{"50MiB", 50 * MIB, ASH_UNIT_RATE, EXACT},
	{"50MiB/s", 50 * MIB, ASH_UNIT_RATE, EXACT},
	{"50MB/s", 50 * MIB, ASH_UNIT_RATE, AMBIGUOUS},
	{"50MBps", 50 * MIB, ASH_UNIT_RATE, AMBIGUOUS},
	{"50mb", 50 * MIB, ASH_UNIT_RATE, AMBIGUOUS},
	{"10G", 10 * GIB, ASH_UNIT_RATE, AMBIGUOUS},
	{"1Gb", 125000000, ASH_UNIT_RATE, AMBIGUOUS},
	{"100Mb/s", 12500000, ASH_UNIT_RATE, AMBIGUOUS},
	{"10Gbit", 1250000000, ASH_UNIT_RATE, EXACT},
	{"10 gbps", 1250000000, ASH_UNIT_RATE, EXACT},
	{"2.5GbE", 312500000, ASH_UNIT_RATE, EXACT},
	{"8Mibit/s", MIB, ASH_UNIT_RATE, EXACT},
	{"0", 0, ASH_UNIT_PERCENT, EXACT},
	{"25%", 25, ASH_UNIT_PERCENT, EXACT},
	{"60 %", 60, ASH_UNIT_PERCENT, EXACT},
	{"100%", 100, ASH_UNIT_PERCENT, EXACT},
	{"33.4%", 34, ASH_UNIT_PERCENT, ROUNDED},
	{"5k", 5000, ASH_UNIT_COUNT, EXACT},
	{"1.5M", 1500000, ASH_UNIT_COUNT, EXACT},
	{"6.0", 6, ASH_UNIT_COUNT, EXACT},
	{"18446744073709551615", UINT64_MAX, ASH_UNIT_COUNT, EXACT},
	{"60", 60, ASH_UNIT_SECONDS, EXACT},
	{"60s", 60, ASH_UNIT_SECONDS, EXACT},
	{"5m", 300, ASH_UNIT_SECONDS, EXACT},
	{"1.5h", 5400, ASH_UNIT_SECONDS, EXACT},
	{"1 h 30 min", 5400, ASH_UNIT_SECONDS, EXACT},
	{"1500ms", 2, ASH_UNIT_SECONDS, ROUNDED},
	{"600", 600, ASH_UNIT_MS, EXACT},
	{"2s", 2000, ASH_UNIT_MS, EXACT},
	{"0.5ms", 500, ASH_UNIT_US, EXACT},
	{"2w", 14, ASH_UNIT_DAYS, EXACT},
	{"3M", 180, ASH_UNIT_SECONDS, AMBIGUOUS},
	{"1h3M", 3780, ASH_UNIT_SECONDS, AMBIGUOUS},
	{"3 months", 90, ASH_UNIT_DAYS, AMBIGUOUS},
	{"1y6mo", 545, ASH_UNIT_DAYS, AMBIGUOUS},
};

static const struct {
	const char *text, *why;
	enum ash_unit unit;
} refused[] = {
	{"", "not a size", ASH_UNIT_BYTES},
	{"10%", "not a size", ASH_UNIT_BYTES},
	{"1G/s", "not a size", ASH_UNIT_BYTES},
	{"1 000", "not a size", ASH_UNIT_BYTES},
	{"1Gbit", "not a size", ASH_UNIT_BYTES},
	{"1,5T", "comma", ASH_UNIT_BYTES},
	{"8192P", "too large", ASH_UNIT_BYTES},
	{"50mb/s", "bits", ASH_UNIT_RATE},
	{"1G/h", "not a rate", ASH_UNIT_RATE},
	{"5ms", "not a rate", ASH_UNIT_RATE},
	{"%", "percentage", ASH_UNIT_PERCENT},
	{"2%%", "percentage", ASH_UNIT_PERCENT},
	{"-1", "percentage", ASH_UNIT_PERCENT},
	{"0.25", "percentage", ASH_UNIT_PERCENT},
	{"6.5", "whole", ASH_UNIT_COUNT},
	{"50.000", "whole", ASH_UNIT_COUNT},
	{"5,000", "comma", ASH_UNIT_COUNT},
	{"18446744073709551616", "too large", ASH_UNIT_COUNT},
	{"1h30", "duration", ASH_UNIT_SECONDS},
	{"1 30s", "duration", ASH_UNIT_SECONDS},
	{"5MiB", "duration", ASH_UNIT_SECONDS},
	{"99999999999w", "too large", ASH_UNIT_SECONDS},
};

static void test_accepted(void **state)
{
	for (size_t i = 0; i < sizeof(accepted) / sizeof(accepted[0]); i++) {
		struct ash_quantity q;
		int err = ash_quantity_parse(accepted[i].text, accepted[i].unit, &q);
		unsigned note = (q.rounded ? ROUNDED : 0) | (q.ambiguous ? AMBIGUOUS : 0);

		if (err || q.value != accepted[i].value || note != accepted[i].note)
			fail_msg("%s: error %d, value %llu, note %u", accepted[i].text, err,
				 (unsigned long long)q.value, note);
	}
}

static void test_refused_with_the_cause(void **state)
{
	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
		struct ash_quantity q;

		if (!ash_quantity_parse(refused[i].text, refused[i].unit, &q) ||
		    !strstr(q.why, refused[i].why))
			fail_msg("%s: %s", refused[i].text, q.why ? q.why : "accepted");
	}
}

static void test_durations_in_words(void **state)
{
	char text[ASH_QUANTITY_TEXT];

	assert_string_equal(ash_duration_format(0, text), "0 seconds");
	assert_string_equal(ash_duration_format(180, text), "3 minutes");
	assert_string_equal(ash_duration_format(90001, text), "1 day 1 hour 1 second");
	assert_string_equal(ash_duration_format(3650 * 86400 - 1, text),
			    "3649 days 23 hours 59 minutes 59 seconds");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_accepted),
		cmocka_unit_test(test_refused_with_the_cause),
		cmocka_unit_test(test_durations_in_words),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
