/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * Headway for a minimum on a full network. A marked request cannot overtake data in a socket or a
 * switch, so while marked requests are late, the client defers the unmarked reads and writes of all
 * its volumes beyond a window of bytes in flight. See docs/internals/device-queue.md.
 *
 * The window follows the latency of marked requests, so it needs neither the link's rate nor its
 * round trip. It is adjusted once per period, and a request counts only in the period in which it
 * was sent and in the next one. An SDS that hangs therefore cannot keep the window full.
 *
 * Other clients may fill the same links. So marked requests carry their lag, and the SDS passes it
 * on as a plea in its replies to all clients, whose windows then follow it too. They cannot check
 * it, so they yield less to a plea than to their own volumes.
 *
 * A client has one struct ash_headway, and a struct ash_headway_sender for each sending thread.
 * For libashlar and the kernel module. Pure; the caller serializes ash_headway_sync().
 */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_HEADWAY_H
#define ASHLAR_COMMON_SHARED_CLIENT_HEADWAY_H

#include "common/shared/guarantee.h"

#define ASH_HEADWAY_ONE 256U		  /* the unit of lags and factors */
#define ASH_HEADWAY_OPEN (1ULL << 40)	  /* a window that defers nothing */
#define ASH_HEADWAY_MIN_BYTES (32U << 10) /* the smallest window */
#define ASH_HEADWAY_AIM_PERCENT 75U	  /* of the latency that a minimum allows */
#define ASH_HEADWAY_KEPT_PERCENT 80U	  /* of the throughput with an open window */
#define ASH_HEADWAY_PERIOD_MS 20U	  /* at least, and two round trips */
#define ASH_HEADWAY_PERIOD_MAX_MS 250U
#define ASH_HEADWAY_PERIOD_REQUESTS 16U	  /* that make a usable rate */
#define ASH_HEADWAY_FIRST_REQUESTS 128U	  /* that make the rate on which the bounds rest */
#define ASH_HEADWAY_CALM_NS 2000000000ULL /* without a late period, until the window ends */
#define ASH_HEADWAY_TRIAL_AFTER 16	  /* periods at the bound; see ash_headway_conclude() */
#define ASH_HEADWAY_TRIAL_PERIODS 2U
#define ASH_HEADWAY_VERDICT_PERIODS 256	  /* for which a trial's result holds */
#define ASH_HEADWAY_PLEA_KEPT_PERCENT 91U /* for another client; a point is for noise */
#define ASH_HEADWAY_PLEA_MEASURE_PERIODS 4U
#define ASH_HEADWAY_PLEA_TRIAL_AFTER 150U /* periods of misses; see ash_headway_plead() */
#define ASH_HEADWAY_PLEA_PAUSE 4U	  /* of a useless plea, in multiples of that */
#define ASH_HEADWAY_LAG_MAX 0xffffU	  /* on the wire */
#define ASH_HEADWAY_MS_NS 1000000ULL

/* The marked requests of one volume since its lag was last reported. */
struct ash_headway_gauge {
	uint64_t since_ns, took_ns, slots;
	uint32_t requests;
	uint16_t lag;	    /* a moving average */
	uint16_t tried_lag; /* when the plea was paused; 0: it is not paused */
	uint16_t plea;	    /* the lag that marked requests carry; 0: none */
	uint64_t held_ns;   /* when the minimum last held, or a pause began or ended */
};

/* Unmarked bytes in flight, by the period in which they were sent. */
struct ash_headway_load {
	uint64_t period, bytes, earlier_bytes;
};

struct ash_headway_tally {
	uint64_t bytes, requests; /* unmarked and answered */
	uint64_t need_bytes;	  /* the smallest window that would have admitted what was sent */
	uint64_t round_trip_ns;	  /* of marked requests */
	uint64_t lag;		  /* the worst volume's latency over its aim; 0: no sample */
	uint64_t plea;		  /* the one that asks for the smallest window; 0: none */
	uint32_t senders;	  /* that had replies */
	bool deferred;
};

/* Zeroed memory has no window, here and in struct ash_headway. */
struct ash_headway_sender {
	uint64_t window_bytes; /* 0: none, and requests need no accounting */
	uint64_t period;
	uint64_t flight_us;   /* as in struct ash_headway */
	uint64_t busy_period; /* the last one in which it counted among the busy senders */
	struct ash_headway_load load;
	struct ash_headway_tally tally;
};

struct ash_headway {
	uint64_t window_bytes; /* of each sender */
	uint64_t period, period_ns, began_ns;
	uint64_t late_ns, answered_ns; /* the last late period; the last unmarked reply */
	uint64_t open_rate;	       /* bytes per millisecond while nothing was deferred */
	uint64_t mean_rate;	       /* a moving average */
	uint64_t full_rate;	       /* open_rate over several periods; 0: not measured yet */
	uint64_t lag;		       /* a moving average, outside trials */
	uint64_t open_lag;	       /* of the last late period in which nothing was deferred */
	uint64_t flight_us;    /* in which the senders transferred their windows; 0: unknown */
	uint64_t tried_bytes;  /* the window that is on trial, or 0 */
	uint32_t open_periods; /* of a trial, or for which only pleas count */
	uint32_t free_periods; /* in a row in which nothing was deferred */
	int32_t bounded;       /* recent periods in which it could not shrink enough */
	struct ash_headway_tally tally;
};

static inline uint64_t ash_headway_max(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

static inline uint64_t ash_headway_min(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t ash_headway_period_ns(uint64_t round_trip_ns)
{
	return ash_headway_min(
		ash_headway_max(2 * round_trip_ns, ASH_HEADWAY_PERIOD_MS * ASH_HEADWAY_MS_NS),
		ASH_HEADWAY_PERIOD_MAX_MS * ASH_HEADWAY_MS_NS);
}

/* ------------------------------------------------------------ pleas */

/* The aim of a minimum above 0, at the queue depth that it needs. */
static inline uint32_t ash_headway_aim_us(uint64_t min_iops)
{
	uint64_t depth = ash_limit_div(min_iops + ASH_GUARANTEE_IOPS_PER_DEPTH - 1,
				       ASH_GUARANTEE_IOPS_PER_DEPTH);

	return (uint32_t)ash_limit_div(depth * 10000 * ASH_HEADWAY_AIM_PERCENT, min_iops);
}

static inline uint64_t ash_headway_latency_ns(uint64_t lag, uint64_t aim_us)
{
	return lag * aim_us * 1000 / ASH_HEADWAY_ONE;
}

/* The value that goes with ASH_F_PLEA. */
static inline uint64_t ash_headway_plea(uint64_t lag, uint64_t aim_us)
{
	return aim_us << 16 | lag;
}

static inline uint64_t ash_headway_plea_lag(uint64_t plea)
{
	return plea & ASH_HEADWAY_LAG_MAX;
}

static inline uint64_t ash_headway_plea_aim_us(uint64_t plea)
{
	return (uint32_t)(plea >> 16);
}

/* Half of the step that would bring the latency to its aim. */
static inline uint64_t ash_headway_wanted_factor(uint64_t lag)
{
	if (!lag)
		return ASH_HEADWAY_ONE + ASH_HEADWAY_ONE / 32;
	return (ASH_HEADWAY_ONE + ash_limit_div(ASH_HEADWAY_ONE * ASH_HEADWAY_ONE, lag)) / 2;
}

/*
 * The step that a plea justifies for a window that is transferred in @flight_us; 0: unknown.
 * Requests that spend less than half of its aim in flight are in no queue that could make the
 * minimum miss, whatever lag it claims. A window holds at least half of its size, since a
 * connection counts twice.
 */
static inline uint64_t ash_headway_plea_factor(uint64_t plea, uint64_t flight_us)
{
	uint64_t aim = ash_headway_plea_aim_us(plea) * ASH_HEADWAY_ONE;

	return ash_headway_max(ash_headway_wanted_factor(ash_headway_plea_lag(plea)),
			       flight_us ? ash_limit_div(aim, flight_us) : 0);
}

/* The lag alone does not decide: a small minimum can have the worst one, and justify nothing. */
static inline void ash_headway_add_plea(struct ash_headway_tally *t, uint64_t plea,
					uint64_t flight_us)
{
	if (!ash_headway_plea_lag(plea) || plea == t->plea)
		return;
	if (!t->plea ||
	    ash_headway_plea_factor(plea, flight_us) < ash_headway_plea_factor(t->plea, flight_us))
		t->plea = plea;
}

/* Call it for each reply to a request. */
static inline void ash_headway_hear(struct ash_headway_sender *s, uint16_t flags, uint64_t mark)
{
	if ((flags & (ASH_F_PLEA | ASH_F_REPLICA)) == ASH_F_PLEA)
		ash_headway_add_plea(&s->tally, mark, s->flight_us);
}

/*
 * Decides what the volume's marked requests report. If the minimum keeps missing, the plea pauses
 * on trial. It resumes early if that adds a third to the latency. Otherwise the delay has another
 * cause, such as this client's CPU. The trial is held here, since one of many neighbours that
 * opened its window would see no effect.
 */
static inline void ash_headway_plead(struct ash_headway_gauge *g, uint64_t lag,
				     uint64_t round_trip_ns, uint64_t now_ns)
{
	uint64_t patience_ns = ASH_HEADWAY_PLEA_TRIAL_AFTER * ash_headway_period_ns(round_trip_ns);
	bool was_idle = !g->lag || now_ns >= g->since_ns + ASH_HEADWAY_CALM_NS;

	lag = ash_headway_min(lag, ASH_HEADWAY_LAG_MAX);
	g->lag = (uint16_t)(was_idle ? lag : (3U * g->lag + lag) / 4);
	if (g->lag * ASH_HEADWAY_AIM_PERCENT <= 100 * ASH_HEADWAY_ONE || was_idle ||
	    (g->tried_lag && (3U * g->lag >= 4U * g->tried_lag ||
			      now_ns >= g->held_ns + ASH_HEADWAY_PLEA_PAUSE * patience_ns))) {
		g->tried_lag = 0;
		g->held_ns = now_ns;
	} else if (!g->tried_lag && now_ns >= g->held_ns + patience_ns) {
		g->tried_lag = g->lag;
		g->held_ns = now_ns;
	}
	g->plea = g->tried_lag ? 0 : g->lag;
}

/* ------------------------------------------------------------ requests */

static inline bool ash_headway_applies(uint8_t op, uint16_t marks)
{
	return (op == ASH_OP_READ || op == ASH_OP_WRITE) && !(marks & ASH_F_GUARANTEED);
}

static inline uint64_t ash_headway_counted(struct ash_headway_load *load, uint64_t period)
{
	if (load->period != period)
		*load = (struct ash_headway_load){
			.period = period,
			.earlier_bytes = load->period + 1 == period ? load->bytes : 0};
	return load->bytes + load->earlier_bytes;
}

/* A connection counts twice, so it may take only as much of the window as it leaves free. */
static inline uint64_t ash_headway_used(struct ash_headway_sender *s, struct ash_headway_load *conn)
{
	return ash_headway_counted(&s->load, s->period) + ash_headway_counted(conn, s->period);
}

/* Whether an unmarked request may be sent on the connection that has the load @conn. */
static inline bool ash_headway_admits(struct ash_headway_sender *s, struct ash_headway_load *conn)
{
	if (!s->window_bytes || ash_headway_used(s, conn) < s->window_bytes)
		return true;
	s->tally.deferred = true;
	return false;
}

/* Whether ash_headway_admits(), which has just refused one connection, would refuse all. */
static inline bool ash_headway_is_full(const struct ash_headway_sender *s)
{
	return s->load.bytes + s->load.earlier_bytes >= s->window_bytes;
}

/* An unmarked request is sent under a window. Return: its period, which is never 0. */
static inline uint64_t ash_headway_sent(struct ash_headway_sender *s, struct ash_headway_load *conn,
					uint32_t bytes)
{
	s->tally.need_bytes = ash_headway_max(s->tally.need_bytes, ash_headway_used(s, conn) + 1);
	s->load.bytes += bytes;
	conn->bytes += bytes;
	return s->period;
}

static inline void ash_headway_uncount(struct ash_headway_load *load, uint64_t period,
				       uint32_t bytes)
{
	if (period == load->period)
		load->bytes -= bytes;
	else if (period + 1 == load->period)
		load->earlier_bytes -= bytes;
}

/*
 * An unmarked request has its reply. One that is taken back needs no call: it expires.
 * @period: from ash_headway_sent(), or 0 if it was sent without a window.
 */
static inline void ash_headway_answered(struct ash_headway_sender *s, struct ash_headway_load *conn,
					uint64_t period, uint32_t bytes)
{
	s->tally.bytes += bytes;
	s->tally.requests++;
	if (!period)
		return;
	ash_headway_uncount(&s->load, period, bytes);
	ash_headway_uncount(conn, period, bytes);
}

/**
 * ash_headway_gauge() - a marked request has its reply.
 * @depth: the volume's outstanding requests, or as many as its minimum needs if that is more.
 */
static inline void ash_headway_gauge(struct ash_headway_sender *s, struct ash_headway_gauge *g,
				     uint64_t min_iops, uint32_t depth, uint32_t bytes,
				     uint64_t sent_ns, uint64_t now_ns)
{
	uint64_t aim_ns, lag, round_trip_ns;

	if (!min_iops)
		return;
	g->took_ns += now_ns - sent_ns;
	g->slots += depth * ash_guarantee_units(bytes);
	g->requests++;
	if (now_ns - g->since_ns < ASH_HEADWAY_PERIOD_MS * ASH_HEADWAY_MS_NS / 2)
		return;
	aim_ns = ash_limit_div(g->slots * (ASH_LIMIT_SECOND_NS / 100 * ASH_HEADWAY_AIM_PERCENT),
			       min_iops);
	lag = ash_limit_div(g->took_ns * ASH_HEADWAY_ONE, aim_ns + 1) + 1;
	s->tally.lag = ash_headway_max(s->tally.lag, lag);
	round_trip_ns = ash_limit_div(g->took_ns, g->requests);
	s->tally.round_trip_ns = ash_headway_max(s->tally.round_trip_ns, round_trip_ns);
	ash_headway_plead(g, lag, ash_headway_latency_ns(g->lag, ash_headway_aim_us(min_iops)),
			  now_ns);
	g->since_ns = now_ns;
	g->took_ns = g->slots = g->requests = 0;
}

/* ------------------------------------------------------------ the window */

/* Leaves the other volumes their part even if their throughput is proportional to the window. */
static inline uint64_t ash_headway_least_factor(uint64_t open_rate, uint64_t rate,
						unsigned kept_percent)
{
	return ash_limit_div(open_rate * (ASH_HEADWAY_ONE * kept_percent / 100), rate + 1);
}

static inline uint64_t ash_headway_flight_us(const struct ash_headway *h, uint64_t rate,
					     uint64_t bytes)
{
	return 1 + ash_limit_div(bytes * 1000 * ash_headway_max(h->tally.senders, 1), rate + 1);
}

static inline bool ash_headway_is_late(const struct ash_headway_tally *t)
{
	return t->lag > ASH_HEADWAY_ONE || ash_headway_plea_lag(t->plea) > ASH_HEADWAY_ONE;
}

/* Whether marked requests take a third longer without the window, when their lag is @open_lag. */
static inline bool ash_headway_has_helped(const struct ash_headway *h, uint64_t open_lag)
{
	return 3 * open_lag >= 4 * h->lag;
}

static inline void ash_headway_resize(struct ash_headway *h, uint64_t rate)
{
	const struct ash_headway_tally *t = &h->tally;
	uint64_t wanted = ash_headway_wanted_factor(t->lag);
	uint64_t factor = ash_headway_max(
		wanted, ash_headway_least_factor(h->open_rate, rate, ASH_HEADWAY_KEPT_PERCENT));
	uint64_t from = t->deferred ? h->window_bytes : t->need_bytes, step = factor, to;
	bool pleaded = h->full_rate && ash_headway_plea_lag(t->plea) > ASH_HEADWAY_ONE;
	bool late = t->lag > ASH_HEADWAY_ONE, bounded;

	if (from)
		h->flight_us = ash_headway_flight_us(h, rate, from);
	if (t->plea && h->full_rate)
		step = ash_headway_max(ash_headway_plea_factor(t->plea, h->flight_us),
				       ash_headway_least_factor(h->full_rate, rate,
								ASH_HEADWAY_PLEA_KEPT_PERCENT));
	if (t->lag)
		step = ash_headway_min(step, factor);
	to = from * ash_headway_min(step, 2 * ASH_HEADWAY_ONE) / ASH_HEADWAY_ONE;
	if (!t->deferred && (!(late || pleaded) || to < ASH_HEADWAY_MIN_BYTES))
		return;
	bounded = late && (to < ASH_HEADWAY_MIN_BYTES ||
			   (factor > wanted && factor > ASH_HEADWAY_ONE - ASH_HEADWAY_ONE / 8));
	h->window_bytes =
		ash_headway_min(ash_headway_max(to, ASH_HEADWAY_MIN_BYTES), ASH_HEADWAY_OPEN);
	h->bounded += bounded ? 1 : -(h->bounded > 0);
	if (h->bounded < ASH_HEADWAY_TRIAL_AFTER)
		return;
	if (t->plea) { /* other clients are yielding too, and an open window would undo that */
		if (!ash_headway_has_helped(h, h->open_lag))
			h->open_periods = ASH_HEADWAY_VERDICT_PERIODS;
		h->bounded = 0;
		return;
	}
	h->tried_bytes = h->window_bytes;
	h->window_bytes = ASH_HEADWAY_OPEN;
	h->open_periods = ASH_HEADWAY_TRIAL_PERIODS;
}

/*
 * Marked requests stayed late, so the window was opened on trial. If that has made them no later,
 * they wait for something else, such as a hard disk or other hosts, and the window stays open.
 */
static inline void ash_headway_conclude(struct ash_headway *h)
{
	if (h->tally.lag && !ash_headway_has_helped(h, h->tally.lag)) {
		h->open_periods = ASH_HEADWAY_VERDICT_PERIODS;
		h->bounded = 0;
	} else {
		h->window_bytes = h->tried_bytes;
		h->bounded = -ASH_HEADWAY_VERDICT_PERIODS;
	}
	h->tried_bytes = 0;
}

/*
 * A plea's bound is too tight to rest on one period's rate. The first period without deferrals
 * still completes the requests of a smaller window, so it does not count.
 */
static inline void ash_headway_measure(struct ash_headway *h, uint64_t rate)
{
	if (h->tally.deferred) {
		h->free_periods = 0;
		h->mean_rate = (7 * h->mean_rate + rate) / 8;
		h->full_rate =
			ash_headway_max(h->full_rate ? h->full_rate : h->open_rate, h->mean_rate);
	} else if (!h->free_periods) {
		h->free_periods = 1;
	} else {
		uint32_t periods = h->free_periods;

		h->free_periods += periods < 8;
		h->mean_rate = ash_limit_div((periods - 1) * h->mean_rate + rate, periods);
		if (periods >= ASH_HEADWAY_PLEA_MEASURE_PERIODS)
			h->full_rate = h->mean_rate;
	}
}

static inline bool ash_headway_is_stuck(const struct ash_headway *h, uint64_t now_ns)
{
	return now_ns >= h->answered_ns + h->period_ns;
}

static inline void ash_headway_end_period(struct ash_headway *h, uint64_t now_ns)
{
	struct ash_headway_tally *t = &h->tally;
	uint64_t rate = ash_limit_div(t->bytes * 1000, ash_limit_div(now_ns - h->began_ns, 1000));

	if (ash_headway_is_late(t))
		h->late_ns = now_ns;
	ash_headway_measure(h, rate);
	if (!t->deferred)
		h->open_rate = rate;
	else if (rate > h->open_rate)
		h->open_rate += (rate - h->open_rate) / 4;
	if (!t->deferred && t->lag > ASH_HEADWAY_ONE)
		h->open_lag = t->lag;
	if (t->lag && !h->tried_bytes)
		h->lag = (3 * h->lag + t->lag) / 4;
	if (h->open_periods && !h->tried_bytes) {
		h->open_periods--;
		t->lag = 0;
	}
	if (now_ns >= h->late_ns + ASH_HEADWAY_CALM_NS) {
		h->window_bytes = h->flight_us = 0;
	} else if (h->tried_bytes) {
		if (!--h->open_periods)
			ash_headway_conclude(h);
	} else if (t->deferred && ash_headway_is_stuck(h, now_ns)) {
		h->window_bytes = ASH_HEADWAY_OPEN;
	} else {
		ash_headway_resize(h, rate);
	}
}

static inline void ash_headway_begin_period(struct ash_headway *h, uint64_t now_ns)
{
	uint64_t round_trip_ns =
		ash_headway_max(h->tally.round_trip_ns,
				ash_headway_latency_ns(ash_headway_plea_lag(h->tally.plea),
						       ash_headway_plea_aim_us(h->tally.plea)));

	if (round_trip_ns)
		h->period_ns = ash_headway_period_ns(round_trip_ns);
	h->period++;
	h->began_ns = now_ns;
	h->tally = (struct ash_headway_tally){0};
}

/*
 * Large replies come in bunches, so the rate of a few can exceed the link's by a fifth. If the
 * first period measured that, the window would have nothing to yield. A plea's bound rests on
 * several periods anyway.
 */
static inline bool ash_headway_period_is_over(const struct ash_headway *h, uint64_t now_ns)
{
	bool measures = !h->open_rate && h->lag > ASH_HEADWAY_ONE;
	uint64_t requests = measures ? ASH_HEADWAY_FIRST_REQUESTS : ASH_HEADWAY_PERIOD_REQUESTS;

	return now_ns >= h->began_ns + h->period_ns &&
	       (h->tally.requests >= requests || ash_headway_is_stuck(h, now_ns) ||
		now_ns >= h->began_ns + ASH_HEADWAY_PERIOD_MAX_MS * ASH_HEADWAY_MS_NS);
}

static inline void ash_headway_merge(struct ash_headway *h, const struct ash_headway_tally *from)
{
	struct ash_headway_tally *to = &h->tally;

	to->bytes += from->bytes;
	to->requests += from->requests;
	to->need_bytes = ash_headway_max(to->need_bytes, from->need_bytes);
	to->round_trip_ns = ash_headway_max(to->round_trip_ns, from->round_trip_ns);
	to->lag = ash_headway_max(to->lag, from->lag);
	ash_headway_add_plea(to, from->plea, h->flight_us);
	to->deferred |= from->deferred;
}

static inline bool ash_headway_wants_sync(const struct ash_headway_sender *s)
{
	return s->window_bytes || ash_headway_is_late(&s->tally);
}

/*
 * Exchanges a sender's tally for the current window. Call it about once per millisecond or more
 * while the sender is busy and wants it, or @h has a window; and at least every
 * ASH_HEADWAY_PERIOD_MS / 2 while it has deferred requests.
 */
static inline void ash_headway_sync(struct ash_headway *h, struct ash_headway_sender *s,
				    uint64_t now_ns)
{
	if (h->window_bytes) {
		ash_headway_merge(h, &s->tally);
		if (s->tally.requests) {
			h->answered_ns = now_ns;
			h->tally.senders += s->busy_period != h->period;
			s->busy_period = h->period;
		}
		if (ash_headway_period_is_over(h, now_ns)) {
			ash_headway_end_period(h, now_ns);
			ash_headway_begin_period(h, now_ns);
		}
	} else if (ash_headway_is_late(&s->tally)) {
		/* The first period is open, and measures. Earlier loads have expired. */
		*h = (struct ash_headway){.window_bytes = ASH_HEADWAY_OPEN,
					  .period = h->period + 1,
					  .late_ns = now_ns,
					  .answered_ns = now_ns,
					  .lag = s->tally.lag,
					  .tally.plea = s->tally.plea,
					  .tally.round_trip_ns = s->tally.round_trip_ns + 1};
		ash_headway_begin_period(h, now_ns);
	}
	s->tally = (struct ash_headway_tally){0};
	s->window_bytes = h->window_bytes;
	s->flight_us = h->flight_us;
	s->period = h->period;
}

#endif
