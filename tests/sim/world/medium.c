/* SPDX-License-Identifier: MIT */
#include "tests/sim/world/medium.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SECTORS (SIM_PAGE / 512u)
#define PAGES_PER_GROUP 256u
#define PAGES_PER_SLAB 64u
#define VOLATILE_MAX 4096u /* then the cache writes its oldest back by itself */

/*
 * @dur: what a power loss would leave, NULL = same as cur. cur NULL = zeros. Both may be shared
 * (see uniform[]); own_page() precedes a change in place.
 */
struct page {
	uint8_t *cur, *dur;
	uint32_t records; /* volatile records of this page */
	bool bad, worn;
};

struct medium_group {
	struct page page[PAGES_PER_GROUP];
};

/* One page of a completed write that is only in the cache. */
struct medium_record {
	struct medium_record *next;
	uint64_t seq, index;
	bool fua; /* is on the medium whatever happens; kept for its place in the order */
	uint8_t *data;
};

/* Pages of one repeated byte take no memory. */
static _Alignas(SIM_PAGE) uint8_t uniform[256][SIM_PAGE];

/* ------------------------------------------------------------ medium */

static struct page *page_at(const struct sim_medium *m, uint64_t index, bool make)
{
	struct medium_group **g = &m->groups[index / PAGES_PER_GROUP];

	if (!*g) {
		if (!make)
			return NULL;
		*g = calloc(1, sizeof(**g));
		if (!*g)
			abort();
	}
	return &(*g)->page[index % PAGES_PER_GROUP];
}

struct medium_page {
	struct medium_page *next; /* while it is free */
	uint8_t rest[SIM_PAGE - sizeof(void *)];
};

struct medium_slab {
	struct medium_slab *next;
	struct medium_page *page;
};

static bool is_shared(const uint8_t *memory)
{
	return (uintptr_t)memory - (uintptr_t)uniform < sizeof(uniform);
}

static void page_free(struct sim_medium *m, uint8_t *memory)
{
	struct medium_page *page = (struct medium_page *)(void *)memory;

	if (!memory || is_shared(memory))
		return;
	page->next = m->free_pages;
	m->free_pages = page;
}

static void more_pages(struct sim_medium *m)
{
	struct medium_slab *slab = malloc(sizeof(*slab));

	if (!slab || !(slab->page = aligned_alloc(SIM_PAGE, PAGES_PER_SLAB * SIM_PAGE)))
		abort();
	slab->next = m->slabs;
	m->slabs = slab;
	for (unsigned i = PAGES_PER_SLAB; i-- > 0;)
		page_free(m, (uint8_t *)&slab->page[i]);
}

static uint8_t *page_memory(struct sim_medium *m)
{
	struct medium_page *page;

	if (!m->free_pages)
		more_pages(m);
	page = m->free_pages;
	m->free_pages = page->next;
	return (uint8_t *)page;
}

static void load(const uint8_t *from, uint8_t *to)
{
	if (from)
		memcpy(to, from, SIM_PAGE);
	else
		memset(to, 0, SIM_PAGE);
}

bool sim_page_is_uniform(const uint8_t page[SIM_PAGE])
{
	if (page[0] != page[SIM_PAGE - 1])
		return false;
	if (uniform[page[0]][0] != page[0])
		memset(uniform[page[0]], page[0], SIM_PAGE);
	return !memcmp(page, uniform[page[0]], SIM_PAGE);
}

static void store_page(struct sim_medium *m, uint8_t **at, const uint8_t *from)
{
	if (is_shared(from)) {
		page_free(m, *at);
		*at = uniform[from[0]];
		return;
	}
	if (!*at || is_shared(*at))
		*at = page_memory(m);
	memcpy(*at, from, SIM_PAGE);
}

static uint8_t *own_page(struct sim_medium *m, uint8_t **at)
{
	if (is_shared(*at))
		*at = memcpy(page_memory(m), *at, SIM_PAGE);
	return *at;
}

static struct medium_record *record_new(struct sim_medium *m)
{
	struct medium_record *r = m->free_records;

	if (r)
		m->free_records = r->next;
	else
		r = malloc(sizeof(*r));
	if (!r)
		abort();
	r->data = NULL;
	return r;
}

static void record_free(struct sim_medium *m, struct medium_record *r)
{
	page_free(m, r->data);
	r->next = m->free_records;
	m->free_records = r;
}

/* The oldest volatile record reaches the medium. */
static void destage_oldest(struct sim_medium *m)
{
	struct medium_record *r = m->oldest;
	struct page *pg = page_at(m, r->index, true);

	m->oldest = r->next;
	if (!m->oldest)
		m->newest = &m->oldest;
	m->volatile_count--;
	if (--pg->records == 0) {
		page_free(m, pg->dur);
		pg->dur = NULL;
	} else {
		store_page(m, &pg->dur, r->data);
	}
	record_free(m, r);
}

void medium_write(struct sim_medium *m, uint64_t index, const uint8_t *data, bool fua)
{
	struct page *pg = page_at(m, index, true);
	struct medium_record *r;

	pg->bad = false;
	if (!is_shared(data) && sim_page_is_uniform(data))
		data = uniform[data[0]];
	if (m->write_back && !(fua && !pg->records)) {
		if (!pg->records++) {
			pg->dur = pg->cur ?: uniform[0];
			pg->cur = NULL;
		}
		r = record_new(m);
		r->next = NULL;
		r->seq = m->seq;
		r->index = index;
		r->fua = fua;
		store_page(m, &r->data, data);
		*m->newest = r;
		m->newest = &r->next;
		m->volatile_count++;
	}
	store_page(m, &pg->cur, data);
	while (m->volatile_count > VOLATILE_MAX)
		destage_oldest(m);
}

void medium_discard(struct sim_medium *m, uint64_t index)
{
	const struct page *pg = page_at(m, index, false);

	if (pg && pg->cur && !pg->bad && !pg->worn && (pg->cur[0] || !sim_page_is_uniform(pg->cur)))
		medium_write(m, index, uniform[0], true);
}

void medium_flush(struct sim_medium *m, uint64_t seq)
{
	while (m->oldest && m->oldest->seq <= seq)
		destage_oldest(m);
}

void medium_tear(struct sim_medium *m, uint64_t index, const uint8_t *data)
{
	struct page *pg = page_at(m, index, true);
	uint8_t mixed[SIM_PAGE];

	load(pg->cur, mixed);
	for (unsigned s = 0; s < SECTORS; s++)
		if (sim_chance(m->w, 500))
			memcpy(mixed + s * 512, data + s * 512, 512);
	store_page(m, &pg->cur, mixed);
	pg->bad = false;
	m->w->n.torn_writes++;
}

/* The cache's contents are gone but for what it had written back, in whatever order. */
unsigned medium_lose_cache(struct sim_medium *m)
{
	struct sim_world *w = m->w;
	unsigned mode = (unsigned)sim_below(w, 10), lost = 0;
	struct medium_record *r;

	for (r = m->oldest; r; r = r->next) {
		struct page *pg = page_at(m, r->index, true);

		/* fewer than 3: all is lost; 3: nothing; 4 to 6: by record; else by sector */
		if (r->fua || mode == 3 || (mode > 3 && mode < 7 && sim_chance(w, 500))) {
			store_page(m, &pg->dur, r->data);
			continue;
		}
		for (unsigned s = 0; s < SECTORS && mode >= 7; s++)
			if (sim_chance(w, 500))
				memcpy(own_page(m, &pg->dur) + s * 512, r->data + s * 512, 512);
		lost++;
	}
	while ((r = m->oldest)) {
		struct page *pg = page_at(m, r->index, true);

		m->oldest = r->next;
		if (--pg->records == 0) {
			store_page(m, &pg->cur, pg->dur);
			page_free(m, pg->dur);
			pg->dur = NULL;
		}
		record_free(m, r);
	}
	m->newest = &m->oldest;
	m->volatile_count = 0;
	return lost;
}

uint64_t medium_pick(struct sim_medium *m, bool (*wanted)(void *arg, const uint8_t page[SIM_PAGE]),
		     void *arg)
{
	uint64_t first = sim_below(m->w, m->group_count);

	for (uint64_t k = 0; k < m->group_count; k++) {
		uint64_t g = (first + k) % m->group_count;
		unsigned start = (unsigned)sim_below(m->w, PAGES_PER_GROUP);

		for (unsigned i = 0; m->groups[g] && i < PAGES_PER_GROUP; i++) {
			unsigned at = (start + i) % PAGES_PER_GROUP;
			const struct page *pg = &m->groups[g]->page[at];

			if (pg->cur && !pg->bad && wanted(arg, pg->cur))
				return g * PAGES_PER_GROUP + at;
		}
	}
	return UINT64_MAX;
}

void medium_flip(struct sim_medium *m, uint64_t index, struct medium_flip *ret_flip)
{
	struct page *pg = page_at(m, index, true);
	uint8_t *version[] = {own_page(m, &pg->cur), own_page(m, &pg->dur)};
	unsigned at = (unsigned)sim_below(m->w, SIM_PAGE);

	*ret_flip = (struct medium_flip){.index = index, .at = at};
	if (!pg->cur)
		return;
	m->flips++;
	ret_flip->mask = (uint8_t)(1u << sim_below(m->w, 8));
	for (unsigned i = 0; i < 2; i++) {
		if (version[i])
			version[i][at] ^= ret_flip->mask;
		memcpy(ret_flip->sector[i], (version[i] ? version[i] : pg->cur) + (at & ~511u),
		       512);
	}
}

void medium_unflip(struct sim_medium *m, const struct medium_flip *flip)
{
	struct page *pg = page_at(m, flip->index, true);
	uint8_t *version[] = {own_page(m, &pg->cur), own_page(m, &pg->dur)};

	for (unsigned i = 0; i < 2 && version[i]; i++) {
		const uint8_t *sector = version[i] + (flip->at & ~511u);

		if (!memcmp(sector, flip->sector[0], 512) || !memcmp(sector, flip->sector[1], 512))
			version[i][flip->at] ^= flip->mask;
	}
}

void medium_rot(struct sim_medium *m, uint64_t index)
{
	struct medium_flip flip;

	medium_flip(m, index, &flip);
}

void medium_copy(struct sim_medium *to, const struct sim_medium *from)
{
	to->flips += from->flips;
	for (uint64_t index = 0; index < from->group_count * PAGES_PER_GROUP; index++) {
		const struct page *pg = page_at(from, index, false);

		if (pg && pg->cur)
			medium_write(to, index, pg->cur, true);
	}
}

void medium_swap(struct sim_medium *a, struct sim_medium *b)
{
	struct sim_medium was = *a;

	*a = *b;
	*b = was;
	if (!a->oldest)
		a->newest = &a->oldest;
	if (!b->oldest)
		b->newest = &b->oldest;
}

void medium_spoil(struct sim_medium *m, uint64_t index)
{
	page_at(m, index, true)->bad = true;
}

void medium_wear(struct sim_medium *m, uint64_t index)
{
	page_at(m, index, true)->worn = true;
}

void medium_end_wear(struct sim_medium *m)
{
	for (uint64_t g = 0; g < m->group_count; g++)
		for (unsigned i = 0; m->groups[g] && i < PAGES_PER_GROUP; i++)
			m->groups[g]->page[i].worn = false;
}

bool medium_is_worn(const struct sim_medium *m, uint64_t index, uint64_t pages)
{
	bool worn = false;

	for (uint64_t i = 0; i < pages; i++) {
		const struct page *pg = page_at(m, index + i, false);

		worn |= pg && pg->worn;
	}
	return worn;
}

static const uint8_t *contents(const struct page *pg)
{
	return pg && pg->cur ? pg->cur : uniform[0];
}

/* How many of the pages from there on are readable and consist of the shared @page. */
static uint64_t run_of(const struct sim_medium *m, const uint8_t *page, uint64_t index,
		       uint64_t most)
{
	uint64_t n = 0;

	while (n < most) {
		const struct page *pg = page_at(m, index + n, false);

		if ((pg && pg->bad) || contents(pg) != page)
			break;
		n += pg ? 1 : PAGES_PER_GROUP - (index + n) % PAGES_PER_GROUP;
	}
	return n < most ? n : most;
}

bool medium_was_written(const struct sim_medium *m, uint64_t index)
{
	const struct page *pg = page_at(m, index, false);

	return pg && pg->cur;
}

bool medium_read(const struct sim_medium *m, uint64_t index, uint64_t pages, uint8_t *to)
{
	bool fine = true;

	while (pages > 0) {
		const struct page *pg = page_at(m, index, false);
		uint64_t n = 1;

		if (pg && pg->bad) {
			memset(to, 0xbb, SIM_PAGE);
			fine = false;
		} else if (is_shared(contents(pg))) {
			n = run_of(m, contents(pg), index, pages);
			memset(to, *contents(pg), n * SIM_PAGE);
		} else {
			memcpy(to, pg->cur, SIM_PAGE);
		}
		index += n;
		pages -= n;
		to += n * SIM_PAGE;
	}
	return fine;
}

void medium_init(struct sim_medium *m, struct sim_world *w, uint64_t bytes, bool write_back)
{
	memset(m, 0, sizeof(*m));
	m->w = w;
	m->write_back = write_back;
	m->newest = &m->oldest;
	m->group_count = bytes / SIM_PAGE / PAGES_PER_GROUP + 1;
	m->groups = calloc(m->group_count, sizeof(*m->groups));
	if (!m->groups)
		abort();
}

void medium_done(struct sim_medium *m)
{
	struct medium_record *r;
	struct medium_slab *slab;

	*m->newest = m->free_records;
	while ((r = m->oldest)) {
		m->oldest = r->next;
		free(r);
	}
	while ((slab = m->slabs)) {
		m->slabs = slab->next;
		free(slab->page);
		free(slab);
	}
	for (uint64_t g = 0; g < m->group_count; g++)
		free(m->groups[g]);
	free(m->groups);
}
