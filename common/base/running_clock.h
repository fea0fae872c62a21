/* SPDX-License-Identifier: MIT */
/*
 * The two clocks of an event loop; docs/internals/time.md says which to use.
 *
 * Running time, a plain uint64_t in nanoseconds, omits the time for which the loop could not read
 * its events. Timers and timeouts use it, so a process blames nobody for its own pause. It never
 * runs faster than real time, and has no meaning outside its loop.
 */
#ifndef ASHLAR_COMMON_BASE_RUNNING_CLOCK_H
#define ASHLAR_COMMON_BASE_RUNNING_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

/* The most that one turn, or one late wake-up, adds to running time. */
#define ASH_TURN_MAX_NS 100000000ULL

/* A reading of the monotonic clock, which includes pauses. Leases expire by it. */
struct ash_real_time {
	uint64_t ns;
};

static inline struct ash_real_time ash_real_at(uint64_t monotonic_ns)
{
	return (struct ash_real_time){monotonic_ns};
}

static inline struct ash_real_time ash_real_add(struct ash_real_time t, uint64_t ns)
{
	return ash_real_at(t.ns + ns);
}

static inline bool ash_real_before(struct ash_real_time a, struct ash_real_time b)
{
	return a.ns < b.ns;
}

/* 0 if @to is before @from. */
static inline uint64_t ash_real_elapsed_ns(struct ash_real_time from, struct ash_real_time to)
{
	return to.ns > from.ns ? to.ns - from.ns : 0;
}

/* Belongs to the loop's thread. When zeroed, it follows real time until the first turn. */
struct ash_running_clock {
	uint64_t skipped_ns; /* real time minus running time; never decreases */
	uint64_t limit_ns;   /* running time at which the current turn or sleep stops counting */
};

/* Beyond the limit, each reading adds 1 ns, so that timestamps still order events. */
static inline uint64_t ash_running_read(struct ash_running_clock *c, struct ash_real_time now)
{
	if (now.ns - c->skipped_ns > c->limit_ns && c->limit_ns)
		c->skipped_ns = now.ns - ++c->limit_ns;
	return now.ns - c->skipped_ns;
}

/* Begins a turn. Return: the running time. */
static inline uint64_t ash_running_turn(struct ash_running_clock *c, struct ash_real_time now)
{
	uint64_t running_ns = ash_running_read(c, now);

	c->limit_ns = running_ns + ASH_TURN_MAX_NS;
	return running_ns;
}

/* The loop intends to sleep until the running time @until_ns; UINT64_MAX = until an event. */
static inline void ash_running_sleep(struct ash_running_clock *c, struct ash_real_time now,
				     uint64_t until_ns)
{
	if (until_ns > ash_running_turn(c, now) &&
	    __builtin_add_overflow(until_ns, ASH_TURN_MAX_NS, &c->limit_ns))
		c->limit_ns = UINT64_MAX;
}

/*
 * Exact for the latest reading, and for a future time unless a pause intervenes. An older reading
 * comes out too late by the pauses since, so never convert a stored timestamp.
 */
static inline struct ash_real_time ash_running_to_real(const struct ash_running_clock *c,
						       uint64_t running_ns)
{
	return ash_real_at(running_ns + c->skipped_ns);
}

#endif
