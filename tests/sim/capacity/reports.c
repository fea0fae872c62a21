// SPDX-License-Identifier: MIT
/* Late usage reports in a capacity run. */
#include <sys/param.h>

#include "tests/sim/capacity/capacity_int.h"
#include "tests/sim/cluster/late_reports.h"

#define LATE_MOST_S 60

void reports_hold(struct capacity *k, unsigned sdss, uint64_t ns, bool totals)
{
	sim_trace(k->w, "event=late_reports sdss=%#x ms=%llu totals=%d", sdss,
		  (unsigned long long)(ns / SIM_MS), totals);
	k->late_until = k->w->now + ns;
	for (unsigned i = 0; i < k->c->shape.sdss; i++) {
		if (!k->c->sds[i].p)
			continue;
		sim_ctl_reports(k->c->sds[i].ctl)->until = sdss >> i & 1 ? k->late_until : 0;
		sim_ctl_reports(k->c->sds[i].ctl)->totals = totals;
	}
}

bool reports_are_late(const struct capacity *k)
{
	return k->w->now < k->late_until;
}

void reports_delay_some(struct capacity *k)
{
	static const unsigned most_s[] = {2, 10, LATE_MOST_S};
	uint64_t ns = most_s[sim_below(k->w, 3)] * SIM_S;
	unsigned sdss =
		sim_chance(k->w, 500) ? ~0U : (unsigned)sim_below(k->w, 1U << SIM_SDS_DRAWN_MAX);

	if (reports_are_late(k) || !sim_chance(k->w, 300))
		return;
	ns = sim_between(k->w, ns / 4, ns);
	reports_hold(k, sdss, ns, sim_chance(k->w, 700));
}

void reports_release(struct capacity *k)
{
	if (reports_are_late(k))
		reports_hold(k, 0, 0, false);
}
