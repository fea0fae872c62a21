/* SPDX-License-Identifier: MIT */
/*
 * The controller of the latency-target policy, for one device.
 *
 * Its output is a depth: the average number of copy I/Os in flight on the device, sent and received
 * together, which is a duty cycle below 1. Unlike a bandwidth, a depth needs no knowledge of the
 * device's speed. Feedback is too slow for a burst, so no copy I/O starts while an application I/O
 * has been in flight for a fraction of the bound.
 *
 * Only this device's part of an I/O counts. A write also waits for the other replicas, but it is
 * their controllers that can do something about that.
 *
 * Pure; zeroed memory is the initial state. One thread.
 */
#ifndef ASHLAR_SDS_CORE_BASE_LATENCY_TARGET_H
#define ASHLAR_SDS_CORE_BASE_LATENCY_TARGET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/map/map.h"

#define SDS_DEPTH_UNIT 1024U /* one I/O in flight */
/* Share of the bound that p99 is held at; the rest is for bursts and the path to the client. */
#define SDS_LATENCY_AIM_PERCENT 80U

/* Application I/Os since @begun_ns, and how many of them exceeded each threshold. */
struct sds_latency_counts {
	uint64_t begun_ns;
	uint32_t ios, over_low, over_aim, over_bound;
	uint32_t outliers; /* slow, but tolerated and not counted above */
};

struct sds_latency_target {
	uint64_t bound_ns; /* 0: another policy applies */
	uint32_t depth;	   /* in SDS_DEPTH_UNIT */
	uint64_t used_ns;  /* when a step was last requested or received */
	struct sds_latency_counts interval;
	uint64_t busy_ns;    /* integral of the copy I/Os in flight over the interval */
	bool yielded;	     /* one had to wait for an old application I/O in the interval */
	uint32_t patience;   /* percent of the bound that counts as old, if above the usual */
	uint32_t iops;	     /* of applications, smoothed over a second */
	uint32_t credit_ios; /* fast ones among them that no outlier has used up */
	uint64_t copy_ns;    /* device time of a copy I/O, smoothed */
	/* The integral of (in flight - depth) until @accounted_ns. */
	int64_t debt;
	uint64_t accounted_ns;
	uint32_t in_flight;
	uint64_t minimum_due_ns; /* when the minimum rate requires the next step to be sent */
	/* Longer periods, which tell whether applications exceed the bound on their own. */
	struct sds_latency_counts period;
	uint64_t period_depth; /* integral of the depth, in SDS_DEPTH_UNIT x ms */
	bool exceeded;	       /* they did in the last one, which held copies at the minimum rate */
};

/* Records the latency of one application I/O, or of one copy I/O. */
void sds_latency_sample(struct sds_latency_target *t, uint64_t latency_ns);
void sds_latency_sample_copy(struct sds_latency_target *t, uint64_t latency_ns);
/* Call whenever the number of copy I/Os in flight changes. */
void sds_latency_account(struct sds_latency_target *t, uint64_t now, uint32_t in_flight);
/* Call with every tick and before each decision. */
void sds_latency_update(struct sds_latency_target *t, const struct ash_policy *policy, uint64_t now,
			uint32_t in_flight);
/* The depth in whole I/Os, at least 1. */
uint32_t sds_latency_window(const struct sds_latency_target *t);
/* Whether a copy I/O may start. @oldest_ns: age of the oldest application I/O in flight, or 0. */
bool sds_latency_has_room(struct sds_latency_target *t, uint64_t oldest_ns);
/* The same for a step to be sent. @minimum_ns: its duration at the policy's minimum rate. */
bool sds_latency_admit(struct sds_latency_target *t, uint64_t now, uint64_t oldest_ns,
		       uint64_t minimum_ns);

#endif
