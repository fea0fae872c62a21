// SPDX-License-Identifier: MIT
/* latency-target and receiver limits, on a disk that serves one I/O per millisecond in order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/prng.h"
#include "sds/core/base/pace.h"

#define MS 1000000ULL
#define STEP (128U << 10)
#define LANES 32
#define SECONDS 100ULL

struct lane {
	uint64_t begun_ns, end_ns, resume_ns;
};

struct disk {
	struct sds_pace pace;
	struct ash_policy policy;
	struct lane lane[LANES];
	bool receiving; /* each lane is a sender without a limit of its own */
	uint64_t now, free_ns, steps, in_flight_ns, ios, slow_ios;
};

static uint64_t submit(struct disk *d)
{
	d->free_ns = (d->free_ns > d->now ? d->free_ns : d->now) + MS;
	return d->free_ns;
}

static void run_lane(struct disk *d, struct lane *l)
{
	if (l->end_ns && l->end_ns <= d->now) {
		uint64_t took_ns = d->now - l->begun_ns;

		l->end_ns = 0;
		d->steps++;
		d->in_flight_ns += took_ns;
		if (d->receiving)
			l->resume_ns = d->now + sds_pace_receive(&d->pace, SDS_PACE_REBUILD,
								 &d->policy, d->now, STEP, took_ns)
							.pause_ns;
		else
			sds_pace_end(&d->pace, SDS_PACE_REBUILD);
	}
	if (l->end_ns || d->now < l->resume_ns ||
	    (!d->receiving &&
	     !sds_pace_begin(&d->pace, SDS_PACE_REBUILD, &d->policy, d->now, STEP)))
		return;
	l->begun_ns = d->now;
	l->end_ns = submit(d);
}

static struct disk run(struct ash_policy policy, bool receiving, unsigned app_iops)
{
	struct disk d = {.policy = policy, .receiving = receiving};
	struct ash_prng rng;

	ash_prng_seed(&rng, 1);
	for (unsigned i = 0; i < LANES && receiving; i++) /* sessions begin */
		d.lane[i].resume_ns =
			sds_pace_receive(&d.pace, SDS_PACE_REBUILD, &policy, 0, 0, 0).pause_ns;
	for (; d.now < SECONDS * 1000 * MS; d.now += MS) {
		if (ash_prng_below(&rng, 1000) < app_iops) {
			uint64_t latency_ns = submit(&d) - d.now;

			sds_pace_app(&d.pace, d.now, 4096);
			sds_pace_latency(&d.pace, latency_ns);
			d.ios++;
			d.slow_ios += latency_ns > policy.max_p99_ns;
		}
		sds_pace_watch(&d.pace, SDS_PACE_REBUILD, &policy, d.now);
		for (unsigned i = 0; i < LANES; i++)
			run_lane(&d, &d.lane[i]);
	}
	return d;
}

static struct ash_policy target(uint64_t bound_ns)
{
	return (struct ash_policy){.kind = PB__POLICY_KIND__POLICY_LATENCY_TARGET,
				   .concurrent = LANES,
				   .max_p99_ns = bound_ns,
				   .min_bytes_per_s = 10ULL * STEP};
}

static void test_holds_the_bound_and_uses_the_rest(void **state)
{
	for (unsigned iops = 0; iops <= 800; iops += 200)
		for (int receiving = 0; receiving < 2; receiving++) {
			struct disk d = run(target(10 * MS), receiving, iops);

			assert_in_range(d.slow_ios, 0, d.ios / 100);
			/* 32 independent senders arrive in bursts, which costs throughput. */
			assert_in_range(d.steps / SECONDS, (1000 - iops) * (receiving ? 4 : 7) / 10,
					1000);
		}
}

static void test_an_impossible_bound_gets_the_minimum_rate(void **state)
{
	for (int receiving = 0; receiving < 2; receiving++)
		assert_in_range(run(target(MS / 2), receiving, 500).steps / SECONDS, 10, 12);
}

static void test_senders_share_the_limits_of_the_receiver(void **state)
{
	struct ash_policy policy = {.kind = PB__POLICY_KIND__POLICY_FAVOR_APP,
				    .concurrent = 2,
				    .bytes_per_s = 80ULL * STEP};

	assert_in_range(run(policy, true, 100).steps / SECONDS, 78, 81);
	assert_in_range(run(policy, true, 0).steps / SECONDS, 990, 1000);
	policy.kind = PB__POLICY_KIND__POLICY_LIMIT_CONCURRENT;
	assert_in_range(run(policy, true, 100).in_flight_ns / SECONDS, 3800 * MS, 4040 * MS);
}

static void test_unlimited_does_not_flood_a_slow_receiver(void **state)
{
	const struct ash_policy policy = {.kind = PB__POLICY_KIND__POLICY_UNLIMITED};
	struct sds_pace pace = {0};
	struct sds_pace_hold fast = sds_pace_receive(&pace, 0, &policy, 1000 * MS, STEP, 10 * MS);
	struct sds_pace_hold slow = sds_pace_receive(&pace, 0, &policy, 1000 * MS, STEP, 500 * MS);

	assert_int_equal(fast.window, 0);
	assert_int_equal(slow.window, 1);
	assert_true(slow.pause_ns > 500 * MS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_holds_the_bound_and_uses_the_rest),
		cmocka_unit_test(test_an_impossible_bound_gets_the_minimum_rate),
		cmocka_unit_test(test_senders_share_the_limits_of_the_receiver),
		cmocka_unit_test(test_unlimited_does_not_flood_a_slow_receiver),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
