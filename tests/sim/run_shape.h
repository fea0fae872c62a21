/* SPDX-License-Identifier: MIT */
/* The cluster and the faults that a seed and its options select. */
#ifndef ASHLAR_TESTS_SIM_RUN_SHAPE_H
#define ASHLAR_TESTS_SIM_RUN_SHAPE_H

#include "tests/sim/run.h"

bool few_kinds(uint64_t kinds);
uint64_t draw_kinds(struct sim_world *w, uint64_t allowed);
bool has_caches(const struct sim_run_opts *opts);
enum sim_layout layout_of(const struct sim_run_opts *opts);
uint64_t draw_gap_ns(struct sim_world *w, const struct sim_shape *shape,
		     const struct sim_run_opts *opts);
struct sim_shape draw_shape(struct sim_world *w, const struct sim_run_opts *opts);

#endif
