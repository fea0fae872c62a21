// SPDX-License-Identifier: MIT
/* The pure parts of the seal layer: what a chunk needs, the order of work, and read heat. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sds/core/seal/heat.h"
#include "sds/core/seal/plan.h"
#include "sds/core/seal/queue.h"

#define RAW_FRAME_SECTORS (SHARD_FRAME_MAX_BYTES / ASH_SECTOR_BYTES)
#define DAY_NS 86400000000000ULL

static const struct ash_sealing four_two = {
	.data_shards = 4, .parity_shards = 2, .compression = true, .after_ns = DAY_NS};

static struct sds_stub stub_of(unsigned k, unsigned m, unsigned frames, unsigned sectors)
{
	struct sds_stub stub = {.seal = 1, .k = (uint8_t)k, .m = (uint8_t)m, .codec = 1};

	for (unsigned i = 0; i < frames; i++) {
		stub.frame_sectors[i] = (uint8_t)sectors;
		stub.visible[i / 4] |= 0xffffULL << i % 4 * SHARD_FRAME_BLOCKS;
	}
	return stub;
}

static struct seal_health health(struct seal_holders holders)
{
	struct sds_stub stub = stub_of(4, 2, SHARD_FRAMES, RAW_FRAME_SECTORS);

	return seal_health_of(&stub, &holders);
}

static void shards_that_are_away_count_as_missing_but_are_not_repaired(void **state)
{
	struct seal_health h = health((struct seal_holders){.away = 1, .lost = 2, .draining = 4});

	assert_int_equal(h.missing, 3);
	assert_int_equal(h.margin, 0);
	assert_int_equal(h.repair, 2);
	assert_int_equal(health((struct seal_holders){.damaged = 1, .away = 1}).margin, 1);
}

static void a_chunk_is_lost_only_if_no_device_can_bring_it_back(void **state)
{
	struct seal_health h = health((struct seal_holders){.gone = 1, .damaged = 2, .lost = 4});

	assert_int_equal(h.margin, -1);
	assert_int_equal(h.repair, 0);
	assert_false(h.lost);
	assert_true(health((struct seal_holders){.gone = 1, .damaged = 6}).lost);
}

#define AFTER(sealing, ...) seal_after_ns(sealing, &(struct seal_overlay){__VA_ARGS__})

static void sparse_frozen_chunks_are_sealed_early(void **state)
{
	struct ash_sealing s = four_two;

	assert_int_equal(AFTER(&s, SEAL_SPARSE_BLOCKS - 1, .frozen = true), SEAL_SPARSE_AFTER_NS);
	assert_int_equal(AFTER(&s, SEAL_SPARSE_BLOCKS, .frozen = true), DAY_NS);
	assert_int_equal(AFTER(&s, 1, .frozen = false), DAY_NS);
	s.cold = true;
	assert_int_equal(AFTER(&s, 1, .frozen = true), DAY_NS);
	s = (struct ash_sealing){.after_ns = 5};
	assert_int_equal(AFTER(&s, 1, .frozen = true), 5);
}

static void scattered_writes_are_sealed_for_their_number(void **state)
{
	struct ash_sealing s = four_two;

	assert_true(AFTER(&s, 15, .small = true, .frozen = true) == SEAL_NEVER);
	assert_int_equal(AFTER(&s, 16, .small = true), SEAL_SPARSE_AFTER_NS);
	assert_int_equal(AFTER(&s, 15, .restarts_small = true), DAY_NS);
	assert_int_equal(AFTER(&s, 16, .restarts_small = true), SEAL_SPARSE_AFTER_NS);
	assert_int_equal(AFTER(&s, 16, .restarts_small = false), DAY_NS);
	assert_int_equal(AFTER(&s, SEAL_SPARSE_BLOCKS, .restarts_small = true), DAY_NS);
	s.after_ns = DAY_NS / 10;
	assert_int_equal(AFTER(&s, 16, .small = true), SEAL_SPARSE_AFTER_NS / 10);
	s.after_ns = DAY_NS * 10;
	assert_int_equal(AFTER(&s, 16, .small = true), SEAL_SPARSE_AFTER_NS);
}

static void a_cold_pool_gets_small_overlays_at_the_usual_age(void **state)
{
	struct ash_sealing s = four_two;

	s.cold = true;
	assert_int_equal(AFTER(&s, 1, .small = true), DAY_NS);
	assert_int_equal(AFTER(&s, 16, .small = true), DAY_NS);
	assert_int_equal(AFTER(&s, 16, .restarts_small = true), DAY_NS);
}

static void a_narrow_stub_is_outdated_only_if_it_can_be_widened(void **state)
{
	struct sds_stub narrow = stub_of(2, 2, SHARD_FRAMES, 64), small = stub_of(1, 2, 1, 9);

	assert_true(seal_is_outdated(&narrow, &four_two, 4));
	assert_true(seal_is_outdated(&narrow, &four_two, 3));
	assert_false(seal_is_outdated(&narrow, &four_two, 2));
	assert_false(seal_is_outdated(&narrow, &four_two, 0));
	assert_false(seal_is_outdated(&small, &four_two, 4));
}

static void other_settings_outdate_a_stub(void **state)
{
	struct sds_stub stub = stub_of(4, 2, SHARD_FRAMES, 64);
	struct ash_sealing plain = four_two, narrower = four_two, weaker = four_two;

	plain.compression = false;
	narrower.data_shards = 2;
	weaker.parity_shards = 1;
	assert_false(seal_is_outdated(&stub, &four_two, 4));
	assert_true(seal_is_outdated(&stub, &plain, 4));
	assert_int_equal(seal_growth_bytes(&stub, &plain, 0), 6 * (65 - 32) * ASH_BLOCK_BYTES);
	assert_true(seal_is_outdated(&stub, &narrower, 2));
	assert_int_equal(seal_growth_bytes(&stub, &narrower, 0), ASH_CHUNK_BYTES / 4);
	assert_true(seal_is_outdated(&stub, &weaker, 4));
	assert_int_equal(seal_growth_bytes(&stub, &weaker, 0), 0);
	assert_int_equal(seal_growth_bytes(&stub, &four_two, 3), 2 * shard_bytes(&stub));
}

static void a_mostly_hidden_stub_is_wasteful(void **state)
{
	struct sds_stub stub = stub_of(4, 2, SHARD_FRAMES, RAW_FRAME_SECTORS);
	uint64_t three_quarters[4] = {~0ULL, ~0ULL, ~0ULL, 0}, half[4] = {~0ULL, ~0ULL};
	uint64_t scattered[4];

	memset(scattered, 0x01, sizeof(scattered));
	assert_false(seal_is_wasteful(&stub, stub.visible, true));
	assert_false(seal_is_wasteful(&stub, three_quarters, false));
	assert_true(seal_is_wasteful(&stub, three_quarters, true));
	assert_true(seal_is_wasteful(&stub, half, false));
	assert_true(seal_is_wasteful(&stub, scattered, false));
	/* The same blocks, just sealed. */
	stub = stub_of(4, 2, SHARD_FRAMES, 2 * ASH_BLOCK_BYTES / ASH_SECTOR_BYTES + 1);
	assert_false(seal_is_wasteful(&stub, scattered, true));
}

static void copies_of_incompressible_data_gain_only_in_a_cold_pool(void **state)
{
	struct sds_stub copies = stub_of(1, 2, SHARD_FRAMES, RAW_FRAME_SECTORS);
	struct sds_stub coded = stub_of(2, 2, SHARD_FRAMES, RAW_FRAME_SECTORS);
	struct sds_stub compressed = stub_of(1, 2, SHARD_FRAMES, 100);
	struct ash_sealing cold = {.cold = true};

	assert_false(seal_gains(&copies, &four_two, 3));
	assert_true(seal_gains(&copies, &cold, 3));
	assert_true(seal_gains(&coded, &four_two, 3));
	assert_true(seal_gains(&compressed, &four_two, 3));
}

static void a_queue_keeps_the_most_urgent_candidates_in_order(void **state)
{
	struct seal_candidate urgent = {.rank = 9999};
	struct seal_queue q = {0};

	for (uint32_t i = 0; i < 1000; i++)
		seal_queue_offer(&q, &(struct seal_candidate){.rank = i * 617 % 1000}, 100);
	assert_null(seal_queue_head(&q));
	seal_queue_publish(&q);
	assert_false(seal_queue_push(&q, &urgent, 100));
	assert_true(seal_queue_push(&q, &urgent, 101));
	for (uint32_t i = 0; i <= 100; i++) {
		assert_int_equal(seal_queue_head(&q)->rank, i ? i - 1 : urgent.rank);
		seal_queue_pop(&q);
	}
	assert_null(seal_queue_head(&q));
	seal_queue_done(&q);
}

static void a_scan_heats_nothing(void **state)
{
	struct seal_heat *heat = calloc(1, sizeof(*heat));

	for (uint32_t day = 0; day < 10; day++)
		for (uint32_t block = 0; block < 100 * ASH_CHUNK_BLOCKS; block++)
			assert_false(seal_heat_read(heat, 7, block / ASH_CHUNK_BLOCKS, 1,
						    day * 86400 + block / 200));
	free(heat);
}

static void repeated_reads_heat_a_chunk(void **state)
{
	struct seal_heat *heat = calloc(1, sizeof(*heat));

	for (uint32_t i = 1; i <= SEAL_HEAT_VISITS; i++)
		assert_int_equal(seal_heat_read(heat, 7, 1, 1, 60 * i), i == SEAL_HEAT_VISITS);
	assert_false(seal_heat_read(heat, 7, 1, 1, 300));
	for (uint32_t i = 1; i <= SEAL_HEAT_FULL_READS; i++)
		assert_int_equal(seal_heat_read(heat, 7, 2, ASH_CHUNK_BLOCKS, 300),
				 i == SEAL_HEAT_FULL_READS);
	free(heat);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(shards_that_are_away_count_as_missing_but_are_not_repaired),
		cmocka_unit_test(a_chunk_is_lost_only_if_no_device_can_bring_it_back),
		cmocka_unit_test(sparse_frozen_chunks_are_sealed_early),
		cmocka_unit_test(scattered_writes_are_sealed_for_their_number),
		cmocka_unit_test(a_cold_pool_gets_small_overlays_at_the_usual_age),
		cmocka_unit_test(a_narrow_stub_is_outdated_only_if_it_can_be_widened),
		cmocka_unit_test(other_settings_outdate_a_stub),
		cmocka_unit_test(a_mostly_hidden_stub_is_wasteful),
		cmocka_unit_test(copies_of_incompressible_data_gain_only_in_a_cold_pool),
		cmocka_unit_test(a_queue_keeps_the_most_urgent_candidates_in_order),
		cmocka_unit_test(a_scan_heats_nothing),
		cmocka_unit_test(repeated_reads_heat_a_chunk),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
