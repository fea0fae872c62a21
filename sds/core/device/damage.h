/* SPDX-License-Identifier: MIT */
/*
 * Blocks of a device that are known not to be good: marked bad, or found so and not written anew
 * since. The MDM hears how many are marked, and which groups have any: the other copy of such a
 * group is not to be given up.
 */
#ifndef ASHLAR_SDS_CORE_DAMAGE_H
#define ASHLAR_SDS_CORE_DAMAGE_H

#include <stdbool.h>
#include <stdint.h>

#define DAMAGED_MAX 64u

/* Groups of its pool that have such blocks on the device. */
struct sds_damaged {
	uint32_t pg[DAMAGED_MAX];
	uint32_t count;
	bool more; /* than there is room for */
};

/* Some of the PGs whose replica on the device must be rebuilt to replace a bad block. */
struct sds_worn {
	uint64_t pool[DAMAGED_MAX]; /* or migration table */
	uint32_t pg[DAMAGED_MAX];
	uint32_t count;
};

/* The rounds in which a secondary refers its bad blocks to their primaries (referral.c). */
struct sds_referral_round {
	bool active;
	bool found;	   /* a bad block in this round, so another round follows */
	bool refused;	   /* a primary has not scrubbed one of them */
	uint32_t cursor;   /* of sds_store_next_ill() */
	uint32_t pause_ms; /* between rounds; 0 = the shortest */
	uint64_t ended_ns;
};

/* Blocks that are marked bad, when the table was last gone through (damage.c). */
struct sds_damage {
	uint64_t blocks;
	struct sds_damaged marked, next;
	uint64_t cursor, sum, begun_ns, next_ns;
	bool worn; /* some group is, or was */
	struct sds_referral_round referral;
};

/* A client's read at a secondary has found a bad block. */
static inline void damage_refer(struct sds_damage *d)
{
	d->referral.active = d->referral.found = true;
	d->referral.pause_ms = 0;
}

#endif
