// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/console_api/history.h"

#define DAY_S 86400ll
#define GIB (1ull << 30)

enum { AGE, IOPS, BYTES, MEAN, P99, TAKEN = 9, REBUILD = 11, REBALANCE, MIGRATION, DEGRADED };

static struct gw_history_sample reads(uint64_t ops, unsigned bucket)
{
	struct gw_history_sample s = {.io_ms = 5000};

	s.io[0] = (struct gw_history_io){.ops = ops, .bytes = ops * 4096, .latency_us = ops * 100};
	s.io[0].buckets[bucket] = ops;
	return s;
}

static json_t *cell(const json_t *series, size_t row, size_t column)
{
	return json_array_get(json_array_get(json_object_get(series, "rows"), row), column);
}

static size_t rows(const json_t *series)
{
	return json_array_size(json_object_get(series, "rows"));
}

static void forty_days_fit_the_rings(void **state)
{
	static const int64_t spans[] = {3600, DAY_S, 30 * DAY_S};
	struct gw_history_sample s = reads(5000, 3);
	struct gw_history *h = gw_history_new();
	int64_t end = 40 * DAY_S;

	for (int64_t now = 0; now <= end; now += 5)
		gw_history_add(h, 0, now, &s);
	for (size_t i = 0; i < 3; i++) {
		json_auto_t *series = gw_history_json(h, 0, end, spans[i]);
		json_int_t step = json_integer_value(json_object_get(series, "step"));

		assert_in_range(rows(series), 720, 722);
		assert_in_range(json_integer_value(cell(series, 0, AGE)), spans[i] - step,
				spans[i]);
		assert_int_equal(json_integer_value(cell(series, 0, IOPS)), 1000);
		assert_int_equal(json_integer_value(cell(series, 0, BYTES)), 4096000);
		assert_int_equal(json_integer_value(cell(series, 0, MEAN)), 100);
	}
	gw_history_free(h);
}

/* A mean of the samples' percentiles would be neither. */
static void p99_is_that_of_the_whole_step(void **state)
{
	struct gw_history *h = gw_history_new();
	json_auto_t *series = NULL;

	for (int64_t now = 0; now < 240; now += 5) {
		struct gw_history_sample s = now == 60	  ? reads(100, 10)
					     : now == 180 ? reads(500, 10)
							  : reads(1000, 3);

		gw_history_add(h, 0, now, &s);
	}
	series = gw_history_json(h, 0, 240, DAY_S);
	assert_int_equal(json_integer_value(cell(series, 0, P99)), 128);
	assert_int_equal(json_integer_value(cell(series, 1, P99)), 16384);
	gw_history_free(h);
}

static void unknown_is_not_zero(void **state)
{
	struct gw_history_sample idle = reads(0, 0), unknown = {0};
	struct gw_history *h = gw_history_new();
	json_auto_t *series = NULL;

	gw_history_add(h, 7, 0, &idle);
	gw_history_add(h, 7, 5, &unknown);
	series = gw_history_json(h, 7, 5, 600);
	assert_true(json_is_integer(cell(series, 0, IOPS)));
	assert_true(json_is_null(cell(series, 0, P99)) && json_is_null(cell(series, 0, MEAN)));
	assert_true(json_is_null(cell(series, 1, IOPS)) && json_is_null(cell(series, 1, TAKEN)));
	gw_history_free(h);
}

static void forecast_finds_the_slope_of_a_large_pool(void **state)
{
	struct gw_history_sample s = {.has_capacity = true, .usable_bytes = 1ull << 51};
	struct gw_history *h = gw_history_new();
	struct gw_forecast f;

	for (int64_t now = 0; now < 10 * DAY_S; now += 60) {
		/* 100 GiB a day, and 20 GiB of snapshots that come and go. */
		s.taken_bytes = (1ull << 50) + (uint64_t)now * 100 * GIB / DAY_S +
				(uint64_t)(now / 7200 % 2) * 20 * GIB;
		gw_history_add(h, 1, now, &s);
		if (now <= 600)
			assert_int_equal(gw_history_forecast(h, 1, now, &f), now == 600);
	}
	assert_true(gw_history_forecast(h, 1, 10 * DAY_S, &f));
	assert_in_range((uint64_t)(f.bytes_per_s * DAY_S), 99 * GIB, 101 * GIB);
	assert_in_range(f.basis_s, 7 * DAY_S - 3600, 7 * DAY_S);
	assert_false(gw_history_forecast(h, 2, 10 * DAY_S, &f));
	gw_history_free(h);
}

static void a_single_step_is_no_trend(void **state)
{
	for (int64_t step_s = 20; step_s < 720; step_s += 35) {
		struct gw_history_sample s = {.has_capacity = true, .usable_bytes = 8 * GIB};
		struct gw_history *h = gw_history_new();
		struct gw_forecast f;

		for (int64_t now = 0; now <= 720; now += 5) {
			s.taken_bytes = now < step_s ? 0 : now < step_s + 20 ? GIB / 2 : GIB;
			gw_history_add(h, 1, now, &s);
		}
		assert_true(gw_history_forecast(h, 1, 720, &f));
		assert_true(f.bytes_per_s < 1);
		gw_history_free(h);
	}
}

static void saved_history_survives_another_clock(void **state)
{
	struct gw_history *h = gw_history_new(), *again = gw_history_new();
	json_auto_t *saved = NULL, *before = NULL, *after = NULL;

	for (int64_t now = 0; now <= DAY_S; now += 5) {
		struct gw_history_sample s = reads((uint64_t)now, 3);

		gw_history_add(h, 3, now, &s);
	}
	saved = gw_history_save(h, DAY_S);
	gw_history_load(again, saved, 10);
	before = gw_history_json(h, 3, DAY_S, DAY_S);
	after = gw_history_json(again, 3, 10, DAY_S);
	assert_true(rows(before) > 700 && json_equal(before, after));
	gw_history_free(h);
	gw_history_free(again);
}

static void damaged_rows_are_skipped(void **state)
{
	json_auto_t *saved = json_loads(
		"[1, {}, {\"id\": 3, \"tiers\": [[[20, 1], \"x\", [-1, 2], [30, 3], [10, -4]], 7]}]",
		0, NULL);
	struct gw_history *h = gw_history_new();
	json_auto_t *series = NULL;

	gw_history_load(h, saved, 0);
	series = gw_history_json(h, 3, 0, 600);
	assert_int_equal(rows(series), 2);
	assert_int_equal(json_integer_value(cell(series, 0, IOPS)), 1);
	assert_true(json_is_null(cell(series, 1, IOPS)));
	gw_history_free(h);
}

static void a_short_rebuild_shows_at_every_resolution(void **state)
{
	struct gw_history *h = gw_history_new();
	json_auto_t *fine = NULL, *coarse = NULL;

	for (int64_t now = 0; now < 120; now += 5) {
		struct gw_history_sample s = {.has_capacity = true, .copy_ms = 5000};

		s.degraded_bytes = now == 10 ? 600 : 0;
		s.copied_bytes[GW_COPY_REBUILD] = now == 15 ? 600 : 0;
		gw_history_add(h, 0, now, &s);
	}
	fine = gw_history_json(h, 0, 120, 600);
	coarse = gw_history_json(h, 0, 120, DAY_S);
	assert_int_equal(json_integer_value(cell(fine, 3, REBUILD)), 120);
	assert_int_equal(json_integer_value(cell(coarse, 0, REBUILD)), 5);
	assert_int_equal(json_integer_value(cell(coarse, 0, DEGRADED)), 600);
	gw_history_free(h);
}

static void rows_of_0_3_0_lack_only_the_new_columns(void **state)
{
	json_auto_t *saved = json_loads(
		"[{\"id\": 0, \"tiers\": [[[5, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]], [], []]}]",
		0, NULL);
	struct gw_history *h = gw_history_new();
	json_auto_t *series = NULL;

	gw_history_load(h, saved, 0);
	series = gw_history_json(h, 0, 0, 600);
	for (size_t column = IOPS; column <= REBALANCE; column++)
		assert_int_equal(json_integer_value(cell(series, 0, column)), column);
	assert_true(json_is_null(cell(series, 0, MIGRATION)));
	assert_true(json_is_null(cell(series, 0, DEGRADED)));
	gw_history_free(h);
}

static bool is_not_one(const void *arg, uint64_t id)
{
	return id != 1;
}

static void the_number_of_series_is_bounded(void **state)
{
	struct gw_history_sample s = reads(1, 0);
	struct gw_history *h = gw_history_new();
	json_auto_t *saved = NULL, *late = NULL;

	for (uint64_t id = 0; id < 1000; id++)
		gw_history_add(h, id, 0, &s);
	saved = gw_history_save(h, 0);
	assert_int_equal(json_array_size(saved), GW_HISTORY_SERIES);
	gw_history_prune(h, is_not_one, NULL);
	gw_history_add(h, 999, 0, &s);
	late = gw_history_json(h, 999, 0, 600);
	assert_int_equal(rows(late), 1);
	gw_history_free(h);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(forty_days_fit_the_rings),
		cmocka_unit_test(p99_is_that_of_the_whole_step),
		cmocka_unit_test(unknown_is_not_zero),
		cmocka_unit_test(forecast_finds_the_slope_of_a_large_pool),
		cmocka_unit_test(a_single_step_is_no_trend),
		cmocka_unit_test(saved_history_survives_another_clock),
		cmocka_unit_test(damaged_rows_are_skipped),
		cmocka_unit_test(a_short_rebuild_shows_at_every_resolution),
		cmocka_unit_test(rows_of_0_3_0_lack_only_the_new_columns),
		cmocka_unit_test(the_number_of_series_is_bounded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
