/* SPDX-License-Identifier: MIT */
/* A second data network, RDMA as a second transport, and the faults of single paths. */
#ifndef ASHLAR_TESTS_SIM_MULTIPATH_H
#define ASHLAR_TESTS_SIM_MULTIPATH_H

#include "tests/sim/load/load.h"

/* Gives every SDS a second address, and in some seeds most hosts an RDMA adapter. */
void multipath_set_up(struct sim_cluster *c);

/* For a while, one network or one transport on it fails: at @sds, at a client, or everywhere. */
void multipath_cut_link(struct sim_cluster *c, const struct sim_sds *sds);
/* For a while, large messages from and to @sds do not pass, on one network or on both. */
void multipath_break_mtu(struct sim_cluster *c, const struct sim_sds *sds);
/* Adds or removes the second address of @sds, or changes a role. */
void multipath_change_address(struct sim_cluster *c, const struct sim_sds *sds);

/* In a cluster at rest, cuts each network in turn under load: no PG may degrade, no I/O stall. */
void multipath_check_failover(struct sim_cluster *c, struct load *load);

#endif
