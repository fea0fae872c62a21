// SPDX-License-Identifier: MIT
/* latency-target and receiver limits, on a disk that serves one I/O per millisecond in order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/list.h"
#include "common/base/prng.h"
#include "sds/core/base/pace.h"

#define MS 1000000ULL
#define STEP (128U << 10)
#define LANES 32
#define SECONDS 100ULL
#define APP_IOS 256 /* in flight, at most */

struct lane {
	struct sds_pace_io io;
	uint64_t begun_ns, end_ns, resume_ns;
};

struct disk {
	struct sds_pace pace;
	struct ash_policy policy;
	struct lane lane[LANES], app[APP_IOS];
	bool receiving; /* each lane is a sender without a limit of its own */
	uint64_t now, free_ns, steps, in_flight_ns, ios, slow_ios;
};

static uint64_t submit(struct disk *d)
{
	d->free_ns = (d->free_ns > d->now ? d->free_ns : d->now) + MS;
	return d->free_ns;
}

static void start(struct disk *d, struct lane *l)
{
	l->begun_ns = d->now;
	l->end_ns = submit(d);
}

static void run_lane(struct disk *d, struct lane *l)
{
	if (l->end_ns && l->end_ns <= d->now) {
		uint64_t took_ns = d->now - l->begun_ns;

		l->end_ns = 0;
		sds_pace_done(&d->pace, &l->io, d->now);
		d->steps++;
		d->in_flight_ns += took_ns;
		if (d->receiving)
			l->resume_ns = d->now + sds_pace_receive(&d->pace, SDS_PACE_REBUILD,
								 &d->policy, d->now, STEP, took_ns)
							.pause_ns;
		else
			sds_pace_end(&d->pace, SDS_PACE_REBUILD);
	}
	if (l->end_ns || l->io.state == SDS_PACE_HELD || d->now < l->resume_ns)
		return;
	if (d->receiving ? !sds_pace_hold(&d->pace, &l->io, SDS_PACE_REBUILD, d->now)
			 : sds_pace_begin(&d->pace, SDS_PACE_REBUILD, &d->policy, d->now, STEP))
		start(d, l);
}

static void run_application(struct disk *d, bool arrives)
{
	struct lane *l;

	for (l = d->app; l < d->app + APP_IOS; l++)
		if (l->end_ns && l->end_ns <= d->now) {
			d->slow_ios += d->now - l->begun_ns > d->policy.max_p99_ns;
			sds_pace_done(&d->pace, &l->io, d->now);
			l->end_ns = 0;
		}
	if (!arrives)
		return;
	l = &d->app[d->ios++ % APP_IOS];
	assert_int_equal(l->end_ns, 0);
	sds_pace_app(&d->pace, d->now, 4096);
	sds_pace_track(&d->pace, &l->io, d->now);
	start(d, l);
}

/* The result's lists point into the disk that it is a copy of, and must not be followed. */
static struct disk run(struct ash_policy policy, bool receiving, unsigned app_iops)
{
	struct disk d = {.policy = policy, .receiving = receiving};
	struct sds_pace_io *io;
	struct ash_prng rng;

	ash_prng_seed(&rng, 1);
	for (unsigned i = 0; i < LANES && receiving; i++) /* sessions begin */
		d.lane[i].resume_ns =
			sds_pace_receive(&d.pace, SDS_PACE_REBUILD, &policy, 0, 0, 0).pause_ns;
	for (; d.now < SECONDS * 1000 * MS; d.now += MS) {
		run_application(&d, ash_prng_below(&rng, 1000) < app_iops);
		sds_pace_watch(&d.pace, SDS_PACE_REBUILD, &policy, d.now);
		for (unsigned i = 0; i < LANES; i++)
			run_lane(&d, &d.lane[i]);
		while ((io = sds_pace_release(&d.pace, d.now, false)))
			start(&d, ash_container_of(io, struct lane, io));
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
			assert_false(d.pace.why[SDS_PACE_REBUILD].target.exceeded);
			/* 32 independent senders arrive in bursts, which costs throughput. */
			assert_in_range(d.steps / SECONDS, (1000 - iops) * (receiving ? 4 : 7) / 10,
					1000);
		}
}

static void test_an_impossible_bound_gets_the_minimum_rate(void **state)
{
	for (int receiving = 0; receiving < 2; receiving++) {
		struct disk d = run(target(MS / 2), receiving, 500);

		assert_in_range(d.steps / SECONDS, 10, 12);
		assert_true(d.pace.why[SDS_PACE_REBUILD].target.exceeded);
	}
}

static bool begin(struct sds_pace *pace, const struct ash_policy *policy, uint64_t now)
{
	return sds_pace_begin(pace, SDS_PACE_REBUILD, policy, now, STEP);
}

static void test_a_step_that_waits_for_its_receiver_leaves_room(void **state)
{
	const struct ash_policy policy = target(100 * MS);
	struct sds_pace pace = {0};
	struct sds_pace_io step;

	assert_true(begin(&pace, &policy, 1000 * MS));
	assert_false(begin(&pace, &policy, 1001 * MS));
	assert_false(sds_pace_resumes(&pace, 1001 * MS));
	sds_pace_sent(&pace, &step, SDS_PACE_REBUILD, 1000 * MS, 1002 * MS);
	assert_true(sds_pace_resumes(&pace, 1002 * MS));
	assert_false(sds_pace_resumes(&pace, 1002 * MS));
	assert_true(begin(&pace, &policy, 1002 * MS));
}

static void test_steps_yield_to_a_waiting_application_for_a_bounded_time(void **state)
{
	const struct ash_policy policy = target(100 * MS);
	struct sds_pace_io app, first, second;
	struct sds_pace pace = {0};

	sds_pace_watch(&pace, SDS_PACE_REBUILD, &policy, 1000 * MS);
	sds_pace_track(&pace, &app, 1000 * MS);
	assert_true(sds_pace_hold(&pace, &first, SDS_PACE_REBUILD, 1020 * MS));
	assert_true(sds_pace_hold(&pace, &second, SDS_PACE_REBUILD, 1150 * MS));
	assert_null(sds_pace_release(&pace, 1159 * MS, false));
	assert_ptr_equal(sds_pace_release(&pace, 1160 * MS, false), &first);
	sds_pace_done(&pace, &first, 1161 * MS);
	assert_null(sds_pace_release(&pace, 1162 * MS, false));
	sds_pace_done(&pace, &app, 1163 * MS);
	assert_ptr_equal(sds_pace_release(&pace, 1163 * MS, false), &second);
}

static void test_another_policy_releases_held_steps(void **state)
{
	struct ash_policy policy = target(100 * MS);
	struct sds_pace_io app, step;
	struct sds_pace pace = {0};

	sds_pace_watch(&pace, SDS_PACE_REBUILD, &policy, 1000 * MS);
	sds_pace_track(&pace, &app, 1000 * MS);
	assert_true(sds_pace_hold(&pace, &step, SDS_PACE_REBUILD, 1020 * MS));
	policy.kind = PB__POLICY_KIND__POLICY_UNLIMITED;
	sds_pace_watch(&pace, SDS_PACE_REBUILD, &policy, 1020 * MS);
	assert_ptr_equal(sds_pace_release(&pace, 1020 * MS, false), &step);
	assert_false(sds_pace_hold(&pace, &step, SDS_PACE_REBUILD, 1020 * MS));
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
		cmocka_unit_test(test_a_step_that_waits_for_its_receiver_leaves_room),
		cmocka_unit_test(test_steps_yield_to_a_waiting_application_for_a_bounded_time),
		cmocka_unit_test(test_another_policy_releases_held_steps),
		cmocka_unit_test(test_senders_share_the_limits_of_the_receiver),
		cmocka_unit_test(test_unlimited_does_not_flood_a_slow_receiver),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
