/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * Reads from the nearest in-sync replica, shared by libashlar and the kernel module: when a
 * secondary may be asked, which replica is, and what its reply is worth. The argument is in
 * docs/internals/replica-reads.md. The primary is always a correct choice.
 *
 * No allocation, locks or clocks.
 */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_NEAREST_H
#define ASHLAR_COMMON_SHARED_CLIENT_NEAREST_H

#include "common/shared/wire_codec.h"

/* A program that can disable rules for tests defines this first. */
#ifndef ASH_RULE
#define ASH_RULE(name) true
#endif

/* A replica is slow above both: this latency, and this multiple of another replica's. */
#define ASH_NEAREST_SLOW_NS 2000000u
#define ASH_NEAREST_SLOW_TIMES 4u
/* An unused device gets one read after this time, or this multiple of its latency if longer. */
#define ASH_NEAREST_RESAMPLE_NS 1000000000u
#define ASH_NEAREST_RESAMPLE_TIMES 32u
/* For a slow device that pause starts at 1/32 and doubles, so that one delay costs little. */
#define ASH_NEAREST_DOUBLINGS 5u
/* It halves again after this much fast service: a throttled disk is fast only briefly. */
#define ASH_NEAREST_FORGIVE_NS 250000000u
#define ASH_NEAREST_CONNECT_GAP_NS 1000000000u

/* ------------------------------------------------------------ permits */

/* Do the permits that were given for one version of the mapping still hold? */
static inline bool ash_nearest_permits_hold(uint64_t given_for, uint64_t mapping_version)
{
	return given_for == mapping_version || !ASH_RULE(REPLICA_MAPPING);
}

/**
 * struct ash_nearest_facts - what decides whether a read may go to a secondary.
 * @permit_gen:     the generation of the PG's permit; 0: none.
 * @row_gen:        the generation of the row by which the read is routed.
 * @newest_gen:     the highest in any reply to a write that the read may have to see.
 * @map_version:    a map that the row is not older than.
 * @overlaps_write: one that the client has begun and not finished.
 */
struct ash_nearest_facts {
	uint64_t permit_gen, row_gen, newest_gen, map_version;
	bool overlaps_write;
};

static inline bool ash_nearest_may_ask_secondary(const struct ash_nearest_facts *f)
{
	if (f->permit_gen != f->row_gen && ASH_RULE(REPLICA_PERMIT))
		return false;
	/* A write may have been acknowledged without a replica that this row still counts. */
	if (f->newest_gen > f->map_version && ASH_RULE(REPLICA_NEWEST))
		return false;
	return !f->overlaps_write || !ASH_RULE(REPLICA_OVERLAP);
}

/* Does the primary's reply carry a permit? It is for the generation @reply->gen. */
static inline bool ash_nearest_is_permit(const struct ash_hdr *reply, uint64_t mapping_version)
{
	return reply->status == ASH_ST_OK && (reply->flags & ASH_F_REPLICA) &&
	       reply->mark == mapping_version;
}

/*
 * Does a secondary's reply count? If not, the read goes to the primary; a refusal also costs the
 * permit. @overtaken: an overlapping write began meanwhile, which only this replica may have.
 */
static inline bool ash_nearest_reply_counts(const struct ash_hdr *reply, bool overtaken)
{
	return reply->status == ASH_ST_OK && (!overtaken || !ASH_RULE(REPLICA_OVERTAKEN));
}

/* ------------------------------------------------------------ latencies */

/* The reads at one device. All zeroes at first; the caller lowers @reads when an attempt ends. */
struct ash_source {
	uint64_t latency_ns; /* smoothed */
	uint64_t sampled_ns;
	uint64_t progress_ns; /* the last reply, or the start of the first read after a pause */
	uint64_t connected_ns;
	uint64_t fast_since_ns;
	uint32_t reads;	   /* in flight */
	uint8_t doublings; /* of the pause before the next sample */
};

static inline bool ash_source_is_sample_due(const struct ash_source *s, uint64_t now_ns)
{
	uint64_t pause_ns = ASH_NEAREST_RESAMPLE_TIMES * s->latency_ns;

	if (pause_ns < ASH_NEAREST_RESAMPLE_NS)
		pause_ns = ASH_NEAREST_RESAMPLE_NS;
	if (s->latency_ns > ASH_NEAREST_SLOW_NS)
		pause_ns >>= ASH_NEAREST_DOUBLINGS - s->doublings;
	return now_ns > s->sampled_ns + pause_ns;
}

static inline uint64_t ash_source_expected_ns(const struct ash_source *s, uint64_t now_ns)
{
	uint64_t waited_ns = now_ns - s->progress_ns;

	if (s->reads)
		return waited_ns > s->latency_ns ? waited_ns : s->latency_ns;
	return ash_source_is_sample_due(s, now_ns) ? 0 : s->latency_ns;
}

static inline void ash_source_begin_read(struct ash_source *s, uint64_t now_ns)
{
	if (!s->reads++)
		s->progress_ns = now_ns;
}

static inline void ash_source_sample(struct ash_source *s, uint64_t sent_ns, uint64_t now_ns)
{
	uint64_t took_ns = now_ns - sent_ns;
	bool was_unused = ash_source_is_sample_due(s, sent_ns);
	bool was_slow = s->latency_ns > ASH_NEAREST_SLOW_NS;

	s->latency_ns = was_unused ? took_ns : (3 * s->latency_ns + took_ns) / 4;
	s->sampled_ns = s->progress_ns = now_ns;
	if (was_unused && was_slow && s->doublings < ASH_NEAREST_DOUBLINGS)
		s->doublings++;
	if (was_slow) {
		s->fast_since_ns = now_ns;
	} else if (s->doublings && now_ns > s->fast_since_ns + ASH_NEAREST_FORGIVE_NS) {
		s->doublings--;
		s->fast_since_ns = now_ns;
	}
}

/* For a secondary without a connection: is it time for another attempt? */
static inline bool ash_source_connect_now(struct ash_source *s, uint64_t now_ns)
{
	if (now_ns < s->connected_ns + ASH_NEAREST_CONNECT_GAP_NS)
		return false;
	s->connected_ns = now_ns;
	return true;
}

/* ------------------------------------------------------------ the choice */

struct ash_candidate {
	uint64_t latency_ns; /* ash_source_expected_ns() */
	uint8_t distance;    /* lower is nearer */
};

/*
 * Return: the index of the nearest of @count replicas that is not slow. Of equals the first, which
 * should be the primary: its caches then hold what others do not.
 */
static inline unsigned int ash_nearest_best(const struct ash_candidate *all, unsigned int count)
{
	uint64_t slow_ns = all[0].latency_ns;
	unsigned int best = 0;

	for (unsigned int i = 1; i < count; i++)
		if (all[i].latency_ns < slow_ns)
			slow_ns = all[i].latency_ns;
	slow_ns *= ASH_NEAREST_SLOW_TIMES;
	if (slow_ns < ASH_NEAREST_SLOW_NS)
		slow_ns = ASH_NEAREST_SLOW_NS;
	for (unsigned int i = 1; i < count; i++) {
		bool slow = all[i].latency_ns > slow_ns, best_slow = all[best].latency_ns > slow_ns;

		if (slow != best_slow ? best_slow : all[i].distance < all[best].distance)
			best = i;
	}
	return best;
}

#endif
