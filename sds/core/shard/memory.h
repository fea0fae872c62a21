/* SPDX-License-Identifier: MIT */
/*
 * Buffers of the shard layer. They are separate from the reactor's pool, which clients and
 * replication need, and larger than any there. They are allocated on demand, reused, and returned
 * to the heap when the layer is idle. Each purpose has a budget of its own.
 */
#ifndef ASHLAR_SDS_CORE_SHARD_MEMORY_H
#define ASHLAR_SDS_CORE_SHARD_MEMORY_H

#include <stdint.h>

#include "common/base/list.h"

#define SHARD_MEM_CLASSES 9u /* powers of two, from 16 KiB to 4 MiB */

/* Buffers that are not in use. Zeroed memory is an empty cache. */
struct shard_cache {
	void *free[SHARD_MEM_CLASSES];
	size_t bytes;
};

struct shard_budget {
	struct shard_cache *cache;
	size_t used, limit;
	struct ash_list waiters; /* served in order */
};

/* Small budgets, chosen by layer, with which small reads pass the backlog of other volumes. */
#define SHARD_RESERVES 61U
struct shard_reserves {
	struct shard_budget budget[SHARD_RESERVES];
};

struct shard_waiter {
	struct ash_list link;
	struct shard_budget *budget; /* NULL unless it waits */
	/* Its turn may have come. Called from within other calls, so it only takes a note. */
	void (*wake)(struct shard_waiter *waiter);
};

struct shard_mem {
	uint8_t *base; /* 4 KiB aligned; NULL = none */
	struct shard_budget *budget;
	uint8_t size_class;
};

void shard_budget_init(struct shard_budget *budget, struct shard_cache *cache, size_t limit);
/*
 * An unused budget always has room for one buffer. @waiter, unless NULL, is queued on failure, and
 * waits for one budget at a time. Return: success.
 */
bool shard_mem_get(struct shard_mem *mem, struct shard_budget *budget, size_t bytes,
		   struct shard_waiter *waiter);
void shard_reserves_init(struct shard_reserves *reserves, struct shard_cache *cache);
/* Never waits. Return: success. */
bool shard_mem_get_reserved(struct shard_mem *mem, struct shard_reserves *reserves, uint64_t layer,
			    size_t bytes);
void shard_mem_put(struct shard_mem *mem); /* fine without a buffer */
void shard_waiter_leave(struct shard_waiter *waiter);
void shard_cache_empty(struct shard_cache *cache);

#endif
