/* SPDX-License-Identifier: MIT */
#include "tests/sim/faults/cut_off.h"

#define LASTS (10 * SIM_S)
#define OLD_ONES_END (13 * SIM_S) /* connections to hosts that lost power, at the latest */
/* With the default lease. Whoever takes over waits for longer ones. */
#define STALL_MOST (2500 * SIM_MS)
#define LEASE_MS 600
#define MTU_VERDICT (3 * SIM_S) /* a rate-limited probe, and two lost echoes */

/* @way 0: nobody reaches it, 1: it reaches nobody, 2: both. */
static void part(struct sim_cluster *c, const struct sim_host *one, const struct sim_host *other,
		 unsigned way)
{
	if (way != 0)
		sim_net_cut(&c->fabric, one, other, true);
	if (way != 1)
		sim_net_cut(&c->fabric, other, one, true);
}

void cut_off(struct sim_cluster *c, const struct sim_sds *s)
{
	const unsigned *set = c->shape.fault_set_of;
	bool all = sim_chance(c->w, 300);
	unsigned way = sim_chance(c->w, 600) ? 2 : (unsigned)sim_below(c->w, 2);

	c->w->n.cut_off++;
	sim_trace(c->w, "event=cut_off sds=%s fault_set=%u way=%u", s->host.name, all, way);
	for (unsigned i = 0; i < c->shape.sdss; i++) {
		if (i != s->index && !(all && set[i] == set[s->index]))
			continue;
		for (unsigned o = 0; o < c->shape.sdss; o++)
			if (o != i && !(all && set[o] == set[i]))
				part(c, &c->sds[i].host, &c->sds[o].host, way);
		for (unsigned o = 0; o < sim_sdcs(c); o++)
			part(c, &c->sds[i].host, &c->sdc[o].host, way);
	}
}

static uint64_t most(const struct sim_cluster *c)
{
	uint32_t lease = c->shape.lease_ms;

	return STALL_MOST + (lease > LEASE_MS ? 2 * (lease - LEASE_MS) * SIM_MS : 0);
}

/* For sim_run_until(). */
static const struct load *clients;
static uint64_t until, extra_ns;

static bool over(struct sim_cluster *c)
{
	uint64_t waits_ns = load_waits_ns(clients);

	if (waits_ns > most(c) + extra_ns)
		sim_fail(c->w, "stall", "an I/O waits for %llu ms for a server that is cut off",
			 (unsigned long long)(waits_ns / SIM_MS));
	return c->w->now >= until;
}

static void watch(struct sim_cluster *c, uint64_t ns)
{
	until = c->w->now + ns;
	sim_run_until(c, over, 2 * ns);
}

static void start_load(struct sim_cluster *c, struct load *load, uint64_t verdict_ns)
{
	clients = load;
	extra_ns = verdict_ns;
	watch(c, OLD_ONES_END);
	load_go_on(load, LASTS);
	watch(c, SIM_S);
}

void cut_off_is_noticed(struct sim_cluster *c, struct load *load)
{
	start_load(c, load, 0);
	if (c->w->failed)
		return;
	cut_off(c, &c->sds[sim_below(c->w, c->shape.sdss)]);
	watch(c, LASTS);
	sim_net_mend(&c->fabric);
	load_pause(load, true);
}

/* A brief stall uses up the probes' rate limit, so that writes time out before the next probe. */
void mtu_mismatch_is_noticed(struct sim_cluster *c, struct load *load)
{
	const struct sim_sds *s = &c->sds[sim_below(c->w, c->shape.sdss)];
	struct sim_link *link = c->fabric.link[s->host.index];
	uint64_t stall_ns = sim_chance(c->w, 800) ? sim_between(c->w, 300, 400) * SIM_MS : 0;

	start_load(c, load, MTU_VERDICT);
	for (unsigned i = 0; i < SIM_NETWORKS; i++)
		link[i].down_until = c->w->now + stall_ns;
	watch(c, stall_ns + sim_between(c->w, 20, 600) * SIM_MS);
	if (c->w->failed)
		return;
	sim_trace(c->w, "event=lasting_mtu_mismatch sds=%s", s->host.name);
	for (unsigned i = 0; i < SIM_NETWORKS; i++)
		link[i].small_mtu_until = c->w->now + LASTS;
	watch(c, LASTS);
	load_pause(load, true);
}
