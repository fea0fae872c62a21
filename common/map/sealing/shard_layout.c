// SPDX-License-Identifier: MIT
#include "common/map/sealing/shard_layout.h"

#include <assert.h>
#include <sys/param.h>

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

/* How many of the places that @ids name may be lost, at a cost of @margin shards. 0 names none. */
static unsigned losses_within(const uint64_t *ids, unsigned count, int margin)
{
	int most = 1, second = 1;

	for (unsigned i = 0; i < count; i++) {
		bool first = ids[i] != 0;
		int shards = 0;

		for (unsigned k = 0; k < count; k++) {
			shards += ids[k] == ids[i];
			first &= k >= i || ids[k] != ids[i];
		}
		if (!first)
			continue;
		second = MAX(second, MIN(most, shards));
		most = MAX(most, shards);
	}
	return most + second <= margin ? ASH_SURVIVAL_MAX : most <= margin;
}

struct ash_survival ash_layout_survival(const struct ash_shard_layout *layout, int margin)
{
	uint64_t server[ASH_CODE_SHARDS_MAX] = {0}, unit[ASH_CODE_SHARDS_MAX] = {0};
	uint64_t site[ASH_CODE_SHARDS_MAX] = {0};

	for (unsigned i = 0; i < layout->count; i++) {
		const struct ash_shard_place *place = &layout->place[i];

		server[i] = place->sds;
		unit[i] = place->fault_set ? place->fault_set : place->sds;
		site[i] = place->site;
	}
	return (struct ash_survival){losses_within(server, layout->count, margin),
				     losses_within(unit, layout->count, margin),
				     losses_within(site, layout->count, margin) > 0};
}

/* A code has fewer parity shards than its pool has replicas. */
struct ash_survival ash_sealing_survival(const struct ash_sealing *sealing)
{
	return (struct ash_survival){sealing->parity_shards,
				     sealing->parity_shards /
					     MAX(sealing->shards_per_fault_set, 1U),
				     sealing->shards_per_site != 0};
}

struct ash_survival ash_survival_min(struct ash_survival a, struct ash_survival b)
{
	return (struct ash_survival){MIN(a.servers, b.servers), MIN(a.units, b.units),
				     a.site && b.site};
}
