// SPDX-License-Identifier: MIT
/*
 * The table digest: the sum of a hash of every entry in use. Each journal block carries the digest
 * after its records, and an open recomputes it from the tables and the replay. An entry's own
 * checksum cannot reveal that it is outdated, in the wrong place or missing; the digest does.
 *
 * Only journalled fields are hashed. Dirty flags, dirty regions, distrust and the retired flag can
 * change without a record, and a shard's sequence number belongs to its table block. A chunk's is
 * hashed, since an overwrite changes nothing else: one outdated block of a cache's table can take
 * back data, its checksum page and its entry together.
 */
#include "common/base/hash.h"
#include "common/base/log.h"
#include "sds/core/store/recovery_int.h"

#define KIND_FLAGS                                                                                 \
	(SDS_EXT_USED | SDS_EXT_STUB | SDS_EXT_SHARD | SDS_EXT_MARK_TABLE | SDS_EXT_SHARD_TABLE |  \
	 SDS_EXT_SMALL | SDS_EXT_CELLS)

/* Stubs, shards and cells keep their payload in fields that other entries change without a record.
 */
static uint64_t payload_of(const struct sds_entry *e)
{
	if (e->flags & (SDS_EXT_STUB | SDS_EXT_SMALL | SDS_EXT_CELLS))
		return e->distrust;
	return e->flags & SDS_EXT_SHARD ? e->clean : 0;
}

/* @number: as in a journal record, which growing the device does not change. */
static uint32_t entry_hash(uint32_t number, const struct sds_entry *e)
{
	uint64_t kind = e->flags & KIND_FLAGS;
	ash_le64 words[8 + 2 * SDS_BITMAP_WORDS];

	if (!kind)
		return 0;
	words[0] = ash_put64(kind << 32 | number);
	words[1] = ash_put64(e->node);
	words[2] = ash_put64(e->chunk);
	words[3] = ash_put64(e->stamp);
	words[4] = ash_put64(e->birth);
	words[5] = ash_put64(payload_of(e));
	words[6] = ash_put64(kind & (SDS_EXT_STUB | SDS_EXT_SHARD | SDS_EXT_CELLS) ? e->intact : 0);
	words[7] = ash_put64(kind == SDS_EXT_USED ? e->seq : 0);
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++) {
		words[8 + 2 * i] = ash_put64(e->lo[i]);
		words[9 + 2 * i] = ash_put64(e->hi[i]);
	}
	return (uint32_t)ash_hash64(words, sizeof(words));
}

void sds_digest_update(struct sds_store *s, uint32_t ext, const struct sds_entry *image)
{
	uint32_t *hash = &sds_tblock_of(s, ext)->hash[ext % SDS_ENTRIES_PER_BLOCK];

	s->digest -= *hash;
	*hash = entry_hash(sds_jrec_number(s, ext), image);
	s->digest += *hash;
}

void sds_digest_update_block(struct sds_store *s, uint32_t block)
{
	uint32_t first = block * SDS_ENTRIES_PER_BLOCK;
	struct sds_entry scratch;

	for (uint32_t i = 0; i < SDS_ENTRIES_PER_BLOCK && sds_entry_exists(s, first + i); i++)
		sds_digest_update(s, first + i, sds_entry_image(s, first + i, &scratch));
}

bool sds_digest_matches(struct sds_store *s, const struct sds_recovery *r)
{
	if (!r->digest || r->digest == s->digest || r->salvage || !ASH_RULE(TABLE_DIGEST))
		return true;
	sds_store_trace(s, ASH_LOG_ERROR, "event=table_outdated digest=%08x journal=%08x",
			s->digest, r->digest);
	return false;
}
