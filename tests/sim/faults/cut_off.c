/* SPDX-License-Identifier: MIT */
#include "tests/sim/faults/cut_off.h"

#define LASTS (10 * SIM_S)
#define OLD_ONES_END (13 * SIM_S) /* connections to hosts that lost power, at the latest */
/* With the default lease. Whoever takes over waits for longer ones. */
#define STALL_MOST (2500 * SIM_MS)
#define LEASE_MS 600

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
static uint64_t until;

static bool over(struct sim_cluster *c)
{
	uint64_t waits_ns = load_waits_ns(clients);

	if (waits_ns > most(c))
		sim_fail(c->w, "stall", "an I/O waits for %llu ms for a server that is cut off",
			 (unsigned long long)(waits_ns / SIM_MS));
	return c->w->now >= until;
}

static void watch(struct sim_cluster *c, uint64_t ns)
{
	until = c->w->now + ns;
	sim_run_until(c, over, 2 * ns);
}

void cut_off_is_noticed(struct sim_cluster *c, struct load *load)
{
	clients = load;
	watch(c, OLD_ONES_END);
	load_go_on(load, LASTS);
	watch(c, SIM_S);
	if (c->w->failed)
		return;
	cut_off(c, &c->sds[sim_below(c->w, c->shape.sdss)]);
	watch(c, LASTS);
	sim_net_mend(&c->fabric);
	load_pause(load, true);
}
