// SPDX-License-Identifier: GPL-2.0-only
/* Relaying in the kernel client. The rules are in common/shared/client/detour.h. */
#include "kmod_int.h"

#include <linux/jiffies.h>

/*
 * Each unreachable relay candidate costs ASH_SDC_DETOUR_MS, and the reactors of an SDS usually fail
 * together. The first laps over the devices therefore try one reactor per SDS. There are two
 * because the first may start in the middle.
 */
#define QUICK_LAPS 2

static struct ask_conn *conn_of(struct ash_detour *detour)
{
	return container_of(detour, struct ask_conn, detour);
}

static bool can_relay(struct ash_detour *target, struct ash_detour *via)
{
	return conn_of(via)->sds != conn_of(target)->sds && conn_of(via)->state == ASK_UP;
}

/* Skips the SDSs of other pools, which may be in another protection domain. */
static struct ash_detour *next_candidate(struct ash_detour *target, struct ash_detour *after)
{
	struct ask_conn *c = conn_of(target), *p = conn_of(after ?: target);
	struct list_head *conns = &c->worker->conns;

	do {
		p = list_is_last(&p->all, conns) ? list_first_entry(conns, struct ask_conn, all)
						 : list_next_entry(p, all);
	} while (p->pool != c->pool);
	return &p->detour;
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
		if (p && !p->detour.lost) {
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
static struct ash_detour *another(struct ash_detour *target)
{
	struct ask_conn *c = conn_of(target);
	struct ask_conn *p = next_after(c, c->asked ? c->asked - 1 : 0);

	while (!p && c->laps < QUICK_LAPS) {
		c->laps++;
		p = next_after(c, 0);
	}
	p = p ?: next_after(c, 0);
	return p ? &p->detour : NULL;
}

struct ask_conn *ask_detour(struct ask_conn *c)
{
	static const struct ash_detour_ops ops = {
		.next = next_candidate, .can_relay = can_relay, .connect = another};

	if (likely(!c->detour.lost))
		return c;
	return conn_of(ash_detour_route(&c->detour, &ops, get_jiffies_64()));
}

bool ask_detour_wants(struct ask_conn *c)
{
	if (c->detour.lost && ash_detour_is_idle(&c->detour, get_jiffies_64(),
						 msecs_to_jiffies(ASH_SDC_DETOUR_IDLE_MS)))
		ask_detour_over(c);
	return c->detour.lost || !list_empty(&c->flows);
}

void ask_detour_silent(struct ask_conn *c)
{
	if (!c->detour.lost) {
		pr_warn("event=sds_not_reached sds=%llu queue=%u reactor=%u note=\"its requests go by way of other SDSs\"\n",
			c->sds, c->worker->queue, c->reactor);
		c->laps = 0;
	}
	ash_detour_begin(&c->detour, get_jiffies_64());
}

void ask_detour_check(struct ask_conn *c)
{
	unsigned long due = c->gone_at + msecs_to_jiffies(ASH_SDC_DETOUR_MS);

	if (c->state == ASK_UP || !c->gone || list_empty(&c->flows))
		return;
	if (!c->detour.lost && time_before(jiffies, due)) {
		ask_worker_timer(c->worker, due);
		return;
	}
	ask_detour_silent(c);
	ask_flows_redispatch(c);
}

void ask_detour_over(struct ask_conn *c)
{
	c->gone = false;
	if (!ash_detour_end(&c->detour))
		return;
	pr_info("event=sds_reached_again sds=%llu queue=%u reactor=%u\n", c->sds, c->worker->queue,
		c->reactor);
}

void ask_detour_unknown(struct ask_conn *c)
{
	ash_detour_fence(&c->detour);
}

void ask_detour_failed(struct ask_req *req, bool passed_on)
{
	struct ask_conn *to = req->target;

	if (!to)
		return;
	if (passed_on)
		ask_detour_unknown(to);
	ash_detour_relay_failed(&to->detour, &req->conn->detour);
}
