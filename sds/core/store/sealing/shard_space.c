// SPDX-License-Identifier: MIT
/*
 * Blocks for shards. Packs are listed by their longest hole. A shard takes the smallest hole that
 * fits it. Otherwise it begins in the longest hole and continues in another pack or a new one, so
 * that shards of any size fill the packs.
 */
#include "common/base/check.h"
#include "sds/core/store/store_int.h"

#define RUN_MIN_BLOCKS 4U /* a shorter hole is not worth a second seek */

/* ------------------------------------------------------------ bitmaps */

static uint64_t word_of(const struct sds_run *run, unsigned word)
{
	int first = run->first - (int)word * 64, end = first + run->blocks;

	if (end <= 0 || first >= 64)
		return 0;
	return (end >= 64 ? UINT64_MAX : (1ULL << end) - 1) & UINT64_MAX << (first > 0 ? first : 0);
}

bool sds_run_meets(const struct sds_run *run, const uint64_t blocks[SDS_BITMAP_WORDS])
{
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		if (blocks[i] & word_of(run, i))
			return true;
	return false;
}

/* The first block from @at on that is @taken, or not; ASH_CHUNK_BLOCKS if there is none. */
static unsigned next_block(const struct sds_entry *e, unsigned at, bool taken)
{
	for (; at < ASH_CHUNK_BLOCKS; at += 64 - at % 64) {
		uint64_t word = (taken ? e->lo[at / 64] : ~e->lo[at / 64]) >> (at % 64);

		if (word)
			return at + (unsigned)__builtin_ctzll(word);
	}
	return ASH_CHUNK_BLOCKS;
}

bool sds_pack_next_hole(const struct sds_entry *e, struct sds_run *hole)
{
	hole->first = (uint16_t)next_block(e, hole->first + hole->blocks, false);
	hole->blocks = (uint16_t)(next_block(e, hole->first, true) - hole->first);
	return hole->blocks != 0;
}

/* ------------------------------------------------------------ lists */

void sds_pack_list_add(struct sds_store *s, uint32_t *lists, uint32_t ext, unsigned list)
{
	struct sds_pack *pack = &s->ext[ext].pack;

	pack->list = (uint16_t)list;
	pack->prev = SDS_NONE;
	pack->next = lists[list];
	if (pack->next != SDS_NONE)
		s->ext[pack->next].pack.prev = ext;
	lists[list] = ext;
}

static void link_into(struct sds_store *s, uint32_t ext, unsigned list)
{
	sds_pack_list_add(s, s->shards.list, ext, list);
	s->shards.filled[s->ext[ext].pack.taken]++;
}

void sds_pack_link(struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;
	struct sds_run hole = {0};
	unsigned longest = 0;

	while (!(e->flags & SDS_EXT_RETIRED) && sds_pack_next_hole(e, &hole))
		if (hole.blocks > longest)
			longest = hole.blocks;
	link_into(s, ext, longest);
}

void sds_pack_list_remove(struct sds_store *s, uint32_t *lists, uint32_t ext)
{
	const struct sds_pack *pack = &s->ext[ext].pack;

	assert(pack->prev != SDS_NONE || lists[pack->list] == ext);
	if (pack->prev == SDS_NONE)
		lists[pack->list] = pack->next;
	else
		s->ext[pack->prev].pack.next = pack->next;
	if (pack->next != SDS_NONE)
		s->ext[pack->next].pack.prev = pack->prev;
}

static void unlink_pack(struct sds_store *s, uint32_t ext)
{
	sds_pack_list_remove(s, s->shards.list, ext);
	s->shards.filled[s->ext[ext].pack.taken]--;
}

void sds_pack_set_victim(struct sds_store *s, uint32_t ext, bool victim)
{
	unlink_pack(s, ext);
	if (victim)
		link_into(s, ext, SDS_PACK_VICTIMS);
	else
		sds_pack_link(s, ext);
}

void sds_pack_retire(struct sds_store *s, uint32_t ext, unsigned block)
{
	sds_ill(s, SDS_ILL_WRITE, ext, block);
	s->ext[ext].e.flags |= SDS_EXT_RETIRED;
	sds_table_dirty(s, ext);
	sds_pack_set_victim(s, ext, s->ext[ext].pack.list == SDS_PACK_VICTIMS);
}

/* ------------------------------------------------------------ taking */

void sds_pack_init(struct sds_store *s, uint32_t ext, uint64_t seq)
{
	struct sds_entry *e = &s->ext[ext].e;

	*e = (struct sds_entry){
		.seq = seq, .birth = seq, .flags = SDS_EXT_PACK | (e->flags & SDS_EXT_RETIRED)};
}

static void make_pack(struct sds_store *s, uint32_t ext, uint64_t seq)
{
	sds_pack_init(s, ext, seq);
	s->shards.extents++;
}

static void take_run(struct sds_store *s, const struct sds_run *run)
{
	struct sds_ext *ext = &s->ext[run->ext];

	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		ext->e.lo[i] |= word_of(run, i);
	ext->pack.taken += run->blocks;
	s->shards.taken += run->blocks;
}

/* The pack other than @other whose longest hole is the shortest with @blocks, or SDS_NONE. */
static uint32_t best_fit(const struct sds_store *s, unsigned blocks, uint32_t other)
{
	for (; blocks < SDS_PACK_VICTIMS; blocks++) {
		uint32_t ext = s->shards.list[blocks];

		if (ext != SDS_NONE && ext == other)
			ext = s->ext[ext].pack.next;
		if (ext != SDS_NONE)
			return ext;
	}
	return SDS_NONE;
}

/* Chooses lengths and packs; SDS_NONE is a new one. */
static void plan_runs(const struct sds_store *s, unsigned blocks, struct sds_run run[2])
{
	unsigned first = sds_min(blocks, ASH_CHUNK_BLOCKS);

	run[0] = (struct sds_run){.ext = best_fit(s, blocks, SDS_NONE)};
	for (unsigned hole = first - 1; run[0].ext == SDS_NONE && hole >= RUN_MIN_BLOCKS; hole--) {
		run[0].ext = s->shards.list[hole];
		if (run[0].ext != SDS_NONE)
			first = hole;
	}
	run[0].blocks = (uint16_t)first;
	run[1] = (struct sds_run){.blocks = (uint16_t)(blocks - first)};
	if (run[1].blocks)
		run[1].ext = best_fit(s, run[1].blocks, run[0].ext);
}
_Static_assert(SDS_SHARD_BLOCKS_MAX - RUN_MIN_BLOCKS < ASH_CHUNK_BLOCKS, "the second run fits");

static void place_run(struct sds_store *s, struct sds_run *run)
{
	struct sds_run hole = {0};
	unsigned best = ASH_CHUNK_BLOCKS + 1;

	if (run->ext == SDS_NONE) {
		run->ext = sds_space_pop(s);
		make_pack(s, run->ext, s->j.durable);
		sds_table_dirty(s, run->ext);
	} else {
		unlink_pack(s, run->ext);
	}
	while (sds_pack_next_hole(&s->ext[run->ext].e, &hole)) {
		if (hole.blocks >= run->blocks && hole.blocks < best) {
			best = hole.blocks;
			run->first = hole.first;
		}
	}
	assert(best <= ASH_CHUNK_BLOCKS);
	ASH_ASSERT_SLOW(!sds_run_meets(run, s->ext[run->ext].e.lo));
	take_run(s, run);
	sds_pack_link(s, run->ext);
}

int sds_pack_take(struct sds_store *s, unsigned blocks, bool all, struct sds_run ret_run[2])
{
	struct sds_run run[2];
	unsigned extents;
	int err;

	plan_runs(s, blocks, run);
	extents = (unsigned)(run[0].ext == SDS_NONE) + (run[1].ext == SDS_NONE);
	err = extents ? sds_space_check_shards(s, extents, all) : 0;
	if (err)
		return err;
	if (s->discard.inflight && s->discard.done + extents > s->free_count)
		return -EBUSY;
	for (unsigned i = 0; i < 2 && run[i].blocks; i++)
		place_run(s, &run[i]);
	memcpy(ret_run, run, sizeof(run));
	return 0;
}

/* ------------------------------------------------------------ giving back */

void sds_pack_release(struct sds_store *s, uint32_t ext)
{
	struct sds_entry *e = &s->ext[ext].e;

	*e = (struct sds_entry){
		.seq = e->seq, .birth = e->birth, .flags = e->flags & SDS_EXT_RETIRED};
	if (e->flags) {
		s->retired++;
		return;
	}
	s->free[s->free_count++] = ext;
	s->wake_space = true;
	sds_kick(s);
}

static void free_pack(struct sds_store *s, uint32_t ext)
{
	assert(s->shards.extents > 0);
	s->shards.extents--;
	sds_pack_release(s, ext);
}

unsigned sds_pack_give(struct sds_store *s, const struct sds_run run[2])
{
	unsigned freed = 0;

	for (const struct sds_run *r = run; r < run + 2 && r->blocks; r++) {
		struct sds_ext *ext = &s->ext[r->ext];

		assert((ext->e.flags & SDS_EXT_PACK) && ext->pack.taken >= r->blocks);
		unlink_pack(s, r->ext);
		for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++) {
			ext->e.lo[i] &= ~word_of(r, i);
			ext->e.hi[i] &= ext->e.lo[i];
		}
		ext->pack.taken -= r->blocks;
		s->shards.taken -= r->blocks;
		if (s->health.places && sds_health_written(&s->health, r->ext, r->first, r->blocks))
			sds_label_soon(s);
		freed += !ext->pack.taken;
		if (!ext->pack.taken)
			free_pack(s, r->ext);
		else if (ext->pack.list == SDS_PACK_VICTIMS)
			link_into(s, r->ext, SDS_PACK_VICTIMS);
		else
			sds_pack_link(s, r->ext);
	}
	return freed;
}

uint64_t sds_store_shard_room_bytes(const struct sds_store *s, bool all)
{
	uint64_t not_ours = s->held + sds_space_left_by_shards(s, all), free = sds_space_free(s);
	uint64_t extents = s->shards.extents + (free > not_ours ? free - not_ours : 0);

	return (extents * ASH_CHUNK_BLOCKS - s->shards.taken) * ASH_BLOCK_BYTES;
}

/* ------------------------------------------------------------ recovery */

bool sds_pack_can_claim(const struct sds_store *s, const struct sds_run run[2])
{
	for (const struct sds_run *r = run; r < run + 2 && r->blocks; r++) {
		const struct sds_entry *e = &s->ext[r->ext].e;

		if (e->flags & SDS_EXT_PACK ? sds_run_meets(r, e->lo) : e->flags & ~SDS_EXT_RETIRED)
			return false;
	}
	return true;
}

bool sds_pack_claim(struct sds_store *s, uint32_t shard_ext)
{
	struct sds_run run[2];

	sds_shard_runs(sds_shard_at(s, shard_ext), run);
	if (!sds_pack_can_claim(s, run))
		return false;
	for (const struct sds_run *r = run; r < run + 2 && r->blocks; r++) {
		const struct sds_entry *e = &s->ext[r->ext].e;

		if (!(e->flags & SDS_EXT_PACK)) {
			sds_tblock_of(s, r->ext)->changed |= !e->birth;
			make_pack(s, r->ext, e->birth ? e->seq : sds_tblock_of(s, shard_ext)->seq);
		}
		take_run(s, r);
	}
	return true;
}
