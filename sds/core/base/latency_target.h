/* SPDX-License-Identifier: MIT */
/*
 * The controller of the latency-target policy, for one device.
 *
 * Its output is a depth: the average number of copy steps in flight, which is a duty cycle below 1.
 * Unlike a bandwidth, a depth needs no knowledge of the device's speed, and it yields to new load
 * before the controller reacts, because each step then takes longer.
 *
 * Pure; zeroed memory is the initial state. One thread.
 */
#ifndef ASHLAR_SDS_CORE_BASE_LATENCY_TARGET_H
#define ASHLAR_SDS_CORE_BASE_LATENCY_TARGET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/map/map.h"

#define SDS_DEPTH_UNIT 1024U /* one step in flight */
/* Share of the bound that p99 is held at; the rest is for bursts and the path to the client. */
#define SDS_LATENCY_AIM_PERCENT 70U

struct sds_latency_target {
	uint64_t bound_ns; /* 0: another policy applies */
	uint32_t depth;	   /* in SDS_DEPTH_UNIT */
	uint64_t used_ns;  /* when a step was last requested or received */
	/* Application I/Os since @interval_ns, and how many of them exceeded each threshold. */
	uint64_t interval_ns;
	uint32_t ios, over_low, over_aim, over_bound;
	/* Steps sent from this device: the integral of (in flight - depth) until @accounted_ns. */
	int64_t debt;
	uint64_t accounted_ns;
	uint32_t in_flight;
	uint64_t minimum_due_ns; /* when the minimum rate requires the next step */
};

/* Records the latency of one application I/O. */
void sds_latency_sample(struct sds_latency_target *t, uint64_t latency_ns);
/* Call with every tick and before each decision. @in_flight: steps sent from the device. */
void sds_latency_update(struct sds_latency_target *t, const struct ash_policy *policy, uint64_t now,
			uint32_t in_flight);
/* The depth in whole steps, at least 1. */
uint32_t sds_latency_window(const struct sds_latency_target *t);
/* Whether a step may be sent. @minimum_ns: its duration at the policy's minimum rate. */
bool sds_latency_admit(struct sds_latency_target *t, uint64_t now, uint64_t minimum_ns);

#endif
