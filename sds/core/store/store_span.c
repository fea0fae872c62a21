// SPDX-License-Identifier: MIT
/*
 * Write-back, read-ahead and preloading of checksum pages, in spans of neighbouring pages.
 *
 * A span that is read before it is written may include gaps; a hard disk reads one that has many.
 * The pages in a gap are written back as they were read, so a torn write cannot damage them.
 * sds_ext.page_busy keeps other I/O off every page of a span, gaps included. After an error the
 * pages are retried one by one.
 */
#include <sys/param.h>

#include "sds/core/store/corrupt.h"
#include "sds/core/store/store_int.h"

#define SSD_GAP_PAGES 3u /* more would trade requests for wear */
#define BACKGROUND_LATENCY_NS 100000000ull
#define HDD_RUNS_PER_READ 4U
#define PRELOAD_SPANS 16U
#define PRELOAD_PAUSE_MAX_NS 1000000000ULL

static bool is_in_use(const struct sds_store *s)
{
	return s->ops || s->port->turn_ns < s->in_use_ns;
}

static uint8_t *block_of(const struct sds_span *span, unsigned i)
{
	return span->buf + (size_t)i * ASH_BLOCK_BYTES;
}

static struct sds_span *span_take(struct sds_store *s, uint32_t first, uint32_t count)
{
	struct sds_span *span = s->pages.free_span;

	assert(span && count <= SDS_SPAN_PAGES);
	s->pages.free_span = span->next;
	s->pages.spans_busy++;
	span->first = first;
	span->count = count;
	for (unsigned i = 0; i < count; i++) {
		assert(!s->ext[first + i].page_busy);
		span->page[i] = NULL;
		s->ext[first + i].page_busy = true;
	}
	return span;
}

/* Takes over the caller's pin of @page. */
static void span_add(struct sds_store *s, struct sds_span *span, struct sds_page *page)
{
	assert(page->pins > 0 && page->ext - span->first < span->count);
	span->page[page->ext - span->first] = page;
	s->ext[page->ext].io++;
	if (page->state == SDS_PAGE_EMPTY)
		page->state = SDS_PAGE_LOADING;
}

static void span_submit(struct sds_store *s, struct sds_span *span, unsigned kind,
			void (*done)(struct ash_disk_op *op, int result))
{
	span->io.d.buf_index = -1;
	if (kind == ASH_DISK_WRITE)
		s->pages.span_submitted_ns = s->port->turn_ns;
	sds_io_submit(s, &span->io, kind, sds_csum_offset(s, span->first), span->buf,
		      (uint64_t)span->count * ASH_BLOCK_BYTES, false, done);
}

static void span_end(struct sds_store *s, struct sds_span *span)
{
	for (unsigned i = 0; i < span->count; i++) {
		assert(s->ext[span->first + i].page_busy);
		s->ext[span->first + i].page_busy = false;
		if (!span->page[i])
			continue;
		sds_ext_unpin(s, span->first + i);
		sds_page_unpin(s, span->page[i]);
	}
	s->wake_seal |= span->unjournalled_no != 0;
	span->sums_seq = span->unjournalled_no = 0;
	span->next = s->pages.free_span;
	s->pages.free_span = span;
	assert(s->pages.spans_busy > 0);
	s->pages.spans_writing -= span->writing;
	span->writing = false;
	s->pages.spans_busy--;
}

/* Return: the read failed, and it is not known for which page. */
static bool span_loaded(struct sds_store *s, struct sds_span *span, int result)
{
	bool retry = result && span->count > 1 && !s->failed;

	s->stats.csum_page_reads++;
	for (unsigned i = 0; i < span->count; i++) {
		struct sds_page *page = span->page[i];

		if (!page || page->state != SDS_PAGE_LOADING)
			continue;
		if (!retry || page->ext == SDS_NONE) {
			sds_page_loaded(s, page, block_of(span, i), result);
			continue;
		}
		page->state = SDS_PAGE_EMPTY;
		page->single = true;
		if (page->readers)
			sds_page_load(s, page, NULL);
	}
	return retry;
}

/* ------------------------------------------------------------ read-ahead */

static void read_ahead_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_span *span = ash_container_of(sds_io_of(d), struct sds_span, io);

	if (sds_io_end(s, &span->io))
		return;
	span_loaded(s, span, result);
	span_end(s, span);
	sds_store_turn(s);
}

static bool lacks_page(const struct sds_store *s, uint32_t ext)
{
	const struct sds_page *page = sds_page_of(s, ext);

	return page ? page->state == SDS_PAGE_EMPTY : (s->ext[ext].e.flags & SDS_EXT_USED) != 0;
}

/* Loads the missing pages of the span at @first. It never displaces a page. Return: it has begun.
 */
static bool read_span(struct sds_store *s, uint32_t first)
{
	uint32_t count = sds_min(SDS_SPAN_PAGES, s->high - first);
	struct sds_span *span;
	bool wanted = false;

	if (!s->pages.free_span || sds_cache_unused(s) < count)
		return false;
	for (uint32_t ext = first; ext < first + count; ext++) {
		if (s->ext[ext].page_busy)
			return false;
		wanted |= lacks_page(s, ext);
	}
	if (!wanted)
		return false;
	span = span_take(s, first, count);
	for (uint32_t ext = first; ext < first + count; ext++)
		if (lacks_page(s, ext))
			span_add(s, span, sds_page_get(s, ext, false));
	span_submit(s, span, ASH_DISK_READ, read_ahead_done);
	return true;
}

/* Such a device warms up without reading ahead. */
static bool fits_own_pages(const struct sds_store *s)
{
	return s->pages.count >= s->extents;
}

bool sds_span_read_ahead(struct sds_store *s, const struct sds_page *wanted)
{
	return !wanted->single && !fits_own_pages(s) &&
	       read_span(s, wanted->ext - wanted->ext % SDS_SPAN_PAGES);
}

/* ------------------------------------------------------------ preloading */

/* A cache that cannot hold all pages is left to those that are used. */
static bool may_preload(const struct sds_store *s)
{
	return s->disk->rotational && s->pages.preload.cursor < s->high && !s->closing &&
	       !fits_own_pages(s) && s->used <= sds_cache_size(s);
}

void sds_preload_pulse(struct sds_store *s)
{
	s->pages.preload.running = may_preload(s);
	if (s->pages.preload.running)
		sds_kick(s);
}

/* The spans of a batch share one seek. A disk that is in use pauses for twice as long after it. */
void sds_preload_run(struct sds_store *s)
{
	struct sds_preload *p = &s->pages.preload;
	uint64_t now = s->port->turn_ns;

	if (s->pages.spans_busy)
		return;
	if (p->begun_ns && is_in_use(s))
		p->next_ns = now + MIN(2 * (now - p->begun_ns), PRELOAD_PAUSE_MAX_NS);
	p->begun_ns = 0;
	p->running = may_preload(s);
	if (!p->running || now < p->next_ns)
		return;
	for (uint32_t end = sds_min(p->cursor + SDS_INDEX_SLICE, s->high);
	     p->cursor < end && s->pages.spans_busy < PRELOAD_SPANS; p->cursor += SDS_SPAN_PAGES)
		if (read_span(s, p->cursor))
			p->begun_ns = now;
}

/* ------------------------------------------------------------ write-back */

void sds_page_write(struct sds_store *s, struct sds_page *page)
{
	if (page->writing || !ash_list_empty(&page->write_queue))
		return; /* the completion checks whether the page is dirty again */
	sds_page_get(s, page->ext, false);
	ash_list_push_back(&s->pages.write_queue, &page->write_queue);
	sds_kick(s);
}

static void retry_singly(struct sds_store *s, const struct sds_span *span)
{
	for (unsigned i = 0; i < span->count; i++) {
		struct sds_page *page = span->page[i];

		if (!page || page->ext == SDS_NONE)
			continue;
		page->writing = false;
		page->dirty = page->single = true;
		sds_sums_unsaved(s, page, span->sums_seq);
		sds_barrier_note_unwritten(s, page, span);
		sds_page_write(s, page);
	}
}

/* An unwritable page does not fail the replica: the chunk's leave record distrusts the page. */
static void page_refused(struct sds_store *s, uint32_t ext, int result)
{
	if (result != -ENOSPC)
		sds_ill(s, SDS_ILL_WRITE, ext, 0);
	/* The old page of a chunk that is cold, and was so at the last crash, is still right. */
	if (s->ext[ext].slot == SDS_NONE && s->ext[ext].e.distrust < s->label.label.incarnation)
		return;
	s->ext[ext].e.distrust = s->label.label.incarnation + 1;
	s->ext[ext].e.intact = 0;
	s->ext[ext].page_lost = true;
	sds_evidence_forget(s, ext);
	sds_table_dirty(s, ext);
}

static bool is_hot(const struct sds_store *s, uint32_t ext)
{
	return s->ext[ext].slot != SDS_NONE && s->al.slots[s->ext[ext].slot].state <= SDS_SLOT_PAGE;
}

static void page_written(struct sds_store *s, struct sds_page *page, uint64_t seq, int result)
{
	assert(page->writing);
	page->writing = false;
	page->single = result != 0;
	if (result) {
		page_refused(s, page->ext, result);
		sds_corrupt_note_refusal(page);
	} else {
		sds_evidence_note_page(s, page->ext, true);
	}
	sds_al_page_written(s, page, seq);
	/* A request to write it was ignored meanwhile, or a barrier may be waiting for it. */
	if (sds_corrupt_is_unsaved(page) || (!ash_list_empty(&page->unjournalled) &&
					     (ash_list_empty(&page->restored) || s->q_seal.head)))
		sds_page_write(s, page);
	if (is_hot(s, page->ext))
		return;
	/* No eviction will flush this page, or write what was restored meanwhile. */
	sds_flush_by(s, s->port->turn_ns + SDS_FLUSH_DELAY_NS);
	if (page->dirty)
		sds_page_write(s, page);
}

/* A client request waits for the background writes before it, so a slow disk gets few of them. */
static void adapt_window(struct sds_store *s, const struct ash_disk_op *d)
{
	struct sds_pages *p = &s->pages;

	if (s->port->turn_ns > d->submitted_ns + BACKGROUND_LATENCY_NS)
		p->span_window -= p->span_window > 1;
	else if (p->spans_busy >= p->span_window)
		p->span_window += p->span_window < SDS_SPANS;
}

static void write_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_span *span = ash_container_of(sds_io_of(d), struct sds_span, io);

	if (sds_io_end(s, &span->io))
		return;
	adapt_window(s, d);
	if (result == -ENODEV)
		sds_fail(s, result, "checksum page");
	if (result && span->count > 1) {
		retry_singly(s, span);
	} else {
		for (unsigned i = 0; i < span->count && !s->failed; i++)
			if (span->page[i] && span->page[i]->ext != SDS_NONE)
				page_written(s, span->page[i], span->seq, result);
	}
	span_end(s, span);
	sds_store_turn(s);
}

static void write_start(struct sds_store *s, struct sds_span *span)
{
	bool any = false;

	span->seq = s->j.next_seq;
	for (unsigned i = 0; i < span->count && !s->failed; i++) {
		struct sds_page *page = span->page[i];

		if (!page || page->ext == SDS_NONE)
			continue;
		sds_page_encode(s, page, block_of(span, i));
		sds_sums_encoded(s, page, &span->sums_seq);
		sds_barrier_note_encoded(page, span);
		page->dirty = false;
		any = true;
	}
	if (any)
		span_submit(s, span, ASH_DISK_WRITE, write_done);
	else
		span_end(s, span);
}

static void read_for_write_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_span *span = ash_container_of(sds_io_of(d), struct sds_span, io);

	if (sds_io_end(s, &span->io))
		return;
	if (span_loaded(s, span, result) || sds_revert_holds_pages(s)) {
		retry_singly(s, span);
		span_end(s, span);
	} else {
		write_start(s, span);
	}
	sds_store_turn(s);
}

/* The extent's page if it waits to be written and no load is pending. */
static struct sds_page *writable(const struct sds_store *s, uint32_t ext)
{
	struct sds_page *page = sds_page_of(s, ext);

	if (!page || ash_list_empty(&page->write_queue) || page->state == SDS_PAGE_LOADING)
		return NULL;
	return page;
}

/* Whether the pages from @first on would take so many requests that reading their gaps pays. */
static bool is_fragmented(const struct sds_store *s, uint32_t first, uint32_t most)
{
	unsigned runs = 1;

	for (uint32_t i = 1; i < most; i++)
		runs += writable(s, first + i) && !writable(s, first + i - 1);
	return runs >= HDD_RUNS_PER_READ;
}

static uint32_t span_length(const struct sds_store *s, const struct sds_page *head, bool *ret_read)
{
	uint32_t most = head->single ? 1 : sds_min(SDS_SPAN_PAGES, s->high - head->ext);
	uint32_t gap = sds_disk_is_slow(s) ? SDS_SPAN_PAGES : SSD_GAP_PAGES, count = 1;
	bool read = head->state == SDS_PAGE_EMPTY;
	bool may_read = sds_disk_is_slow(s) && is_fragmented(s, head->ext, most);

	for (uint32_t i = 1; i < most && i - count <= (read || may_read ? gap : 0); i++) {
		const struct sds_page *page = writable(s, head->ext + i);

		if (s->ext[head->ext + i].page_busy || (page && page->single))
			break;
		if (!page)
			continue;
		read |= page->state == SDS_PAGE_EMPTY || i > count;
		count = i + 1;
	}
	*ret_read = read;
	return count;
}

static void write_back(struct sds_store *s, const struct sds_page *head)
{
	bool read;
	struct sds_span *span = span_take(s, head->ext, span_length(s, head, &read));

	span->writing = true;
	s->pages.spans_writing++;
	for (unsigned i = 0; i < span->count; i++) {
		struct sds_page *page = writable(s, span->first + i);

		if (!page)
			continue;
		ash_list_remove(&page->write_queue);
		page->writing = true;
		span_add(s, span, page);
	}
	if (read)
		span_submit(s, span, ASH_DISK_READ, read_for_write_done);
	else
		write_start(s, span);
}

/* The disk has served the last span before a request that was already waiting. */
static bool has_overtaken(const struct sds_store *s)
{
	const struct sds_io *oldest = sds_oldest_io(s);

	return oldest && oldest->d.submitted_ns < s->pages.span_submitted_ns;
}

/*
 * The next span is always nearest to the head, so a continuous series would starve all other
 * requests. A larger batch saves seeks and delays clients for longer. It grows as the ring fills,
 * so that the checkpoint ends before each write needs its page.
 */
static uint32_t checkpoint_batch(const struct sds_store *s)
{
	if (s->pages.spans_writing || has_overtaken(s))
		return 0;
	return 1 + sds_journal_crowding(s, 2 * SDS_SPANS);
}

static bool shares_head(const struct sds_store *s)
{
	return sds_disk_is_slow(s) && is_in_use(s);
}

/*
 * Batches yield to other requests, however slow. That must end once writes wait for the ring, and
 * earlier behind a write-back cache, whose writes do not slow down with the disk.
 */
static bool is_ring_urgent(const struct sds_store *s)
{
	if (shares_head(s) && !s->label.label.cache.binding)
		return sds_journal_is_full(s);
	return sds_journal_is_crowded(s);
}

/* Return: how many spans may be in flight, including those that only read. */
static uint32_t span_limit(const struct sds_store *s)
{
	const struct sds_pages *p = &s->pages;

	if (s->al.urgent || s->q_page.head || is_ring_urgent(s) ||
	    (s->q_seal.head && !ash_list_empty(&p->unjournalled)))
		return SDS_SPANS;
	if (!shares_head(s))
		return p->span_window;
	/* On a hard disk each queued write would add a seek to the next request of a client. */
	return s->ck.target ? MIN(p->spans_busy + checkpoint_batch(s), SDS_SPANS) : 1;
}

void sds_spans_run(struct sds_store *s)
{
	struct sds_pages *p = &s->pages;
	uint32_t most = span_limit(s);

	if (sds_revert_holds_pages(s))
		return;
	while (p->spans_busy < most && !ash_list_empty(&p->write_queue)) {
		const struct sds_page *head =
			ash_list_first(&p->write_queue, struct sds_page, write_queue);

		if (s->ext[head->ext].page_busy || !writable(s, head->ext))
			return; /* until that I/O completes */
		write_back(s, head);
	}
}
