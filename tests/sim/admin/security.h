/* SPDX-License-Identifier: MIT */
/*
 * An operator who enables and enforces security under load, and then keeps rotating the data-path
 * secrets. TLS is not simulated: each control connection has the identity of its process.
 */
#ifndef ASHLAR_TESTS_SIM_SECURITY_H
#define ASHLAR_TESTS_SIM_SECURITY_H

#include "tests/sim/cluster/cluster.h"

struct sim_security {
	struct sim_cluster *c; /* NULL: the cluster stays open */
	struct sim_event step;
	unsigned rotations_left;
};

void security_start(struct sim_security *security, struct sim_cluster *c);
/* Once all faults are healed, every rotation must complete. */
void security_finish(struct sim_security *security);

#endif
