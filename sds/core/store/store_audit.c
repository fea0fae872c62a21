// SPDX-License-Identifier: MIT
/*
 * The first open after a release that writes no table digest. Such tables would get a valid digest
 * whatever they lack, so they are first compared with the other traces that changes leave: journal
 * blocks before the tail, the order of allocation, and checksum pages.
 *
 * Only proof refuses a device.
 */
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "common/base/log.h"
#include "sds/core/store/evidence.h"
#include "sds/core/store/recovery_int.h"

/* Pages survive formatting, but each format starts its journal at a random number below 2^60. */
#define OWN_HISTORY_BLOCKS (1ULL << 36)
#define EXTENTS_PAST_END (ASH_CHUNK_BYTES / SDS_ENTRY_BYTES) /* a discard may have hidden them */

static bool outdated(struct sds_store *s, const char *evidence, uint32_t number)
{
	sds_store_trace(s, ASH_LOG_ERROR, "event=table_outdated evidence=%s entry=%u", evidence,
			number);
	return true;
}

/* A salvage drops damaged entries for good, and the label counts it as a lost cache. */
static bool may_predate_salvage(const struct sds_store *s, uint64_t incarnation)
{
	return s->label.cache_losses && incarnation != s->recovery->opening;
}

/* ------------------------------------------------------------ old journal blocks */

/* @number: as in a journal record. Return: 0 if the tables do not have that entry. */
static uint64_t seq_in_table(const struct sds_store *s, uint32_t number)
{
	const struct sds_marks *m = number >= SDS_JREC_SHARD ? &s->shard_tables : &s->marks;
	uint32_t index = number & ~SDS_JREC_SHARD;

	if (!(number & SDS_JREC_MARK))
		return number < s->high ? s->ext[number].e.seq : 0;
	if (index >= m->high)
		return 0;
	return m == &s->marks ? s->ext[m->base + index].e.seq
			      : sds_tblock_of(s, m->base + index)->seq;
}

static bool lacks_record_of(struct sds_store *s, const uint8_t *block, const struct sds_jhdr *h)
{
	struct sds_jrec rec;

	for (size_t pos = 0; sds_jblock_next(block, h, &pos, &rec);)
		if (rec.type == SDS_JREC_ENTRY && rec.entry.seq > seq_in_table(s, rec.ext))
			return outdated(s, "journal", rec.ext);
	return false;
}

/* An earlier incarnation's block may have been in flight, unless a later one says it was durable.
 */
static bool lacks_a_record(struct sds_store *s, const struct sds_recovery *r)
{
	uint64_t incarnation = r->opening, durable = r->tail;

	for (uint64_t back = 1; back < MIN(r->tail, s->label.geo.journal_blocks); back++) {
		struct sds_jhdr h;
		const uint8_t *block = sds_ring_block(s, r->tail - back, &h);

		if (!block || may_predate_salvage(s, h.incarnation))
			continue;
		durable = MAX(h.incarnation == incarnation ? durable : 0, h.durable);
		incarnation = h.incarnation;
		if (h.seq <= durable && lacks_record_of(s, block, &h))
			return true;
	}
	return false;
}

/* ------------------------------------------------------------ mark and shard tables */

/* Their entries are first used in ascending order, and keep a sequence number when freed. */
static bool has_a_gap(struct sds_store *s, const struct sds_marks *m)
{
	bool later_in_use = false;

	for (uint32_t ext = m->base + m->high; ext-- > m->base;) {
		uint32_t number = sds_jrec_number(s, ext);

		if (seq_in_table(s, number))
			later_in_use = true;
		else if (later_in_use && !sds_tblock_of(s, ext)->written)
			return outdated(s, "gap", number);
	}
	return false;
}

/*
 * Nothing else on the disk describes a stub or a zero mark, so the next resync replaces them all.
 * A primary with an outdated stub would have the chunk's current shards freed.
 */
static void dirty_mark_tables(struct sds_store *s)
{
	for (uint32_t ext = s->marks.base; ext < s->marks.base + s->marks.high; ext++) {
		struct sds_entry *e = &s->ext[ext].e;

		if (!(e->flags & SDS_EXT_USED))
			continue;
		e->flags |= SDS_EXT_UNSETTLED;
		e->clean = 0;
		sds_tblock_of(s, ext)->changed = true;
	}
}

/* ------------------------------------------------------------ checksum pages */

static bool has_data(const struct sds_entry *e)
{
	uint64_t any = 0;

	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		any |= e->lo[i] & ~e->hi[i];
	return (e->flags & SDS_EXT_USED) && any;
}

/*
 * A page is never written before the record of its extent's allocation is durable. One that is
 * newer than the whole journal shows that the journal has lost its end.
 */
static bool lacks_allocation(struct sds_store *s, uint32_t ext, const struct sds_csum *page)
{
	const struct sds_entry *e = &s->ext[ext].e;
	uint64_t end = s->recovery->tail + s->label.geo.journal_blocks;
	bool salvaged_away = !has_data(e) && sds_tblock_of(s, ext)->written &&
			     may_predate_salvage(s, page->incarnation);

	return page->birth > e->seq && end - page->birth < OWN_HISTORY_BLOCKS && !salvaged_away &&
	       outdated(s, "page", ext);
}

/*
 * A newer page knows blocks that the entry does not. Either the entry lacks their writes, or they
 * were discarded, which leaves their checksums behind. The next resync compares them.
 */
static void dirty_unexplained_blocks(struct sds_store *s, uint32_t ext, const struct sds_csum *page)
{
	struct sds_entry *e = &s->ext[ext].e;
	uint32_t regions = 0;

	if (!(e->flags & SDS_EXT_USED) || page->birth != e->birth || page->seq <= e->seq)
		return;
	for (unsigned block = 0; block < ASH_CHUNK_BLOCKS; block++)
		if (ash_bit_get(page->known, block) && !ash_bit_get(e->lo, block))
			regions |= ash_regions_of(block, 1);
	if (!regions)
		return;
	e->clean = (e->flags & SDS_EXT_UNSETTLED ? e->clean : ASH_REGIONS_ALL) & ~regions;
	e->flags |= SDS_EXT_UNSETTLED;
	sds_tblock_of(s, ext)->changed = true;
}

/* After a downgrade, the other release may have rewritten the page that the entry names. */
static void forget_page_number(struct sds_store *s, uint32_t ext)
{
	struct sds_entry *e = &s->ext[ext].e;

	if (!sds_entry_page_seq(e))
		return;
	e->intact = 0;
	sds_tblock_of(s, ext)->changed = true;
}

static void read_pages(struct sds_store *s);

/* Unreadable pages prove nothing, and reads will deal with them. */
static void pages_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_recovery *r;

	if (sds_io_end(s, sds_io_of(d)))
		return;
	r = s->recovery;
	d->uncached = false;
	for (size_t i = 0; i < r->check.count && !result; i++) {
		uint32_t ext = r->check.ext + (uint32_t)i;

		if (sds_csum_decode(r->buf + i * ASH_BLOCK_BYTES, &r->check.page))
			continue;
		if (lacks_allocation(s, ext, &r->check.page))
			result = -EBADMSG;
		dirty_unexplained_blocks(s, ext, &r->check.page);
		if (!r->check.page.follows)
			forget_page_number(s, ext);
	}
	r->check.ext += r->check.count;
	if (result && result != -EIO)
		r->check.done(s, result);
	else
		read_pages(s);
}

static void read_pages(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;
	uint32_t end = sds_min(s->high + (uint32_t)EXTENTS_PAST_END, s->extents);

	if (r->check.ext >= end) {
		r->check.done(s, 0);
		return;
	}
	r->check.count = sds_min(end - r->check.ext, ASH_CHUNK_BLOCKS);
	r->io.d.buf_index = -1;
	r->io.d.uncached = true;
	sds_io_submit(s, &r->io, ASH_DISK_READ, sds_csum_offset(s, r->check.ext), r->buf,
		      (uint64_t)r->check.count * ASH_BLOCK_BYTES, false, pages_read);
}

bool sds_store_was_audited(const struct sds_store *store)
{
	return store->audited;
}

bool sds_store_was_clean(const struct sds_store *store)
{
	return store->was_clean;
}

void sds_audit_tables(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	struct sds_recovery *r = s->recovery;

	if (r->digest || r->salvage || !r->opening) {
		done(s, 0);
		return;
	}
	sds_store_trace(s, ASH_LOG_NOTICE, "event=checking_old_tables read_bytes=%llu",
			(unsigned long long)s->high * ASH_BLOCK_BYTES);
	if (lacks_a_record(s, r) || has_a_gap(s, &s->marks) || has_a_gap(s, &s->shard_tables)) {
		done(s, -EBADMSG);
		return;
	}
	s->audited = true;
	dirty_mark_tables(s);
	r->check.ext = 0;
	r->check.done = done;
	read_pages(s);
}
