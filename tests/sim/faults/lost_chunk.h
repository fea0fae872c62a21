/* SPDX-License-Identifier: MIT */
/* More shards of one chunk are destroyed than its code has parity. Both functions run the world. */
#ifndef ASHLAR_TESTS_SIM_LOST_CHUNK_H
#define ASHLAR_TESTS_SIM_LOST_CHUNK_H

#include "tests/sim/load/load.h"

/*
 * At rest: destroys a random sealed chunk, and reads all volumes. Only that chunk may fail, and a
 * scrub must report it.
 * Return: false if there is no such chunk.
 */
bool lost_chunk_make(struct sim_cluster *c, struct load *load);
/* Lets the merges of deleted snapshots end, reads all volumes again, and overwrites the chunk. */
void lost_chunk_overwrite(struct sim_cluster *c, struct load *load,
			  bool (*merged)(struct sim_cluster *c));

#endif
