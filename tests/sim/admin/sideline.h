/* SPDX-License-Identifier: MIT */
/*
 * Sidelining (--sideline). A real verdict takes longer than most runs' faults, so verdicts are
 * injected among those; afterwards a disk that really is slow has to be found.
 */
#ifndef ASHLAR_TESTS_SIM_SIDELINE_H
#define ASHLAR_TESTS_SIM_SIDELINE_H

#include "tests/sim/checks/checks.h"

/* Zeroed: the seed has none, and the functions after the first do nothing. */
struct sideline {
	struct sim_cluster *c;
	struct checks *checks;
	struct sim_event next;
};

/* Begins to inject verdicts, and checks from now on every replica that a sideline drops. */
void sideline_start(struct sideline *x, struct sim_cluster *c, struct checks *checks);
/* Stops injecting. The sidelines that exist end by themselves, or are ended by hand. */
void sideline_calm(struct sideline *x);
/* At rest: all disks are slow, then one is, and another SDS fails meanwhile. */
void sideline_slow_disk(struct sideline *x);

/* Proposes a sideline that lasts until the device is readmitted. */
void sideline_hold(struct sim_cluster *c, uint64_t device);
void sideline_readmit(struct sim_cluster *c, uint64_t device);

#endif
