// SPDX-License-Identifier: MIT
#include "tests/sim/admin/write_minimum.h"

#include "mdm/core/state/gate.h"
#include "mdm/core/state/write_minimum.h"
#include "tests/sim/checks/acks.h"

/* The leader refuses it before the upgrade, and while a PG has only one current replica. */
static void on_answer(void *arg, int code, uint64_t id)
{
}

static void ask(struct sim_cluster *c, uint64_t pool, uint32_t minimum)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	body.pool = pool;
	body.min_write_replicas = minimum;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &body;
	sim_trace(c->w, "event=write_minimum pool=%llu count=%u", (unsigned long long)pool,
		  minimum);
	sim_admin_ask(c, &cmd, on_answer, NULL);
}

static void look_at_pool(struct write_minimum *m, const struct mdm_state *st, unsigned index)
{
	const Pb__Pool *pool = mdm_pool(st, m->c->pool[index]);
	uint64_t *override_ns = &m->override_ns[index];
	struct sim_world *w = m->c->w;

	if (pool->min_write_replicas && !mdm_gate_enabled(st, ASH_GATE_OUTAGES))
		sim_fail(w, "upgrade", "pool %s has a write minimum before the upgrade",
			 pool->name);
	if (pool->min_write_replicas < 2)
		ask(m->c, pool->id, 2);
	if (pool->min_write_replicas < 2 || !mdm_pgs_below(st, pool, 2))
		*override_ns = 0;
	else if (!*override_ns)
		*override_ns = w->now + sim_between(w, SIM_S, 15 * SIM_S);
	else if (w->now >= *override_ns)
		ask(m->c, pool->id, 1);
}

static void step(struct sim_event *event)
{
	struct write_minimum *m = sim_container(event, struct write_minimum, next);
	const struct mdm_state *st = sim_mdm_state(m->c->mdm);

	for (unsigned i = 0; st && i < m->c->shape.pools; i++)
		look_at_pool(m, st, i);
	sim_in(m->c->w, &m->next, sim_between(m->c->w, 100 * SIM_MS, SIM_S));
}

void write_minimum_start(struct write_minimum *m, struct sim_cluster *c)
{
	m->c = c;
	m->next.fn = step;
	acks_watch(c);
	step(&m->next);
}

void write_minimum_calm(struct write_minimum *m)
{
	if (m->c)
		sim_cancel(m->c->w, &m->next);
}

void write_minimum_set(const struct write_minimum *m, uint32_t minimum)
{
	if (!m->c)
		return;
	sim_admin_await(m->c);
	if (m->c->w->failed || !sim_await_log(m->c))
		return;
	for (unsigned i = 0; i < m->c->shape.pools; i++)
		ask(m->c, m->c->pool[i], minimum);
	sim_admin_await(m->c);
	sim_await_log(m->c);
}
