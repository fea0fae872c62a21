/* SPDX-License-Identifier: MIT */
/*
 * Devices that come and go while clients use the others. Some that a seed draws are left out when
 * the system is set up; the operator adds them later, in the middle of everything else or at the
 * end. Others are taken out, which may be taken back, and added again as new ones.
 */
#ifndef ASHLAR_TESTS_SIM_FLEET_H
#define ASHLAR_TESTS_SIM_FLEET_H

#include "tests/sim/cluster/cluster.h"

struct fleet;

struct fleet *fleet_new(struct sim_cluster *c);
void fleet_free(struct fleet *f);

/* Adds what one server lacks; nothing if all are there, or some are just being added. */
void fleet_grow(struct fleet *f);
/* Asks for the removal of a device, or takes one back. */
void fleet_shrink(struct fleet *f);
/* No device is leaving, and all belong to the system; asks for those that do not. */
bool fleet_complete(struct fleet *f);

/* Every copy and every primary is where the placement planner wants it. */
bool fleet_balanced(struct sim_cluster *c);

#endif
