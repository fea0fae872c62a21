// SPDX-License-Identifier: MIT
/* The cache's policies on a small hard-disk model, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/cache_loads.h"

#define DISK_BYTES (8ULL << 30)
#define WINDOW_S 30U

static struct diskmodel m;

static void open_disk(enum sds_dcache_mode mode)
{
	cache_loads_open(&m, &(struct cache_setup){DISK_BYTES, DISK_BYTES / 75 * 2, mode});
}

static struct cache_result measure(struct diskmodel_load load, unsigned warm_s)
{
	cache_loads_run(&m, load, warm_s);
	return cache_loads_run(&m, load, WINDOW_S);
}

static struct cache_result uncached(struct diskmodel_load load, unsigned warm_s)
{
	struct cache_result result;

	open_disk(SDS_DCACHE_OFF);
	result = measure(load, warm_s);
	diskmodel_done(&m);
	return result;
}

static void a_hot_set_is_five_times_faster(void **state)
{
	struct diskmodel_load load = {.depth = 32,
				      .read_percent = 45,
				      .read_blocks = 16,
				      .write_blocks = 8,
				      .hot_percent = 90,
				      .hot_stride = CACHE_LOADS_HOT_STRIDE};
	struct cache_result plain = uncached(load, WINDOW_S);

	open_disk(SDS_DCACHE_WRITE_BACK);
	assert_true(measure(load, WINDOW_S).iops >= 5 * plain.iops);
	diskmodel_done(&m);
}

static void a_stream_of_writes_starves_none_of_them(void **state)
{
	struct diskmodel_load load = {.depth = 32, .write_blocks = 16, .sequential = true};
	struct cache_result plain = uncached(load, 1), cached;

	open_disk(SDS_DCACHE_WRITE_BACK);
	cached = measure(load, 1);
	assert_true(cached.iops >= plain.iops && cached.p99_ms <= 2 * plain.p99_ms);
	diskmodel_done(&m);
}

static void a_busy_disk_drains_without_starving_its_reads(void **state)
{
	struct diskmodel_load load = {
		.depth = 1, .read_percent = 100, .read_blocks = 1, .write_blocks = 1};
	struct cache_result plain = uncached(load, WINDOW_S), full, removing;
	unsigned seconds;

	open_disk(SDS_DCACHE_WRITE_BACK);
	cache_loads_fill(&m);
	full = measure(load, 10);
	assert_true(full.iops >= 0.95 * plain.iops && full.p99_ms <= 2 * plain.p99_ms);
	assert_true(full.drained_bytes_per_s > 200e3);
	removing = cache_loads_drain(&m, load, 60, &seconds);
	assert_true(removing.dirty_share <= 0 && removing.p99_ms < 100);
	diskmodel_done(&m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_hot_set_is_five_times_faster),
		cmocka_unit_test(a_stream_of_writes_starves_none_of_them),
		cmocka_unit_test(a_busy_disk_drains_without_starving_its_reads),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
