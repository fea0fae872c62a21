/* SPDX-License-Identifier: MIT */
/* After a total outage, real PGs wait minutes for their resync. Simulated ones are too small for
 * that. */
#ifndef ASHLAR_TESTS_SIM_FAULTS_LONG_COMPARISON_H
#define ASHLAR_TESTS_SIM_FAULTS_LONG_COMPARISON_H

#include "tests/sim/cluster/cluster.h"

/* For @ns from now, no PG that has restarted begins a resync. */
void long_comparison(struct sim_cluster *c, uint64_t ns);

#endif
