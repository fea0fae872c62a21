/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * Completion rules of a flush, shared by libashlar and the kernel module. Pure.
 *
 * A volume runs one flush round at a time. The round is complete when the current primary of each
 * relevant PG has replied in it, and the client's map is as new as every reply: an SDS with a newer
 * map may have lost PGs that the client still attributes to it.
 *
 * After a handover the old primary keeps unflushed data, which the new one flushes only if it knows
 * that it leads the PG. So a request names the newest row its SDS must know, and an SDS is asked
 * again if it took over a PG after the request, or if its reply is older than one of its rows.
 */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_FLUSH_ROUND_H
#define ASHLAR_COMMON_SHARED_CLIENT_FLUSH_ROUND_H

#include "common/shared/wire_codec.h"

enum ash_flush_state { ASH_FLUSH_UNSENT, ASH_FLUSH_IN_FLIGHT, ASH_FLUSH_REPLIED };

/* One SDS in a round. A round starts with every target ASH_FLUSH_UNSENT. */
struct ash_flush_target {
	uint64_t gen;	  /* newest row among the PGs it leads */
	uint64_t version; /* placement version of its reply */
	enum ash_flush_state state;
	bool needed;	/* the caller clears this before it walks the rows */
	bool took_over; /* a PG, after the request was sent */
	bool confirmed; /* it led all its PGs when it replied, so later rows do not matter */
};

enum ash_flush_step {
	ASH_FLUSH_SATISFIED,
	ASH_FLUSH_CANCEL, /* satisfied; withdraw the request, for the SDS may be dead */
	ASH_FLUSH_SEND,
	ASH_FLUSH_WAIT,
};

/* The target leads a relevant PG at @gen. @took_over: it did not at the previous walk. */
static inline void ash_flush_need(struct ash_flush_target *t, uint64_t gen, bool took_over)
{
	t->needed = true;
	if (gen > t->gen)
		t->gen = gen;
	t->took_over |= took_over;
}

static inline void ash_flush_sent(struct ash_flush_target *t)
{
	t->state = ASH_FLUSH_IN_FLIGHT;
	t->took_over = false;
	t->confirmed = false;
}

static inline void ash_flush_replied(struct ash_flush_target *t, uint64_t place_version)
{
	t->state = ASH_FLUSH_REPLIED;
	t->version = place_version;
}

/* Discards or confirms a reply. All rows up to @map_version must have been walked. */
static inline void ash_flush_validate(struct ash_flush_target *t, uint64_t map_version)
{
	if (t->state != ASH_FLUSH_REPLIED)
		return;
	if (t->took_over || (!t->confirmed && t->gen > t->version))
		t->state = ASH_FLUSH_UNSENT;
	else
		t->confirmed |= map_version >= t->version;
}

static inline enum ash_flush_step ash_flush_next(struct ash_flush_target *t, uint64_t map_version)
{
	ash_flush_validate(t, map_version);
	if (t->state == ASH_FLUSH_IN_FLIGHT)
		return t->needed ? ASH_FLUSH_WAIT : ASH_FLUSH_CANCEL;
	return t->needed && t->state == ASH_FLUSH_UNSENT ? ASH_FLUSH_SEND : ASH_FLUSH_SATISFIED;
}

/*
 * Which PGs are relevant. A *whole* round covers all PGs of the volume, for any writer. After one
 * has succeeded, a client with an exclusive mapping needs only those that it has changed since.
 */
struct ash_flush_reach {
	bool whole;   /* the current round is */
	bool covered; /* a whole round has succeeded since the last reset */
	bool reset;   /* since the current round began */
};

/* There may be unflushed changes that the client has not recorded. */
static inline void ash_flush_reach_reset(struct ash_flush_reach *r)
{
	r->covered = false;
	r->reset = true;
}

static inline void ash_flush_reach_begin(struct ash_flush_reach *r, bool shared)
{
	r->whole = shared || !r->covered;
	r->reset = false;
}

static inline void ash_flush_reach_succeeded(struct ash_flush_reach *r)
{
	r->covered |= r->whole && !r->reset;
}

/*
 * A flush after each single write costs a second round trip. After a few such commits the write is
 * sent with FUA, which leaves the flush no PG. A wrong prediction costs only time.
 *
 * The history is one byte, initially 0: a count of commits, and a flag for a change since the last.
 */
#define ASH_COMMITS_MIN 3u
#define ASH_COMMIT_CHANGED 0x80u

static inline uint8_t ash_commits_after_change(uint8_t history)
{
	return history & ASH_COMMIT_CHANGED ? ASH_COMMIT_CHANGED : history | ASH_COMMIT_CHANGED;
}

static inline uint8_t ash_commits_after_flush(uint8_t history)
{
	uint8_t count = history & ~ASH_COMMIT_CHANGED;

	return count + (history & ASH_COMMIT_CHANGED && count < ASH_COMMITS_MIN);
}

/* Is the change that @history has just recorded likely to be followed by a flush? */
static inline bool ash_commits_predict_flush(uint8_t history)
{
	return history == (ASH_COMMIT_CHANGED | ASH_COMMITS_MIN);
}

/*
 * When all replicas of a PG lose their volatile caches (the row's cold_at), unflushed writes may be
 * gone and the next flush fails. This is libashlar's rule; the module's is in sdc-kmod/flush.c.
 *
 * That failure says nothing about a write that is still in flight. If the write was split, one part
 * may already be lost while the rest succeeds later, so the first flush after it fails too. Such
 * repeats do not count as reports; otherwise continuous writes would fail flushes for ever.
 */
struct ash_cache_loss {
	bool found; /* set by the caller */
	bool repeat;
	uint16_t reports; /* a write records this when it starts */
};

/* The last part of a split write without FUA has succeeded. */
static inline void ash_cache_loss_split_done(struct ash_cache_loss *loss, uint16_t reports_at_start)
{
	loss->repeat |= loss->reports != reports_at_start;
}

/* A flush is about to succeed. True: it must fail, and so must all flushes already submitted. */
static inline bool ash_cache_loss_report(struct ash_cache_loss *loss)
{
	bool fails = loss->found || loss->repeat;

	loss->reports += loss->found;
	loss->found = false;
	loss->repeat = false;
	return fails;
}

#endif
