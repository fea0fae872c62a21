/* SPDX-License-Identifier: MIT */
#include "tests/sim/admin/policy.h"

#include <string.h>

#include "common/base/gate.h"
#include "common/map/policy.h"

/* Bandwidths are such that what a simulated device holds is moved well within the time to rest. */
static void draw(struct sim_cluster *c, Pb__Policy *p)
{
	struct sim_world *w = c->w;

	pb__policy__init(p);
	p->kind = (Pb__PolicyKind)sim_below(w, 4);
	p->concurrent_per_device = (uint32_t)sim_between(w, 1, 5);
	p->bw_kib_per_s = sim_chance(w, 300) ? 0 : (uint32_t)sim_between(w, 2048, 40960);
	p->app_iops_threshold = sim_chance(w, 500) ? 0 : (uint32_t)sim_between(w, 1, 100);
	p->app_bw_kib_per_s = sim_chance(w, 500) ? 0 : (uint32_t)sim_between(w, 1, 1000);
	p->quiet_ms = (uint32_t)sim_below(w, 3000);
	if (p->quiet_ms % 5 == 0 && (ash_map_features(c->map) & ASH_GATE_LATENCY_TARGET)) {
		p->kind = PB__POLICY_KIND__POLICY_LATENCY_TARGET;
		p->max_p99_us = 100 + 10 * p->quiet_ms;
		p->min_kib_per_s = 2048;
	} else if (p->quiet_ms % 5 == 1 && ash_map_has_feature(c->map, ASH_GATE_SHARES)) {
		p->kind = PB__POLICY_KIND__POLICY_SHARE;
		p->share_percent = p->app_iops_threshold % (ASH_SHARE_MAX + 1); /* 0: the default */
	}
}

/* All the time, or from time to time. */
static void scrub(struct sim_cluster *c, uint64_t pool)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdScrub s = PB__CMD_SCRUB__INIT;

	s.pool = pool;
	s.period_s = (uint32_t)sim_between(c->w, 1, 10);
	s.start = sim_chance(c->w, 500);
	cmd.c_case = PB__COMMAND__C_SCRUB;
	cmd.scrub = &s;
	sim_mdm_propose(c->mdm, &cmd);
}

void policy_end_scrub(struct sim_cluster *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdScrub s = PB__CMD_SCRUB__INIT;

	s.pause = PB__SCRUB_PAUSE__SCRUB_PAUSE;
	cmd.c_case = PB__COMMAND__C_SCRUB;
	cmd.scrub = &s;
	for (unsigned i = 0; i < c->shape.pools; i++) {
		s.pool = c->pool[i];
		sim_mdm_propose(c->mdm, &cmd);
	}
}

void policy_change(struct sim_cluster *c)
{
	Pb__Policy rebuild, rebalance;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	draw(c, &rebuild);
	draw(c, &rebalance);
	set.pool = c->pool[sim_below(c->w, c->shape.pools)];
	if (sim_chance(c->w, 300))
		scrub(c, set.pool);
	if (sim_chance(c->w, 800))
		set.rebuild = &rebuild;
	if (sim_chance(c->w, 800))
		set.rebalance = &rebalance;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	sim_mdm_propose(c->mdm, &cmd);
	c->w->n.policy++;
}

static bool same(const struct ash_policy *a, const struct ash_policy *b)
{
	return a->kind == b->kind && a->concurrent == b->concurrent;
}

/* What waits for a policy may wait for long: clients need the memory. */
static void look_at_memory(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++) {
		unsigned idle = 0;

		for (unsigned r = 0; r < c->sds[i].reactors; r++)
			idle += sds_idle_buffers(c->sds[i].reactor[r].core);
		if (idle)
			sim_fail(c->w, "policy", "%s has %u buffers for steps that do not begin",
				 c->sds[i].host.name, idle);
	}
}

static void look_at_device(struct sim_cluster *c, struct policy_watch *watch, unsigned i,
			   unsigned d, unsigned why, const struct ash_policy *p)
{
	const struct sds *core = sim_owner(&c->sds[i], c->sds[i].device[d])->core;
	struct policy_seen *seen = &watch->dev[i][d][why];
	unsigned has = sds_steps(core, c->sds[i].device[d], why);

	/* What began under another policy may end under this one. */
	if (seen->core == core && same(p, &seen->policy) && has > seen->steps &&
	    has > p->concurrent && p->kind == PB__POLICY_KIND__POLICY_LIMIT_CONCURRENT)
		sim_fail(c->w, "policy",
			 "%s moves data of a device in %u steps at a time, and its policy allows "
			 "%u",
			 c->sds[i].host.name, has, p->concurrent);
	*seen = (struct policy_seen){core, *p, has};
}

static void look_at_server(struct sim_cluster *c, struct policy_watch *watch, unsigned i)
{
	for (unsigned why = 0; why < SDS_PACE_WHYS; why++) {
		for (unsigned d = 0; d < c->shape.disks; d++) {
			uint64_t pool = c->pool[sim_pool_of_disk(&c->shape, i, d)];
			const struct ash_policy *p = sds_policy(
				sim_owner(&c->sds[i], c->sds[i].device[d])->core, pool, why);

			if (p)
				look_at_device(c, watch, i, d, why, p);
		}
	}
}

void policy_look(struct sim_cluster *c, struct policy_watch *watch)
{
	look_at_memory(c);
	for (unsigned i = 0; i < c->shape.sdss; i++)
		if (c->sds[i].p)
			look_at_server(c, watch, i);
		else
			memset(watch->dev[i], 0, sizeof(watch->dev[i]));
}
