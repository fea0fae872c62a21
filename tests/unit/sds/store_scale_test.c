// SPDX-License-Identifier: MIT
/* Costs on large devices, counted on the disk model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/base/pause.h"
#include "tests/unit/sds/diskmodel.h"

#define GIB (1ull << 30)
#define MIB (1ull << 20)

static void open_with_pages(struct diskmodel *m, uint64_t pages)
{
	struct sds_cache *cache = sds_cache_new(pages * sizeof(struct sds_page));

	diskmodel_open(m, cache);
	sds_cache_put(cache);
}

static void write_in_order(struct diskmodel *m, uint64_t chunks)
{
	diskmodel_run(m, &(struct diskmodel_load){
				 .ios = chunks, .depth = 32, .write_blocks = 1, .stride = 1});
}

static void write_large(struct diskmodel *m, uint64_t chunks, unsigned blocks)
{
	diskmodel_run(m, &(struct diskmodel_load){
				 .ios = chunks, .depth = 32, .write_blocks = blocks, .stride = 1});
}

static void run_random(struct diskmodel *m, uint64_t ios, unsigned read_percent)
{
	diskmodel_run(m, &(struct diskmodel_load){.ios = ios,
						  .chunks = m->store->used,
						  .depth = 32,
						  .read_percent = read_percent,
						  .read_blocks = 1,
						  .write_blocks = 1});
}

static void open_cost_follows_allocation(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 1024 * GIB, false, 0);
	diskmodel_open(&m, NULL);
	assert_in_range(m.counts.write_bytes, 0, 17 * MIB);
	assert_in_range(m.counts.read_bytes, 0, 82 * MIB);
	assert_int_equal(m.store->high, SDS_GROW_EXTENTS);
	assert_int_equal(sds_space_free(m.store), m.geo.extents);
	write_in_order(&m, 9000);
	diskmodel_crash(&m); /* the table is still empty */
	diskmodel_open(&m, NULL);
	assert_int_equal(m.store->used, 9000);
	assert_int_equal(sds_space_free(m.store), m.geo.extents - 9000);
	diskmodel_done(&m);
}

static void every_extent_can_be_allocated(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 9 * GIB, false, 0);
	diskmodel_open(&m, NULL);
	write_in_order(&m, m.geo.extents);
	assert_int_equal(sds_store_reserve(m.store, 2, 0, true), -ENOSPC);
	for (uint32_t chunk = 0; chunk < m.geo.extents; chunk++)
		assert_int_equal(sds_index_find(m.store, 1, chunk), chunk);
	diskmodel_done(&m);
}

static void the_index_grows_with_allocation(void **state)
{
	const uint32_t chunks = 5 * SDS_GROW_EXTENTS;
	const struct diskmodel_load drop_even = {
		.ios = chunks / 2, .depth = 32, .write_blocks = 1, .stride = 2, .drop = true};
	struct diskmodel m;

	diskmodel_init(&m, 256 * GIB, false, 5000);
	diskmodel_open(&m, NULL);
	for (uint32_t i = chunks; i < m.geo.extents; i++)
		m.store->buckets[i] = m.store->chain[i] = i;
	write_in_order(&m, chunks);
	diskmodel_run(&m, &drop_even);
	for (uint32_t chunk = 0; chunk < chunks; chunk++)
		assert_int_equal(sds_index_find(m.store, 1, chunk), chunk % 2 ? chunk : SDS_NONE);
	for (uint32_t i = chunks; i < m.geo.extents; i++) /* untouched */
		assert_true(m.store->buckets[i] == i && m.store->chain[i] == i);
	diskmodel_done(&m);
}

static void freed_extents_are_discarded_and_do_not_end_the_table(void **state)
{
	const uint64_t freed = SDS_TABLE_END_BYTES / SDS_ENTRY_BYTES + 20000;
	struct diskmodel m;

	diskmodel_init(&m, 200 * GIB, false, freed + 5);
	diskmodel_open(&m, NULL);
	diskmodel_run(
		&m,
		&(struct diskmodel_load){
			.ios = freed, .depth = 32, .write_blocks = 1, .stride = 1, .drop = true});
	diskmodel_idle(&m, 10);
	assert_in_range(m.counts.discard_bytes, 5 * GIB, 15 * GIB);
	diskmodel_idle(&m, 200);
	assert_int_equal(m.counts.discard_bytes, freed * MIB);
	assert_in_range(m.counts.discards, 1, freed / 16);
	diskmodel_close(&m);
	diskmodel_open(&m, NULL);
	assert_int_equal(m.store->used, 5);
	diskmodel_done(&m);
}

/* Frees @extents neighbours in a file whose file system takes @punch_ns for each. */
static void free_in_a_file(struct diskmodel *m, uint64_t extents, uint64_t punch_ns)
{
	const struct diskmodel_load drop = {
		.ios = extents, .depth = 32, .write_blocks = 1, .stride = 1, .drop = true};

	diskmodel_init(m, 16 * GIB, false, extents);
	m->disk.punch_locks = true;
	m->punch_ns = punch_ns;
	diskmodel_open(m, NULL);
	diskmodel_run(m, &drop);
}

/* A merged punch of these extents would outlast the I/O deadline, and the disk would be dropped. */
static void a_slow_punch_delays_io_by_one_extent(void **state)
{
	const uint64_t punch_ns = DISKMODEL_SECOND / 10;
	const struct diskmodel_load one_write = {
		.ios = 1, .chunks = 1, .depth = 1, .write_blocks = 1};
	uint64_t start_ns;
	struct diskmodel m;

	free_in_a_file(&m, 64, punch_ns);
	while (!m.store->discard.inflight)
		diskmodel_step(&m);
	start_ns = m.world.now_ns;
	diskmodel_run(&m, &one_write);
	assert_in_range(m.world.now_ns - start_ns, punch_ns, punch_ns * 11 / 10);
	diskmodel_done(&m);
}

static void slow_punches_lock_a_file_for_a_twentieth_of_the_time(void **state)
{
	const uint64_t punch_ns = DISKMODEL_SECOND / 100;
	struct diskmodel m;

	free_in_a_file(&m, 1000, punch_ns);
	diskmodel_idle(&m, 100);
	assert_in_range(m.counts.discards * punch_ns, 4 * DISKMODEL_SECOND, 5 * DISKMODEL_SECOND);
	diskmodel_done(&m);
}

/* The process is paused for an hour with a punch in flight. */
static void discards_resume_soon_after_a_pause(void **state)
{
	struct diskmodel m;

	free_in_a_file(&m, 64, 0);
	while (!m.store->discard.inflight)
		diskmodel_step(&m);
	m.pulse_ns = m.active_end_ns =
		pause_turn(&m.world.port.clock, &m.world.now_ns, 3600 * DISKMODEL_SECOND);
	diskmodel_idle(&m, 5);
	assert_int_equal(m.counts.discard_bytes, 64 * MIB);
	diskmodel_done(&m);
}

static void fast_punches_keep_the_full_rate(void **state)
{
	struct diskmodel m;

	free_in_a_file(&m, 10000, DISKMODEL_SECOND / 10000);
	diskmodel_idle(&m, 12);
	assert_int_equal(m.counts.discard_bytes, 10000 * MIB);
	diskmodel_done(&m);
}

static void a_cached_working_set_costs_one_request(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 70 * GIB, false, UINT64_MAX);
	open_with_pages(&m, m.geo.extents);
	run_random(&m, 30000, 100);
	assert_in_range(m.counts.requests, 30000, 33000);
	write_large(&m, m.geo.extents, 32); /* makes all regions hot */
	run_random(&m, 30000, 0);
	assert_in_range(m.counts.requests, 30000, 30300);
	diskmodel_crash(&m);
	diskmodel_open(&m, NULL);
	assert_int_equal(m.store->stats.unsettled, m.geo.extents); /* more than SDS_AL_MAX */
	diskmodel_done(&m);
}

static void checkpoints_add_little_to_wide_overwrites(void **state)
{
	const uint64_t ios = 200000;
	struct diskmodel m;

	diskmodel_init(&m, 400 * GIB, false, UINT64_MAX);
	open_with_pages(&m, m.geo.extents);
	run_random(&m, ios, 100);
	run_random(&m, ios, 0);
	m.store->stats.checkpoints = 0;
	run_random(&m, ios, 0);
	assert_true(m.store->stats.checkpoints > 0);
	assert_in_range(m.counts.requests, ios, ios * 5 / 4);
	assert_in_range(m.counts.write_bytes, 0, ios * ASH_BLOCK_BYTES * 5 / 4);
	diskmodel_done(&m);
}

static void a_crash_under_wide_load_compares_what_was_written(void **state)
{
	struct sds_chunk_info info;
	uint64_t cursor = 0, regions = 0;
	unsigned look = UINT32_MAX;
	struct diskmodel m;

	diskmodel_init(&m, 70 * GIB, false, UINT64_MAX);
	open_with_pages(&m, m.geo.extents);
	run_random(&m, 20000, 0);
	diskmodel_crash(&m);
	diskmodel_open(&m, NULL);
	while (sds_store_next_unsettled(m.store, &cursor, &look, &info))
		regions += (uint64_t)__builtin_popcount(~info.clean);
	assert_in_range(regions, 19000, 3 * 20000);
	diskmodel_done(&m);
}

static void a_small_cache_merges_write_back(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 20 * GIB, false, UINT64_MAX);
	diskmodel_open(&m, NULL);
	run_random(&m, 20000, 0);
	assert_in_range(m.counts.requests, 20000, 50000);
	assert_int_not_equal(m.store->stats.unsettled, 0);
	diskmodel_idle(&m, 60);
	diskmodel_crash(&m);
	diskmodel_open(&m, NULL);
	assert_int_equal(m.store->stats.unsettled, 0);
	diskmodel_done(&m);
}

static void marks_stay_without_a_peer_and_take_one_table_write(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, GIB, true, 500);
	m.mirrored = false;
	for (unsigned round = 0; round < 2; round++) {
		diskmodel_open(&m, NULL);
		assert_int_equal(m.store->stats.unsettled, round ? 500 : 0);
		write_large(&m, 500, ASH_CHUNK_BLOCKS);
		diskmodel_idle(&m, 60);
		diskmodel_close(&m);
		assert_int_equal(m.counts.table_writes, 1);
	}
	diskmodel_done(&m);
}

static void old_chunks_expire_while_writes_continue(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 4 * GIB, false, 4000);
	open_with_pages(&m, 4096);
	write_in_order(&m, 4000);
	for (unsigned second = 0; second < 125; second++) {
		write_in_order(&m, 1);
		diskmodel_idle(&m, 1);
	}
	assert_int_equal(m.store->al.capacity - m.store->al.free_count, 1);
	diskmodel_done(&m);
}

static void idle_write_back_queues_little_on_a_slow_disk(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 64 * GIB, true, UINT64_MAX);
	m.window = 1;
	diskmodel_open(&m, NULL);
	/* One page per track: each costs a revolution. */
	diskmodel_run(&m, &(struct diskmodel_load){
				  .ios = 200, .depth = 8, .write_blocks = 1, .stride = 320});
	while (m.store->al.free_count < m.store->al.capacity) {
		diskmodel_step(&m);
		assert_in_range(m.queued, 0, 26);
	}
	diskmodel_done(&m);
}

/* Throughput of 64k reads and 32k writes, in percent of the bare model. */
static unsigned percent_of_bare(struct diskmodel *m, unsigned depth, unsigned read_percent)
{
	struct diskmodel_load load = {.ios = 5000,
				      .chunks = m->store->used,
				      .depth = depth,
				      .read_percent = read_percent,
				      .read_blocks = 16,
				      .write_blocks = 8,
				      .bare = true};
	double bare_iops = diskmodel_run(m, &load);

	load.bare = false;
	return (unsigned)(100 * diskmodel_run(m, &load) / bare_iops);
}

static void checksum_misses_share_seeks(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 64 * GIB, true, UINT64_MAX);
	diskmodel_open(&m, NULL);
	m.window = 4;
	assert_in_range(percent_of_bare(&m, 32, 100), 60, 100);
	diskmodel_done(&m);
}

static void journal_blocks_share_seeks(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 64 * GIB, true, UINT64_MAX);
	open_with_pages(&m, m.geo.extents);
	run_random(&m, 10000, 100); /* fills the cache */
	assert_in_range(percent_of_bare(&m, 16, 45), 78, 100);
	diskmodel_done(&m);
}

static void an_in_order_disk_gets_no_extra_journal_blocks(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 64 * GIB, true, UINT64_MAX);
	m.window = 1;
	open_with_pages(&m, m.geo.extents);
	run_random(&m, 5000, 45);
	assert_in_range(m.store->stats.journal_blocks, 1, 240);
	diskmodel_done(&m);
}

/* A full hard disk, a few seconds after its open. */
static void open_with_zones(struct diskmodel *m, uint64_t gib, uint64_t chunks)
{
	diskmodel_init(m, gib * GIB, true, chunks);
	open_with_pages(m, chunks + 64);
	sds_store_note_incompat(m->store, SDS_INCOMPAT_ZONES);
	diskmodel_idle(m, 3);
}

static void a_hard_disk_runs_at_its_own_pace(void **state)
{
	struct diskmodel m;
	uint64_t page_reads;

	open_with_zones(&m, 64, 16384);
	page_reads = m.store->stats.csum_page_reads;
	assert_int_equal(page_reads, 16384 / SDS_SPAN_PAGES);
	assert_in_range(percent_of_bare(&m, 16, 45), 94, 100);
	assert_in_range(percent_of_bare(&m, 1, 45), 92, 100);
	assert_in_range(m.store->stats.journal_blocks, 1, 700);
	diskmodel_idle(&m, 60);
	diskmodel_crash(&m);
	diskmodel_open(&m, NULL);
	assert_int_equal(m.store->stats.unsettled, 0);
	diskmodel_done(&m);
}

static void preloading_leaves_most_of_a_busy_disk_to_its_clients(void **state)
{
	const struct diskmodel_load reads = {
		.ios = 1500, .chunks = 32, .depth = 4, .read_percent = 100, .read_blocks = 1};
	struct diskmodel m;
	double iops;

	diskmodel_init(&m, 33 * GIB, true, 32768);
	open_with_pages(&m, 32768);
	iops = diskmodel_run(&m, &reads);
	assert_int_equal(m.store->stats.csum_page_reads, 32768 / SDS_SPAN_PAGES);
	assert_true(m.p99_ns < DISKMODEL_SECOND / 10 && iops > 0.6 * diskmodel_run(&m, &reads));
	diskmodel_done(&m);
}

static void a_cache_that_is_too_small_is_not_preloaded(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 16 * GIB, true, UINT64_MAX);
	open_with_pages(&m, 8000);
	diskmodel_idle(&m, 3);
	assert_int_equal(m.store->stats.csum_page_reads, 0);
	diskmodel_done(&m);
}

static void a_light_load_opens_no_zone(void **state)
{
	struct diskmodel m;

	open_with_zones(&m, 16, 8192);
	for (unsigned second = 0; second < 30; second++) {
		run_random(&m, 12, 0);
		diskmodel_idle(&m, 1);
	}
	assert_int_equal(m.store->zones.open_count, 0);
	diskmodel_done(&m);
}

static void zones_close_under_a_load_that_is_too_wide_for_them(void **state)
{
	struct diskmodel m;

	diskmodel_init(&m, 1024 * GIB, true, UINT64_MAX);
	open_with_pages(&m, 60000);
	sds_store_note_incompat(m.store, SDS_INCOMPAT_ZONES);
	run_random(&m, 8000, 0);
	assert_int_equal(m.store->zones.open_count, SDS_ZONES_MAX);
	run_random(&m, 32000, 0);
	assert_int_equal(m.store->zones.open_count, 0);
	diskmodel_done(&m);
}

static void devices_share_the_cache(void **state)
{
	struct sds_cache *cache = sds_cache_new(4000 * sizeof(struct sds_page));
	struct diskmodel first, second;

	diskmodel_init(&first, 8 * GIB, false, UINT64_MAX);
	diskmodel_init(&second, 8 * GIB, false, UINT64_MAX);
	diskmodel_open(&first, cache);
	write_in_order(&first, 8000);
	assert_int_equal(first.store->pages.borrowed, 4000);
	diskmodel_open(&second, cache);
	write_in_order(&second, 8000); /* with its own pages only */
	diskmodel_idle(&first, 10);
	run_random(&second, 8000, 50);
	assert_int_equal(first.store->pages.borrowed, 2000);
	assert_int_equal(second.store->pages.borrowed, 2000);
	diskmodel_done(&first);
	assert_int_equal(cache->lent, 2000);
	sds_cache_put(cache);
	diskmodel_done(&second);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(open_cost_follows_allocation),
		cmocka_unit_test(every_extent_can_be_allocated),
		cmocka_unit_test(the_index_grows_with_allocation),
		cmocka_unit_test(freed_extents_are_discarded_and_do_not_end_the_table),
		cmocka_unit_test(a_slow_punch_delays_io_by_one_extent),
		cmocka_unit_test(slow_punches_lock_a_file_for_a_twentieth_of_the_time),
		cmocka_unit_test(discards_resume_soon_after_a_pause),
		cmocka_unit_test(fast_punches_keep_the_full_rate),
		cmocka_unit_test(a_cached_working_set_costs_one_request),
		cmocka_unit_test(checkpoints_add_little_to_wide_overwrites),
		cmocka_unit_test(a_crash_under_wide_load_compares_what_was_written),
		cmocka_unit_test(a_small_cache_merges_write_back),
		cmocka_unit_test(marks_stay_without_a_peer_and_take_one_table_write),
		cmocka_unit_test(old_chunks_expire_while_writes_continue),
		cmocka_unit_test(idle_write_back_queues_little_on_a_slow_disk),
		cmocka_unit_test(checksum_misses_share_seeks),
		cmocka_unit_test(journal_blocks_share_seeks),
		cmocka_unit_test(an_in_order_disk_gets_no_extra_journal_blocks),
		cmocka_unit_test(a_hard_disk_runs_at_its_own_pace),
		cmocka_unit_test(preloading_leaves_most_of_a_busy_disk_to_its_clients),
		cmocka_unit_test(a_cache_that_is_too_small_is_not_preloaded),
		cmocka_unit_test(a_light_load_opens_no_zone),
		cmocka_unit_test(zones_close_under_a_load_that_is_too_wide_for_them),
		cmocka_unit_test(devices_share_the_cache),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
