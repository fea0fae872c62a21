/* SPDX-License-Identifier: MIT */
/*
 * An operator who takes servers into maintenance, stops them (sometimes before they are ready),
 * starts them again, and ends the maintenance. One at a time.
 */
#ifndef ASHLAR_TESTS_SIM_UPKEEP_H
#define ASHLAR_TESTS_SIM_UPKEEP_H

#include "tests/sim/checks/checks.h"

struct upkeep;

struct upkeep *upkeep_new(struct sim_cluster *c, struct checks *checks);
void upkeep_free(struct upkeep *u);
/* Begins with that server, or the @whole fault set that it is in, unless another one's turn is not
 * over. */
void upkeep_begin(struct upkeep *u, struct sim_sds *s, bool whole);
/* Nothing new begins. Return: no server is to be away any more; asks for it where one is. */
bool upkeep_end(struct upkeep *u);
/* All are as before. */
bool upkeep_over(const struct upkeep *u);

#endif
