/* SPDX-License-Identifier: MIT */
/*
 * Finds the sealed chunks that are read repeatedly. A chunk is hot if it is read on several
 * separate occasions, or several times in full, within a few minutes; so a backup or a scan heats
 * nothing. Pure. Colliding chunks evict each other.
 */
#ifndef ASHLAR_SDS_CORE_SEAL_HEAT_H
#define ASHLAR_SDS_CORE_SEAL_HEAT_H

#include <stdbool.h>
#include <stdint.h>

#define SEAL_HEAT_SLOTS 16384U
#define SEAL_HEAT_WINDOW_S 600U
#define SEAL_HEAT_GAP_S 3U /* between two occasions */
#define SEAL_HEAT_VISITS 4U
#define SEAL_HEAT_FULL_READS 3U

/* Zeroed memory is cold. */
struct seal_heat {
	struct seal_heat_slot {
		uint32_t tag, since_s, visit_s;
		uint16_t blocks, visits;
	} slot[SEAL_HEAT_SLOTS];
};

/* Counts a read. Return: the chunk is hot; its count then starts again. */
bool seal_heat_read(struct seal_heat *heat, uint64_t layer, uint64_t chunk, unsigned blocks,
		    uint32_t now_s);

#endif
