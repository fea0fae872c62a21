// SPDX-License-Identifier: MIT
#include "tests/sim/faults/pauses.h"

#include "tests/sim/cluster/mdm_int.h"

static void pause_process(const struct pauses *series, struct sim_proc *p)
{
	if (p && !p->paused)
		sim_proc_pause(p, series->pause_ns + sim_below(p->w, series->run_ns / 2));
}

static void on_next(struct sim_event *event)
{
	struct pauses *series = sim_container(event, struct pauses, next);
	struct sim_cluster *c = series->c;

	if (!series->left)
		return;
	series->left--;
	c->w->n.group_pause++;
	sim_trace(c->w, "event=group_pause who=%u ms=%llu", series->who, series->pause_ns / SIM_MS);
	for (unsigned i = 0; series->who & PAUSE_MDMS && i < c->mdm->members; i++)
		pause_process(series, c->mdm->member[i].p);
	for (unsigned i = 0; series->who & PAUSE_SDSS && i < c->shape.sdss; i++)
		for (unsigned r = 0; c->sds[i].p && r < c->sds[i].reactors; r++)
			pause_process(series, c->sds[i].reactor[r].p);
	for (unsigned i = 0; series->who & PAUSE_CLIENTS && i < c->shape.sdcs; i++)
		pause_process(series, c->sdc[i].p);
	sim_in(c->w, event, series->pause_ns + series->run_ns);
}

void pauses_start(struct pauses *series)
{
	series->next.fn = on_next;
	on_next(&series->next);
}

void pauses_start_random(struct pauses *series, struct sim_cluster *c)
{
	struct sim_world *w = c->w;

	if (sim_scheduled(&series->next))
		return;
	series->c = c;
	series->who = (unsigned)sim_between(w, 1, PAUSE_ALL);
	series->left = sim_chance(w, 500) ? 1 : (unsigned)sim_between(w, 2, 8);
	series->pause_ns = sim_between(w, 200 * SIM_MS, 4 * SIM_S / series->left);
	series->run_ns = sim_between(w, SIM_MS, 100 * SIM_MS);
	pauses_start(series);
}
