// SPDX-License-Identifier: MIT
/*
 * Detects a discard that has destroyed both checksum pages and data. Those blocks would merely be
 * unverified, and a last replica would serve and spread them.
 *
 * Such a discard covers the boundary between the two areas, where a marker block lies.
 * Each open reads the marker, and so does a running store that misses a page (store_revert.c).
 * Without the marker, the blocks that no checksum protects show whether it has reached data.
 */
#include <string.h>

#include "common/base/bitmap.h"
#include "common/base/crc.h"
#include "common/base/log.h"
#include "sds/core/store/recovery_int.h"

static void read_pages(struct sds_store *s);

static bool is_zeros(const uint8_t *block)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];

	return !memcmp(block, zeros, sizeof(zeros));
}

static bool is_grown(const struct sds_store *s)
{
	return s->label.geo.csum_offset > s->label.geo.data_offset;
}

/* A clean line of a cache would hide what the disk has. */
static void submit(struct sds_store *s, unsigned kind, uint64_t offset, uint64_t blocks,
		   void (*done)(struct ash_disk_op *d, int result))
{
	struct sds_recovery *r = s->recovery;

	r->io.d.buf_index = -1;
	r->io.d.uncached = true;
	sds_io_submit(s, &r->io, kind, offset, r->buf, blocks * ASH_BLOCK_BYTES,
		      kind == ASH_DISK_WRITE && s->disk->write_back, done);
}

/* NULL if the open is over. */
static struct sds_store *ended(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;

	if (sds_io_end(s, sds_io_of(d)))
		return NULL;
	d->uncached = false;
	if (!result || result == -EIO)
		return s;
	s->recovery->check.done(s, result);
	return NULL;
}

/* ------------------------------------------------------------ without the marker */

void sds_store_accept_discard(struct sds_store *s)
{
	s->recovery->boundary.accepted = true;
}

/* The journal has all the checksums of a newer chunk, except those of the last second. */
static bool must_have_page(const struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;

	return !e->distrust || sds_sums_page_seq(s, ext) || e->birth < s->recovery->tail;
}

/*
 * Notes the extent's checksums, and the data blocks whose only one was lost with the page.
 * Return: a discard of its data would go unnoticed. That also holds in a chunk that was hot at a
 * crash, where a mismatch passes for a newer write.
 */
static bool is_exposed(struct sds_store *s, uint32_t ext, const uint8_t *page_block)
{
	const struct sds_entry *e = &s->ext[ext].e;
	struct sds_recovery *r = s->recovery;
	struct sds_page page = {.ext = ext};
	struct sds_csum stored;
	bool any = false, decodes;

	memset(r->check.crc, 0, sizeof(r->check.crc));
	memset(r->boundary.unknown, 0, sizeof(r->boundary.unknown));
	if (!(e->flags & SDS_EXT_USED))
		return false;
	decodes = !sds_csum_decode(page_block, &stored);
	if (decodes && stored.node == e->node && stored.chunk == e->chunk &&
	    stored.birth == e->birth)
		memcpy(r->check.crc, stored.crc, sizeof(stored.crc));
	sds_sums_merge(s, &page, e->birth);
	memcpy(r->check.journalled, page.crc, sizeof(page.crc));
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS && !decodes && must_have_page(s, ext); b++)
		if (sds_entry_state(e, b) == ASH_BLK_DATA && !page.crc[b]) {
			ash_bit_set(r->boundary.unknown, b);
			any = true;
		}
	return any || (e->distrust && !r->boundary.ended);
}

static void refuse(struct sds_store *s)
{
	sds_store_trace(s, ASH_LOG_ERROR, "event=pages_and_data_discarded extent=%u",
			s->recovery->check.ext);
	s->recovery->check.done(s, -EBADMSG);
}

static void mark_bad(struct sds_store *s, uint32_t ext, unsigned block)
{
	sds_entry_set_state(&s->ext[ext].e, block, ASH_BLK_BAD);
	sds_tblock_of(s, ext)->changed = true;
	s->recovery->unverified++;
}

/*
 * A discard is contiguous, so it has ended before the first block that kept its data. That does not
 * hold for a block that may have been written later, or that was in a write-back cache.
 */
static bool shows_end(const struct sds_store *s, uint32_t ext)
{
	return !s->ext[ext].e.distrust && !s->label.label.cache.binding && !is_grown(s);
}

/*
 * Collects the blocks of a hot chunk that match none of their checksums, up to the discard's end.
 * Garbage looks like any write of the last second, so an intact block has to pass for that end.
 */
static void find_mismatches(struct sds_store *s, bool by_cache,
			    uint64_t ret_blocks[SDS_BITMAP_WORDS])
{
	struct sds_recovery *r = s->recovery;
	const struct sds_entry *e = &s->ext[r->check.ext].e;

	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS && !r->boundary.ended; b++) {
		const uint8_t *data = r->buf + (size_t)b * ASH_BLOCK_BYTES;

		if (sds_entry_state(e, b) != ASH_BLK_DATA ||
		    !(r->check.crc[b] || r->check.journalled[b]))
			continue;
		if (!sds_block_matches(r->check.crc[b], data) &&
		    !sds_block_matches(r->check.journalled[b], data))
			ash_bit_set(ret_blocks, b);
		else if (!by_cache && !r->boundary.reads_zeros && !r->boundary.reached_data)
			r->boundary.ended = true;
	}
}

/* The block of a cold chunk that can tell whether it was discarded. ASH_CHUNK_BLOCKS: none. */
static unsigned first_witness_block(const struct sds_store *s, uint32_t ext)
{
	const struct sds_recovery *r = s->recovery;
	const struct sds_entry *e = &s->ext[ext].e;

	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS && (e->flags & SDS_EXT_USED) && !e->distrust; b++)
		if (sds_entry_state(e, b) == ASH_BLK_DATA && r->check.crc[b] &&
		    r->check.crc[b] != ash_crc32c_zero_block())
			return b;
	return ASH_CHUNK_BLOCKS;
}

static bool may_show_end(const struct sds_store *s, uint32_t ext)
{
	return s->label.has_marker && !s->recovery->boundary.ended && !is_grown(s) &&
	       first_witness_block(s, ext) < ASH_CHUNK_BLOCKS;
}

/*
 * Single blocks may have been rewritten since the discard, so all have to be intact. Even that is
 * no proof, and excuses only the mismatches of hot chunks, never a lost page.
 */
static void look_for_end(struct sds_store *s, bool by_cache)
{
	struct sds_recovery *r = s->recovery;
	const struct sds_entry *e = &s->ext[r->check.ext].e;

	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++) {
		if (sds_entry_state(e, b) == ASH_BLK_DATA && r->check.crc[b] &&
		    !sds_block_matches(r->check.crc[b], r->buf + (size_t)b * ASH_BLOCK_BYTES)) {
			r->boundary.reached_data = true;
			return;
		}
	}
	r->boundary.ended = !by_cache;
}

/*
 * Zeros that a client wrote cannot be told from discarded data. Where a discard reads as garbage,
 * as under disk encryption, no block can.
 */
static void judge_blocks(struct sds_store *s, bool by_cache)
{
	struct sds_recovery *r = s->recovery;
	uint64_t mismatched[SDS_BITMAP_WORDS] = {0};

	if (s->ext[r->check.ext].e.distrust)
		find_mismatches(s, by_cache, mismatched);
	else if (may_show_end(s, r->check.ext))
		look_for_end(s, by_cache);
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++) {
		if (!ash_bit_get(r->boundary.unknown, b) && !ash_bit_get(mismatched, b))
			continue;
		if (r->boundary.reads_zeros && !is_zeros(r->buf + (size_t)b * ASH_BLOCK_BYTES)) {
			if (!shows_end(s, r->check.ext))
				continue;
			r->check.done(s, 0);
			return;
		}
		if (!r->boundary.accepted) {
			refuse(s);
			return;
		}
		mark_bad(s, r->check.ext, b);
	}
	r->check.ext++;
	read_pages(s);
}

/* A discard leaves nothing unreadable, so it has not covered all of this extent. */
static void data_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);

	if (s && result) {
		s->recovery->check.ext++;
		read_pages(s);
	} else if (s) {
		judge_blocks(s, d->by_cache);
	}
}

static void probe_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);
	struct sds_recovery *r;

	if (!s)
		return;
	r = s->recovery;
	if (!result && !d->by_cache && sds_block_matches(r->check.crc[r->check.block], r->buf)) {
		r->check.done(s, 0);
		return;
	}
	r->boundary.probed = true;
	r->check.ext++;
	read_pages(s);
}

/*
 * A page that stands in for the marker may be the only damage. The first block that has a checksum
 * tells. Return: it is being read.
 */
static bool probe(struct sds_store *s, uint32_t ext)
{
	struct sds_recovery *r = s->recovery;

	if (s->label.has_marker || r->boundary.probed)
		return false;
	r->check.block = first_witness_block(s, ext);
	if (r->check.block == ASH_CHUNK_BLOCKS)
		return false;
	submit(s, ASH_DISK_READ, sds_data_offset(s, ext, r->check.block), 1, probe_read);
	return true;
}

static void pages_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);
	struct sds_recovery *r;

	if (!s)
		return;
	r = s->recovery;
	if (result && r->check.count > 1) {
		r->singly = r->check.ext + r->check.count;
		read_pages(s);
		return;
	}
	for (size_t i = 0; i < r->check.count; i++, r->check.ext++) {
		if (result)
			continue;
		if (is_exposed(s, r->check.ext, r->buf + i * ASH_BLOCK_BYTES) ||
		    may_show_end(s, r->check.ext)) {
			submit(s, ASH_DISK_READ, sds_data_offset(s, r->check.ext, 0),
			       ASH_CHUNK_BLOCKS, data_read);
			return;
		}
		if (probe(s, r->check.ext))
			return;
	}
	read_pages(s);
}

static void read_pages(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	if (r->check.ext >= s->high) {
		r->check.done(s, 0);
		return;
	}
	r->check.count =
		r->check.ext < r->singly ? 1 : sds_min(ASH_CHUNK_BLOCKS, s->high - r->check.ext);
	submit(s, ASH_DISK_READ, sds_csum_offset(s, r->check.ext), r->check.count, pages_read);
}

static void marker_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);
	struct sds_recovery *r;

	if (!s)
		return;
	r = s->recovery;
	if (result || sds_is_marker(r->buf)) {
		r->boundary.has_marker = s->label.has_marker;
		r->check.done(s, 0);
		return;
	}
	sds_store_trace(s, ASH_LOG_WARN, "event=boundary_marker_lost");
	r->boundary.reads_zeros = is_zeros(r->buf);
	r->check.ext = 0;
	r->singly = 0;
	read_pages(s);
}

/* A crash or a refused write can leave a chunk without a page. */
static bool has_written_page(const struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;
	unsigned block = 0;

	if (!(e->flags & SDS_EXT_USED) || (e->distrust && !sds_sums_page_seq(s, ext)))
		return false;
	while (block < ASH_CHUNK_BLOCKS && sds_entry_state(e, block) != ASH_BLK_DATA)
		block++;
	return block < ASH_CHUNK_BLOCKS;
}

/*
 * Until a disk has a marker, the page that is nearest to the data stands in. A grown disk needs
 * none, because the digest has verified the table between the two areas. 0: none.
 */
static uint64_t marker_place(const struct sds_store *s)
{
	uint32_t end = is_grown(s) ? 0 : s->high;

	if (s->label.has_marker)
		return sds_geo_marker_offset(&s->label.geo);
	while (end && !has_written_page(s, end - 1))
		end--;
	return end ? sds_csum_offset(s, end - 1) : 0;
}

void sds_boundary_check(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	uint64_t offset = marker_place(s);

	s->recovery->check.done = done;
	if (offset && ASH_RULE(PAGE_BOUNDARY))
		submit(s, ASH_DISK_READ, offset, 1, marker_read);
	else
		done(s, 0);
}

/* ------------------------------------------------------------ writing the marker */

static void marker_written(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);

	if (!s)
		return;
	s->label.has_marker = !result;
	s->recovery->check.done(s, 0);
}

static void place_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);

	if (!s)
		return;
	if (result || sds_is_marker(s->recovery->buf)) {
		s->label.has_marker = !result;
		s->recovery->check.done(s, 0);
		return;
	}
	sds_marker_encode(s->recovery->buf);
	submit(s, ASH_DISK_WRITE, sds_geo_marker_offset(&s->label.geo), 1, marker_written);
}

void sds_boundary_mark(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	s->recovery->check.done = done;
	if (s->recovery->boundary.has_marker)
		done(s, 0);
	else
		submit(s, ASH_DISK_READ, sds_geo_marker_offset(&s->label.geo), 1, place_read);
}
