/* SPDX-License-Identifier: MIT */
/* Pauses of several processes at once, as when their machine is suspended or starved of CPU. */
#ifndef ASHLAR_TESTS_SIM_PAUSES_H
#define ASHLAR_TESTS_SIM_PAUSES_H

#include "tests/sim/cluster/cluster.h"

enum { PAUSE_MDMS = 1, PAUSE_SDSS = 2, PAUSE_CLIENTS = 4, PAUSE_ALL = 7 };

/* A series of @left pauses, with @run_ns between them. Cancel @next before freeing it. */
struct pauses {
	struct sim_cluster *c;
	unsigned who, left;
	uint64_t pause_ns, run_ns;
	struct sim_event next; /* scheduled until the series is over */
};

/* Each process resumes at its own time, within the first half of @run_ns. */
void pauses_start(struct pauses *series);
/* Starts a random series of a few seconds, unless one is in progress. */
void pauses_start_random(struct pauses *series, struct sim_cluster *c);

#endif
