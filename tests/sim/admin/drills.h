/* SPDX-License-Identifier: MIT */
/* Seeds with drills: built-in faults among the real ones, and the limits on how long they last. */
#ifndef ASHLAR_TESTS_SIM_DRILLS_H
#define ASHLAR_TESTS_SIM_DRILLS_H

#include "tests/sim/faults/faults.h"

struct drills;

/* In most seeds, runs the world until a first fault is in force. The load then lasts @load_ns. */
struct drills *drills_new(struct sim_cluster *c, struct checks *checks, uint64_t load_ns);
/* From now on, the operator starts and aborts drills, and real faults are aimed at them. */
void drills_start(struct drills *x, struct faults *faults);
void drills_free(struct drills *x); /* may be NULL, as for drills_finish() */

/* Starts no more drills, and runs the world until the last one has ended by itself. */
void drills_finish(struct drills *x);
/*
 * One drill of a cluster at rest. Undisturbed, it must pass. A crash of another SDS must end its
 * fault in time, and so must the loss of all MDMs.
 */
void drills_alone(struct drills *x);

/* A built-in drill of any kind and target. */
Pb__DrillSpec drills_draw_spec(struct sim_cluster *c);
/* Counts the verdict of @d, which has ended, and fails if it contradicts what happened. */
void drills_judge(struct sim_cluster *c, const Pb__Drill *d);
/* Whether the events of @d show a blocked rebuild that never resumed. */
bool drills_was_blocked(const struct mdm_state *st, const Pb__Drill *d);
/* Whether the seed has damaged a block. */
bool drills_may_meet_damage(const struct sim_cluster *c);

#endif
