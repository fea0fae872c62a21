// SPDX-License-Identifier: MIT
#include "tests/sim/faults/long_comparison.h"

#include "sds/core/pg/pg.h"

static void after_turn(void *arg, const struct sim_reactor *reactor)
{
	const struct sim_cluster *c = arg;

	if (c->w->now >= c->comparisons_ns)
		return;
	ash_list_each(l, &reactor->core->restless) {
		struct sds_pg *pg = ash_container_of(l, struct sds_pg, unrest);

		if (pg->returns.active || pg_is_urgent(pg))
			pg->sync_ns = reactor->core->port->turn_ns + 100 * MS;
	}
}

void long_comparison(struct sim_cluster *c, uint64_t ns)
{
	c->comparisons_ns = c->w->now + ns;
	c->turn_watch[3] = (struct sim_turn_watch){after_turn, c};
}
