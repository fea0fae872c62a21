/* SPDX-License-Identifier: MIT */
/*
 * How many shards a set of servers can hold. A chunk has at most one shard on a server, and a
 * limited number in a fault unit and at a site, so small ones fill up first. Pure.
 */
#ifndef ASHLAR_COMMON_MAP_SHARD_CAPACITY_H
#define ASHLAR_COMMON_MAP_SHARD_CAPACITY_H

#include <stddef.h>
#include <stdint.h>

#include "common/map/sealing/sealing.h"

/* A server's devices in one pool. @unit: its fault set, or its own id. */
struct ash_shard_server {
	uint64_t site, unit, bytes;
};

/* The functions below need this order. */
void ash_shard_servers_sort(struct ash_shard_server *servers, size_t count);
/* The most raw bytes of shards of @code, which has data shards; 0 if it cannot be placed. */
uint64_t ash_shard_raw_limit(const struct ash_sealing *code, const struct ash_shard_server *servers,
			     size_t count);

/**
 * struct ash_shard_spare - the spare that a full pool needs to repair any one fault unit.
 * @pct: 0 if the shards need no more than the unit's share of the capacity, or cannot be repaired.
 * @narrows: that repair rewrites the chunks with fewer data shards.
 */
struct ash_shard_spare {
	uint32_t pct;
	bool narrows;
};

struct ash_shard_spare ash_shard_spare_needed(const struct ash_sealing *code,
					      const struct ash_shard_server *servers, size_t count);

#endif
