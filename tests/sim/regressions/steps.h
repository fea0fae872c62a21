/* SPDX-License-Identifier: MIT */
/*
 * Steps of the scenarios that are capacity runs. They act on the first pool unless they take one,
 * run the world until they are done, and fail the run if the MDM refuses a command.
 */
#ifndef ASHLAR_TESTS_SIM_REGRESSION_STEPS_H
#define ASHLAR_TESTS_SIM_REGRESSION_STEPS_H

#include "common/base/coverage.h"
#include "tests/sim/capacity/capacity_int.h"
#include "tests/sim/regressions/regression.h"

#define THIN "thin"
#define THICK "thick"

void step_await(struct capacity *k, bool (*done)(struct sim_cluster *c), const char *what);

void step_set_pool(struct capacity *k, Pb__CmdPoolSet *set);
void step_set_spare(struct capacity *k, uint32_t pct);
void step_set_advised_spare(struct capacity *k);
void step_set_replicas(struct capacity *k, uint32_t replicas);
/* An SDS that goes down from now on keeps its replicas. */
void step_postpone_rebuilds(struct capacity *k);
/* @pct of the usable capacity, in chunks. */
uint64_t step_share(struct capacity *k, unsigned pct);

/* Valid until the world runs. An empty volume if the run has failed before its creation. */
const Pb__Volume *step_volume(struct capacity *k, const char *name);
/* THIN is larger than the pool. Both are mapped to the client. */
void step_add_thin(struct capacity *k);
void step_add_thick(struct capacity *k, uint64_t pool, uint64_t chunks);
/* Of THIN. */
void step_take_snapshot(struct capacity *k);
void step_delete_snapshot(struct capacity *k);
/* Writes to the next @chunks of THIN, none of which may get ENOSPC. */
void step_grow(struct capacity *k, uint64_t chunks);
/* The same until it gets ENOSPC; then checks the pools' charges. */
void step_fill(struct capacity *k);

/* @sdss: a bit each. These return when the MDM has noticed. */
void step_kill(struct capacity *k, unsigned sdss);
void step_restart(struct capacity *k, unsigned sdss);
/* As step_kill(), and the pool must recover without them, on its spare. */
void step_lose(struct capacity *k, unsigned sdss);

#endif
