// SPDX-License-Identifier: MIT
/*
 * From (node, chunk) to extent, the stack of free extents, and reservations. Open addressing with
 * linear probing, at most half full, no tombstones. A place holds the extent + 1; 0 is free, so
 * that nothing has to be written for what is not in use.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "sds/core/store/store_int.h"

static uint64_t mix(uint64_t node, uint64_t chunk)
{
	uint64_t h = node * 0x9e3779b97f4a7c15ull ^ (chunk + 0x7f4a7c15ull) * 0xd6e8feb86659fd93ull;

	h ^= h >> 32;
	h *= 0xd6e8feb86659fd93ull;
	return h ^ h >> 29;
}

int sds_index_init(struct sds_store *s)
{
	uint32_t room = 16;

	while (room < 2 * (uint64_t)s->extents && room < 1u << 31)
		room *= 2;
	s->index = calloc(room, sizeof(*s->index));
	s->free = malloc((size_t)s->extents * sizeof(*s->free));
	s->resv = calloc(SDS_RESV_PLACES, sizeof(*s->resv));
	s->unsettled = calloc(ASH_BITMAP_WORDS(s->extents / SDS_ENTRIES_PER_BLOCK + 1), 8);
	if (!s->index || !s->free || !s->resv || !s->unsettled)
		return -ENOMEM;
	s->index_mask = room - 1;
	sds_space_cover(s, 0);
	return 0;
}

void sds_index_done(struct sds_store *s)
{
	free(s->index);
	free(s->free);
	free(s->resv);
	free(s->unsettled);
	ash_htab_done(&s->nodes);
}

/* Place of the chunk, or the free place where its search ended. */
static uint32_t place(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	uint32_t at = (uint32_t)mix(node, chunk) & s->index_mask;

	while (s->index[at]) {
		const struct sds_entry *e = &s->ext[s->index[at] - 1].e;

		if (e->chunk == chunk && e->node == node)
			break;
		at = (at + 1) & s->index_mask;
	}
	return at;
}

uint32_t sds_index_find(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	return s->index[place(s, node, chunk)] - 1; /* SDS_NONE is what comes before 0 */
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

bool sds_index_add(struct sds_store *s, uint32_t ext)
{
	uint32_t at = place(s, s->ext[ext].e.node, s->ext[ext].e.chunk);

	if (s->index[at])
		return false;
	s->index[at] = ext + 1;
	reach(s, &s->ext[ext].e);
	return true;
}

void sds_index_remove(struct sds_store *s, uint32_t ext)
{
	uint32_t hole = place(s, s->ext[ext].e.node, s->ext[ext].e.chunk), at = hole;

	assert(s->index[hole] == ext + 1);
	for (;;) {
		const struct sds_entry *e;
		uint32_t home;

		at = (at + 1) & s->index_mask;
		if (!s->index[at])
			break;
		e = &s->ext[s->index[at] - 1].e;
		home = (uint32_t)mix(e->node, e->chunk) & s->index_mask;
		if (((at - home) & s->index_mask) >= ((at - hole) & s->index_mask)) {
			s->index[hole] = s->index[at];
			hole = at;
		}
	}
	s->index[hole] = 0;
}

/* ------------------------------------------------------------ reservations */

#define RESV_MASK (SDS_RESV_PLACES - 1)

static struct sds_resv *resv_place(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	uint32_t at = (uint32_t)mix(node, chunk) & RESV_MASK;

	while (s->resv[at].count && (s->resv[at].node != node || s->resv[at].chunk != chunk))
		at = (at + 1) & RESV_MASK;
	return &s->resv[at];
}

static void resv_remove(struct sds_store *s, struct sds_resv *r)
{
	uint32_t hole = (uint32_t)(r - s->resv), at = hole;

	s->resv_count--;
	for (;;) {
		uint32_t home;

		at = (at + 1) & RESV_MASK;
		if (!s->resv[at].count)
			break;
		home = (uint32_t)mix(s->resv[at].node, s->resv[at].chunk) & RESV_MASK;
		if (((at - home) & RESV_MASK) >= ((at - hole) & RESV_MASK)) {
			s->resv[hole] = s->resv[at];
			hole = at;
		}
	}
	memset(&s->resv[hole], 0, sizeof(s->resv[hole]));
}

/* 0: there is one more extent to be had, after those that are reserved, and kept; -EAGAIN: there
 * will be; -ENOSPC. */
static int one_more(const struct sds_store *s, bool all)
{
	uint64_t not_ours = (uint64_t)s->held + (all ? 0 : s->keep);

	if (sds_space_free(s) > not_ours)
		return 0;
	return (uint64_t)sds_space_free(s) + s->pending_free > not_ours ? -EAGAIN : -ENOSPC;
}

int sds_store_reserve(struct sds_store *s, uint64_t node, uint64_t chunk, bool all)
{
	struct sds_resv *r;
	int err;

	if (sds_index_find(s, node, chunk) != SDS_NONE)
		return 1;
	r = resv_place(s, node, chunk);
	if (r->count && r->held) {
		r->count++;
		return 0;
	}
	err = one_more(s, all);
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
	s->held++;
	return 0;
}

void sds_store_unreserve(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	struct sds_resv *r = resv_place(s, node, chunk);

	if (!r->count || --r->count)
		return;
	if (r->held) {
		s->held--;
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

void sds_store_keep(struct sds_store *s, uint64_t extents)
{
	uint32_t keep = extents < s->extents ? (uint32_t)extents : s->extents;

	if (keep < s->keep) {
		s->wake_space = true;
		sds_kick(s);
	}
	s->keep = keep;
}

uint64_t sds_store_kept(const struct sds_store *s)
{
	return s->keep;
}

/* ------------------------------------------------------------ space */

/* Takes memory only when the device holds more nodes than ever before. */
void sds_node_took(struct sds_store *s, uint64_t node)
{
	uint64_t use = (uintptr_t)ash_htab_get(&s->nodes, node);

	if (ash_htab_put(&s->nodes, node, (void *)(use + 1)))
		abort();
}

void sds_node_gave(struct sds_store *s, uint64_t node)
{
	uint64_t use = (uintptr_t)ash_htab_get(&s->nodes, node);

	assert(sds_use_extents(use));
	if (sds_use_extents(use) == 1)
		ash_htab_remove(&s->nodes, node);
	else
		ash_htab_put(&s->nodes, node, (void *)(use - 1)); /* it is there: no growth */
}

uint64_t sds_store_extents_of(const struct sds_store *s, uint64_t node)
{
	return sds_use_extents((uintptr_t)ash_htab_get(&s->nodes, node));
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
	err = one_more(s, all);
	if (!err && s->q_space.head && !s->retrying && !all)
		return -EAGAIN; /* after those who wait already */
	return err == -EAGAIN && op->rebuild ? -ENOSPC : err;
}

void sds_space_cover(struct sds_store *s, uint32_t ext)
{
	uint32_t end = sds_min(ext - ext % SDS_GROW_EXTENTS + SDS_GROW_EXTENTS, s->extents);

	for (; s->high < end; s->high++)
		s->ext[s->high].slot = s->ext[s->high].page = SDS_NONE;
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

uint32_t sds_space_take(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_resv *r = resv_place(s, op->node, op->chunk);
	struct sds_ext *ext;
	uint32_t i;

	if (!s->free_count)
		refill_stack(s);
	assert(s->free_count > 0);
	if (r->count && r->held) {
		r->held = false;
		s->held--;
	}
	i = s->free[--s->free_count];
	s->discard.done = sds_min(s->discard.done, s->free_count);
	ext = &s->ext[i];
	assert(ext->slot == SDS_NONE && ext->page == SDS_NONE);
	assert(ext->io == 0 || !ASH_RULE(REUSE));
	memset(&ext->e, 0, sizeof(ext->e));
	ext->e.node = op->node;
	ext->e.chunk = op->chunk;
	ext->e.flags = SDS_EXT_USED;
	s->used++;
	sds_node_took(s, op->node);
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
	s->pending_free--;
	if (ext->e.flags & SDS_EXT_RETIRED) {
		s->retired++;
		return;
	}
	s->free[s->free_count++] = i;
	s->wake_space = s->again = true;
}
