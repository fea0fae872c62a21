// SPDX-License-Identifier: MIT
#include "tests/unit/sds/store_tamper.h"

#include "common/base/bitmap.h"
#include "sds/core/store/store_int.h"

static struct sds_page *page_of(const struct sds_store *store, struct sds_block_id id)
{
	struct sds_page *page = sds_page_of(store, sds_index_find(store, id.node, id.chunk));

	assert(page);
	return page;
}

uint64_t tamper_offset(const struct sds_store *store, struct sds_block_id id)
{
	uint64_t offset = 0;
	bool found = sds_store_block_offset(store, id.node, id.chunk, id.block, &offset);

	assert(found);
	return offset;
}

uint64_t tamper_checksummed_version(const struct sds_store *store)
{
	return store->label.checksummed_version;
}

uint64_t tamper_durable_incompat(const struct sds_store *store)
{
	return store->durable_incompat;
}

uint64_t tamper_journal_end(const struct sds_store *store)
{
	return store->j.submit_seq;
}

uint64_t tamper_journal_offset(const struct sds_store *store, uint64_t seq)
{
	return store->label.geo.journal_offset + seq % store->j.blocks * ASH_BLOCK_BYTES;
}

void tamper_lose_checksum(struct sds_store *store, struct sds_block_id id)
{
	ash_bit_clear(page_of(store, id)->known, id.block);
	page_of(store, id)->crc[id.block] = 0;
}

void tamper_distrust_checksum(struct sds_store *store, struct sds_block_id id)
{
	ash_bit_clear(page_of(store, id)->known, id.block);
	sds_evidence_note_hot(store, page_of(store, id)->ext);
}

void tamper_change_checksum(struct sds_store *store, struct sds_block_id id)
{
	page_of(store, id)->crc[id.block] ^= 1;
}

void tamper_write_page(struct sds_store *store, struct sds_block_id id)
{
	sds_page_write(store, page_of(store, id));
	sds_kick(store);
}

bool tamper_is_writing_page(const struct sds_store *store, struct sds_block_id id)
{
	return page_of(store, id)->writing || !ash_list_empty(&page_of(store, id)->write_queue);
}

void tamper_drop_page(struct sds_store *store, struct sds_block_id id)
{
	sds_page_drop(store, page_of(store, id)->ext);
}

uint64_t tamper_page_offset(const struct sds_store *store, struct sds_block_id id)
{
	return sds_csum_offset(store, sds_index_find(store, id.node, id.chunk));
}

void tamper_set_audited(struct sds_store *store, bool was_clean)
{
	store->audited = true;
	store->was_clean = was_clean;
}
