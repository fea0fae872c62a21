// SPDX-License-Identifier: MIT
/* The index of cached blocks: a hash table with CLOCK replacement, and a memory of recent misses.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "sds/core/cache/cache_int.h"

#define SEARCH_MAX 4096U /* lines that one allocation looks at */

static uint64_t mix(uint64_t block)
{
	uint64_t h = block * 0x9e3779b97f4a7c15ULL;

	return (h ^ h >> 29) * 0xbf58476d1ce4e5b9ULL;
}

/* Eight neighbours get adjacent positions, so that a request touches few CPU cache lines. */
static uint32_t position(const struct dc_lines *l, uint64_t block)
{
	return (uint32_t)((mix(block / 8) >> 32) * (l->count / 8) >> 32) * 8 +
	       (uint32_t)(block % 8);
}

int dc_lines_init(struct dc_lines *l, uint32_t count, uint64_t disk_blocks)
{
	l->count = count;
	l->region_count = (disk_blocks + DC_REGION_BLOCKS - 1) / DC_REGION_BLOCKS;
	l->line = calloc(count, sizeof(*l->line));
	l->bucket = calloc(count, sizeof(*l->bucket));
	l->ghost = calloc(count, sizeof(*l->ghost));
	l->regions = calloc(ASH_BITMAP_WORDS(l->region_count), sizeof(*l->regions));
	return l->line && l->bucket && l->ghost && l->regions ? 0 : -ENOMEM;
}

void dc_lines_done(struct dc_lines *l)
{
	free(l->line);
	free(l->bucket);
	free(l->ghost);
	free(l->regions);
}

uint32_t dc_line_find(const struct dc_lines *l, uint64_t block)
{
	uint32_t at = l->bucket[position(l, block)];

	while (at && l->line[at - 1].block != block)
		at = l->line[at - 1].next;
	return at ? at - 1 : DC_NONE;
}

void dc_line_prefetch(const struct dc_lines *l, uint64_t block)
{
	__builtin_prefetch(&l->bucket[position(l, block)], 1);
}

void dc_line_set(struct dc_lines *l, uint32_t slot, enum dc_line_state state)
{
	struct dc_line *line = &l->line[slot];

	assert(line->state != DC_FREE);
	ASH_ASSERT_RULE(CACHE_DATA_FIRST, state != DC_DIRTY || line->durable);
	assert(state != DC_FREE || (line->state != DC_DIRTY && !line->listed && !line->pins));
	l->dirty -= line->state == DC_DIRTY;
	l->lost -= line->state == DC_DIRTY && line->bad;
	line->state = state & 3;
	line->alone = line->refused = 0;
	if (state == DC_DIRTY) {
		l->dirty++;
		line->bad = 0;
		ash_bit_set(l->regions, line->block / DC_REGION_BLOCKS);
	} else if (state == DC_FREE) {
		uint32_t *at = &l->bucket[position(l, line->block)];

		while (*at != slot + 1)
			at = &l->line[*at - 1].next;
		*at = line->next;
		l->used--;
	}
}

void dc_line_set_bad(struct dc_lines *l, uint32_t slot, bool bad)
{
	struct dc_line *line = &l->line[slot];

	if (line->state == DC_DIRTY)
		l->lost = l->lost - line->bad + bad;
	line->bad = bad;
}

void dc_line_reserve_at(struct dc_lines *l, uint32_t slot, uint64_t block)
{
	uint32_t *bucket = &l->bucket[position(l, block)];

	l->line[slot] = (struct dc_line){
		.block = block & ((1ULL << 44) - 1), .state = DC_RESERVED, .next = *bucket};
	*bucket = slot + 1;
	l->used++;
	if (slot >= l->high)
		l->high = slot + 1;
}

uint32_t dc_line_reserve(struct dc_lines *l, uint64_t block)
{
	for (unsigned i = 0; i < SEARCH_MAX; i++) {
		uint32_t slot = l->hand;
		struct dc_line *line = &l->line[slot];

		if (++l->hand == l->count) {
			l->hand = 0;
			l->wrapped = true;
		}
		if (line->state == DC_CLEAN && !line->pins && !line->referenced)
			dc_line_set(l, slot, DC_FREE);
		if (line->state == DC_FREE && !line->worn) {
			dc_line_reserve_at(l, slot, block);
			return slot;
		}
		line->referenced = 0;
	}
	return DC_NONE;
}

bool dc_line_missed(struct dc_lines *l, uint64_t block)
{
	uint16_t *ghost = &l->ghost[position(l, block)];
	uint16_t tag = (uint16_t)(mix(block / 8) >> 8) | 1;
	bool again = *ghost == tag;

	*ghost = tag;
	return again;
}
