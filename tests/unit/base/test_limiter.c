// SPDX-License-Identifier: MIT
/* The limits of a mapping, in a time that the test makes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/prng.h"
#include "common/shared/guarantee.h"

#define US 1000ull
#define MS (1000 * US)
#define SEC (1000 * MS)
#define HOUR (3600 * SEC)
#define GIB (1ull << 30)

static uint64_t in_force(struct ash_limits l, uint64_t size, uint64_t *ret_bytes_per_s)
{
	uint64_t iops;

	ash_limits_for(&l, size, &iops, ret_bytes_per_s);
	return iops;
}

static void which_limits_count(void **state)
{
	uint64_t bytes;

	assert_int_equal(in_force((struct ash_limits){0}, 100 * GIB, &bytes), 0);
	assert_int_equal(bytes, 0);
	assert_int_equal(in_force((struct ash_limits){500, 20 << 20, 0, 0}, GIB, &bytes), 500);
	assert_int_equal(bytes, 20 << 20);
	/* By size, also of parts of a GiB; a larger volume may do more. */
	assert_int_equal(in_force((struct ash_limits){.iops_per_gib = 30}, 10 * GIB, &bytes), 300);
	assert_int_equal(bytes, 0);
	assert_int_equal(in_force((struct ash_limits){.iops_per_gib = 30}, 21 * GIB / 2, &bytes),
			 315);
	assert_int_equal(
		in_force((struct ash_limits){.bytes_per_s_per_gib = 1 << 20}, 40 * GIB, &bytes), 0);
	assert_int_equal(bytes, 40 << 20);
	/* Both ways: the lower one. */
	assert_int_equal(in_force((struct ash_limits){200, 0, 30, 0}, 10 * GIB, &bytes), 200);
	assert_int_equal(in_force((struct ash_limits){200, 0, 30, 0}, 5 * GIB, &bytes), 150);
	/* A small volume can still be mounted. */
	assert_int_equal(in_force((struct ash_limits){0, 0, 1, 1024}, 1 << 20, &bytes),
			 ASH_LIMIT_IOPS_MIN);
	assert_int_equal(bytes, ASH_LIMIT_BYTES_MIN);
	/* Nothing overflows, whatever comes out of a damaged map. */
	assert_int_equal(
		in_force((struct ash_limits){0, 0, UINT64_MAX, UINT64_MAX}, UINT64_MAX, &bytes),
		ASH_LIMIT_MAX);
	assert_int_equal(bytes, ASH_LIMIT_MAX);
	assert_int_equal(
		in_force((struct ash_limits){.iops_per_gib = ASH_LIMIT_MAX}, 1ull << 50, &bytes),
		ASH_LIMIT_MAX);
}

/* Somebody always waits, and is looked at when it is time, or up to @late after. Returns how many
 * of
 * @bytes each began in @span, and the time in *now. */
static uint64_t run(struct ash_limiter *l, uint64_t *now, uint64_t span, uint64_t bytes,
		    uint64_t late, struct ash_prng *rng)
{
	uint64_t end = *now + span, n = 0, ns;

	for (;;) {
		while (!(ns = ash_limiter_wait(l, *now))) {
			ash_limiter_take(l, 1, bytes);
			n++;
		}
		ns += late ? ash_prng_below(rng, late) : 0;
		if (*now + ns >= end)
			break;
		*now += ns;
	}
	*now = end;
	return n;
}

static uint64_t worth(uint64_t span, uint64_t per_s)
{
	return (uint64_t)((unsigned __int128)span * per_s / SEC);
}

static void assert_rate(uint64_t n, uint64_t span, uint64_t per_s)
{
	assert_in_range(n, worth(span, per_s), worth(span + ASH_LIMIT_BURST_NS, per_s) + 1);
}

static void exact_over_long_runs(void **state)
{
	static const uint64_t rates[] = {10, 11, 333, 500, 7001, 999983};
	struct ash_prng rng;

	ash_prng_seed(&rng, 1);
	for (size_t i = 0; i < sizeof(rates) / sizeof(rates[0]); i++) {
		uint64_t span = 2000000 / rates[i] * SEC, now = HOUR;
		struct ash_limiter l = {0};

		ash_limiter_set(&l, rates[i], 0);
		span = span ? span : 2 * SEC;
		assert_rate(run(&l, &now, span, 1 << 20, 0, NULL), span, rates[i]);
		/* Timers that come late take nothing away but at the end. */
		l = (struct ash_limiter){0};
		ash_limiter_set(&l, rates[i], 0);
		now = HOUR;
		assert_in_range(run(&l, &now, span, 4096, 90 * MS, &rng),
				worth(span - 90 * MS, rates[i]),
				worth(span + ASH_LIMIT_BURST_NS, rates[i]) + 1);
	}
}

static void no_second_has_more_than_the_burst(void **state)
{
	struct ash_limiter l = {0};
	uint64_t now = 5 * SEC, n;

	ash_limiter_set(&l, 1000, 0);
	/* Idle for however long: a tenth of a second's worth, and the one that uses it up. */
	for (int i = 0; i < 5; i++) {
		for (n = 0; !ash_limiter_wait(&l, now); n++)
			ash_limiter_take(&l, 1, 0);
		assert_int_equal(n, 101);
		assert_int_equal(ash_limiter_wait(&l, now), MS);
		now += i ? HOUR : 200 * MS;
	}
	/* Busy before, so nothing is saved up: each second is exact. */
	run(&l, &now, SEC, 0, 0, NULL);
	for (int i = 0; i < 100; i++)
		assert_in_range(run(&l, &now, SEC, 0, 0, NULL), 999, 1001);
}

static void below_the_limit_nothing_waits(void **state)
{
	struct ash_limiter l = {0};
	uint64_t now = SEC;

	/* Clumps of 32, 90 % of both limits. */
	ash_limiter_set(&l, 1000, 4096 * 1000);
	for (int i = 0; i < 100000; i++) {
		for (int k = 0; k < 32; k++) {
			assert_int_equal(ash_limiter_wait(&l, now), 0);
			ash_limiter_take(&l, 1, 4096);
		}
		now += 32 * SEC / 900;
	}
}

static void the_tighter_of_both_limits_counts(void **state)
{
	struct ash_limiter l = {0};
	uint64_t now = SEC;

	ash_limiter_set(&l, 500, 10 << 20);
	assert_rate(run(&l, &now, 60 * SEC, 4096, 0, NULL), 60 * SEC, 500);
	now += SEC;
	assert_rate(run(&l, &now, 60 * SEC, 1 << 20, 0, NULL), 60 * SEC, 10);
	/* Without bytes (discards) only the other one does. */
	now += SEC;
	assert_rate(run(&l, &now, 60 * SEC, 0, 0, NULL), 60 * SEC, 500);
}

static void a_large_one_is_paid_for_afterwards(void **state)
{
	struct ash_limiter l = {0};

	ash_limiter_set(&l, 0, 1 << 20);
	assert_int_equal(ash_limiter_wait(&l, SEC), 0);
	ash_limiter_take(&l, 1, 32 << 20);
	assert_int_equal(ash_limiter_wait(&l, SEC), 32 * SEC - ASH_LIMIT_BURST_NS);
	assert_int_equal(ash_limiter_wait(&l, 33 * SEC - ASH_LIMIT_BURST_NS), 0);
	/* The largest there can be, at the lowest limit that a damaged map can name. */
	ash_limiter_set(&l, 0, 1);
	ash_limiter_take(&l, 1, UINT64_MAX);
	assert_in_range(ash_limiter_wait(&l, 40 * SEC), 8 * GIB * SEC - 10 * SEC, 8 * GIB * SEC);
}

static void changes_count_at_once(void **state)
{
	struct ash_limiter l = {0};
	uint64_t now = SEC;

	assert_false(ash_limiter_is_on(&l));
	ash_limiter_set(&l, 10, 1 << 20);
	assert_true(ash_limiter_is_on(&l));
	ash_limiter_take(&l, 1, 1 << 30);
	/* The same again: what was used up is used up. */
	ash_limiter_set(&l, 10, 1 << 20);
	assert_true(ash_limiter_wait(&l, now) > 1000 * SEC);
	/* A higher one, and a lower one: nobody waits for the past. */
	ash_limiter_set(&l, 10, 2 << 20);
	assert_int_equal(ash_limiter_wait(&l, now), 0);
	assert_rate(run(&l, &now, 10 * SEC, 4096, 0, NULL), 10 * SEC, 10);
	ash_limiter_set(&l, 5000, 2 << 20);
	assert_rate(run(&l, &now, 10 * SEC, 4096, 0, NULL), 10 * SEC, 512);
	ash_limiter_set(&l, 0, 0);
	assert_false(ash_limiter_is_on(&l));
	assert_int_equal(ash_limiter_wait(&l, now), 0);
	ash_limiter_take(&l, 1, 4096);
	assert_int_equal(ash_limiter_wait(&l, now), 0);
}

static void a_clock_that_jumps_does_no_harm(void **state)
{
	struct ash_limiter l = {0};
	uint64_t now = 100 * HOUR;

	ash_limiter_set(&l, 100, 0);
	assert_rate(run(&l, &now, 10 * SEC, 0, 0, NULL), 10 * SEC, 100);
	now -= 50 * HOUR;
	assert_in_range(run(&l, &now, 10 * SEC, 0, 0, NULL), 999, 1001);
	now += 50 * HOUR;
	assert_in_range(run(&l, &now, 10 * SEC, 0, 0, NULL), 1000, 1011);
	now = UINT64_MAX - 20 * SEC;
	assert_in_range(run(&l, &now, 10 * SEC, 0, 0, NULL), 1000, 1011);
}

static void a_burst_lasts_its_seconds_and_returns_with_rest(void **state)
{
	const struct ash_burst burst = {.iops = 2000, .seconds = 60};
	struct ash_limiter l = {0};
	uint64_t now = HOUR;

	ash_limiter_set_burst(&l, burst);
	ash_limiter_set(&l, 500, 0);
	assert_rate(run(&l, &now, 59 * SEC, 0, 0, NULL), 59 * SEC, 2000);
	run(&l, &now, SEC, 0, 0, NULL);
	ash_limiter_set_burst(&l, burst);
	assert_in_range(run(&l, &now, 10 * SEC, 0, 0, NULL), 4999, 5001);
	now += 30 * SEC;
	assert_in_range(run(&l, &now, 20 * SEC, 0, 0, NULL), 24999, 25001);
	ash_limiter_set_burst(&l, (struct ash_burst){0});
	assert_rate(run(&l, &now, SEC, 0, 0, NULL), SEC, 500);
	assert_int_equal(
		ash_burst_for(burst, &(struct ash_limits){.iops_per_gib = 100}, 8ULL << 30).iops,
		800);
}

struct marks {
	unsigned guaranteed, missed;
};

/* Ten seconds at queue depth 1. */
static struct marks marks_of(uint64_t min_iops, uint64_t bytes, uint64_t latency_ns,
			     uint64_t think_ns)
{
	struct ash_guarantee g = {0};
	struct marks m = {0};
	uint64_t fell_ns = 0;

	ash_guarantee_set(&g, min_iops, HOUR);
	for (uint64_t now = HOUR; now <= HOUR + 10 * SEC; now += latency_ns + think_ns) {
		uint16_t flags = ash_guarantee_begin(&g, now, bytes, 0, fell_ns);

		m.guaranteed += !!(flags & ASH_F_GUARANTEED);
		m.missed += !!(flags & ASH_F_MISSED);
		fell_ns = g.depth == 1 ? now + latency_ns : 0;
	}
	return m;
}

static void marks_stay_within_the_minimum(void **state)
{
	assert_rate(marks_of(500, 4096, MS / 10, 0).guaranteed, 10 * SEC, 500);
	assert_rate(marks_of(500, 65536, MS / 10, 0).guaranteed, 10 * SEC, 125);
}

static void only_unmet_demand_is_a_miss(void **state)
{
	assert_int_equal(marks_of(500, 4096, 2 * MS, 0).missed, 0);
	assert_int_equal(marks_of(500, 4096, 4 * MS, 0).missed, 10);
	assert_int_equal(marks_of(500, 32768, 4 * MS, 0).missed, 0);
	assert_int_equal(marks_of(500, 4096, MS, 3 * MS).missed, 0);
	assert_int_equal(marks_of(501, 4096, 4 * MS, 0).missed, 0); /* it needs depth 2 */
}

/* With a minimum of 500: 0.9 s at 10,000 IOPS, and then @count requests that take 5 s together. */
static unsigned missed_in_a_pause(uint32_t count, uint64_t bytes)
{
	struct ash_guarantee g = {0};
	uint64_t now = HOUR;
	unsigned missed = 0;

	ash_guarantee_set(&g, 500, now);
	for (; now < HOUR + 900 * MS; now += 100 * US)
		ash_guarantee_begin(&g, now, 4096, 0, now);
	for (uint32_t i = 0; i < count; i++)
		ash_guarantee_begin(&g, now, i + 1 < count ? bytes : 4096, i, now);
	for (now += 5 * SEC; now < HOUR + 10 * SEC; now += 100 * US)
		missed += !!(ash_guarantee_begin(&g, now, 4096, 0, now) & ASH_F_MISSED);
	return missed;
}

static void earlier_speed_does_not_hide_a_stall(void **state)
{
	assert_int_equal(missed_in_a_pause(1, 4096), 5);
	assert_int_equal(missed_in_a_pause(64, 4096), 5);
	assert_int_equal(missed_in_a_pause(64, 1 << 20), 0); /* 800 units a second */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(which_limits_count),
		cmocka_unit_test(exact_over_long_runs),
		cmocka_unit_test(no_second_has_more_than_the_burst),
		cmocka_unit_test(below_the_limit_nothing_waits),
		cmocka_unit_test(the_tighter_of_both_limits_counts),
		cmocka_unit_test(a_large_one_is_paid_for_afterwards),
		cmocka_unit_test(changes_count_at_once),
		cmocka_unit_test(a_clock_that_jumps_does_no_harm),
		cmocka_unit_test(a_burst_lasts_its_seconds_and_returns_with_rest),
		cmocka_unit_test(marks_stay_within_the_minimum),
		cmocka_unit_test(only_unmet_demand_is_a_miss),
		cmocka_unit_test(earlier_speed_does_not_hide_a_stall),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
