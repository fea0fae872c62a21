/* SPDX-License-Identifier: MIT */
/* What target nodes and the MDM agree on about a pb.HostCensus. */
#ifndef ASHLAR_COMMON_MAP_STRANDED_H
#define ASHLAR_COMMON_MAP_STRANDED_H

#include <stdint.h>

/* HostCensus.arrived lists a host for so long after its last connection. */
#define ASH_CENSUS_MEMORY_MS 90000

/* The order of HostCensus.arrived, for qsort() and bsearch(). */
static inline int ash_census_compare(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

#endif
