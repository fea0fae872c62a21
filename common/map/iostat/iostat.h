/* SPDX-License-Identifier: MIT */
/* I/O counters of the map's objects, keyed by object and operation. Not thread-safe. */
#ifndef ASHLAR_COMMON_MAP_IOSTAT_H
#define ASHLAR_COMMON_MAP_IOSTAT_H

#include <stdbool.h>

#include "common/base/htab.h"
#include "proto/mgmt/session.pb-c.h"

#define ASH_IOSTAT_OPS (PB__IO_OP__IO_DEVICE_WRITE + 1)
#define ASH_IOSTAT_BUCKETS 20

/* Zeroed memory is an empty table. */
struct ash_iostat {
	struct ash_htab counters;
};

/* Inclusive upper bound of a latency bucket: 16 us to 4.2 s. The last bucket is unbounded. */
static inline uint64_t ash_iostat_bound_us(unsigned bucket)
{
	return 16ull << bucket;
}

/* Allocates on the first use of a key only. Object ids are unique across kinds; 0 is the system. */
Pb__IoCounter *ash_iostat_get(struct ash_iostat *t, Pb__Kind kind, uint64_t id, Pb__IoOp op);
/* A missing counter reads as zeros, without buckets. */
const Pb__IoCounter *ash_iostat_find(const struct ash_iostat *t, uint64_t id, Pb__IoOp op);
/* Adds counters from the network; unknown operations are skipped. */
void ash_iostat_load(struct ash_iostat *t, Pb__IoCounter *const *list, size_t count);
/* The caller frees the array; the table keeps the counters. */
Pb__IoCounter **ash_iostat_list(const struct ash_iostat *t, size_t *ret_count);
/* Frees @c, which must be in @t. */
void ash_iostat_remove(struct ash_iostat *t, Pb__IoCounter *c);
/* Leaves an empty table. */
void ash_iostat_done(struct ash_iostat *t);

/* These three modify counters from ash_iostat_get(). */
void ash_iostat_record(Pb__IoCounter *c, uint64_t bytes, uint64_t latency_us);
/* Adds @from, which covers @interval_ms, as a rate per second; 1000 adds it unscaled. */
void ash_iostat_add(Pb__IoCounter *c, const Pb__IoCounter *from, uint32_t interval_ms);
void ash_iostat_reset(Pb__IoCounter *c);

uint64_t ash_iostat_mean_us(const Pb__IoCounter *c);
/* Upper bound of the bucket that holds the 99th percentile; 0 without operations. */
uint64_t ash_iostat_p99_us(const Pb__IoCounter *c);

#endif
