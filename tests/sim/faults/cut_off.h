/* SPDX-License-Identifier: MIT */
/*
 * The data network of a server fails, or of all in its fault set: neither clients nor other servers
 * reach them, and the MDMs do, which are on another network. So they live on, and must not keep
 * what clients need.
 */
#ifndef ASHLAR_TESTS_SIM_CUT_OFF_H
#define ASHLAR_TESTS_SIM_CUT_OFF_H

#include "tests/sim/load/load.h"

/* Of that one, or also of others in its fault set; in one direction or both. */
void cut_off(struct sim_cluster *c, const struct sim_sds *s);

/* At rest: happens for a while, under load. No I/O may wait for long. */
void cut_off_is_noticed(struct sim_cluster *c, struct load *load);
/* The same when one SDS's links lose all large messages, whenever the probes notice it. */
void mtu_mismatch_is_noticed(struct sim_cluster *c, struct load *load);

#endif
