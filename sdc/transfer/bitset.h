/* SPDX-License-Identifier: MIT */
/* A sparse bitmap, which allocates a page only once one of its bits is set. */
#ifndef ASHLAR_SDC_TRANSFER_BITSET_H
#define ASHLAR_SDC_TRANSFER_BITSET_H

#include <stdbool.h>
#include <stdint.h>

struct ash_bitset {
	uint64_t bits, count; /* the capacity, and how many are set */
	uint64_t **pages;
};

void ash_bitset_init(struct ash_bitset *set, uint64_t bits);
/* Accepts a zeroed set. */
void ash_bitset_done(struct ash_bitset *set);
/* Sets [@first, @end), which must be within the capacity. */
void ash_bitset_add(struct ash_bitset *set, uint64_t first, uint64_t end);
/* False beyond the capacity. */
bool ash_bitset_has(const struct ash_bitset *set, uint64_t bit);
/* The first bit in [@first, @end) that has @value, or @end. @end must be within the capacity. */
uint64_t ash_bitset_find(const struct ash_bitset *set, uint64_t first, uint64_t end, bool value);

#define ASH_BITSET_EACH(set, bit)                                                                  \
	for (uint64_t(bit) = ash_bitset_find(set, 0, (set)->bits, true); (bit) < (set)->bits;      \
	     (bit) = ash_bitset_find(set, (bit) + 1, (set)->bits, true))

#endif
