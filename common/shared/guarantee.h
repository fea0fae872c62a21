/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * A client's part in a volume's minimum: it marks the requests within the minimum, and detects the
 * seconds in which the minimum was missed. See docs/internals/device-queue.md.
 *
 * For libashlar and the kernel module. Pure; one thread.
 */
#ifndef ASHLAR_COMMON_SHARED_GUARANTEE_H
#define ASHLAR_COMMON_SHARED_GUARANTEE_H

#include "common/shared/limiter.h"
#include "proto/wire/wire.h"

#define ASH_GUARANTEE_UNIT_BYTES 16384U
#define ASH_GUARANTEE_IOPS_PER_DEPTH 500U
#define ASH_GUARANTEE_IOPS_MAX (1U << 30)

/* How much of a minimum has been used. Zeroed memory has no minimum. */
struct ash_allowance {
	struct ash_bucket used;
	uint64_t seen_ns;
};

struct ash_guarantee {
	struct ash_allowance marks;
	uint32_t depth;	    /* that the minimum needs; 0: there is no minimum */
	uint32_t missed;    /* seconds that no request has reported yet */
	uint64_t demand_ns; /* with @depth requests outstanding, since the last verdict */
	uint64_t units;	    /* begun since then */
	uint64_t largest;   /* of those requests, in units */
	uint64_t pending;   /* at most so many of @units are outstanding */
};

static inline uint64_t ash_guarantee_units(uint64_t bytes)
{
	return (bytes + ASH_GUARANTEE_UNIT_BYTES - 1) / ASH_GUARANTEE_UNIT_BYTES;
}

/* Return: how far the use is ahead of the minimum, in nanoseconds. */
static inline uint64_t ash_allowance_lead(struct ash_allowance *a, uint64_t now)
{
	ash_bucket_leak(&a->used, now > a->seen_ns ? now - a->seen_ns : 0);
	a->seen_ns = now;
	return a->used.held_ns;
}

/* Return: whether a request of @bytes is within the minimum, which it may lead by @lead_ns. */
static inline bool ash_allowance_take(struct ash_allowance *a, uint64_t now, uint64_t bytes,
				      uint64_t lead_ns)
{
	if (ash_allowance_lead(a, now) > lead_ns || !a->used.per_s)
		return false;
	ash_bucket_fill(&a->used, ash_guarantee_units(bytes));
	return true;
}

static inline void ash_guarantee_set(struct ash_guarantee *g, uint64_t min_iops, uint64_t now)
{
	uint32_t iops =
		min_iops < ASH_GUARANTEE_IOPS_MAX ? (uint32_t)min_iops : ASH_GUARANTEE_IOPS_MAX;

	if (iops != g->marks.used.per_s)
		*g = (struct ash_guarantee){.marks = {.used.per_s = iops, .seen_ns = now},
					    .depth = (iops + ASH_GUARANTEE_IOPS_PER_DEPTH - 1) /
						     ASH_GUARANTEE_IOPS_PER_DEPTH};
}

/* Marks may run ahead by ASH_LIMIT_BURST_NS, so a later second may have that many fewer. */
static inline void ash_guarantee_judge(struct ash_guarantee *g)
{
	uint64_t served_ns = ash_limit_div(g->units * ASH_LIMIT_SECOND_NS, g->marks.used.per_s);

	if (served_ns + ASH_LIMIT_BURST_NS < g->demand_ns)
		g->missed += (uint32_t)ash_limit_div(g->demand_ns, ASH_LIMIT_SECOND_NS);
	g->demand_ns = g->units = g->largest = 0;
}

/**
 * ash_guarantee_begin() - a read or write of a volume with a minimum has passed its limits.
 * @outstanding: the other such requests.
 * @fell_ns: when their number last fell below g->depth.
 * Return: header flags for the request.
 */
static inline uint16_t ash_guarantee_begin(struct ash_guarantee *g, uint64_t now, uint64_t bytes,
					   uint32_t outstanding, uint64_t fell_ns)
{
	uint64_t demand_end = outstanding >= g->depth ? now : fell_ns;
	uint64_t waited_ns = demand_end > g->marks.seen_ns ? demand_end - g->marks.seen_ns : 0;
	uint64_t units = ash_guarantee_units(bytes);
	uint16_t flags = 0;

	/* Requests that completed before a stall do not make up for it. */
	if (waited_ns >= ASH_LIMIT_SECOND_NS && g->pending < g->units) {
		g->units = g->pending;
		g->demand_ns = 0;
	}
	g->demand_ns += waited_ns;
	if (g->demand_ns >= ASH_LIMIT_SECOND_NS)
		ash_guarantee_judge(g);
	if (g->units < 1ULL << 32)
		g->units += units;
	if (units > g->largest)
		g->largest = units;
	g->pending = g->largest * (outstanding + 1ULL);
	if (ash_allowance_take(&g->marks, now, bytes, ASH_LIMIT_BURST_NS))
		flags |= ASH_F_GUARANTEED;
	if (g->missed) {
		g->missed--;
		flags |= ASH_F_MISSED;
	}
	return flags;
}

#endif
