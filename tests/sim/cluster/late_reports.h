/* SPDX-License-Identifier: MIT */
/* Heartbeats that arrive in time, but whose usage reports do not. */
#ifndef ASHLAR_TESTS_SIM_CLUSTER_LATE_REPORTS_H
#define ASHLAR_TESTS_SIM_CLUSTER_LATE_REPORTS_H

#include "tests/sim/cluster/cluster.h"

/* Of one SDS. Zeroed memory delays nothing. */
struct late_reports {
	uint64_t until;
	bool totals; /* not only the lists of nodes and the seal reports */
	struct late_device {
		uint64_t device, used, free, kept, shard_bytes, stubs, stray_bytes;
	} last[SIM_DISKS_MAX];
};

/* Until @late->until, makes @beat repeat the usage that the last timely one has reported. */
void late_reports_apply(struct late_reports *late, uint64_t now, Pb__Heartbeat *beat);
struct late_reports *sim_ctl_reports(struct sim_ctl *ctl);

#endif
