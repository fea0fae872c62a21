// SPDX-License-Identifier: MIT
/* Regression scenarios in which opens reach the MDM late, under a checked load. */
#include "tests/sim/regressions/regression.h"

#define RETRIES_NS (12 * SIM_S) /* in which an open times out twice */
#define RESTART_NS (3 * SIM_S)

static void run_load(const struct loaded_cluster *x, uint64_t ns)
{
	load_go_on(x->load, ns);
	sim_run_for(x->c, ns);
}

static void deliver_opens_of_dead_client(const struct loaded_cluster *x)
{
	struct sim_sdc *client = &x->c->sdc[0];
	struct sim_ctl *cut_off = client->ctl;

	run_load(x, RESTART_NS);
	sim_ctl_catch(cut_off, x->c->w->now + 2 * (RETRIES_NS + RESTART_NS));
	load_twin_loses(x->load, 0); /* closes the volume and opens it again */
	run_load(x, RETRIES_NS);
	sim_sdc_kill(client);
	load_killed(x->load, client);
	sim_sdc_start(client);
	load_start(x->load, client);
	run_load(x, RESTART_NS);
	sim_ctl_release(cut_off);
	run_load(x, RESTART_NS);
}

const struct regression regressions_of_opens[] = {
	{.name = "dead_client_opens_after_its_successor",
	 .marks = {"open_is_overtaken"},
	 .shape = {.sdss = 2, .pg_count = 16},
	 .inject = deliver_opens_of_dead_client},
	{0},
};
