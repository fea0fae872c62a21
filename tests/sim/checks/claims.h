/* SPDX-License-Identifier: MIT */
/* Compares what the MDM leader tells an operator with the losses that the data would survive. */
#ifndef ASHLAR_TESTS_SIM_CLAIMS_H
#define ASHLAR_TESTS_SIM_CLAIMS_H

#include "tests/sim/checks/exposure.h"

/* The leader's status of this instant, for ash_pb_free(); NULL while there is no leader. */
Pb__QueryReply *claims_status(struct sim_cluster *c);

/*
 * Fails the run if `wait healthy`, a pool's `survives` or `rebuild what-if` promises too much.
 * Claims about sealed chunks count whenever the status calls its reports current. No time passes.
 */
void claims_check(struct sim_cluster *c, struct exposure_survey *survey);

#endif
