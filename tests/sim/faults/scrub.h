/* SPDX-License-Identifier: MIT */
/* At rest, without any client: damage that only a scrub can find, and disks that are sick. */
#ifndef ASHLAR_TESTS_SIM_SCRUB_H
#define ASHLAR_TESTS_SIM_SCRUB_H

#include "tests/sim/checks/checks.h"

/*
 * Everything is scrubbed: copies that are in sync are equal. Then blocks of one disk rot, or become
 * unreadable, some for ever, and everything is scrubbed again: all copies can be read, and are
 * equal.
 */
void scrub_heals(struct sim_cluster *c, struct checks *checks);

/*
 * Different blocks of two disks are damaged, so that neither copy of a range may be whole. Clients
 * read everything, and notice nothing.
 */
void scrub_reads_heal(struct sim_cluster *c, struct load *load);

/*
 * Blocks of one disk rot, or cannot be read; then another device is removed, whose copies are the
 * only good ones of some of them. They have to come along when its copies move: reads find all, but
 * for some blocks beside them that no copy has.
 */
void scrub_moves_on(struct sim_cluster *c, struct load *load);

/*
 * A disk errs beyond the budget of its pool, or is slow, while the others are well: it is failed
 * out, everything is in sync without it, and it comes back when the operator says so.
 * @at_rest: all is well, that disk included.
 */
void scrub_fails_out(struct sim_cluster *c, bool (*at_rest)(struct sim_cluster *c));

/* One full scrub. */
void scrub_once(struct sim_cluster *c);
/* One full scrub, which must find no verified replicas that differ. Return: no check failed. */
bool scrub_all(struct sim_cluster *c);
/* Lifts the pools' error budgets, so that no device is evicted. */
void scrub_keep_sick_disks(struct sim_cluster *c);
/* The same, and brings back the devices that have already been evicted. */
void scrub_readmit_sick_disks(struct sim_cluster *c, bool (*at_rest)(struct sim_cluster *c));
/* Only if the seed's medium errors explain an eviction. Any other fails the wait for rest. */
void scrub_readmit_worn_out(struct sim_cluster *c, bool (*at_rest)(struct sim_cluster *c));

#endif
