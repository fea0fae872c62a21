/* SPDX-License-Identifier: MIT */
/* Compares a load on the hard-disk model with and without an SSD cache, in virtual time. */
#ifndef ASHLAR_TESTS_UNIT_SDS_CACHE_LOADS_H
#define ASHLAR_TESTS_UNIT_SDS_CACHE_LOADS_H

#include "tests/unit/sds/diskmodel.h"

/* Of the chunks, one in so many is hot: 1.3%, spread over the disk. */
#define CACHE_LOADS_HOT_STRIDE 77U

struct cache_setup {
	uint64_t disk_bytes, ssd_bytes;
	enum sds_dcache_mode mode; /* SDS_DCACHE_OFF: no cache */
};

struct cache_result {
	double iops, p99_ms, read_hit_rate, used_share, dirty_share, drained_bytes_per_s;
};

/* A full hard disk with an open store. Free it with diskmodel_done(). */
void cache_loads_open(struct diskmodel *m, const struct cache_setup *setup);
/* Runs @load over the whole disk for so many virtual seconds. */
struct cache_result cache_loads_run(struct diskmodel *m, struct diskmodel_load load,
				    unsigned seconds);
/*
 * Writes a set twice as large as the cache until most lines are dirty, and the used share is 99%,
 * or has reached @least_used and grows no further.
 */
void cache_loads_fill(struct diskmodel *m, double least_used);
/*
 * Leaves write-back mode, as a removal does, and runs @load until no line is dirty or @limit_s
 * have passed. Return: averages, but the highest p99 of any interval of 10 s.
 */
struct cache_result cache_loads_drain(struct diskmodel *m, struct diskmodel_load load,
				      unsigned limit_s, unsigned *ret_seconds);

#endif
