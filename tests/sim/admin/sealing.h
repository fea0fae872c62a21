/* SPDX-License-Identifier: MIT */
/* Seeds with sealing: their shapes, the operator's settings, aimed faults and damage to shards. */
#ifndef ASHLAR_TESTS_SIM_SEALING_H
#define ASHLAR_TESTS_SIM_SEALING_H

#include "tests/sim/faults/faults.h"

struct sealing;

/* Adds servers to some drawn shapes, so that wide codes fit. Comes before layout_shape(). */
void sealing_shape(struct sim_world *w, struct sim_shape *shape);

/* Turns sealing on. @kinds: the faults of the run. Runs the world. */
struct sealing *sealing_new(struct sim_cluster *c, struct checks *checks, uint64_t kinds);
void sealing_start(struct sealing *x, struct faults *faults);
void sealing_free(struct sealing *x); /* may be NULL, as in all that follow */

/* No more changes of settings, and no more damage. */
void sealing_calm(struct sealing *x);

/* The following need a cluster at rest, and run the world. */

/* Waits for full protection and for the last orphan to go. All shards must then be intact. */
void sealing_settle(struct sealing *x);
/* Seals every volume, takes as many servers down as the codes allow, and reads everything. */
void sealing_outage(struct sealing *x);
/* Turns sealing off in some seeds; no stub or shard may remain. */
void sealing_reverse(struct sealing *x);

#endif
