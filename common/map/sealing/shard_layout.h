/* SPDX-License-Identifier: MIT */
/*
 * Where the shards of one chunk may lie: one per server, and a limited number per fault set and
 * site. The MDM checks codes with it, and primaries choose holders. Pure.
 *
 * Servers nest in fault sets, and those in sites. No admissible choice can therefore block a later
 * one: adding holders in any order reaches the same count.
 */
#ifndef ASHLAR_COMMON_MAP_SHARD_LAYOUT_H
#define ASHLAR_COMMON_MAP_SHARD_LAYOUT_H

#include <stddef.h>

#include "common/base/prng.h"
#include "common/map/sealing/sealing.h"

/* A device or a server that could hold a shard. */
struct ash_shard_place {
	uint64_t sds;
	uint64_t fault_set, site; /* 0 = none */
	uint64_t weight;	  /* for ash_layout_draw(); at least 1 */
	uint16_t number;	  /* the caller's */
};

/* The holders so far. Set the limits and zero the rest. */
struct ash_shard_layout {
	unsigned per_fault_set;
	unsigned per_site; /* 0 = no limit */
	unsigned count;
	struct ash_shard_place place[ASH_CODE_SHARDS_MAX];
};

bool ash_layout_admits(const struct ash_shard_layout *layout, const struct ash_shard_place *place);
/* Whatever the limits say. There must be room. */
void ash_layout_add(struct ash_shard_layout *layout, const struct ash_shard_place *place);
/* Adds as many of @places as the limits admit. Return: the layout's count. */
unsigned ash_layout_fill(struct ash_shard_layout *layout, const struct ash_shard_place *places,
			 size_t count);
/* Adds one admissible place, drawn in proportion to its weight. Return: NULL if there is none. */
const struct ash_shard_place *ash_layout_draw(struct ash_shard_layout *layout,
					      const struct ash_shard_place *places, size_t count,
					      struct ash_prng *rng);

#define ASH_SURVIVAL_MAX 2U

/* How many servers, or else fault units, may fail at once without making data unavailable. */
struct ash_survival {
	unsigned servers, units;
	bool site;
};

#define ASH_SURVIVES_ALL ((struct ash_survival){ASH_SURVIVAL_MAX, ASH_SURVIVAL_MAX, true})

/* Of a chunk with these holders, of which it can lose @margin. */
struct ash_survival ash_layout_survival(const struct ash_shard_layout *layout, int margin);
/* What the settings promise for each chunk, be it sealed or mirrored. */
struct ash_survival ash_sealing_survival(const struct ash_sealing *sealing);
struct ash_survival ash_survival_min(struct ash_survival a, struct ash_survival b);

static inline bool ash_survival_below(struct ash_survival s, struct ash_survival goal)
{
	return s.servers < goal.servers || s.units < goal.units || s.site < goal.site;
}

#endif
