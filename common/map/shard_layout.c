// SPDX-License-Identifier: MIT
#include "common/map/shard_layout.h"

#include <assert.h>

bool ash_layout_admits(const struct ash_shard_layout *layout, const struct ash_shard_place *place)
{
	unsigned in_set = 0, at_site = 0;

	for (unsigned i = 0; i < layout->count; i++) {
		const struct ash_shard_place *other = &layout->place[i];

		if (other->sds == place->sds)
			return false;
		in_set += place->fault_set && other->fault_set == place->fault_set;
		at_site += place->site && other->site == place->site;
	}
	return layout->count < ASH_CODE_SHARDS_MAX && in_set < layout->per_fault_set &&
	       (!layout->per_site || at_site < layout->per_site);
}

void ash_layout_add(struct ash_shard_layout *layout, const struct ash_shard_place *place)
{
	assert(layout->count < ASH_CODE_SHARDS_MAX);
	layout->place[layout->count++] = *place;
}

unsigned ash_layout_fill(struct ash_shard_layout *layout, const struct ash_shard_place *places,
			 size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (ash_layout_admits(layout, &places[i]))
			ash_layout_add(layout, &places[i]);
	return layout->count;
}

const struct ash_shard_place *ash_layout_draw(struct ash_shard_layout *layout,
					      const struct ash_shard_place *places, size_t count,
					      struct ash_prng *rng)
{
	const struct ash_shard_place *drawn = NULL;
	uint64_t total = 0;

	for (size_t i = 0; i < count; i++) {
		if (!ash_layout_admits(layout, &places[i]))
			continue;
		total += places[i].weight;
		if (ash_prng_below(rng, total) < places[i].weight)
			drawn = &places[i];
	}
	if (drawn)
		ash_layout_add(layout, drawn);
	return drawn;
}
