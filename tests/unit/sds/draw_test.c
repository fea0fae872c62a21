// SPDX-License-Identifier: MIT
/* Estimates from priority samples, against the true sums of generated pools. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/base/prng.h"
#include "sds/core/seal/draw.h"

#define CHUNKS 4000U
#define ROUNDS 100U
#define FULL 256U

struct chunk {
	uint32_t rank;
	struct draw_item item;
};

static struct chunk pool[CHUNKS];
static struct draw_item items[CHUNKS];

static int by_rank(const void *a, const void *b)
{
	uint32_t x = ((const struct chunk *)a)->rank, y = ((const struct chunk *)b)->rank;

	return (x > y) - (x < y);
}

static struct draw_item chunk_of(uint32_t blocks, uint32_t percent)
{
	return (struct draw_item){.weight = blocks + 1,
				  .plain_bytes = blocks * 6000,
				  .shard_bytes = blocks * 60 * percent};
}

static struct draw_item evenly_mixed(unsigned i)
{
	return chunk_of(FULL, 10 + i % 91);
}

/* Most chunks are tiny and compress well, but nearly all space is in the others. */
static struct draw_item mostly_sparse(unsigned i)
{
	return i % 8 ? chunk_of(2, 10) : chunk_of(FULL, 60 + i % 41);
}

static struct draw_item rarely_incompressible(unsigned i)
{
	return chunk_of(FULL, i % 200 ? 1 : 100);
}

/* Return: the true sum. */
static uint64_t draw(struct draw_item (*make)(unsigned), uint64_t seed, uint32_t count,
		     struct draw_result *ret_result)
{
	uint64_t plain = 0, truth = 0;
	struct ash_prng rng;

	ash_prng_seed(&rng, seed);
	for (unsigned i = 0; i < CHUNKS; i++) {
		pool[i].item = make(i);
		pool[i].rank = draw_rank((uint32_t)ash_prng_next(&rng), pool[i].item.weight);
		plain += pool[i].item.plain_bytes;
		truth += pool[i].item.shard_bytes;
	}
	qsort(pool, CHUNKS, sizeof(*pool), by_rank);
	for (unsigned i = 0; i < count; i++)
		items[i] = pool[i].item;
	*ret_result =
		draw_estimate(items, count, count < CHUNKS ? pool[count].rank : DRAW_ALL, plain);
	return truth;
}

/* The estimates are unbiased, and their margins hold about as often as they promise. */
static void check(struct draw_item (*make)(unsigned), double most_error)
{
	unsigned inside = 0;
	double sum = 0;

	for (unsigned seed = 1; seed <= ROUNDS; seed++) {
		struct draw_result r;
		double truth = (double)draw(make, seed, 256, &r);
		double miss = (double)r.shard_bytes - truth, margin = 1.96 * (double)r.error_bytes;

		inside += miss <= margin && -miss <= margin;
		sum += miss / truth;
		assert_true((double)r.error_bytes <= most_error * truth);
	}
	assert_in_range(inside, 90, ROUNDS);
	assert_true(sum / ROUNDS < most_error / 5 && -sum / ROUNDS < most_error / 5);
}

static void a_mixed_pool_is_estimated_closely(void **state)
{
	check(evenly_mixed, 0.04);
}

static void tiny_chunks_do_not_outvote_large_ones(void **state)
{
	check(mostly_sparse, 0.025);
}

/* A quarter of these samples have no incompressible chunk, and are a third too low. */
static void a_sample_that_may_have_missed_rare_chunks_says_so(void **state)
{
	check(rarely_incompressible, 0.8);
}

static void a_complete_sample_is_exact(void **state)
{
	struct draw_result r;
	uint64_t truth = draw(mostly_sparse, 1, CHUNKS, &r);

	assert_int_equal(r.shard_bytes, truth);
	assert_int_equal(r.error_bytes, 0);
}

static void without_a_sample_nothing_is_taken_to_compress(void **state)
{
	struct draw_result r = draw_estimate(items, 0, DRAW_ALL, 1000);

	assert_int_equal(r.shard_bytes, 1000);
	assert_int_equal(r.error_bytes, 500);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_mixed_pool_is_estimated_closely),
		cmocka_unit_test(tiny_chunks_do_not_outvote_large_ones),
		cmocka_unit_test(a_sample_that_may_have_missed_rare_chunks_says_so),
		cmocka_unit_test(a_complete_sample_is_exact),
		cmocka_unit_test(without_a_sample_nothing_is_taken_to_compress),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
