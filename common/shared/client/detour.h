/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * When and through whom a client relays, shared by libashlar and the kernel module. Requests for a
 * primary that the client cannot reach go through another SDS, while the client keeps trying to
 * connect directly. No PG role changes.
 *
 * A request, direct or relayed, may arrive after its retry. So whenever its fate is unknown, the
 * client raises the path number of the target before it sends there again by any route. The SDS
 * then refuses everything with the old number.
 *
 * No allocation, locks or clocks. Times are in any monotonic unit of the caller's.
 */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_DETOUR_H
#define ASHLAR_COMMON_SHARED_CLIENT_DETOUR_H

#include "common/shared/wire_codec.h"

/**
 * struct ash_detour - embedded in each connection to an SDS; all zeroes means direct.
 * Connections point at each other, so all of a queue's are freed together.
 * @via:       the relay; NULL: to be chosen.
 * @tried:     the relay that failed last.
 * @wanted_at: the last request for the SDS while it was lost.
 * @lost:      the SDS is unreachable, and its requests are relayed.
 * @raise:     the path number must be raised before the next request. The caller clears it.
 */
struct ash_detour {
	struct ash_detour *via, *tried;
	uint64_t wanted_at;
	bool lost, raise;
};

/**
 * struct ash_detour_ops - the client's connections, as candidates to relay for @target.
 * @next:      the candidate after @after in a cycle, or with NULL the first. Never NULL.
 * @can_relay: whether @via is connected, and leads to another SDS that knows the target.
 * @connect:   none can relay: an SDS to connect to for that purpose, or NULL.
 */
struct ash_detour_ops {
	struct ash_detour *(*next)(struct ash_detour *target, struct ash_detour *after);
	bool (*can_relay)(struct ash_detour *target, struct ash_detour *via);
	struct ash_detour *(*connect)(struct ash_detour *target);
};

static inline bool ash_detour_usable(struct ash_detour *target, struct ash_detour *via,
				     const struct ash_detour_ops *ops)
{
	return via && !via->lost && ops->can_relay(target, via);
}

/* Round robin, because the relay that failed last may not reach the target either. */
static inline struct ash_detour *ash_detour_choose(struct ash_detour *target,
						   const struct ash_detour_ops *ops)
{
	struct ash_detour *first = ops->next(target, target->tried), *via = first;

	do {
		if (ash_detour_usable(target, via, ops))
			return via;
		via = ops->next(target, via);
	} while (via != first);
	return ops->connect(target);
}

/* Return: the relay for a request to @target, which is lost; @target itself if there is none. */
static inline struct ash_detour *ash_detour_route(struct ash_detour *target,
						  const struct ash_detour_ops *ops, uint64_t now)
{
	target->wanted_at = now;
	if (!ash_detour_usable(target, target->via, ops))
		target->via = ash_detour_choose(target, ops);
	return target->via ? target->via : target;
}

/* The SDS is unreachable. */
static inline void ash_detour_begin(struct ash_detour *target, uint64_t now)
{
	target->lost = true;
	target->wanted_at = now;
}

/* Requests go directly again. Return: true if they were relayed. */
static inline bool ash_detour_end(struct ash_detour *target)
{
	if (!target->lost)
		return false;
	target->lost = false;
	target->via = NULL;
	target->tried = NULL;
	return true;
}

/* Whether a lost SDS has had no request for longer than @idle, so that the detour should end. */
static inline bool ash_detour_is_idle(const struct ash_detour *target, uint64_t now, uint64_t idle)
{
	return now > target->wanted_at + idle;
}

/* A request that was sent to @target may still arrive there. */
static inline void ash_detour_fence(struct ash_detour *target)
{
	target->raise = true;
}

/* A request got no reply through @via, so the next one tries another relay. */
static inline void ash_detour_relay_failed(struct ash_detour *target, struct ash_detour *via)
{
	if (target->via != via)
		return;
	target->tried = via;
	target->via = NULL;
}

#endif
