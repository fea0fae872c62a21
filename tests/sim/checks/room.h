/* SPDX-License-Identifier: MIT */
/*
 * Room on the disks of a simulated system: who may be refused some, and whether there is room again
 * for everybody once it should be so.
 */
#ifndef ASHLAR_TESTS_SIM_ROOM_H
#define ASHLAR_TESTS_SIM_ROOM_H

#include "tests/sim/cluster/cluster.h"

/* To be called often: notes which devices have nothing left for applications. */
struct room_watch {
	uint64_t closed_ns[SIM_SDS_MAX][SIM_DISKS_MAX]; /* last seen so; 0 = never */
	uint64_t empty_ns[SIM_SDS_MAX][SIM_DISKS_MAX];	/* nothing at all left */
};
void room_look(struct sim_cluster *c, struct room_watch *w);

/* Was it right to refuse a change of that chunk, which began at @since? A device with a copy had no
 * room for it at some moment from then on. */
bool room_refusal_is_right(struct sim_cluster *c, struct room_watch *w, unsigned volume,
			   uint64_t chunk, uint64_t since);

/* Some device has hardly room for what the others hold, should one of them be lost. */
bool room_is_short(struct sim_cluster *c);
/* Thin volumes can take no more than about @pct of some device. */
bool room_is_nearly_out(struct sim_cluster *c, unsigned pct);

/* At rest and balanced: no device is full while the pool as a whole is not. */
bool room_is_even(struct sim_cluster *c);

/* Some device is full, and so is the pool as a whole. */
bool room_is_out(struct sim_cluster *c);

#endif
