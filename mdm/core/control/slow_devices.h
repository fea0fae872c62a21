/* SPDX-License-Identifier: MIT */
/*
 * The only judge of slow devices: those that are much slower than their peers because of their
 * disk, their SSD cache or their SDS (leader/slow_sds.h). Sidelining acts on its verdicts within
 * seconds. An eviction (health.c) is final, so only the grave ones count towards it.
 *
 * Latency alone does not identify a slow disk. Under overload the whole queue gathers at the device
 * with slightly more work than the others, and a rebuild target has a queue by design. A device
 * must therefore also complete so few transfers that it would be slower without any queue.
 */
#ifndef ASHLAR_MDM_CORE_SLOW_DEVICES_H
#define ASHLAR_MDM_CORE_SLOW_DEVICES_H

#include "mdm/core/leader/leader.h"

#define SLOW_LOOK_MS 2000u
#define SLOW_GRAVE_US 5000u /* a lower latency is not grave, whatever the peers' is */

enum slow_cause { SLOW_DISK, SLOW_CACHE, SLOW_SERVER };

/* Counters of a disk or cache at one time. */
struct slow_reading {
	uint64_t ns, incarnation;
	uint64_t work, wait_ns; /* as in pb.DeviceStats */
	uint64_t background;	/* bytes that its device has copied, or drained from its cache */
	bool building;
};

/* The last interval in which it did enough to be judged. */
struct slow_sample {
	uint64_t end_ns;
	uint32_t ms;
	uint64_t latency_ns; /* per transfer */
	uint64_t service_ns; /* upper bound of the part of it that is not queueing */
	uint64_t per_s;	     /* transfers */
	bool copying;
};

struct slow_verdict {
	uint32_t times; /* 0 = not slow */
	uint32_t latency_us;
	enum slow_cause cause;
};

struct slow_device {
	/* Of its disk and its cache, by cause. */
	struct slow_reading begin[SLOW_SERVER]; /* of the current interval */
	struct slow_sample sample[SLOW_SERVER];
	struct slow_verdict verdict; /* the last one that found it slow, */
	uint64_t verdict_ns;	     /* and when */
	uint64_t since_ns;	     /* the look that began @slow_ms */
	/* Since slow_device_restart(): */
	uint32_t slow_ms;      /* for how long it has been slow; falls twice as fast */
	uint32_t recurring_ms; /* the same, but falls slowly */
	uint32_t history;      /* a bit for each of the last samples; set if that was slow */
	/* For how long most of its verdicts have been grave, and what caused them. */
	uint32_t grave_ms;
	bool is_grave, grave_by_server;
	uint64_t hasten_ns; /* from when it may again bring another's trial forward */
};

/* When they were last rated; 0 = never. */
uint64_t slow_devices_rated_ns(const struct mdm_service *svc);
/* Made if missing. */
struct slow_device *slow_device_of(struct mdm_service *svc, uint64_t device);
/* NULL if the device has not been rated. */
struct slow_device *slow_device_find(const struct mdm_service *svc, uint64_t device);
/* The multiple of its peers' latency from which a device of @pool is slow; 0 = never. */
uint32_t slow_devices_limit(const Pb__Pool *pool);

/* A new stage of a sideline needs new evidence. The count towards an eviction continues. */
void slow_device_restart(struct slow_device *slow);
/* These accept NULL. Whether it is slow now, and has been for @ms almost without a break. */
bool slow_device_lasts(const struct slow_device *slow, uint32_t ms, uint64_t now);
/* Whether it has been slow in too much of the recent past, in episodes of any length. */
bool slow_device_recurs(const struct slow_device *slow, uint64_t now);
/* Its @grave_ms if its last verdict is recent and grave; otherwise 0. */
uint32_t slow_device_grave_ms(const struct slow_device *slow, uint64_t now);

#endif
