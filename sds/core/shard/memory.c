// SPDX-License-Identifier: MIT
#include "sds/core/shard/memory.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/wire/wire.h"

#define SMALLEST_BYTES ((size_t)16 << 10)
#define RESERVE_BYTES ((size_t)256 << 10)
#define CACHE_MAX_BYTES ((size_t)32 << 20)

void shard_budget_init(struct shard_budget *budget, struct shard_cache *cache, size_t limit)
{
	*budget = (struct shard_budget){.cache = cache, .limit = limit};
	ash_list_init(&budget->waiters);
}

static struct shard_waiter *first_waiter(const struct shard_budget *budget)
{
	if (ash_list_empty(&budget->waiters))
		return NULL;
	return ash_list_first(&budget->waiters, struct shard_waiter, link);
}

static void wake_first(const struct shard_budget *budget)
{
	struct shard_waiter *first = first_waiter(budget);

	if (first)
		first->wake(first);
}

void shard_waiter_leave(struct shard_waiter *waiter)
{
	struct shard_budget *budget = waiter->budget;

	if (!budget)
		return;
	waiter->budget = NULL;
	ash_list_remove(&waiter->link);
	wake_first(budget);
}

/* A free buffer begins with the address of the next. */
static void *take(struct shard_cache *cache, unsigned size_class)
{
	void *base = cache->free[size_class];

	if (!base)
		return aligned_alloc(ASH_BLOCK_BYTES, SMALLEST_BYTES << size_class);
	cache->free[size_class] = *(void **)base;
	cache->bytes -= SMALLEST_BYTES << size_class;
	return base;
}

bool shard_mem_get(struct shard_mem *mem, struct shard_budget *budget, size_t bytes,
		   struct shard_waiter *waiter)
{
	const struct shard_waiter *first = first_waiter(budget);
	uint8_t size_class = 0;

	while (SMALLEST_BYTES << size_class < bytes)
		size_class++;
	assert(!mem->base && size_class < SHARD_MEM_CLASSES);
	bytes = SMALLEST_BYTES << size_class;
	if ((!first || first == waiter) && (!budget->used || budget->used + bytes <= budget->limit))
		*mem = (struct shard_mem){take(budget->cache, size_class), budget, size_class};
	if (mem->base) {
		budget->used += bytes;
		if (waiter)
			shard_waiter_leave(waiter);
	} else if (waiter && waiter->budget != budget) {
		shard_waiter_leave(waiter);
		waiter->budget = budget;
		ash_list_push_back(&budget->waiters, &waiter->link);
	}
	return mem->base;
}

void shard_reserves_init(struct shard_reserves *reserves, struct shard_cache *cache)
{
	for (unsigned i = 0; i < SHARD_RESERVES; i++)
		shard_budget_init(&reserves->budget[i], cache, RESERVE_BYTES);
}

bool shard_mem_get_reserved(struct shard_mem *mem, struct shard_reserves *reserves, uint64_t layer,
			    size_t bytes)
{
	return bytes <= RESERVE_BYTES &&
	       shard_mem_get(mem, &reserves->budget[layer % SHARD_RESERVES], bytes, NULL);
}

void shard_mem_put(struct shard_mem *mem)
{
	size_t bytes = SMALLEST_BYTES << mem->size_class;
	struct shard_cache *cache;

	if (!mem->base)
		return;
	cache = mem->budget->cache;
	if (cache->bytes + bytes > CACHE_MAX_BYTES) {
		free(mem->base);
	} else {
		*(void **)mem->base = cache->free[mem->size_class];
		cache->free[mem->size_class] = mem->base;
		cache->bytes += bytes;
	}
	mem->base = NULL;
	assert(mem->budget->used >= bytes);
	mem->budget->used -= bytes;
	wake_first(mem->budget);
}

void shard_cache_empty(struct shard_cache *cache)
{
	for (unsigned i = 0; i < SHARD_MEM_CLASSES; i++)
		while (cache->free[i])
			free(take(cache, i));
}
