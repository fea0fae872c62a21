// SPDX-License-Identifier: MIT
/* The cache's policies on a small hard-disk model, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include <cmocka.h>

#include "tests/unit/sds/cache_loads.h"

#define DISK_BYTES (8ULL << 30)
#define LARGE_DISK_BYTES (160ULL << 30)
#define LARGE_SSD_BYTES (4ULL << 30)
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
	cache_loads_fill(&m, 0.99);
	full = measure(load, 10);
	assert_true(full.iops >= 0.95 * plain.iops && full.p99_ms <= 2 * plain.p99_ms);
	assert_true(full.drained_bytes_per_s > 200e3);
	removing = cache_loads_drain(&m, load, 60, &seconds);
	assert_true(removing.dirty_share <= 0 && removing.p99_ms < 100);
	diskmodel_done(&m);
}

static uint32_t used_slots(void)
{
	return m.store->al.capacity - m.store->al.free_count;
}

/* Return: the most slots that the activity log has used. */
static uint32_t write_widely(uint64_t writes)
{
	const struct diskmodel_load load = {.depth = 32, .write_blocks = 1};
	uint64_t end = m.store->stats.writes + writes;
	uint32_t most = 0;

	while (m.store->stats.writes < end) {
		assert_true(cache_loads_run(&m, load, 1).p99_ms < 1000);
		most = MAX(most, used_slots());
	}
	return most;
}

/*
 * The cache takes scattered writes much faster than their chunks can leave the log. The second
 * checkpoint has thousands of pages far apart, and evictions must not wait for them all.
 */
static void a_write_back_cache_bounds_the_activity_log(void **state)
{
	cache_loads_open(
		&m, &(struct cache_setup){256ULL << 30, LARGE_SSD_BYTES, SDS_DCACHE_WRITE_BACK});
	assert_true(m.store->al.capacity > 2 * SDS_AL_MAX);
	assert_in_range(write_widely(180000), SDS_AL_MAX / 16 * 15, SDS_AL_MAX);
	diskmodel_done(&m);
}

static void a_large_activity_log_shrinks_to_fit_a_new_cache(void **state)
{
	const struct diskmodel_load in_order = {
		.ios = 80000, .depth = 32, .write_blocks = 1, .stride = 1};

	cache_loads_open(&m,
			 &(struct cache_setup){LARGE_DISK_BYTES, LARGE_SSD_BYTES, SDS_DCACHE_READ});
	diskmodel_run(&m, &in_order);
	assert_int_equal(used_slots(), in_order.ios);
	sds_dcache_set_mode(m.dcache, SDS_DCACHE_WRITE_BACK);
	assert_in_range(write_widely(40000), SDS_AL_MAX, in_order.ios);
	assert_true(used_slots() <= SDS_AL_MAX);
	diskmodel_done(&m);
}

/* Misses keep the disk busy, while the writes fill the ring at the speed of the SSD. */
static void checkpoints_keep_up_with_a_write_back_cache(void **state)
{
	const struct diskmodel_load load = {.depth = 16,
					    .read_percent = 30,
					    .read_blocks = 1,
					    .write_blocks = 1,
					    .hot_percent = 95,
					    .hot_stride = CACHE_LOADS_HOT_STRIDE};

	cache_loads_open(&m, &(struct cache_setup){64ULL << 30, 2ULL << 30, SDS_DCACHE_WRITE_BACK});
	while (m.store->stats.checkpoints < 4) {
		uint64_t begin_ns = m.world.now_ns;

		cache_loads_run(&m, load, 1); /* and until its last I/O has completed */
		assert_in_range(m.world.now_ns - begin_ns, 0, 2 * DISKMODEL_SECOND);
	}
	diskmodel_done(&m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(checkpoints_keep_up_with_a_write_back_cache),
		cmocka_unit_test(a_hot_set_is_five_times_faster),
		cmocka_unit_test(a_stream_of_writes_starves_none_of_them),
		cmocka_unit_test(a_busy_disk_drains_without_starving_its_reads),
		cmocka_unit_test(a_write_back_cache_bounds_the_activity_log),
		cmocka_unit_test(a_large_activity_log_shrinks_to_fit_a_new_cache),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
