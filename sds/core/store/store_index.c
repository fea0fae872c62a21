// SPDX-License-Identifier: MIT
/*
 * From (node, chunk) to extent, the stack of free extents, and reservations.
 *
 * The index uses linear hashing with chained buckets. There is one bucket per extent below s->high,
 * and one per two entries of the mark tables, so its arrays become resident only as the device
 * fills, and it grows without a full rehash.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "sds/core/store/store_int.h"
#include "sds/core/store/store_usage.h"

uint64_t sds_index_hash(uint64_t node, uint64_t chunk)
{
	uint64_t h = node * 0x9e3779b97f4a7c15ull ^ (chunk + 0x7f4a7c15ull) * 0xd6e8feb86659fd93ull;

	h ^= h >> 32;
	h *= 0xd6e8feb86659fd93ull;
	return h ^ h >> 29;
}

int sds_index_init(struct sds_store *s)
{
	s->buckets = malloc(((size_t)s->extents + s->marks.capacity / 2) * sizeof(*s->buckets));
	s->chain = malloc((size_t)sds_entries_max(s) * sizeof(*s->chain));
	s->tags = calloc(sds_entries_max(s), sizeof(*s->tags));
	s->free = malloc((size_t)s->extents * sizeof(*s->free));
	s->resv = calloc(SDS_RESV_PLACES, sizeof(*s->resv));
	s->unsettled = calloc(ASH_BITMAP_WORDS(sds_entries_max(s) / SDS_ENTRIES_PER_BLOCK + 1), 8);
	if (!s->buckets || !s->chain || !s->tags || !s->free || !s->resv || !s->unsettled)
		return -ENOMEM;
	sds_space_cover(s, 0);
	return 0;
}

void sds_index_done(struct sds_store *s)
{
	sds_groups_drop(s);
	free(s->buckets);
	free(s->chain);
	free(s->tags);
	free(s->free);
	free(s->resv);
	free(s->unsettled);
	ash_htab_done(&s->nodes);
	ash_htab_done(&s->regions);
	ash_htab_done(&s->twin_blocks);
	ash_htab_done(&s->promises);
}

static uint32_t bucket_of(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	uint32_t bucket = (uint32_t)sds_index_hash(node, chunk) & s->bucket_mask;

	return bucket < s->bucket_count ? bucket : bucket & (s->bucket_mask >> 1);
}

/* Fills the new bucket from the one that held its chunks so far. */
void sds_index_add_bucket(struct sds_store *s)
{
	uint32_t added = s->bucket_count++, *link;

	if (added > s->bucket_mask)
		s->bucket_mask = s->bucket_mask * 2 + 1;
	s->buckets[added] = SDS_NONE;
	link = &s->buckets[added & (s->bucket_mask >> 1)];
	while (*link != SDS_NONE) {
		uint32_t ext = *link;

		if (bucket_of(s, s->ext[ext].e.node, s->ext[ext].e.chunk) != added) {
			link = &s->chain[ext];
			continue;
		}
		*link = s->chain[ext];
		s->chain[ext] = s->buckets[added];
		s->buckets[added] = ext;
	}
}

/* The link that holds the chunk's extent, or the SDS_NONE that ends its bucket. */
static uint32_t *link_of(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	uint32_t *link = &s->buckets[bucket_of(s, node, chunk)];

	while (*link != SDS_NONE) {
		const struct sds_entry *e = &s->ext[*link].e;

		if (e->chunk == chunk && e->node == node)
			break;
		link = &s->chain[*link];
	}
	return link;
}

uint32_t sds_index_find(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	return *link_of(s, node, chunk);
}

/* How far the node's chunks go. That does not fall before its last one is freed: who looks for them
 * finds nothing at the end, then. No volume is so large that the number would not do. */
static void reach(struct sds_store *s, const struct sds_entry *e)
{
	uint64_t use = (uintptr_t)ash_htab_get(&s->nodes, e->node);
	uint64_t end = e->chunk < UINT32_MAX ? e->chunk + 1 : UINT32_MAX;

	assert(sds_use_extents(use));
	if (end > sds_use_end(use)) /* it is there: no growth */
		ash_htab_put(&s->nodes, e->node, (void *)(end << 32 | sds_use_extents(use)));
}

/* Takes memory only when the device holds more nodes or regions than ever before. */
static void count_up(struct ash_htab *counts, uint64_t node)
{
	uint64_t use = (uintptr_t)ash_htab_get(counts, node);

	if (ash_htab_put(counts, node, (void *)(use + 1)))
		abort();
}

static void count_down(struct ash_htab *counts, uint64_t node)
{
	uint64_t use = (uintptr_t)ash_htab_get(counts, node);

	assert(sds_use_extents(use));
	if (sds_use_extents(use) == 1)
		ash_htab_remove(counts, node);
	else
		ash_htab_put(counts, node, (void *)(use - 1)); /* it is there: no growth */
}

void sds_count_add(struct ash_htab *counts, uint64_t key, int64_t delta)
{
	uintptr_t count = (uintptr_t)ash_htab_get(counts, key) + (uintptr_t)delta;

	if (!count)
		ash_htab_remove(counts, key);
	else if (ash_htab_put(counts, key, (void *)count))
		abort();
}

/* Regions come in two sizes. Keys that collide only make a region look occupied. */
static const uint64_t region_chunks[] = {(uint64_t)SDS_REGION_CHUNKS * 1024, SDS_REGION_CHUNKS};
#define REGION_SIZES (sizeof(region_chunks) / sizeof(region_chunks[0]))

static uint64_t region_key(uint64_t node, uint64_t chunk, size_t size)
{
	return sds_index_hash(node, chunk / region_chunks[size] * REGION_SIZES + size);
}

uint64_t sds_store_skip(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	if (chunk >= sds_store_chunks_end(s, node))
		return UINT64_MAX;
	for (size_t i = 0; i < REGION_SIZES; i++)
		if (!ash_htab_get(&s->regions, region_key(node, chunk, i)))
			return (chunk / region_chunks[i] + 1) * region_chunks[i];
	return chunk;
}

bool sds_index_add(struct sds_store *s, uint32_t ext)
{
	uint32_t *link = link_of(s, s->ext[ext].e.node, s->ext[ext].e.chunk);

	if (*link != SDS_NONE)
		return false;
	*link = ext;
	s->chain[ext] = SDS_NONE;
	if (s->groups)
		sds_groups_note(s, ext);
	reach(s, &s->ext[ext].e);
	for (size_t i = 0; i < REGION_SIZES; i++)
		count_up(&s->regions, region_key(s->ext[ext].e.node, s->ext[ext].e.chunk, i));
	return true;
}

void sds_index_remove(struct sds_store *s, uint32_t ext)
{
	uint32_t *link = link_of(s, s->ext[ext].e.node, s->ext[ext].e.chunk);

	assert(*link == ext);
	*link = s->chain[ext];
	for (size_t i = 0; i < REGION_SIZES; i++)
		count_down(&s->regions, region_key(s->ext[ext].e.node, s->ext[ext].e.chunk, i));
}

/* ------------------------------------------------------------ reservations */

/* Open addressing with linear probing, at most half full, no tombstones. */
#define RESV_MASK (SDS_RESV_PLACES - 1)

static struct sds_resv *resv_place(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	uint32_t at = (uint32_t)sds_index_hash(node, chunk) & RESV_MASK;

	while (s->resv[at].count && (s->resv[at].node != node || s->resv[at].chunk != chunk))
		at = (at + 1) & RESV_MASK;
	return &s->resv[at];
}

static void resv_remove(struct sds_store *s, struct sds_resv *r)
{
	uint32_t hole = (uint32_t)(r - s->resv), at = hole;

	assert(s->resv_count > 0);
	s->resv_count--;
	for (;;) {
		uint32_t home;

		at = (at + 1) & RESV_MASK;
		if (!s->resv[at].count)
			break;
		home = (uint32_t)sds_index_hash(s->resv[at].node, s->resv[at].chunk) & RESV_MASK;
		if (((at - home) & RESV_MASK) >= ((at - hole) & RESV_MASK)) {
			s->resv[hole] = s->resv[at];
			hole = at;
		}
	}
	memset(&s->resv[hole], 0, sizeof(s->resv[hole]));
}

/* 0: there is one more extent to be had, after those that are reserved, and @left others;
 * -EAGAIN: there will be; -ENOSPC. */
static int one_more(const struct sds_store *s, uint64_t left)
{
	uint64_t not_ours = s->held + left + sds_cells_are_short(s);

	if (sds_space_free(s) > not_ours)
		return 0;
	return (uint64_t)sds_space_free(s) + s->pending_free > not_ours ? -EAGAIN : -ENOSPC;
}

static bool is_at_limit(const struct sds_store *s, enum sds_space_class class)
{
	return s->room && !s->closing && s->room(s->floor_arg, class) <= sds_store_reserved(s);
}

/* The free extents that a chunk must leave when it takes one. */
static uint64_t left_by(const struct sds_store *s, uint64_t node, uint64_t chunk, bool all)
{
	enum sds_space_class class = SDS_SPACE_THIN;

	if (all)
		return 0;
	if (s->stubs && sds_store_stub(s, node, chunk, NULL))
		class = SDS_SPACE_SEALED;
	return is_at_limit(s, class) ? s->extents : sds_store_floor(s, class);
}

int sds_store_reserve(struct sds_store *s, uint64_t node, uint64_t chunk, bool all)
{
	uint32_t ext = sds_index_find(s, node, chunk);
	struct sds_resv *r;
	int err;

	if (ext != SDS_NONE && !sds_is_mark(s, ext))
		return 1;
	r = resv_place(s, node, chunk);
	if (r->count && r->held) {
		r->count++;
		return 0;
	}
	err = one_more(s, left_by(s, node, chunk, all));
	if (!err && s->resv_count >= SDS_RESV_PLACES / 2)
		err = -EAGAIN;
	if (err) {
		s->space_asked |= err == -EAGAIN;
		return err;
	}
	if (!r->count)
		s->resv_count++;
	r->node = node;
	r->chunk = chunk;
	r->count++;
	r->held = true;
	r->promised = sds_store_owed_to(s, node) > 0;
	s->held++;
	s->held_promised += r->promised;
	return 0;
}

static void release_extent(struct sds_store *s, struct sds_resv *r)
{
	assert(s->held > 0 && s->held_promised >= r->promised);
	r->held = false;
	s->held--;
	s->held_promised -= r->promised;
}

void sds_store_unreserve(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	struct sds_resv *r = resv_place(s, node, chunk);

	if (!r->count || --r->count)
		return;
	if (r->held) {
		release_extent(s, r);
		s->wake_space = true;
		sds_kick(s);
	}
	resv_remove(s, r);
}

void sds_space_used(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	if (s->resv_count)
		sds_store_unreserve(s, node, chunk);
}

void sds_store_set_floor(struct sds_store *s, sds_store_floor_fn *fn, void *arg)
{
	s->floor = fn;
	s->floor_arg = arg;
}

void sds_store_set_room(struct sds_store *s, sds_store_floor_fn *fn)
{
	s->room = fn;
}

static uint64_t beyond_owed(const struct sds_store *s, enum sds_space_class class)
{
	if (!s->floor)
		return 0;
	/* The owner has released a closing store, so a move in flight gets no new extent. */
	return s->closing ? s->extents : s->floor(s->floor_arg, class);
}

uint64_t sds_store_floor(const struct sds_store *s, enum sds_space_class class)
{
	return class == SDS_SPACE_ANY ? 0 : MIN(s->owed + beyond_owed(s, class), s->extents);
}

bool sds_store_pressed(const struct sds_store *s)
{
	uint64_t floor = beyond_owed(s, SDS_SPACE_PRESSURE);

	return floor &&
	       (one_more(s, s->owed + floor) == -ENOSPC || is_at_limit(s, SDS_SPACE_PRESSURE));
}

uint64_t sds_store_owed_to(const struct sds_store *s, uint64_t node)
{
	uint64_t promised = s->promises.count ? (uintptr_t)ash_htab_get(&s->promises, node) : 0;

	return promised ? promised - MIN(promised, sds_store_extents_of(s, node)) : 0;
}

void sds_store_promise(struct sds_store *s, uint64_t node, uint64_t extents)
{
	uintptr_t sum = (uintptr_t)ash_htab_get(&s->promises, node) + extents;

	if (!extents)
		return;
	s->owed -= sds_store_owed_to(s, node);
	if (ash_htab_put(&s->promises, node, (void *)sum))
		abort();
	s->owed += sds_store_owed_to(s, node);
}

void sds_store_forget_promises(struct sds_store *s)
{
	size_t count = s->promises.count; /* about as many will follow */

	if (s->owed && (s->q_space.head || s->space_asked)) {
		s->wake_space = true;
		sds_kick(s);
	}
	s->owed = 0;
	ash_htab_done(&s->promises);
	if (count && ash_htab_reserve(&s->promises, count))
		abort();
}

uint64_t sds_store_owed(const struct sds_store *s)
{
	return s->owed;
}

/* ------------------------------------------------------------ space */

void sds_node_took(struct sds_store *s, uint32_t ext)
{
	uint64_t node = s->ext[ext].e.node;

	s->owed -= sds_store_owed_to(s, node);
	count_up(&s->nodes, node);
	if (sds_is_twin(node)) {
		s->stubs++;
		sds_stub_count(s, &s->ext[ext].e, 1);
	}
	if (sds_is_mark(s, ext))
		count_up(&s->marks.nodes, node);
	else
		s->used++;
	if (!sds_is_mark(s, ext))
		sds_usage_count(s, ext, ASH_CHUNK_BLOCKS, 1);
	s->owed += sds_store_owed_to(s, node);
}

void sds_node_gave(struct sds_store *s, uint32_t ext)
{
	uint64_t node = s->ext[ext].e.node;

	assert(sds_is_mark(s, ext) || s->used > 0);
	ASH_ASSERT_SLOW(s->owed >= sds_store_owed_to(s, node));
	s->owed -= sds_store_owed_to(s, node);
	count_down(&s->nodes, node);
	if (sds_is_twin(node)) {
		assert(s->stubs > 0);
		s->stubs--;
		sds_stub_count(s, &s->ext[ext].e, -1);
	}
	if (sds_is_mark(s, ext))
		count_down(&s->marks.nodes, node);
	else
		s->used--;
	if (!sds_is_mark(s, ext))
		sds_usage_count(s, ext, ASH_CHUNK_BLOCKS, -1);
	s->owed += sds_store_owed_to(s, node);
}

uint64_t sds_store_chunks_of(const struct sds_store *s, uint64_t node)
{
	return sds_use_extents((uintptr_t)ash_htab_get(&s->nodes, node));
}

uint64_t sds_store_extents_of(const struct sds_store *s, uint64_t node)
{
	return sds_store_chunks_of(s, node) - (uintptr_t)ash_htab_get(&s->marks.nodes, node);
}

uint64_t sds_store_chunks_end(const struct sds_store *s, uint64_t node)
{
	return sds_use_end((uintptr_t)ash_htab_get(&s->nodes, node));
}

int sds_space_check(const struct sds_store *s, const struct sds_store_op *op)
{
	bool all = op->all || op->rebuild;
	int err;

	if (s->resv_count && sds_space_free(s) > 0 && resv_place(s, op->node, op->chunk)->held)
		return 0;
	if (op->limit && one_more(s, sds_store_floor(s, op->limit)) == -ENOSPC)
		return -ENOSPC;
	err = one_more(s, left_by(s, op->node, op->chunk, all));
	if (!err && s->q_space.head && !s->retrying && !all)
		return -EAGAIN; /* after those who wait already */
	return err == -EAGAIN && op->rebuild ? -ENOSPC : err;
}

uint64_t sds_space_left_by_shards(const struct sds_store *s, bool all)
{
	return sds_store_floor(s, all ? SDS_SPACE_REPAIR : SDS_SPACE_SHARDS);
}

int sds_space_check_shards(const struct sds_store *s, unsigned extents, bool all)
{
	return one_more(s, sds_space_left_by_shards(s, all) + extents - 1);
}

void sds_space_cover(struct sds_store *s, uint32_t ext)
{
	uint32_t end = sds_min(ext - ext % SDS_GROW_EXTENTS + SDS_GROW_EXTENTS, s->extents);

	while (s->high < end) {
		s->ext[s->high].slot = s->ext[s->high].page = SDS_NONE;
		s->high++;
		sds_index_add_bucket(s);
	}
}

/* Extents are first allocated in ascending order: recovery relies on it to find the table's end. */
static void refill_stack(struct sds_store *s)
{
	uint32_t first = s->high;

	sds_space_cover(s, first);
	for (uint32_t ext = s->high; ext > first; ext--)
		s->free[s->free_count++] = ext - 1;
	s->discard.done = s->free_count;
}

bool sds_space_has_any(const struct sds_store *s)
{
	return !one_more(s, 0);
}

uint32_t sds_space_pop(struct sds_store *s)
{
	if (!s->free_count)
		refill_stack(s);
	assert(s->free_count > 0);
	s->free_count--;
	s->discard.done = sds_min(s->discard.done, s->free_count);
	return s->free[s->free_count];
}

bool sds_space_is_above_floor(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	return !one_more(s, left_by(s, node, chunk, false));
}

uint32_t sds_space_pop_reserved(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	struct sds_resv *r = resv_place(s, node, chunk);

	if (r->count && r->held)
		release_extent(s, r);
	return sds_space_pop(s);
}

uint32_t sds_space_take(struct sds_store *s, struct sds_store_op *op)
{
	uint32_t i = sds_space_pop_reserved(s, op->node, op->chunk);
	struct sds_ext *ext = &s->ext[i];

	assert(ext->slot == SDS_NONE && ext->page == SDS_NONE);
	ASH_ASSERT_RULE(REUSE, !ext->io && !ext->freeing);
	ASH_ASSERT_SLOW(sds_index_find(s, op->node, op->chunk) == SDS_NONE);
	memset(&ext->e, 0, sizeof(ext->e));
	ext->e.node = op->node;
	ext->e.chunk = op->chunk;
	ext->e.flags = SDS_EXT_USED;
	sds_node_took(s, i);
	sds_index_add(s, i);
	return i;
}

void sds_space_release(struct sds_store *s, uint32_t i)
{
	struct sds_ext *ext = &s->ext[i];

	if (!ext->freeing || !ext->free_durable)
		return;
	if (ext->io && ASH_RULE(REUSE))
		return;
	ext->freeing = ext->free_durable = false;
	if (sds_is_mark(s, i)) {
		assert(s->marks.free_count < s->marks.capacity);
		s->marks.free[s->marks.free_count++] = i;
		return;
	}
	assert(s->pending_free > 0 && s->free_count < s->high);
	s->pending_free--;
	if (ext->e.flags & SDS_EXT_RETIRED) {
		s->retired++;
		return;
	}
	s->free[s->free_count++] = i;
	s->wake_space = s->again = true;
}
