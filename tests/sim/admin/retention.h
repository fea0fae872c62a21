/* SPDX-License-Identifier: MIT */
/* The purgeable retention that `ashlar init` gives a pool. */
#ifndef ASHLAR_TESTS_SIM_RETENTION_H
#define ASHLAR_TESTS_SIM_RETENTION_H

#include "tests/sim/cluster/cluster.h"

/* For all pools. These two run the world until they are done. */
void retention_start(struct sim_cluster *c);
/* Also purges what is retained. */
void retention_end(struct sim_cluster *c);
/* False without a leader. */
bool retention_is_on(struct sim_cluster *c);
/* What a revert after the map @version has retained of @volume; 0 if nothing. Needs a leader. */
uint64_t retention_former(struct sim_cluster *c, uint64_t volume, uint64_t version);
void retention_ask_undelete(struct sim_cluster *c, uint64_t volume,
			    void (*done)(void *arg, int code, uint64_t id), void *arg);

#endif
