/* SPDX-License-Identifier: MIT */
/* Lets a system test stop background jobs, and admit their steps one by one. */
#ifndef ASHLAR_SDS_CORE_BASE_TURNSTILE_H
#define ASHLAR_SDS_CORE_BASE_TURNSTILE_H

#include <stdbool.h>
#include <stdint.h>

/* In the order of JOBS in tests/lib/turnstile.py. */
enum sds_job {
	SDS_JOB_REBUILD, /* also a resync, and the repair of shards */
	SDS_JOB_REBALANCE,
	SDS_JOB_MIGRATION,
	SDS_JOB_MERGE,
	SDS_JOB_SEAL, /* also unsealing */
	SDS_JOB_SCRUB,
};

/* NULL except in tests. Set it before the reactors start; all of them call it. */
extern bool (*sds_turnstile)(uint64_t pool, enum sds_job job);

/* Counts a step of a device in @pool, which is about to start. If false, ask again later. */
static inline bool turnstile_admits(uint64_t pool, enum sds_job job)
{
	return !sds_turnstile || sds_turnstile(pool, job);
}

#endif
