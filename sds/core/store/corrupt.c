// SPDX-License-Identifier: MIT
/*
 * After a crash, a block that misses its checksum can pass for a recent write. So the checksum page
 * records the checksum of contents that have failed before, and they stay corrupt.
 *
 * An overwrite does not wait for the page, because other contents are not affected. A write of the
 * same contents waits for its checksums to be journalled, which then verify it.
 */
#include "sds/core/store/corrupt.h"

#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "sds/core/store/checksum.h"
#include "sds/core/store/store_int.h"

struct sds_corrupt {
	uint32_t field[ASH_CHUNK_BLOCKS];
	uint64_t overwritten[SDS_BITMAP_WORDS]; /* the page on disk may still have their fields */
	bool unsaved, refused;
};

uint32_t sds_corrupt_field(const uint8_t *data)
{
	return sds_checksum_tagged(ash_crc32c(data, ASH_BLOCK_BYTES), data, ASH_BLOCK_BYTES) ?: 1;
}

static struct sds_corrupt *corrupt_of(struct sds_page *page)
{
	if (!page->corrupt)
		page->corrupt = ash_xcalloc(1, sizeof(*page->corrupt));
	return page->corrupt;
}

static bool has_field_of(const struct sds_corrupt *corrupt, unsigned block, const uint8_t *data)
{
	return corrupt->field[block] && corrupt->field[block] == sds_corrupt_field(data);
}

bool sds_corrupt_is_known(const struct sds_page *page, unsigned block, const uint8_t *data)
{
	return page->corrupt && !ash_bit_get(page->corrupt->overwritten, block) &&
	       has_field_of(page->corrupt, block, data);
}

void sds_corrupt_note(struct sds_store *s, struct sds_page *page, unsigned block,
		      const uint8_t *data)
{
	struct sds_corrupt *corrupt;

	if (page->ext == SDS_NONE || !ash_bit_get(page->known, block) ||
	    (sds_corrupt_is_known(page, block, data) && !page->corrupt->refused))
		return;
	corrupt = corrupt_of(page);
	corrupt->field[block] = sds_corrupt_field(data);
	corrupt->refused = false;
	ash_bit_clear(corrupt->overwritten, block);
	corrupt->unsaved = page->dirty = true;
	sds_page_write(s, page);
}

bool sds_corrupt_overwrite(struct sds_page *page, const struct sds_store_op *write)
{
	bool repeats = false;

	for (unsigned i = 0; i < write->blocks; i++) {
		unsigned block = write->first_block + i;

		repeats |= has_field_of(page->corrupt, block,
					write->data + (size_t)i * ASH_BLOCK_BYTES);
		ash_bit_set(page->corrupt->overwritten, block);
	}
	return repeats && ASH_RULE(CSUM_REWRITE);
}

static void journalled(struct sds_store *s, struct sds_jwait *wait)
{
	sds_op_done(s, sds_op_of(ash_container_of(wait, struct sds_opx, wait)),
		    s->failed ? -ENODEV : 0);
}

void sds_corrupt_await_checksums(struct sds_store *s, struct sds_store_op *write)
{
	struct sds_opx *x = sds_opx(write);

	s->j.force |= write->sums_seq == s->j.next_seq;
	x->wait.fn = journalled;
	sds_journal_wait(s, &x->wait, write->sums_seq);
	sds_kick(s);
}

void sds_corrupt_merge(struct sds_page *page, const struct sds_csum *stored)
{
	for (unsigned block = 0; block < ASH_CHUNK_BLOCKS; block++) {
		if (!stored->corrupt[block] || corrupt_of(page)->field[block])
			continue;
		page->corrupt->field[block] = stored->corrupt[block];
		ash_bits_assign(page->corrupt->overwritten, block, 1,
				ash_bit_get(page->have, block));
	}
}

void sds_corrupt_encode(struct sds_page *page, struct sds_csum *out)
{
	if (!page->corrupt)
		return;
	for (unsigned block = 0; block < ASH_CHUNK_BLOCKS; block++)
		if (!ash_bit_get(page->corrupt->overwritten, block))
			out->corrupt[block] = page->corrupt->field[block];
	page->corrupt->unsaved = false;
}

void sds_corrupt_note_refusal(struct sds_page *page)
{
	if (page->corrupt)
		page->corrupt->refused = true;
}

bool sds_corrupt_is_unsaved(const struct sds_page *page)
{
	return page->corrupt && page->corrupt->unsaved;
}

void sds_corrupt_forget(struct sds_page *page)
{
	free(page->corrupt);
	page->corrupt = NULL;
}
