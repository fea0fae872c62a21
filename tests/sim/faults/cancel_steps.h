/* SPDX-License-Identifier: MIT */
/* --cancel-steps: cancels steps of background jobs that could go on, at each kind of callback. */
#ifndef ASHLAR_TESTS_SIM_CANCEL_STEPS_H
#define ASHLAR_TESTS_SIM_CANCEL_STEPS_H

#include "sds/core/base/types.h"
#include "tests/sim/world/world.h"

/* For sds_shell_ops.cancels_step. */
bool cancel_steps_now(struct sim_world *w, enum sds_step_kind kind, enum sds_step_event event);
const char *cancel_steps_kind_name(enum sds_step_kind kind);
void cancel_steps_add(struct sim_step_counters *sum, const struct sim_step_counters *n);
/* Prints the counters. Return: how many callbacks of the jobs were never cancelled. */
unsigned cancel_steps_print(const struct sim_step_counters *n);

#endif
