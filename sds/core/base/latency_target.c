// SPDX-License-Identifier: MIT
#include "sds/core/base/latency_target.h"

#include "sds/core/base/pace.h"

#define INTERVAL_NS 100000000ULL
#define INTERVALS_MAX 10 /* spent waiting for SAMPLES_MIN */
#define SAMPLES_MIN 100
#define IDLE_NS 5000000000ULL /* without copying, after which the depth is stale */
#define DEBT_MAX_NS 500000000LL
#define LOW_PERCENT 45U /* of the bound: below it the depth grows quickly */
#define DEPTH_START (SDS_DEPTH_UNIT / 4)
#define DEPTH_MIN (SDS_DEPTH_UNIT / 256)

void sds_latency_sample(struct sds_latency_target *t, uint64_t latency_ns)
{
	if (!t->bound_ns)
		return;
	t->ios++;
	t->over_low += latency_ns * 100 > t->bound_ns * LOW_PERCENT;
	t->over_aim += latency_ns * 100 > t->bound_ns * SDS_LATENCY_AIM_PERCENT;
	t->over_bound += latency_ns > t->bound_ns;
}

static uint32_t next_depth(const struct sds_latency_target *t, uint32_t intervals)
{
	uint32_t tolerated = t->ios / 100;

	if (t->over_bound > tolerated)
		return t->depth / 2;
	if (t->over_aim > tolerated)
		return t->depth - t->depth / 4;
	if (t->over_low > tolerated)
		return t->depth + intervals * (t->depth / 256 + 1);
	/* The constant term recovers quickly from a depth near zero. */
	return t->depth + intervals * (t->depth / 64 + SDS_DEPTH_UNIT / 96);
}

/* One slow I/O is a reason to back off, but a few fast ones say little about p99. */
static bool can_decide(const struct sds_latency_target *t, uint64_t intervals)
{
	return intervals >= INTERVALS_MAX || (intervals && (t->over_aim || t->ios >= SAMPLES_MIN));
}

static int64_t clamp(int64_t value, int64_t low, int64_t high)
{
	if (value < low)
		return low;
	return value > high ? high : value;
}

void sds_latency_update(struct sds_latency_target *t, const struct ash_policy *policy, uint64_t now,
			uint32_t in_flight)
{
	int64_t elapsed_ns = clamp((int64_t)(now - t->accounted_ns), 0, IDLE_NS);
	uint32_t intervals;

	if (policy->kind != PB__POLICY_KIND__POLICY_LATENCY_TARGET) {
		t->bound_ns = 0;
		return;
	}
	if (t->bound_ns != policy->max_p99_ns || !t->depth)
		*t = (struct sds_latency_target){
			.bound_ns = policy->max_p99_ns, .depth = DEPTH_START, .interval_ns = now};
	t->debt = clamp(t->debt + ((int64_t)t->in_flight * SDS_DEPTH_UNIT - t->depth) * elapsed_ns,
			-(int64_t)(t->depth * SDS_PACE_CREDIT_NS), DEBT_MAX_NS * SDS_DEPTH_UNIT);
	t->accounted_ns = now;
	t->in_flight = in_flight;
	intervals =
		(uint32_t)clamp((int64_t)((now - t->interval_ns) / INTERVAL_NS), 0, INTERVALS_MAX);
	if (!can_decide(t, intervals))
		return;
	t->depth = (uint32_t)clamp(next_depth(t, intervals), DEPTH_MIN,
				   now > t->used_ns + IDLE_NS
					   ? DEPTH_START
					   : clamp(policy->concurrent, 1, 1024) * SDS_DEPTH_UNIT);
	t->interval_ns = now;
	t->ios = t->over_low = t->over_aim = t->over_bound = 0;
}

uint32_t sds_latency_window(const struct sds_latency_target *t)
{
	return t->depth ? (t->depth + SDS_DEPTH_UNIT - 1) / SDS_DEPTH_UNIT : 1;
}

bool sds_latency_admit(struct sds_latency_target *t, uint64_t now, uint64_t minimum_ns)
{
	t->used_ns = now;
	if (now < t->minimum_due_ns && (t->debt > 0 || t->in_flight >= sds_latency_window(t)))
		return false;
	t->minimum_due_ns =
		now + minimum_ns - clamp((int64_t)(now - t->minimum_due_ns), 0, SDS_PACE_CREDIT_NS);
	t->in_flight++;
	return true;
}
