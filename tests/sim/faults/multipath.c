// SPDX-License-Identifier: MIT
#include "tests/sim/faults/multipath.h"

#define STALL_LIMIT SIM_S
#define CUT_LASTS (4 * SIM_S)

static void ignore_result(void *arg, int code, uint64_t id)
{
}

static void command(struct sim_cluster *c, const struct sim_sds *sds, Pb__AddressAction action,
		    unsigned network, Pb__AddressRole role)
{
	struct ash_endpoint endpoint = sim_endpoint(&sds->host);
	Pb__CmdSdsAddress body = PB__CMD_SDS_ADDRESS__INIT;
	Pb__SdsAddress address = PB__SDS_ADDRESS__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	endpoint.ip[SIM_NETWORK_BYTE] = (uint8_t)network;
	address.ip = (ProtobufCBinaryData){sizeof(endpoint.ip), endpoint.ip};
	address.role = role;
	body.sds = sds->id;
	body.action = action;
	body.address = &address;
	cmd.c_case = PB__COMMAND__C_SDS_ADDRESS;
	cmd.sds_address = &body;
	sim_admin_ask(c, &cmd, ignore_result, NULL);
}

void multipath_set_up(struct sim_cluster *c)
{
	bool rdma = sim_chance(c->w, 400);

	c->w->n.multipath++;
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++)
		c->fabric.has_rdma[i] = rdma && sim_chance(c->w, 800);
	for (unsigned i = 0; i < c->shape.sdss; i++)
		command(c, &c->sds[i], PB__ADDRESS_ACTION__ADDRESS_ADD, 1,
			PB__ADDRESS_ROLE__ADDRESS_BOTH);
}

void multipath_change_address(struct sim_cluster *c, const struct sim_sds *sds)
{
	Pb__AddressAction action = (Pb__AddressAction)sim_below(c->w, 3);
	bool primary = action == PB__ADDRESS_ACTION__ADDRESS_SET_ROLE && sim_chance(c->w, 500);

	c->w->n.address_change++;
	command(c, sds, action, !primary, (Pb__AddressRole)sim_below(c->w, 4));
}

static void cut(struct sim_cluster *c, const struct sim_sds *sds, unsigned network, uint64_t ns)
{
	const struct sim_host *client = &c->sdc[sim_below(c->w, c->shape.sdcs)].host;
	const struct sim_host *host = sim_chance(c->w, 300) ? client : &sds->host;
	bool everywhere = sim_chance(c->w, 300);
	bool only_rdma = c->fabric.has_rdma[host->index] && sim_chance(c->w, 400);

	c->w->n.link_cut++;
	sim_trace(c->w, "event=link_cut host=%s network=%u only_rdma=%u ms=%llu",
		  everywhere ? "all" : host->name, network, only_rdma,
		  (unsigned long long)(ns / SIM_MS));
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		struct sim_link *link = c->fabric.link[i];

		if (!everywhere && i != host->index)
			continue;
		if (only_rdma)
			link[0].rdma_down_until = link[1].rdma_down_until = c->w->now + ns;
		else
			link[network].down_until = c->w->now + ns;
	}
}

void multipath_cut_link(struct sim_cluster *c, const struct sim_sds *sds)
{
	unsigned network = (unsigned)sim_below(c->w, SIM_NETWORKS);

	cut(c, sds, network, sim_between(c->w, 100 * SIM_MS, CUT_LASTS));
}

void multipath_break_mtu(struct sim_cluster *c, const struct sim_sds *sds)
{
	uint64_t ns = sim_between(c->w, 500 * SIM_MS, 5 * SIM_S);
	unsigned networks = (unsigned)sim_between(c->w, 1, SIM_NETWORKS);

	c->w->n.mtu_mismatch++;
	sim_trace(c->w, "event=mtu_mismatch sds=%s networks=%u ms=%llu", sds->host.name, networks,
		  (unsigned long long)(ns / SIM_MS));
	for (unsigned i = 0; i < networks; i++)
		c->fabric.link[sds->host.index][i].small_mtu_until = c->w->now + ns;
}

/* For sim_run_until(). */
static const struct load *clients;
static uint64_t until;

static bool time_is_up(struct sim_cluster *c)
{
	return c->w->now >= until;
}

static bool stays_masked(struct sim_cluster *c)
{
	if (load_waits_ns(clients) > STALL_LIMIT)
		sim_fail(c->w, "failover", "an I/O stalled for over 1 s although a path works");
	else if (!sim_all_in_sync(c))
		sim_fail(c->w, "failover", "a PG degraded although a path works");
	return time_is_up(c);
}

static void run_for(struct sim_cluster *c, bool (*done)(struct sim_cluster *c), uint64_t ns)
{
	until = c->w->now + ns;
	if (!c->w->failed)
		sim_run_until(c, done, 2 * ns);
}

void multipath_check_failover(struct sim_cluster *c, struct load *load)
{
	clients = load;
	run_for(c, time_is_up, 2 * CUT_LASTS);
	load_go_on(load, SIM_NETWORKS * (CUT_LASTS + SIM_S));
	for (unsigned network = 0; network < SIM_NETWORKS; network++) {
		run_for(c, stays_masked, sim_between(c->w, 100 * SIM_MS, SIM_S));
		cut(c, &c->sds[sim_below(c->w, c->shape.sdss)], network, CUT_LASTS);
		run_for(c, stays_masked, CUT_LASTS);
	}
	load_pause(load, true);
}
