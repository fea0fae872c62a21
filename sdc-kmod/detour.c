// SPDX-License-Identifier: GPL-2.0-only
/*
 * The way round: an SDS that leads groups and that this host cannot reach, though its peers can, is
 * sent requests by way of another SDS. No role changes for that. Meanwhile it is tried straight.
 *
 * What was sent, straight or not, may arrive late, also after it was sent again. So whenever we do
 * not know what became of a request, the path to its SDS is raised before anything more is sent
 * there, by whichever way: the SDS then refuses what still has the old one.
 *
 * Connections live as long as their worker, so they may be pointed at.
 */
#include "kmod_int.h"

#include <linux/jiffies.h>

/*
 * Each unreachable relay candidate costs ASH_SDC_DETOUR_MS, and the reactors of an SDS usually fail
 * together. The first laps over the devices therefore try one reactor per SDS. There are two
 * because the first may start in the middle.
 */
#define QUICK_LAPS 2

static bool can_pass_on(const struct ask_conn *via, const struct ask_conn *c)
{
	return via->sds != c->sds && via->state == ASK_UP && !via->lost;
}

/* Each in turn: the one that was tried last may not reach it either. */
static struct ask_conn *choose(struct ask_conn *c)
{
	struct list_head *conns = &c->worker->conns;
	struct ask_conn *end = c->tried ? c->tried : c, *p = end;

	do {
		p = list_is_last(&p->all, conns) ? list_first_entry(conns, struct ask_conn, all)
						 : list_next_entry(p, all);
		/* SDSs of another pool may be in another protection domain. */
		if (p->pool == c->pool && can_pass_on(p, c))
			return p;
	} while (p != end);
	return NULL;
}

/* The server of the next device after that one, if it may be reached. */
static struct ask_conn *next_after(struct ask_conn *c, unsigned long device)
{
	struct ask_route r = {};

	while (ask_map_next_server(c->pool, &device, &r)) {
		struct ask_conn *p;

		if (r.sds == c->sds)
			continue;
		if (c->laps < QUICK_LAPS && ask_conn_any_lost(c->worker, r.sds))
			continue;
		p = ask_conn_of(c->worker, c->pool, &r);
		if (p && !p->lost) {
			c->asked = device;
			return p;
		}
	}
	return NULL;
}

/*
 * No connection to any other: make one. Servers know only those of their own protection domain, to
 * which all of a pool belong. Each in turn here, too: a whole rack may be as far away, and its
 * first servers are tried anew before the last ones have been.
 */
static struct ask_conn *another(struct ask_conn *c)
{
	struct ask_conn *p = next_after(c, c->asked ? c->asked - 1 : 0);

	while (!p && c->laps < QUICK_LAPS) {
		c->laps++;
		p = next_after(c, 0);
	}
	return p ? p : next_after(c, 0);
}

struct ask_conn *ask_detour(struct ask_conn *c)
{
	if (likely(!c->lost))
		return c;
	c->wanted_at = jiffies;
	if (!c->via || !can_pass_on(c->via, c)) {
		c->via = choose(c);
		if (!c->via)
			c->via = another(c);
	}
	return c->via ? c->via : c;
}

bool ask_detour_wants(struct ask_conn *c)
{
	if (c->lost && time_after(jiffies, c->wanted_at + msecs_to_jiffies(ASH_SDC_DETOUR_IDLE_MS)))
		ask_detour_over(c);
	return c->lost || !list_empty(&c->flows);
}

void ask_detour_silent(struct ask_conn *c)
{
	if (!c->lost) {
		pr_warn("event=sds_not_reached sds=%llu queue=%u reactor=%u note=\"its requests go by way of other SDSs\"\n",
			c->sds, c->worker->queue, c->reactor);
		c->laps = 0;
	}
	c->lost = true;
	c->wanted_at = jiffies;
}

void ask_detour_check(struct ask_conn *c)
{
	unsigned long due = c->gone_at + msecs_to_jiffies(ASH_SDC_DETOUR_MS);

	if (c->state == ASK_UP || !c->gone || list_empty(&c->flows))
		return;
	if (!c->lost && time_before(jiffies, due)) {
		ask_worker_timer(c->worker, due);
		return;
	}
	ask_detour_silent(c);
	ask_flows_redispatch(c);
}

void ask_detour_over(struct ask_conn *c)
{
	c->gone = false;
	if (!c->lost)
		return;
	c->lost = false;
	c->via = c->tried = NULL;
	pr_info("event=sds_reached_again sds=%llu queue=%u reactor=%u\n", c->sds, c->worker->queue,
		c->reactor);
}

void ask_detour_unknown(struct ask_conn *c)
{
	c->raise = true;
}

void ask_detour_failed(struct ask_req *req, bool passed_on)
{
	struct ask_conn *to = req->target;

	if (!to)
		return;
	if (passed_on)
		ask_detour_unknown(to);
	if (to->via == req->conn) {
		to->tried = to->via;
		to->via = NULL;
	}
}
