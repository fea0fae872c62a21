/* SPDX-License-Identifier: MIT */
/*
 * A chunk has 32 regions of 32 KiB, so a set of them is one word. Disk and wire formats store the
 * clean regions, which a resync need not compare: zero, as in the first formats, means none.
 */
#ifndef ASHLAR_SDS_CORE_STORE_REGIONS_H
#define ASHLAR_SDS_CORE_STORE_REGIONS_H

#include <stdbool.h>

#include "proto/wire/wire.h"

#define ASH_CHUNK_REGIONS 32U
#define ASH_REGION_BLOCKS (ASH_CHUNK_BLOCKS / ASH_CHUNK_REGIONS)
#define ASH_REGIONS_ALL 0xffffffffU

/* The regions that hold any of @count > 0 blocks from @first on. */
static inline uint32_t ash_regions_of(unsigned int first, unsigned int count)
{
	unsigned int last = (first + count - 1) / ASH_REGION_BLOCKS;

	return (ASH_REGIONS_ALL << (first / ASH_REGION_BLOCKS)) &
	       (ASH_REGIONS_ALL >> (ASH_CHUNK_REGIONS - 1 - last));
}

static inline bool ash_regions_have(uint32_t regions, unsigned int block)
{
	return regions >> (block / ASH_REGION_BLOCKS) & 1;
}

#endif
