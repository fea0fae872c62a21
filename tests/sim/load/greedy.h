/* SPDX-License-Identifier: MIT */
/* The first volume saturates all disks with a deep queue. */
#ifndef ASHLAR_TESTS_SIM_LOAD_GREEDY_H
#define ASHLAR_TESTS_SIM_LOAD_GREEDY_H

#include "tests/sim/load/load.h"

/* Starts or ends the saturation. While it lasts, each disk serves one request at a time. */
void greedy_set(struct sim_cluster *c, struct load *load, bool on);
/* Saturates a healthy cluster: no replica may be dropped, no disk blamed and no volume starved. */
void greedy_harms_nobody(struct sim_cluster *c, struct load *load);

#endif
