/* SPDX-License-Identifier: MIT */
/*
 * A volume gives each PG the same number of chunks, and some PGs one more. So a device's part of
 * the thick volumes can exceed the average for its number of PGs.
 */
#ifndef ASHLAR_COMMON_MAP_THICK_H
#define ASHLAR_COMMON_MAP_THICK_H

#include <stdint.h>

/* The variance of a volume's chunks per PG, times @pg_count. It adds up over volumes. */
static inline uint64_t ash_thick_remainder(uint64_t chunks, uint32_t pg_count)
{
	uint64_t more = chunks % pg_count;

	return (more * (pg_count - more) + pg_count - 1) / pg_count;
}

/* Four standard deviations, in chunks, for a device with @pgs of the pool's @pg_count. */
static inline uint64_t ash_thick_margin(uint64_t remainders, uint32_t pgs, uint32_t pg_count)
{
	uint64_t others = pgs < pg_count ? pg_count - pgs : 0;
	uint64_t square = 16 * remainders * pgs / pg_count * others / pg_count, root = square;

	while (root && root > square / root)
		root = (root + square / root) / 2;
	return root;
}

/* A device's first seal takes a table for stubs, one for shards, and up to two packs. */
#define ASH_FIRST_SEAL_EXTENTS 4U

/* The extents that thin writes leave free, so that a full pool can write its first shards. */
static inline uint64_t ash_seal_reserve(uint64_t device_extents)
{
	uint64_t most = device_extents / 100;

	return most < ASH_FIRST_SEAL_EXTENTS ? most : ASH_FIRST_SEAL_EXTENTS;
}

#endif
