// SPDX-License-Identifier: MIT
/*
 * Restores checksums that were lost in a crash or with a damaged checksum page.
 *
 * A block without a trusted checksum is unverified. Its first read gives it a provisional checksum,
 * which detects later corruption but says nothing about earlier corruption, and so stays in memory.
 * The checksum becomes trusted, and is written back, when the data matches the stale page on disk
 * or when the caller has found the block equal on another replica.
 */
#include "common/base/bitmap.h"
#include "sds/core/store/corrupt.h"
#include "sds/core/store/store_int.h"

/* Pages wait so that one write covers all the pieces in which a chunk is compared. */
#define RESTORED_PAGES_MAX 64u

void sds_page_rewrite(struct sds_store *s, struct sds_page *page)
{
	page->dirty = true;
	if (!ash_list_empty(&page->restored))
		return;
	sds_page_get(s, page->ext, false); /* pinned while it is listed */
	ash_list_push_back(&s->pages.restored, &page->restored);
	s->pages.restored_count++;
	sds_kick(s);
}

static void trust(struct sds_store *s, struct sds_page *page, unsigned block)
{
	ash_bit_clear(page->provisional, block);
	ash_bit_set(page->known, block);
	if (page->ext != SDS_NONE && ASH_RULE(CSUM_PERSIST))
		sds_page_rewrite(s, page);
}

bool sds_page_recover(struct sds_store *s, struct sds_page *page, unsigned block, uint32_t crc,
		      const uint8_t *data)
{
	if (ash_bit_get(page->provisional, block))
		return false;
	/* 0 on disk: no checksum */
	if (page->crc[block] &&
	    (sds_checksum_matches(page->crc[block], crc, data, ASH_BLOCK_BYTES) ||
	     (sds_corrupt_is_known(page, block, data) && ASH_RULE(CSUM_CORRUPT)))) {
		trust(s, page, block);
		return true;
	}
	sds_evidence_note_mismatch(s, page->ext, block, page->crc[block]);
	page->crc[block] = sds_stored_checksum(s, crc, data);
	ash_bit_set(page->provisional, block);
	return false;
}

void sds_page_tag(struct sds_store *s, struct sds_page *page, unsigned block, const uint8_t *data)
{
	uint32_t tagged = sds_stored_checksum(s, page->crc[block], data);

	if (tagged == page->crc[block] || page->ext == SDS_NONE || !ash_bit_get(page->known, block))
		return;
	page->crc[block] = tagged;
	sds_page_rewrite(s, page);
}

void sds_store_confirm(struct sds_store *s, uint64_t node, uint64_t chunk, unsigned first,
		       unsigned count)
{
	uint32_t ext = sds_index_find(s, node, chunk);
	struct sds_page *page;

	if (ext == SDS_NONE || s->ext[ext].page == SDS_NONE || s->failed)
		return;
	page = sds_page_of(s, ext);
	for (unsigned block = first; block < first + count; block++)
		if (ash_bit_get(page->provisional, block))
			trust(s, page, block);
}

void sds_restored_write(struct sds_store *s, bool all)
{
	struct sds_pages *p = &s->pages;

	while (p->restored_count > (all ? 0 : RESTORED_PAGES_MAX)) {
		struct sds_page *page =
			ash_container_of(ash_list_pop(&p->restored), struct sds_page, restored);

		p->restored_count--;
		if (page->dirty)
			sds_page_write(s, page);
		sds_page_unpin(s, page);
	}
}
