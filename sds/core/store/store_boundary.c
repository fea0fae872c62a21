// SPDX-License-Identifier: MIT
/*
 * Refuses a disk on which one discard has zeroed both checksum pages and data. Those blocks would
 * merely be unverified, and a last replica would serve and spread the zeros of its dirty chunks.
 * Without any, the disk opens, because a stale replica can repair all other chunks.
 *
 * Such a discard crosses the boundary between the two areas, so it covers the last page and the
 * first extent. A single block would not show that: clients write zeros too. An intact disk costs
 * one read.
 */
#include <string.h>

#include "common/base/crc.h"
#include "common/base/log.h"
#include "sds/core/store/recovery_int.h"

static const uint8_t zeros[ASH_BLOCK_BYTES];

static void probe_next_extent(struct sds_store *s);

/* Blocks for which @page has the checksum of zeros do not count. */
static bool has_data(const struct sds_entry *e, const struct sds_csum *page)
{
	uint32_t zero_crc = page ? ash_crc32c(zeros, sizeof(zeros)) : 0;
	unsigned b = e->flags & SDS_EXT_USED ? 0 : ASH_CHUNK_BLOCKS;

	while (b < ASH_CHUNK_BLOCKS &&
	       (sds_entry_state(e, b) != ASH_BLK_DATA || (page && page->crc[b] == zero_crc)))
		b++;
	return b < ASH_CHUNK_BLOCKS;
}

/* A crash or a refused write can leave a chunk without a page. */
static bool has_written_page(const struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;

	return (!e->distrust || sds_sums_page_seq(s, ext)) && has_data(e, NULL);
}

static void read_blocks(struct sds_store *s, uint64_t offset, uint64_t blocks,
			void (*done)(struct ash_disk_op *d, int result))
{
	struct sds_recovery *r = s->recovery;

	r->io.d.buf_index = -1;
	sds_io_submit(s, &r->io, ASH_DISK_READ, offset, r->buf, blocks * ASH_BLOCK_BYTES, false,
		      done);
}

/* NULL if the check is over. An unreadable block was not discarded. */
static struct sds_store *read_ended(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;

	if (sds_io_end(s, sds_io_of(d)))
		return NULL;
	if (!result)
		return s;
	s->recovery->check.done(s, result == -EIO ? 0 : result);
	return NULL;
}

static bool has_read_zeros(const struct sds_store *s, size_t block)
{
	return !memcmp(s->recovery->buf + block * ASH_BLOCK_BYTES, zeros, sizeof(zeros));
}

static void data_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = read_ended(d, result);
	unsigned block = 0;

	if (!s)
		return;
	while (block < ASH_CHUNK_BLOCKS && has_read_zeros(s, block))
		block++;
	if (block == ASH_CHUNK_BLOCKS)
		sds_store_trace(s, ASH_LOG_ERROR, "event=pages_and_data_zeroed extent=%u",
				s->recovery->check.ext);
	s->recovery->check.done(s, block == ASH_CHUNK_BLOCKS ? -EBADMSG : 0);
}

static void page_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = read_ended(d, result);
	const struct sds_entry *e;
	struct sds_recovery *r;
	struct sds_csum page;

	if (!s)
		return;
	r = s->recovery;
	e = &s->ext[r->check.ext].e;
	if (has_data(e, sds_csum_decode(r->buf, &page) ? NULL : &page)) {
		read_blocks(s, sds_data_offset(s, r->check.ext, 0), ASH_CHUNK_BLOCKS, data_read);
		return;
	}
	r->check.ext++;
	probe_next_extent(s);
}

static void probe_next_extent(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	while (r->check.ext < s->high && !has_written_page(s, r->check.ext))
		r->check.ext++;
	if (r->check.ext < s->high)
		read_blocks(s, sds_csum_offset(s, r->check.ext), 1, page_read);
	else
		r->check.done(s, 0);
}

static void last_page_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = read_ended(d, result);

	if (s && has_read_zeros(s, 0))
		probe_next_extent(s);
	else if (s)
		s->recovery->check.done(s, 0);
}

void sds_boundary_check(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	uint32_t end = s->stats.unsettled ? s->high : 0;

	while (end && !has_written_page(s, end - 1))
		end--;
	s->recovery->check.done = done;
	s->recovery->check.ext = 0;
	/* On a grown device the table lies between the two areas. */
	if (end && s->label.geo.csum_offset < s->label.geo.data_offset && ASH_RULE(PAGE_BOUNDARY))
		read_blocks(s, sds_csum_offset(s, end - 1), 1, last_page_read);
	else
		done(s, 0);
}
