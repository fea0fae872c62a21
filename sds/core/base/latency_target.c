// SPDX-License-Identifier: MIT
#include "sds/core/base/latency_target.h"

#include "sds/core/base/pace.h"

#define MS 1000000ULL
#define INTERVAL_NS (100 * MS)
#define INTERVALS_MAX 10 /* spent waiting for SAMPLES_MIN */
#define SAMPLES_MIN 100
#define PERIOD_MS 30000U
#define IDLE_NS (5000 * MS) /* without copying, after which the depth is stale */
#define DEBT_MAX_NS 500000000LL
/* Percent of the bound. */
#define LOW_PERCENT 60U	  /* p99 below which the depth grows quickly */
#define YIELD_PERCENT 12U /* age of an application I/O that stops copy I/Os */
#define COPY_PERCENT 28U  /* latency of copy I/Os above which the depth returns to 1 */
#define DEPTH_START (SDS_DEPTH_UNIT / 4)
#define DEPTH_MIN (SDS_DEPTH_UNIT / 256)

static bool exceeds(const struct sds_latency_target *t, uint64_t ns, unsigned percent)
{
	return ns * 100 > t->bound_ns * percent;
}

void sds_latency_sample(struct sds_latency_target *t, uint64_t latency_ns)
{
	if (!t->bound_ns)
		return;
	t->interval.ios++;
	t->interval.over_low += exceeds(t, latency_ns, LOW_PERCENT);
	t->interval.over_aim += exceeds(t, latency_ns, SDS_LATENCY_AIM_PERCENT);
	t->interval.over_bound += latency_ns > t->bound_ns;
}

void sds_latency_sample_copy(struct sds_latency_target *t, uint64_t latency_ns)
{
	t->copy_ns = (t->copy_ns * 7 + latency_ns) / 8;
}

static uint32_t next_depth(const struct sds_latency_target *t, uint32_t intervals)
{
	const struct sds_latency_counts *c = &t->interval;
	uint32_t tolerated = c->ios / 100;

	if (c->over_bound > tolerated)
		return t->depth / 2;
	if (c->over_aim > tolerated)
		return t->depth - t->depth / 4;
	/* A light load gives few samples, but the copy I/Os show the queue that it would meet. */
	if (t->depth > SDS_DEPTH_UNIT && exceeds(t, t->copy_ns, COPY_PERCENT))
		return t->depth - (t->depth - SDS_DEPTH_UNIT) * intervals / (4 * INTERVALS_MAX);
	if (c->over_low > tolerated)
		return t->depth + intervals * (t->depth / 256 + 1);
	/* The constant term recovers quickly from a depth near zero. */
	return t->depth + intervals * (t->depth / 64 + SDS_DEPTH_UNIT / 96);
}

/* One slow I/O is a reason to back off, but a few fast ones say little about p99. */
static bool can_decide(const struct sds_latency_counts *c, uint64_t intervals)
{
	return intervals >= INTERVALS_MAX || (intervals && (c->over_aim || c->ios >= SAMPLES_MIN));
}

static int64_t clamp(int64_t value, int64_t low, int64_t high)
{
	if (value < low)
		return low;
	return value > high ? high : value;
}

/* Adds the interval that ends now to the period, and judges a complete period. */
static void extend_period(struct sds_latency_target *t, uint64_t now, bool idle)
{
	struct sds_latency_counts *c = &t->period;
	uint64_t ms = (now - c->begun_ns) / MS;

	c->ios += t->interval.ios;
	c->over_bound += t->interval.over_bound;
	t->period_depth += t->depth * ((now - t->interval.begun_ns) / MS);
	if (ms < PERIOD_MS && !idle)
		return;
	t->exceeded = !idle && c->over_bound > c->ios / 100 && t->period_depth < DEPTH_START * ms;
	*c = (struct sds_latency_counts){.begun_ns = now};
	t->period_depth = 0;
}

void sds_latency_account(struct sds_latency_target *t, uint64_t now, uint32_t in_flight)
{
	int64_t elapsed_ns = clamp((int64_t)(now - t->accounted_ns), 0, IDLE_NS);

	t->debt = clamp(t->debt + ((int64_t)t->in_flight * SDS_DEPTH_UNIT - t->depth) * elapsed_ns,
			-(int64_t)(t->depth * SDS_PACE_CREDIT_NS), DEBT_MAX_NS * SDS_DEPTH_UNIT);
	t->accounted_ns += (uint64_t)clamp((int64_t)(now - t->accounted_ns), 0, INT64_MAX);
	t->in_flight = in_flight;
}

void sds_latency_update(struct sds_latency_target *t, const struct ash_policy *policy, uint64_t now,
			uint32_t in_flight)
{
	uint32_t intervals;
	bool idle;

	if (policy->kind != PB__POLICY_KIND__POLICY_LATENCY_TARGET) {
		t->bound_ns = 0;
		t->exceeded = false;
		return;
	}
	if (t->bound_ns != policy->max_p99_ns || !t->depth)
		*t = (struct sds_latency_target){.bound_ns = policy->max_p99_ns,
						 .depth = DEPTH_START,
						 .interval.begun_ns = now,
						 .period.begun_ns = now};
	sds_latency_account(t, now, in_flight);
	intervals = (uint32_t)(clamp((int64_t)(now - t->interval.begun_ns), 0,
				     INTERVALS_MAX * INTERVAL_NS) /
			       INTERVAL_NS);
	if (!can_decide(&t->interval, intervals))
		return;
	idle = !t->used_ns || now > t->used_ns + IDLE_NS;
	extend_period(t, now, idle);
	t->depth = (uint32_t)clamp(next_depth(t, intervals), DEPTH_MIN,
				   idle ? DEPTH_START
					: clamp(policy->concurrent, 1, 1024) * SDS_DEPTH_UNIT);
	t->interval = (struct sds_latency_counts){.begun_ns = now};
}

uint32_t sds_latency_window(const struct sds_latency_target *t)
{
	return t->depth ? (t->depth + SDS_DEPTH_UNIT - 1) / SDS_DEPTH_UNIT : 1;
}

bool sds_latency_has_room(const struct sds_latency_target *t, uint64_t oldest_ns)
{
	if (exceeds(t, oldest_ns, YIELD_PERCENT))
		return false;
	return t->in_flight < t->depth / SDS_DEPTH_UNIT ||
	       (t->debt <= 0 && t->in_flight < sds_latency_window(t));
}

bool sds_latency_admit(struct sds_latency_target *t, uint64_t now, uint64_t oldest_ns,
		       uint64_t minimum_ns)
{
	t->used_ns = now;
	if (now < t->minimum_due_ns && !sds_latency_has_room(t, oldest_ns))
		return false;
	t->minimum_due_ns =
		now + minimum_ns - clamp((int64_t)(now - t->minimum_due_ns), 0, SDS_PACE_CREDIT_NS);
	t->in_flight++;
	return true;
}
