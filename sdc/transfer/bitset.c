// SPDX-License-Identifier: MIT
#include "sdc/transfer/bitset.h"

#include <sys/param.h>

#include "common/base/clean.h"

#define PAGE_BITS 32768ULL

void ash_bitset_init(struct ash_bitset *set, uint64_t bits)
{
	*set = (struct ash_bitset){.bits = bits};
	set->pages = ash_xcalloc(bits / PAGE_BITS + 1, sizeof(*set->pages));
}

void ash_bitset_done(struct ash_bitset *set)
{
	for (uint64_t i = 0; i < howmany(set->bits, PAGE_BITS); i++)
		free(set->pages[i]);
	free(set->pages);
	*set = (struct ash_bitset){0};
}

void ash_bitset_add(struct ash_bitset *set, uint64_t first, uint64_t end)
{
	while (first < end) {
		uint64_t **page = &set->pages[first / PAGE_BITS], *word;
		uint64_t count = MIN(end - first, 64 - first % 64);
		uint64_t mask = UINT64_MAX >> (64 - count) << first % 64;

		if (!*page)
			*page = ash_xcalloc(PAGE_BITS / 64, sizeof(**page));
		word = &(*page)[first % PAGE_BITS / 64];
		set->count += (uint64_t)__builtin_popcountll(mask & ~*word);
		*word |= mask;
		first += count;
	}
}

bool ash_bitset_has(const struct ash_bitset *set, uint64_t bit)
{
	const uint64_t *page = bit < set->bits ? set->pages[bit / PAGE_BITS] : NULL;

	return page && page[bit % PAGE_BITS / 64] >> bit % 64 & 1;
}

uint64_t ash_bitset_find(const struct ash_bitset *set, uint64_t first, uint64_t end, bool value)
{
	while (first < end) {
		const uint64_t *page = set->pages[first / PAGE_BITS];
		uint64_t word = page ? page[first % PAGE_BITS / 64] : 0;
		uint64_t matches = (value ? word : ~word) >> first % 64;
		uint64_t step = page ? 64 : PAGE_BITS;

		if (matches)
			return MIN(first + (uint64_t)__builtin_ctzll(matches), end);
		first += step - first % step;
	}
	return end;
}
