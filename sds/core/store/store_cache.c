// SPDX-License-Identifier: MIT
/*
 * Memory for checksum pages. Each store owns a few pages, which guarantee progress, and borrows the
 * rest from the reactor's cache, up to a quota in proportion to its allocated extents. Pages are
 * handed out in address order, so the cache becomes resident only as it is used.
 */
#include <stdlib.h>

#include "sds/core/store/corrupt.h"
#include "sds/core/store/store_int.h"

#define CACHE_PAGES_MAX (1u << 31)
#define RETURN_LOOKS (4 * SDS_PAGES_OWN) /* per pulse */

struct sds_cache *sds_cache_new(uint64_t bytes)
{
	struct sds_cache *cache = calloc(1, sizeof(*cache));
	uint64_t count = bytes / sizeof(struct sds_page);

	if (!cache)
		return NULL;
	cache->count = count < CACHE_PAGES_MAX ? (uint32_t)count : CACHE_PAGES_MAX;
	cache->pages = malloc(((size_t)cache->count + 1) * sizeof(*cache->pages));
	if (!cache->pages) {
		free(cache);
		return NULL;
	}
	cache->refs = 1;
	ash_list_init(&cache->returned);
	return cache;
}

void sds_cache_put(struct sds_cache *cache)
{
	if (!cache || --cache->refs)
		return;
	free(cache->pages);
	free(cache);
}

void sds_store_use_cache(struct sds_store *s, struct sds_cache *cache)
{
	assert(!s->pages.cache);
	s->pages.cache = cache;
	cache->refs++;
	sds_cache_balance(s);
}

uint32_t sds_cache_unused(const struct sds_store *s)
{
	const struct sds_pages *p = &s->pages;
	uint32_t unused = p->count - p->used;

	if (p->borrowed < p->quota)
		unused += sds_min(p->quota - p->borrowed, p->cache->count - p->cache->lent);
	return unused;
}

uint32_t sds_cache_size(const struct sds_store *s)
{
	return s->pages.used + sds_min(s->pages.borrowed, s->pages.quota) + sds_cache_unused(s);
}

static struct sds_page *borrow(struct sds_store *s)
{
	struct sds_cache *cache = s->pages.cache;
	struct ash_list *link = ash_list_pop(&cache->returned);
	struct sds_page *page =
		link ? ash_container_of(link, struct sds_page, lru) : &cache->pages[cache->used++];

	assert(cache->lent < cache->count);
	memset(page, 0, sizeof(*page));
	cache->lent++;
	s->pages.borrowed++;
	page->borrower = s;
	page->index = s->pages.count + (uint32_t)(page - cache->pages);
	return page;
}

struct sds_page *sds_cache_take(struct sds_store *s)
{
	struct sds_pages *p = &s->pages;
	struct sds_page *page;

	if (!sds_cache_unused(s))
		return NULL;
	if (p->used < p->count) {
		page = &p->pages[p->used];
		page->index = p->used++;
	} else {
		page = borrow(s);
	}
	ash_list_init(&page->lru);
	ash_list_init(&page->queue);
	ash_list_init(&page->write_queue);
	ash_list_init(&page->restored);
	ash_list_init(&page->unsaved);
	ash_list_init(&page->unjournalled);
	return page;
}

static void give_back(struct sds_pages *p, struct sds_page *page)
{
	assert(p->borrowed > 0 && p->cache->lent > 0);
	page->borrower = NULL;
	sds_corrupt_forget(page);
	ash_list_push_back(&p->cache->returned, &page->lru);
	p->cache->lent--;
	p->borrowed--;
}

void sds_cache_balance(struct sds_store *s)
{
	struct sds_pages *p = &s->pages;
	unsigned looked = 0;

	if (!p->cache)
		return;
	p->cache->demand -= p->demand;
	p->demand = s->used + 1;
	p->cache->demand += p->demand;
	p->quota = (uint32_t)((uint64_t)p->cache->count * p->demand / p->cache->demand);
	ash_list_each_safe(it, &p->lru) {
		struct sds_page *page = ash_container_of(it, struct sds_page, lru);

		if (p->borrowed <= p->quota || looked++ == RETURN_LOOKS)
			break;
		if (!page->borrower)
			continue;
		if (page->ext != SDS_NONE)
			s->ext[page->ext].page = SDS_NONE;
		ash_list_remove(&page->lru);
		give_back(p, page);
	}
	if (s->q_page.head) { /* another store may have returned pages */
		s->wake_page = true;
		sds_kick(s);
	}
}

void sds_cache_leave(struct sds_store *s)
{
	struct sds_pages *p = &s->pages;

	if (!p->cache)
		return;
	for (uint32_t i = 0; p->borrowed; i++)
		if (p->cache->pages[i].borrower == s)
			give_back(p, &p->cache->pages[i]);
	p->cache->demand -= p->demand;
	sds_cache_put(p->cache);
}
