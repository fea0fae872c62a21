/* SPDX-License-Identifier: MIT */
/* The cluster and the faults that a seed and its options select. */
#ifndef ASHLAR_TESTS_SIM_RUN_SHAPE_H
#define ASHLAR_TESTS_SIM_RUN_SHAPE_H

#include "tests/sim/run.h"

bool few_kinds(uint64_t kinds);
bool has_closing_scenarios(const struct sim_run_opts *opts);
bool has_caches(const struct sim_run_opts *opts);
bool has_retention(const struct sim_run_opts *opts);
enum sim_layout layout_of(const struct sim_run_opts *opts);
/* Sets the count, gap, kinds and swarm, and clears the rest. */
void draw_schedule(struct sim_world *w, const struct sim_shape *shape,
		   const struct sim_run_opts *opts, struct fault_opts *ret_faults);
/* For sim_world.uptime_ns. */
uint64_t draw_uptime_ns(struct sim_world *w);
struct sim_shape draw_shape(struct sim_world *w, const struct sim_run_opts *opts);

#endif
