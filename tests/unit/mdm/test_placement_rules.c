// SPDX-License-Identifier: MIT
/* Placement of random clusters with three replicas or sites. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/prng.h"
#include "mdm/core/placement/placement.h"

#define DEVS_MAX 1024
#define PGS_MAX 65536

/* A device's id is its index + 1. */
static struct world {
	struct mdm_place_rule rule;
	struct mdm_place_device dev[DEVS_MAX];
	uint32_t devs, pgs, held[DEVS_MAX], led[DEVS_MAX];
	struct mdm_place_row row[PGS_MAX], old[PGS_MAX];
} w;

static void begin(unsigned replicas, unsigned sites, unsigned preferred, uint32_t pgs)
{
	w.rule = (struct mdm_place_rule){replicas, sites, preferred};
	w.devs = 0;
	w.pgs = pgs;
	memset(w.row, 0, pgs * sizeof(w.row[0]));
}

static void add(unsigned unit, uint64_t gib)
{
	w.dev[w.devs] = (struct mdm_place_device){.id = w.devs + 1,
						  .unit = unit + 1,
						  .capacity = gib << 30,
						  .site = w.rule.sites ? unit % w.rule.sites : 0};
	w.devs++;
}

static void check_row(const struct mdm_place_row *row)
{
	unsigned sites = 0;

	for (unsigned i = 0; i < w.rule.replicas; i++) {
		const struct mdm_place_device *d = &w.dev[row->device[i] - 1];

		assert_in_range(row->device[i], 1, w.devs);
		assert_false(d->leaving);
		for (unsigned k = 0; k < i; k++)
			assert_int_not_equal(d->unit, w.dev[row->device[k] - 1].unit);
		sites |= 1U << d->site;
		w.held[row->device[i] - 1]++;
	}
	assert_int_equal(__builtin_popcount(sites), w.rule.sites ? w.rule.sites : 1);
	if (w.rule.preferred)
		assert_int_equal(w.dev[row->device[0] - 1].site + 1, w.rule.preferred);
	w.led[row->device[0] - 1]++;
}

/* Plans and checks the rules. A second plan must change nothing, or data would move for ever. */
static int64_t plan(uint64_t seed)
{
	int64_t moves = mdm_placement_plan(w.rule, w.dev, w.devs, w.row, w.pgs, seed);

	if (moves < 0)
		return moves;
	memset(w.held, 0, sizeof(w.held));
	memset(w.led, 0, sizeof(w.led));
	for (uint32_t pg = 0; pg < w.pgs; pg++)
		check_row(&w.row[pg]);
	memcpy(w.old, w.row, w.pgs * sizeof(w.row[0]));
	assert_int_equal(mdm_placement_plan(w.rule, w.dev, w.devs, w.row, w.pgs, seed + 1), 0);
	assert_memory_equal(w.old, w.row, w.pgs * sizeof(w.row[0]));
	return moves;
}

static void random_clusters_keep_the_rules(void **state)
{
	static const struct mdm_place_rule rules[] = {{3, 0, 0}, {3, 2, 0}, {3, 2, 1},
						      {3, 3, 2}, {2, 2, 0}, {2, 2, 2}};
	struct ash_prng rng;

	ash_prng_seed(&rng, 1);
	for (unsigned i = 0; i < 600; i++) {
		const struct mdm_place_rule *rule = &rules[i % 6];
		unsigned units = rule->replicas + (unsigned)ash_prng_below(&rng, 5);

		begin(rule->replicas, rule->sites, rule->preferred, 16U << ash_prng_below(&rng, 6));
		for (unsigned u = 0; u < units; u++)
			for (uint64_t n = 1 + ash_prng_below(&rng, 3); n; n--)
				add(u, 1 + ash_prng_below(&rng, i % 5 ? 8 : 1000));
		assert_int_equal(plan(i), w.rule.replicas * w.pgs);
		add((unsigned)ash_prng_below(&rng, units + 1), 1 + ash_prng_below(&rng, 8));
		assert_true(plan(i) >= 0);
		w.dev[ash_prng_below(&rng, w.devs)].leaving = true;
		plan(i); /* fails if that was a needed fault unit */
	}
}

static void equal_devices_get_equal_shares(void **state)
{
	begin(3, 0, 0, 4096);
	for (unsigned d = 0; d < 12; d++)
		add(d % 4, 100);
	plan(1);
	for (unsigned d = 0; d < w.devs; d++) {
		assert_int_equal(w.held[d], 1024);
		assert_in_range(w.led[d], 340, 343);
	}
	for (unsigned d = 0; d < 4; d++)
		add(4, 100);
	assert_int_equal(plan(2), 4 * 768); /* only what the new devices get */
}

static void a_large_unit_or_site_is_limited(void **state)
{
	begin(3, 2, 0, 1024);
	add(0, 1000);
	add(2, 100);
	add(4, 300);
	add(1, 10);
	plan(1);
	assert_int_equal(w.held[0], 1024);
	assert_int_equal(w.held[1], 256);
	assert_int_equal(w.held[2], 768);
	assert_int_equal(w.held[3], 1024);
}

static void a_third_replica_moves_no_other(void **state)
{
	begin(2, 0, 0, 4096);
	for (unsigned d = 0; d < 10; d++)
		add(d % 5, 100);
	plan(1);
	w.rule.replicas = 3;
	assert_int_equal(plan(2), 4096);
}

static void too_few_units_or_sites_are_refused(void **state)
{
	begin(3, 0, 0, 16);
	add(0, 1);
	add(1, 1);
	add(1, 1);
	assert_int_equal(plan(1), -EINVAL);
	begin(3, 2, 0, 16);
	for (unsigned d = 0; d < 3; d++)
		add(2 * d, 1);
	assert_int_equal(plan(1), -EINVAL);
}

static void the_largest_pool(void **state)
{
	begin(3, 2, 1, PGS_MAX);
	for (unsigned d = 0; d < DEVS_MAX; d++)
		add(d % 6, 1000);
	assert_int_equal(plan(1), 3 * PGS_MAX);
	for (unsigned d = 0; d < w.devs; d++)
		assert_int_equal(w.held[d], 192);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(random_clusters_keep_the_rules),
		cmocka_unit_test(equal_devices_get_equal_shares),
		cmocka_unit_test(a_large_unit_or_site_is_limited),
		cmocka_unit_test(a_third_replica_moves_no_other),
		cmocka_unit_test(too_few_units_or_sites_are_refused),
		cmocka_unit_test(the_largest_pool),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
