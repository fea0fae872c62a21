/* SPDX-License-Identifier: MIT */
/*
 * What the operator does to volumes while clients use them: takes one from a client and gives it to
 * another, or deletes one and makes a new one in its place. One change at a time; a command without
 * an answer is repeated.
 */
#ifndef ASHLAR_TESTS_SIM_CHANGE_H
#define ASHLAR_TESTS_SIM_CHANGE_H

#include "tests/sim/load/load.h"

struct change;

struct change *change_new(struct sim_cluster *c, struct load *load);
void change_free(struct change *x);
/* Does nothing while another change is under way. */
void change_hand_over(struct change *x);
/* A volume grows while it is used. */
void change_resize(struct change *x);
void change_replace(struct change *x);
/* A client is taken for dead, and started anew elsewhere, while it lives on. */
void change_twin(struct change *x);
/* Keeps these changes out while another module changes a volume. Return: false if one is active. */
bool change_lock(struct change *x);
void change_unlock(struct change *x);
bool change_idle(const struct change *x);

#endif
