// SPDX-License-Identifier: MIT
/*
 * From a key to a shard's entry, and what others may ask about shards. The index works like that of
 * the chunks, with one bucket per two entries. All shards of a chunk share a bucket.
 */
#include <stdlib.h>

#include "sds/core/store/store_int.h"

void sds_shards_init(struct sds_store *s)
{
	memset(s->shards.list, 0xff, sizeof(s->shards.list));
	ash_list_init(&s->shards.puts);
	ash_list_init(&s->shards.reads);
}

void sds_shards_done(struct sds_store *s)
{
	struct sds_shards *sh = &s->shards;

	free(sh->entry);
	free(sh->chain);
	free(sh->buckets);
	free(sh->compactor.buf);
	ash_htab_done(&sh->layer_shards);
	ash_htab_done(&sh->layer_blocks);
}

bool sds_shards_resize(struct sds_store *s, uint32_t capacity)
{
	struct sds_shards *sh = &s->shards;

	return sds_resize(&sh->entry, capacity, sizeof(*sh->entry)) &&
	       sds_resize(&sh->chain, capacity, sizeof(*sh->chain)) &&
	       sds_resize(&sh->buckets, capacity / 2, sizeof(*sh->buckets)) &&
	       sds_resize(&s->ck.shard_blocks, capacity / SDS_ENTRIES_PER_BLOCK,
			  sizeof(*s->ck.shard_blocks));
}

static uint32_t *bucket_of(const struct sds_shards *sh, uint64_t layer, uint64_t chunk)
{
	uint32_t bucket = (uint32_t)sds_index_hash(layer, chunk) & sh->bucket_mask;

	return &sh->buckets[bucket < sh->bucket_count ? bucket : bucket & (sh->bucket_mask >> 1)];
}

static void add_bucket(struct sds_shards *sh)
{
	uint32_t added = sh->bucket_count++, *link;

	if (added > sh->bucket_mask)
		sh->bucket_mask = sh->bucket_mask * 2 + 1;
	sh->buckets[added] = SDS_NONE;
	link = &sh->buckets[added & (sh->bucket_mask >> 1)];
	while (*link != SDS_NONE) {
		uint32_t i = *link;

		if (bucket_of(sh, sh->entry[i].layer, sh->entry[i].chunk) != &sh->buckets[added]) {
			link = &sh->chain[i];
			continue;
		}
		*link = sh->chain[i];
		sh->chain[i] = sh->buckets[added];
		sh->buckets[added] = i;
	}
}

void sds_shards_cover(struct sds_store *s, uint32_t ext)
{
	*sds_shard_at(s, ext) = (struct sds_shard){0};
	if (ext % 2)
		add_bucket(&s->shards);
}

static uint32_t first_of(const struct sds_shards *sh, uint64_t layer, uint64_t chunk)
{
	return sh->count ? *bucket_of(sh, layer, chunk) : SDS_NONE;
}

uint32_t sds_shard_find(const struct sds_store *s, const struct sds_shard_key *key)
{
	const struct sds_shards *sh = &s->shards;

	for (uint32_t i = first_of(sh, key->layer, key->chunk); i != SDS_NONE; i = sh->chain[i]) {
		const struct sds_shard *e = &sh->entry[i];

		if (e->seal == key->seal && e->position == key->position &&
		    e->chunk == key->chunk && e->layer == key->layer)
			return SDS_JREC_SHARD + i;
	}
	return SDS_NONE;
}

uint32_t sds_shard_find_equal(const struct sds_store *s, const struct sds_shard *shard)
{
	struct sds_shard_key key = sds_shard_key_of(shard);

	return sds_shard_find(s, &key);
}

static void count(struct sds_shards *sh, const struct sds_shard *shard, int sign)
{
	sh->count += (uint32_t)sign;
	sh->blocks += (uint64_t)((int64_t)sign * shard->blocks);
	sds_count_add(&sh->layer_shards, shard->layer, sign);
	sds_count_add(&sh->layer_blocks, shard->layer, (int64_t)sign * shard->blocks);
}

void sds_shard_set_damaged(struct sds_store *s, struct sds_shard *shard, bool damaged)
{
	s->shards.damaged += (uint32_t)(damaged - shard->damaged);
	shard->damaged = damaged;
}

void sds_shard_index_add(struct sds_store *s, uint32_t ext)
{
	struct sds_shards *sh = &s->shards;
	struct sds_shard *shard = sds_shard_at(s, ext);
	uint32_t *bucket = bucket_of(sh, shard->layer, shard->chunk);

	sh->chain[ext - SDS_JREC_SHARD] = *bucket;
	*bucket = ext - SDS_JREC_SHARD;
	count(sh, shard, 1);
	sds_shard_set_damaged(s, shard, shard->lost);
}

void sds_shard_index_remove(struct sds_store *s, uint32_t ext)
{
	struct sds_shards *sh = &s->shards;
	struct sds_shard *shard = sds_shard_at(s, ext);
	uint32_t *link = bucket_of(sh, shard->layer, shard->chunk);

	assert(sh->count > 0 && shard->seal);
	while (*link != ext - SDS_JREC_SHARD)
		link = &sh->chain[*link];
	*link = sh->chain[*link];
	count(sh, shard, -1);
	sds_shard_set_damaged(s, shard, false);
}

/* ------------------------------------------------------------ questions */

static struct sds_shard_info info_of(const struct sds_shard *shard)
{
	return (struct sds_shard_info){.key = sds_shard_key_of(shard),
				       .gen = shard->gen,
				       .checksum = shard->checksum,
				       .blocks = shard->blocks,
				       .doubt = shard->doubt,
				       .note = shard->note,
				       .damaged = shard->damaged};
}

bool sds_store_shard_lookup(const struct sds_store *s, const struct sds_shard_key *key,
			    struct sds_shard_info *ret_info)
{
	uint32_t ext = sds_shard_find(s, key);

	if (ext != SDS_NONE && ret_info)
		*ret_info = info_of(sds_shard_at(s, ext));
	return ext != SDS_NONE;
}

unsigned sds_store_shards_of(const struct sds_store *s, uint64_t layer, uint64_t chunk,
			     struct sds_shard_info *out, unsigned room)
{
	const struct sds_shards *sh = &s->shards;
	unsigned n = 0;

	for (uint32_t i = first_of(sh, layer, chunk); i != SDS_NONE && n < room; i = sh->chain[i])
		if (sh->entry[i].layer == layer && sh->entry[i].chunk == chunk)
			out[n++] = info_of(&sh->entry[i]);
	return n;
}

bool sds_store_shard_next(const struct sds_store *s, uint64_t *cursor, unsigned *look,
			  struct sds_shard_info *ret_info)
{
	while (*cursor < s->shard_tables.high) {
		const struct sds_shard *shard = &s->shards.entry[*cursor];

		if (!*look)
			return false;
		--*look;
		++*cursor;
		if (shard->seal) {
			*ret_info = info_of(shard);
			return true;
		}
	}
	*cursor = 0;
	return false;
}

bool sds_store_shard_note(struct sds_store *s, const struct sds_shard_key *key, uint8_t note)
{
	uint32_t ext = sds_shard_find(s, key);

	if (ext != SDS_NONE)
		sds_shard_at(s, ext)->note = note;
	return ext != SDS_NONE;
}

bool sds_store_shard_offset(const struct sds_store *s, const struct sds_shard_key *key,
			    unsigned block, uint64_t *ret_offset_bytes)
{
	uint32_t ext = sds_shard_find(s, key);
	struct sds_run run[2];

	if (ext == SDS_NONE)
		return false;
	sds_shard_runs(sds_shard_at(s, ext), run);
	for (unsigned i = 0; i < 2; block -= run[i++].blocks) {
		if (block < run[i].blocks) {
			*ret_offset_bytes = sds_data_offset(s, run[i].ext, run[i].first + block);
			return true;
		}
	}
	return false;
}

uint64_t sds_store_shards_of_layer(const struct sds_store *s, uint64_t layer)
{
	return (uintptr_t)ash_htab_get(&s->shards.layer_shards, layer);
}

void sds_store_shard_use(const struct sds_store *s,
			 void (*fn)(void *arg, uint64_t layer, uint64_t shards, uint64_t blocks),
			 void *arg)
{
	uint64_t layer;
	void *blocks;

	for (size_t at = 0; (blocks = ash_htab_next(&s->shards.layer_blocks, &at, &layer));)
		fn(arg, layer, sds_store_shards_of_layer(s, layer), (uintptr_t)blocks);
}

void sds_store_seal_stats(const struct sds_store *s, struct sds_seal_stats *ret_stats)
{
	/* A link, half a bucket, and a share of the table block. */
	const size_t indexed = sizeof(*s->chain) + sizeof(*s->buckets) / 2 +
			       (sizeof(struct sds_tblock) - 1) / SDS_ENTRIES_PER_BLOCK + 1;
	const struct sds_shards *sh = &s->shards;

	*ret_stats = (struct sds_seal_stats){
		.stubs = s->stubs,
		.sealed_bytes = s->stub_blocks * ASH_BLOCK_BYTES,
		.shards = sh->count,
		.shard_bytes = sh->blocks * ASH_BLOCK_BYTES,
		.shard_extents = sh->extents,
		.damaged = sh->damaged,
		.entry_bytes =
			(s->stubs + sds_small_entries(s)) * (sizeof(struct sds_ext) + indexed) +
			sh->count * (sizeof(struct sds_shard) + indexed),
		.overlay_bytes = sds_small_entries(s) * (sizeof(struct sds_ext) + indexed),
		.compacted_bytes = sh->compactor.moved_blocks * ASH_BLOCK_BYTES,
	};
}
