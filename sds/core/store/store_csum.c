// SPDX-License-Identifier: MIT
/*
 * Checksum pages in memory: a bounded cache. Writes set checksums without reading the page first;
 * what was not set is merged in when the page is read, which a read does alongside its data and a
 * chunk that leaves the activity log does before its page is written. A page that is damaged, torn,
 * outdated or older than the chunk's last crash makes checksums unknown; it never makes data bad.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "sds/core/store/corrupt.h"
#include "sds/core/store/store_int.h"

#define HDD_BUSY_REQUESTS 16u

int sds_pages_init(struct sds_store *s)
{
	struct sds_pages *p = &s->pages;
	uint32_t count = s->al.capacity + s->extents / 4 + 2;
	size_t span_bytes = (size_t)sds_min(SDS_SPAN_PAGES, s->extents) * ASH_BLOCK_BYTES;
	uint8_t *span_memory;

	ash_list_init(&p->lru);
	ash_list_init(&p->queue);
	ash_list_init(&p->write_queue);
	ash_list_init(&p->restored);
	ash_list_init(&p->unsaved);
	ash_list_init(&p->unjournalled);
	if (count > s->extents)
		count = s->extents + 8; /* pages of freed extents may linger */
	p->count = sds_min(count, SDS_PAGES_OWN);
	p->pages = calloc(p->count, sizeof(*p->pages));
	if (!p->pages)
		return -ENOMEM;
	for (unsigned i = 0; i < SDS_PBUFS; i++) {
		p->bufs[i].buf = sds_aligned(ASH_BLOCK_BYTES);
		if (!p->bufs[i].buf)
			return -ENOMEM;
		p->bufs[i].next = p->free;
		p->free = &p->bufs[i];
	}
	p->span_window = 1;
	span_memory = sds_aligned(SDS_SPANS * span_bytes);
	if (!span_memory)
		return -ENOMEM;
	for (unsigned i = 0; i < SDS_SPANS; i++) {
		p->spans[i].buf = span_memory + i * span_bytes;
		p->spans[i].next = p->free_span;
		p->free_span = &p->spans[i];
	}
	return 0;
}

void sds_pages_done(struct sds_store *s)
{
	sds_cache_leave(s);
	for (uint32_t i = 0; i < s->pages.used; i++)
		sds_corrupt_forget(&s->pages.pages[i]);
	free(s->pages.spans[0].buf);
	for (unsigned i = 0; i < SDS_PBUFS; i++)
		free(s->pages.bufs[i].buf);
	free(s->pages.pages);
}

/* ------------------------------------------------------------ cache */

bool sds_page_can_get(struct sds_store *s, uint32_t ext)
{
	const struct sds_pages *p = &s->pages;

	if (ext != SDS_NONE && s->ext[ext].page != SDS_NONE)
		return true;
	return (sds_cache_unused(s) || !ash_list_empty(&p->lru)) &&
	       (!s->q_page.head || s->retrying);
}

static struct sds_page *page_take(struct sds_store *s)
{
	struct sds_pages *p = &s->pages;
	struct sds_page *page;
	struct ash_list *l;

	/* Pages of freed extents are at the front, and are reused before the cache grows. */
	if (ash_list_empty(&p->lru) ||
	    ash_list_first(&p->lru, struct sds_page, lru)->ext != SDS_NONE) {
		page = sds_cache_take(s);
		if (page)
			return page;
	}
	l = ash_list_pop(&p->lru);
	if (!l)
		return NULL;
	page = ash_container_of(l, struct sds_page, lru);
	assert(!page->pins);
	if (page->ext != SDS_NONE)
		s->ext[page->ext].page = SDS_NONE;
	return page;
}

struct sds_page *sds_page_get(struct sds_store *s, uint32_t ext, bool fresh)
{
	struct sds_page *page = sds_page_of(s, ext);

	if (page) {
		assert(page->ext == ext);
		ash_list_remove(&page->lru);
		page->pins++;
		return page;
	}
	page = page_take(s);
	if (!page)
		return NULL;
	page->ext = ext;
	page->state = fresh ? SDS_PAGE_LOADED : SDS_PAGE_EMPTY;
	page->dirty = page->writing = page->single = false;
	page->pins = 1;
	page->readers = NULL;
	page->label_check = 0;
	memset(page->known, 0, sizeof(page->known));
	memset(page->have, 0, sizeof(page->have));
	memset(page->provisional, 0, sizeof(page->provisional));
	sds_corrupt_forget(page);
	s->ext[ext].page = page->index;
	return page;
}

void sds_page_unpin(struct sds_store *s, struct sds_page *page)
{
	assert(page->pins > 0);
	if (--page->pins)
		return;
	if (page->ext == SDS_NONE)
		ash_list_push_front(&s->pages.lru, &page->lru);
	else if (!page->dirty)
		ash_list_push_back(&s->pages.lru, &page->lru);
	else
		return;
	if (s->q_page.head)
		s->wake_page = s->again = true;
}

void sds_page_drop(struct sds_store *s, uint32_t ext)
{
	struct sds_page *page;

	sds_sums_forget(s, ext);
	if (s->ext[ext].page == SDS_NONE)
		return;
	page = sds_page_get(s, ext, false);
	s->ext[ext].page = SDS_NONE;
	page->ext = SDS_NONE;
	page->dirty = false;
	page->pins -= !ash_list_empty(&page->queue) + !ash_list_empty(&page->write_queue);
	ash_list_remove(&page->queue);
	ash_list_remove(&page->write_queue);
	ash_list_remove(&page->unsaved);
	s->wake_seal |= !ash_list_empty(&page->unjournalled);
	ash_list_remove(&page->unjournalled);
	sds_page_unpin(s, page);
}

bool sds_page_covers(const struct sds_page *page, const struct sds_entry *e, unsigned first,
		     unsigned count)
{
	if (page->state == SDS_PAGE_LOADED)
		return true;
	for (unsigned b = first; b < first + count; b++)
		if (sds_entry_state(e, b) == ASH_BLK_DATA && !(page->have[b / 64] >> (b % 64) & 1))
			return false;
	return true;
}

void sds_page_written(struct sds_page *page, unsigned first, unsigned count)
{
	for (unsigned bits; count; first += bits, count -= bits) {
		uint64_t mask;

		bits = sds_min(count, 64 - first % 64);
		mask = UINT64_MAX >> (64 - bits) << (first % 64);
		page->provisional[first / 64] &= ~mask;
		page->known[first / 64] |= mask;
		page->have[first / 64] |= mask;
	}
}

/* ------------------------------------------------------------ reading and writing pages */

/* The low half of the sequence number that the page on disk has at least; 0 = not known. */
static uint32_t least_page_seq(const struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;
	uint32_t slot = s->ext[ext].slot;

	if (slot != SDS_NONE && s->al.slots[slot].page_written &&
	    e->distrust <= s->label.label.incarnation)
		return s->al.slots[slot].page_seq; /* the entry gets it when the chunk leaves */
	return e->distrust ? sds_sums_page_seq(s, ext) : sds_entry_page_seq(e);
}

/*
 * The disk has lost a later write of the page. Its checksums would make good data look corrupt, and
 * would verify data that was reverted with it.
 *
 * @least has only 32 bits, and a chunk can be idle for longer than they take to wrap. So their
 * order decides only for a recent page. One of any age is current if it is the named one or
 * succeeds it.
 */
static bool is_outdated(const struct sds_entry *e, uint32_t least, const struct sds_csum *c)
{
	if (!least || (uint32_t)c->seq == least || c->follows == least)
		return false;
	return (int32_t)((uint32_t)c->seq - least) < 0 || c->seq + INT32_MAX < e->seq;
}

/* The chunk was hot at the crash before this open, and recovery has yet to write its page. */
static bool may_be_unwritten(const struct sds_store *s, uint32_t ext)
{
	return s->recovered.extents && s->recovered.newest[ext] && !sds_sums_page_seq(s, ext);
}

static void merge(struct sds_store *s, struct sds_page *page, const uint8_t *block, int result)
{
	const struct sds_entry *e = &s->ext[page->ext].e;
	struct sds_csum c;
	bool ours = result == 0 && sds_csum_decode(block, &c) == 0 && c.node == e->node &&
		    c.chunk == e->chunk && c.birth == e->birth;
	uint32_t least = least_page_seq(s, page->ext);
	bool current = ours && !(is_outdated(e, least, &c) && ASH_RULE(CSUM_CURRENT));
	bool trusted = current && (c.incarnation >= e->distrust || !ASH_RULE(CSUM_DISTRUST));
	uint64_t known[SDS_BITMAP_WORDS];

	memcpy(known, page->known, sizeof(known));
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++) {
		uint64_t bit = 1ull << (b % 64);

		if (page->have[b / 64] & bit)
			continue;
		page->crc[b] = current ? c.crc[b] : 0;
		if (trusted || (current && ash_regions_have(e->intact, b)))
			page->known[b / 64] |= c.known[b / 64] & bit;
	}
	if (current)
		sds_corrupt_merge(page, &c);
	sds_evidence_note_page(s, page->ext, current);
	sds_sums_merge(s, page, ours ? c.seq : 0);
	ASH_ASSERT_SLOW((ours && !is_outdated(e, least, &c)) ||
			!memcmp(known, page->known, sizeof(known)));
	if (ours && !least)
		sds_revert_adopt_page(s, page->ext, c.seq);
	if (!ours && !result && !may_be_unwritten(s, page->ext))
		sds_revert_note_lost_page(s);
	page->label_check = s->revert.wanted;
}

void sds_page_loaded(struct sds_store *s, struct sds_page *page, const uint8_t *block, int result)
{
	struct sds_store_op *op = page->readers;

	if (page->ext != SDS_NONE)
		merge(s, page, block, result);
	page->state = SDS_PAGE_LOADED;
	page->readers = NULL;
	while (op) {
		struct sds_store_op *next = op->next;

		sds_read_page_ready(s, op);
		op = next;
	}
}

void sds_page_encode(const struct sds_store *s, struct sds_page *page, uint8_t *block)
{
	const struct sds_entry *e = &s->ext[page->ext].e;
	struct sds_csum c = {.node = e->node,
			     .chunk = e->chunk,
			     .birth = e->birth,
			     .seq = s->j.next_seq,
			     .incarnation = s->label.label.incarnation,
			     .follows = sds_entry_page_seq(e)};

	assert(page->state == SDS_PAGE_LOADED);
	memcpy(c.known, page->known, sizeof(c.known));
	/* On disk a provisional checksum would verify the data that it was taken from. */
	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS; i++)
		c.crc[i] = ash_bit_get(page->provisional, i) ? 0 : page->crc[i];
	sds_corrupt_encode(page, &c);
	sds_csum_encode(&c, block);
}

static void load_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_pbuf *b = ash_container_of(sds_io_of(d), struct sds_pbuf, io);

	if (sds_io_end(s, &b->io))
		return;
	assert(s->ext[b->ext].page_busy && s->pages.bufs_busy > 0);
	s->stats.csum_page_reads++;
	s->ext[b->ext].page_busy = false;
	sds_page_loaded(s, b->page, b->buf, result);
	sds_ext_unpin(s, b->ext);
	sds_page_unpin(s, b->page);
	b->next = s->pages.free;
	s->pages.free = b;
	s->pages.bufs_busy--;
	sds_store_turn(s);
}

static void start_loads(struct sds_store *s)
{
	struct sds_pages *p = &s->pages;

	/* A busy hard disk gets one batch at a time. Interleaved with the data reads, the loads
	 * would double its queue and could each cost a seek to the checksum area and back. */
	if (s->disk->rotational && p->bufs_busy && s->inflight_count >= HDD_BUSY_REQUESTS)
		return;
	ash_list_each_safe(it, &p->queue) {
		struct sds_page *page = ash_container_of(it, struct sds_page, queue);
		struct sds_pbuf *b = p->free;

		if (!b)
			break;
		if (s->ext[page->ext].page_busy)
			continue;
		ash_list_remove(&page->queue);
		p->free = b->next;
		p->bufs_busy++;
		b->page = page;
		b->ext = page->ext;
		s->ext[b->ext].io++;
		s->ext[b->ext].page_busy = true;
		b->io.d.buf_index = -1;
		sds_io_submit(s, &b->io, ASH_DISK_READ, sds_csum_offset(s, b->ext), b->buf,
			      ASH_BLOCK_BYTES, false, load_done);
	}
}

void sds_page_load(struct sds_store *s, struct sds_page *page, struct sds_store_op *reader)
{
	if (reader) {
		reader->next = page->readers;
		page->readers = reader;
	}
	if (page->state != SDS_PAGE_EMPTY || sds_span_read_ahead(s, page))
		return;
	page->state = SDS_PAGE_LOADING;
	sds_page_get(s, page->ext, false);
	ash_list_push_back(&s->pages.queue, &page->queue);
	start_loads(s);
}

void sds_pages_run(struct sds_store *s)
{
	if (s->pages.restored_count)
		sds_restored_write(s, s->closing || s->q_page.head);
	if (s->recovered.extents)
		sds_sums_save_recovered(s);
	if (!ash_list_empty(&s->pages.queue))
		start_loads(s);
	if (!ash_list_empty(&s->pages.write_queue))
		sds_spans_run(s);
	if (s->pages.preload.running)
		sds_preload_run(s);
}
