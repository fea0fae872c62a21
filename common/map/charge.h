/* SPDX-License-Identifier: MIT */
/*
 * What data is charged to its pools. The MDM's display and admission and the SDSs' enforcement all
 * use ash_charge(). See docs/internals/capacity.md.
 */
#ifndef ASHLAR_COMMON_MAP_CHARGE_H
#define ASHLAR_COMMON_MAP_CHARGE_H

#include "common/map/map.h"

#define ASH_OVERWRITE_PCT 3 /* that a pool which seals keeps for overwrites of sealed chunks */

/* Part of the wire format: see pb.TableUsage. */
enum ash_usage_counter {
	ASH_USAGE_THIN,	   /* mirrored blocks, other than the following */
	ASH_USAGE_THICK,   /* mirrored blocks in the heads of thick volumes */
	ASH_USAGE_EXEMPT,  /* stubs of layers that are exempt from sealing */
	ASH_USAGE_STUBS,   /* the other stubs, to which the remaining counters refer */
	ASH_USAGE_VISIBLE, /* the blocks that they show */
	ASH_USAGE_STREAM,  /* their compressed size in blocks */
	/* Only in a pool that seals, and not during a migration: */
	ASH_USAGE_SHARDS, /* raw blocks of their shards, other than the following */
	ASH_USAGE_NARROW, /* raw blocks that are due to fewer data shards than the pool's */
	ASH_USAGE_COUNTERS,
};

/* Of one replica of one or more PGs. */
struct ash_usage {
	uint64_t n[ASH_USAGE_COUNTERS];
};

static inline void ash_usage_add(struct ash_usage *sum, const struct ash_usage *u, int sign)
{
	for (unsigned i = 0; i < ASH_USAGE_COUNTERS; i++)
		sum->n[i] += (uint64_t)sign * u->n[i];
}

static inline uint64_t ash_usage_mirrored_bytes(const struct ash_usage *u)
{
	return (u->n[ASH_USAGE_THIN] + u->n[ASH_USAGE_THICK]) * ASH_BLOCK_BYTES;
}

/* In bytes. Thick volumes are charged their sizes instead of their heads. */
struct ash_charge {
	uint64_t mirrors;  /* of one replica, to the data's own pool */
	uint64_t unsealed; /* likewise, for the stubs that are to become mirrors */
	uint64_t shards;   /* raw, to the shard pool */
};

/* The size of the data once it has @sealing. Future seals and compression do not count. */
struct ash_charge ash_charge(const struct ash_usage *u, const struct ash_sealing *sealing);
/* The part of that which falls to the data's own pool, in bytes of one of its @replicas. */
uint64_t ash_own_charge(const struct ash_usage *u, const struct ash_sealing *sealing,
			unsigned replicas);

#endif
