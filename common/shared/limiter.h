/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * The limits of a mapping: I/Os and bytes a second. For the data client in user space and for the
 * kernel module. Freestanding, kernel-clean, pure; a limiter belongs to one thread.
 *
 * It has two leaking buckets, which hold time. An I/O may begin while neither holds more than the
 * burst, and then puts in the time that it is worth at the limit. So the I/O that uses a limit up
 * still goes, however large it is, and what comes after it waits. In any span of time begin at most
 * (span + burst) * limit and one I/O; and no fewer than span * limit while some wait, if somebody
 * looks at least once per burst. Nothing is rounded away, so nothing drifts.
 *
 * A service class may allow a longer burst. That deepens a bucket by a credit, and a second bucket
 * limits the rate at which the credit is spent.
 */
#ifndef ASHLAR_COMMON_SHARED_LIMITER_H
#define ASHLAR_COMMON_SHARED_LIMITER_H

#ifdef __KERNEL__
#include <linux/math64.h>
#include <linux/types.h>
#else
#include <stdbool.h>
#include <stdint.h>
#endif

/*
 * What was not used for so long may be used at once. It is enough for the clumps in which programs
 * send I/Os, and for timers that come late, to cost nothing below the limit.
 */
#define ASH_LIMIT_BURST_NS 100000000ull
#define ASH_LIMIT_SECOND_NS 1000000000ull

/* The lowest limits: with less, a file system takes minutes to mount and looks hung. */
#define ASH_LIMIT_IOPS_MIN 10ull
#define ASH_LIMIT_BYTES_MIN (1ull << 20)
/* The highest ones, of either kind. */
#define ASH_LIMIT_MAX (1ull << 40)

/* What an operator said of a mapping; 0 = no limit. */
struct ash_limits {
	uint64_t iops, bytes_per_s;
	uint64_t iops_per_gib, bytes_per_s_per_gib; /* of the volume's size */
};

/* A rested volume may run at these rates for @seconds. 0 = no burst. */
struct ash_burst {
	uint64_t iops, bytes_per_s;
	uint32_t seconds;
};

struct ash_bucket {
	uint64_t per_s;	    /* the limit; 0 = none */
	uint64_t held_ns;   /* what is in it... */
	uint64_t rest;	    /* ...and rest / per_s of a nanosecond more */
	uint64_t credit_ns; /* what a burst may add to it */
};

struct ash_limiter {
	struct ash_bucket ios, bytes;
	struct ash_bucket burst_ios, burst_bytes;
	uint64_t seen_ns; /* when they held that */
	struct ash_burst burst;
};

/* ------------------------------------------------------------ which limits */

/* @per_gib * @size, where it is less than @fixed; 0 = not given. */
static inline uint64_t ash_limit_for(uint64_t fixed, uint64_t per_gib, uint64_t size, uint64_t min)
{
	uint64_t gib = size >> 30, mib = size >> 20 & 1023, scaled;

	if (!per_gib)
		return fixed;
	per_gib = per_gib < ASH_LIMIT_MAX ? per_gib : ASH_LIMIT_MAX;
	gib = gib < 1u << 20 ? gib : 1u << 20;
	scaled = gib * per_gib + (mib * per_gib >> 10);
	scaled = scaled > min ? scaled : min;
	scaled = scaled < ASH_LIMIT_MAX ? scaled : ASH_LIMIT_MAX;
	return fixed && fixed < scaled ? fixed : scaled;
}

/*
 * What @l comes to for a volume of @size bytes: where a limit is given both ways the lower one
 * counts. One that follows from the size is never below the lowest limit. 0 = no limit.
 */
static inline void ash_limits_for(const struct ash_limits *l, uint64_t size, uint64_t *ret_iops,
				  uint64_t *ret_bytes_per_s)
{
	*ret_iops = ash_limit_for(l->iops, l->iops_per_gib, size, ASH_LIMIT_IOPS_MIN);
	*ret_bytes_per_s =
		ash_limit_for(l->bytes_per_s, l->bytes_per_s_per_gib, size, ASH_LIMIT_BYTES_MIN);
}

/* A class's @burst does not exceed the mapping's @own limits. */
static inline struct ash_burst ash_burst_for(struct ash_burst burst, const struct ash_limits *own,
					     uint64_t size)
{
	uint64_t iops, bytes_per_s;

	ash_limits_for(own, size, &iops, &bytes_per_s);
	if (iops && iops < burst.iops)
		burst.iops = iops;
	if (bytes_per_s && bytes_per_s < burst.bytes_per_s)
		burst.bytes_per_s = bytes_per_s;
	return burst;
}

/* ------------------------------------------------------------ the limiter */

static inline uint64_t ash_limit_div(uint64_t dividend, uint64_t divisor)
{
#ifdef __KERNEL__
	return div64_u64(dividend, divisor);
#else
	return dividend / divisor;
#endif
}

static inline void ash_bucket_set(struct ash_bucket *b, uint64_t per_s)
{
	per_s = per_s < ASH_LIMIT_MAX ? per_s : ASH_LIMIT_MAX;
	if (b->per_s != per_s)
		*b = (struct ash_bucket){.per_s = per_s};
}

/* Credit that has been spent is not owed when the burst shrinks. */
static inline void ash_bucket_set_burst(struct ash_bucket *b, struct ash_bucket *peak,
					uint64_t per_s, uint32_t seconds)
{
	uint64_t ms = 0, credit_ns;

	ash_bucket_set(peak, b->per_s && per_s > b->per_s ? per_s : 0);
	if (b->per_s && peak->per_s)
		ms = ash_limit_div((peak->per_s - b->per_s) * 1000 * seconds, b->per_s);
	credit_ns = (ms < ASH_LIMIT_MAX ? ms : ASH_LIMIT_MAX) * 1000000;
	if (credit_ns < b->credit_ns && b->held_ns > credit_ns)
		b->held_ns = credit_ns;
	b->credit_ns = credit_ns;
}

static inline void ash_limiter_set_burst(struct ash_limiter *l, struct ash_burst burst)
{
	l->burst = burst;
	ash_bucket_set_burst(&l->ios, &l->burst_ios, burst.iops, burst.seconds);
	ash_bucket_set_burst(&l->bytes, &l->burst_bytes, burst.bytes_per_s, burst.seconds);
}

/*
 * ash_limiter_set() - new limits, 0 = none, from now on. One that changes begins anew, so that
 * nobody waits for what was used up under the old one; the same again changes nothing. A limiter of
 * zeros has no limits.
 */
static inline void ash_limiter_set(struct ash_limiter *l, uint64_t iops, uint64_t bytes_per_s)
{
	ash_bucket_set(&l->ios, iops);
	ash_bucket_set(&l->bytes, bytes_per_s);
	ash_limiter_set_burst(l, l->burst);
}

static inline bool ash_limiter_is_on(const struct ash_limiter *l)
{
	return l->ios.per_s || l->bytes.per_s;
}

static inline void ash_bucket_leak(struct ash_bucket *b, uint64_t ns)
{
	b->held_ns = b->held_ns > ns ? b->held_ns - ns : 0;
}

/* Leaks for @ns. Return: the longer of this bucket's wait and @wait_ns. */
static inline uint64_t ash_bucket_wait(struct ash_bucket *b, uint64_t ns, uint64_t wait_ns)
{
	uint64_t depth_ns = ASH_LIMIT_BURST_NS + b->credit_ns;

	ash_bucket_leak(b, ns);
	return b->held_ns > depth_ns + wait_ns ? b->held_ns - depth_ns : wait_ns;
}

/**
 * ash_limiter_wait() - how long the next I/O has to wait.
 * @now_ns: of a monotonic clock. Should it jump, then ahead gives a burst at most, and back costs
 * no more than the time since the last call. Return: nanoseconds; 0: it may begin now, then
 * ash_limiter_take() it.
 */
static inline uint64_t ash_limiter_wait(struct ash_limiter *l, uint64_t now_ns)
{
	uint64_t ns = now_ns > l->seen_ns ? now_ns - l->seen_ns : 0, wait_ns;

	l->seen_ns = now_ns;
	wait_ns = ash_bucket_wait(&l->ios, ns, 0);
	wait_ns = ash_bucket_wait(&l->bytes, ns, wait_ns);
	wait_ns = ash_bucket_wait(&l->burst_ios, ns, wait_ns);
	return ash_bucket_wait(&l->burst_bytes, ns, wait_ns);
}

static inline void ash_bucket_fill(struct ash_bucket *b, uint64_t amount)
{
	uint64_t worth = amount * 1000000000ull + b->rest;

	if (!b->per_s)
		return;
#ifdef __KERNEL__
	b->held_ns += div64_u64_rem(worth, b->per_s, &b->rest);
#else
	b->held_ns += worth / b->per_s;
	b->rest = worth % b->per_s;
#endif
}

/* @ios and @bytes begin, after ash_limiter_wait() gave 0. More than 8 GiB at once count as 8. */
static inline void ash_limiter_take(struct ash_limiter *l, uint32_t ios, uint64_t bytes)
{
	bytes = bytes < 8ull << 30 ? bytes : 8ull << 30;
	ash_bucket_fill(&l->ios, ios);
	ash_bucket_fill(&l->bytes, bytes);
	ash_bucket_fill(&l->burst_ios, ios);
	ash_bucket_fill(&l->burst_bytes, bytes);
}

#endif
