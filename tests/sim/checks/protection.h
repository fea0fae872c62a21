/* SPDX-License-Identifier: MIT */
/*
 * Follows every change of a PG's in-sync replicas and of a chunk's shards. The run fails if one
 * lowers the losses that the data survives, unless a failure or the operator's settings caused it,
 * or if the MDM claims more than that. It schedules no event and draws no random number.
 */
#ifndef ASHLAR_TESTS_SIM_PROTECTION_H
#define ASHLAR_TESTS_SIM_PROTECTION_H

#include "tests/sim/cluster/cluster.h"

struct protection;

struct protection *protection_new(struct sim_cluster *c);
void protection_free(struct protection *x);

#endif
