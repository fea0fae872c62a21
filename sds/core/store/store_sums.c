// SPDX-License-Identifier: MIT
/*
 * Journalled checksums. The checksum page of a hot chunk is only in memory, so after a crash
 * nothing would tell a damaged block from a recent write. Each completed write therefore appends
 * its checksums to the journal block being built. No write waits for them: they are submitted with
 * the next record, when the block is full, or after SUMS_DELAY_NS.
 *
 * The tail passes them only once their page has been written, or they have been journalled again.
 * After a crash they replace the checksums of the outdated page, so a block is verified only by its
 * newest known checksum.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "sds/core/store/recovery_int.h"

#define SUMS_DELAY_NS 750000000ULL
#define QUEUE_BATCH 512U /* pages that a checkpoint keeps queued, in extent order */
#define LOOKS_PER_TURN 4096U
#define RECOVERED_BATCH 64U
#define CARRIED_RUN_BLOCKS 16U
#define NO_RUNS 1U /* in sds_recovered_sums.newest: only the page's `seq` is to be checked */

/* ------------------------------------------------------------ appending */

/* A salvage learns of first writes only from their page, so they are never carried forward. */
static void note_run(struct sds_page *page, struct sds_store_op *op)
{
	bool is_first_run = ash_list_empty(&page->unsaved);
	unsigned i = 0;

	if (is_first_run)
		memset(page->runs, 0, sizeof(page->runs));
	else if (!page->runs[0].count)
		return;
	while (i < SDS_PAGE_RUNS && page->runs[i].count)
		i++;
	if (i == SDS_PAGE_RUNS || op->blocks > CARRIED_RUN_BLOCKS ||
	    (sds_opx(op)->flags & SDS_X_FIRST))
		page->runs[0].count = 0;
	else
		page->runs[i] =
			(struct sds_page_run){(uint8_t)op->first_block, (uint8_t)op->blocks};
}

void sds_sums_append(struct sds_store *s, struct sds_store_op *op, struct sds_page *page)
{
	struct sds_slot *slot = sds_opx(op)->slot;

	if (page->ext == SDS_NONE || !ASH_RULE(CSUM_JOURNAL))
		return;
	/* The checksum of a write that a power cut has undone verifies no version of its block. */
	if (!op->fua)
		sds_flush_by(s, s->port->turn_ns + SDS_FLUSH_DELAY_NS);
	/* A write that defers its stamp has waited for room, like one with a record. */
	if ((sds_journal_is_crowded(s) && !op->defers_stamp) ||
	    !sds_journal_sums(s, page->ext, op->first_block, op->blocks,
			      page->crc + op->first_block)) {
		slot->sums_seq = UINT64_MAX;
		page->runs[0].count = 0;
		sds_barrier_note_unjournalled(s, page);
		sds_page_rewrite(s, page);
		return;
	}
	op->sums_seq = s->j.next_seq;
	slot->sums_seq = MAX(slot->sums_seq, s->j.next_seq);
	note_run(page, op);
	if (ash_list_empty(&page->unsaved)) {
		page->sums_seq = s->j.next_seq;
		ash_list_push_back(&s->pages.unsaved, &page->unsaved);
	}
}

/* ------------------------------------------------------------ moving the tail */

void sds_sums_encoded(struct sds_store *s, struct sds_page *page, uint64_t *oldest_seq)
{
	sds_sums_forget(s, page->ext);
	if (ash_list_empty(&page->unsaved))
		return;
	ash_list_remove(&page->unsaved);
	if (!*oldest_seq || page->sums_seq < *oldest_seq)
		*oldest_seq = page->sums_seq;
}

/* The page counts as the oldest of all, which keeps the list sorted. */
void sds_sums_unsaved(struct sds_store *s, struct sds_page *page, uint64_t oldest_seq)
{
	if (!oldest_seq)
		return;
	ash_list_remove(&page->unsaved);
	page->sums_seq = 1;
	page->runs[0].count = 0;
	ash_list_push_front(&s->pages.unsaved, &page->unsaved);
}

static bool is_due(const struct sds_store *s, uint64_t sums_seq)
{
	return sums_seq && sums_seq < s->ck.target;
}

static struct sds_page *oldest_due(const struct sds_store *s)
{
	struct sds_page *page;

	if (ash_list_empty(&s->pages.unsaved))
		return NULL;
	page = ash_list_first(&s->pages.unsaved, struct sds_page, unsaved);
	return is_due(s, page->sums_seq) ? page : NULL;
}

/* Return: the journal bytes that would replace the write of @page; 0 if it must be written. */
static uint32_t carried_bytes(const struct sds_store *s, const struct sds_page *page)
{
	const struct sds_slot *slot;
	uint32_t bytes = 0;

	if (page->writing || !ash_list_empty(&page->write_queue) || page->corrupt || page->single ||
	    !ash_bit_get(s->al.hot, page->ext) || sds_journal_is_crowded(s))
		return 0;
	/* A first write in flight has a newer checksum in its record. */
	slot = &s->al.slots[s->ext[page->ext].slot];
	if (slot->inflight || slot->unstamped)
		return 0;
	for (unsigned i = 0; i < SDS_PAGE_RUNS && page->runs[i].count; i++)
		bytes += (uint32_t)sds_jsums_bytes(page->runs[i].count);
	return bytes <= MIN(s->ck.sums_budget, s->j.room) ? bytes : 0;
}

static void carry(struct sds_store *s, struct sds_page *page, uint32_t bytes)
{
	page->sums_seq = s->j.next_seq;
	for (unsigned i = 0; i < SDS_PAGE_RUNS && page->runs[i].count; i++) {
		const struct sds_page_run *run = &page->runs[i];

		if (!sds_journal_sums(s, page->ext, run->first, run->count, page->crc + run->first))
			abort(); /* the caller has found room */
	}
	ash_list_remove(&page->unsaved);
	ash_list_push_back(&s->pages.unsaved, &page->unsaved);
	s->ck.sums_budget -= bytes;
	s->ck.sums_seq = s->j.next_seq;
	sds_kick(s);
}

/* Return: false if @page has to wait for a journal buffer. */
static bool save(struct sds_store *s, struct sds_page *page)
{
	uint32_t bytes = carried_bytes(s, page);

	if (!bytes) {
		s->ck.page_batch += !page->writing && ash_list_empty(&page->write_queue);
		sds_page_write(s, page);
		return true;
	}
	if (!sds_journal_room(s, SDS_J_PEER, bytes))
		return false;
	carry(s, page, bytes);
	return true;
}

/* Queues due pages in extent order, so that their writes merge. Return: the pass is complete. */
static bool queue_due(struct sds_store *s)
{
	uint32_t *cursor = &s->ck.page_cursor, *queued = &s->ck.page_batch;

	if (*queued == QUEUE_BATCH && *cursor < s->high) {
		const struct sds_page *last = sds_page_of(s, *cursor - 1);

		if (last && !ash_list_empty(&last->write_queue))
			return false; /* evictions do not wait behind more than one batch */
		*queued = 0;
	}
	for (unsigned looks = 0; *cursor < s->high; looks++) {
		struct sds_page *page;

		if (looks == LOOKS_PER_TURN || *queued == QUEUE_BATCH) {
			sds_post(s);
			return false;
		}
		if (!s->al.hot[*cursor / 64]) {
			*cursor += 64 - *cursor % 64;
			continue;
		}
		page = sds_page_of(s, *cursor);
		if (page && !ash_list_empty(&page->unsaved) && is_due(s, page->sums_seq) &&
		    !save(s, page))
			return false;
		++*cursor;
	}
	return true;
}

bool sds_sums_saved(struct sds_store *s)
{
	if (!ASH_RULE(TAIL_CSUM))
		return true;
	if (oldest_due(s) && !queue_due(s))
		return false;
	/* The pass skips pages that are leaving the activity log or being written. */
	if (oldest_due(s)) {
		sds_page_write(s, oldest_due(s));
		return false;
	}
	for (unsigned i = 0; i < SDS_SPANS; i++)
		if (is_due(s, s->pages.spans[i].sums_seq))
			return false;
	s->j.force |= s->ck.sums_seq == s->j.next_seq;
	return sds_journal_durable(&s->j, s->ck.sums_seq);
}

/* ------------------------------------------------------------ after a crash */

/*
 * The runs stay in the copy of the ring that recovery has read. Those of one extent form a list,
 * newest first: each run's extent number is replaced by the offset of its predecessor.
 */
static void link_run(struct sds_recovered_sums *recovered, uint32_t ext, uint8_t *run)
{
	sds_jsums_set_ext(run, recovered->newest[ext]);
	recovered->extents += !recovered->newest[ext];
	recovered->newest[ext] = (uint32_t)(run - recovered->ring);
}

void sds_sums_replay(struct sds_store *s, uint8_t *block, const struct sds_jhdr *hdr)
{
	struct sds_jsums run;
	size_t pos = SDS_JHDR_BYTES + hdr->bytes, bytes;

	for (; (bytes = sds_jsums_decode(block, pos, &run)) && run.ext < s->extents; pos += bytes)
		if (!sds_salvage_doubts_owner(s, run.ext))
			link_run(&s->recovered, run.ext, block + pos);
}

/* An overwrite waits for this record, so the runs of the same journal block are older. */
void sds_sums_replay_first(struct sds_store *s, uint8_t *block, const struct sds_jrec *rec)
{
	const struct sds_entry *e = rec->ext < s->extents ? &s->ext[rec->ext].e : NULL;

	if (e && rec->count && e->node == rec->entry.node && e->chunk == rec->entry.chunk &&
	    e->birth == rec->entry.birth && ASH_RULE(CSUM_JOURNAL))
		link_run(&s->recovered, rec->ext, sds_jsums_from_first(block, rec));
}

void sds_sums_forget(struct sds_store *s, uint32_t ext)
{
	struct sds_recovered_sums *recovered = &s->recovered;

	if (!recovered->extents || ext >= s->extents || !recovered->newest[ext])
		return;
	recovered->newest[ext] = 0;
	recovered->extents--;
}

void sds_sums_expect_page(struct sds_store *s, uint32_t ext, uint32_t page_seq)
{
	struct sds_recovered_sums *recovered = &s->recovered;

	recovered->page_seq[ext] = page_seq;
	if (!page_seq || recovered->newest[ext])
		return;
	recovered->newest[ext] = NO_RUNS;
	recovered->extents++;
}

uint32_t sds_sums_page_seq(const struct sds_store *s, uint32_t ext)
{
	return s->recovered.extents && s->recovered.newest[ext] ? s->recovered.page_seq[ext] : 0;
}

void sds_sums_merge(const struct sds_store *s, struct sds_page *page, uint64_t page_seq)
{
	const struct sds_recovered_sums *recovered = &s->recovered;
	uint32_t at = recovered->extents ? recovered->newest[page->ext] : 0;
	uint64_t taken[SDS_BITMAP_WORDS];
	struct sds_jsums run;

	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		taken[i] = page->have[i] | page->known[i];
	for (; at > NO_RUNS; at = run.ext) {
		const uint8_t *block = recovered->ring + at - at % ASH_BLOCK_BYTES;

		if (sds_jblock_seq(block) < page_seq)
			break;
		sds_jsums_decode(block, at % ASH_BLOCK_BYTES, &run);
		for (unsigned i = 0; i < run.count; i++) {
			if (!ash_bit_get(taken, run.first + i))
				page->crc[run.first + i] = sds_jsums_crc(&run, i);
			ash_bit_set(taken, run.first + i);
		}
	}
}

void sds_sums_done(struct sds_store *s)
{
	free(s->recovered.ring);
	free(s->recovered.newest);
	free(s->recovered.page_seq);
	s->recovered = (struct sds_recovered_sums){0};
}

/*
 * The new journal does not have the recovered checksums, so a second crash would lose them. Their
 * pages are written at once, a batch at a time, so that evictions do not wait behind all of them.
 */
void sds_sums_save_recovered(struct sds_store *s)
{
	struct sds_recovered_sums *recovered = &s->recovered;
	unsigned queued = 0;

	if (sds_sums_are_saved(s) || !ash_list_empty(&s->pages.write_queue))
		return;
	for (unsigned looks = 0; looks < SDS_INDEX_SLICE && queued < RECOVERED_BATCH; looks++) {
		uint32_t ext = recovered->cursor;
		struct sds_page *page;

		if (ext >= s->high || (recovered->newest[ext] && !sds_page_can_get(s, ext)))
			return;
		recovered->cursor++;
		if (!recovered->newest[ext])
			continue;
		page = sds_page_get(s, ext, false);
		page->dirty = true;
		sds_page_write(s, page);
		sds_page_unpin(s, page);
		queued++;
	}
	if (!queued)
		sds_post(s);
}

bool sds_sums_are_saved(const struct sds_store *s)
{
	return !s->started || !s->recovered.extents || s->recovered.cursor >= s->high;
}

void sds_sums_pulse(struct sds_store *s)
{
	if ((s->j.sums_bytes || s->j.lazy) && s->port->turn_ns >= s->j.sums_ns + SUMS_DELAY_NS) {
		s->j.force = true;
		sds_kick(s);
	}
	if (!s->recovered.extents)
		sds_sums_done(s);
	else if (!sds_sums_are_saved(s))
		sds_kick(s);
}
