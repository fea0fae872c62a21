// SPDX-License-Identifier: MIT
/*
 * A merge, an unseal or a prune discards old data that earlier writes have replaced. From then on
 * those writes are its only version, so no crash may leave them in doubt. The discard waits until
 * their checksums are in the journal or their pages, they are flushed, and the next journal block
 * seals them: an open rolls back an unsealed first write that fails its checksum.
 */
#include "sds/core/store/store_int.h"

bool sds_is_barrier(const struct sds_store_op *op)
{
	bool of_merge = op->kind == SDS_STORE_DISCARD && op->all && !op->building;

	return (op->kind == SDS_STORE_PRUNE && ASH_RULE(PRUNE_FLUSH)) || of_merge ||
	       (op->kind == SDS_STORE_FLUSH && op->building);
}

void sds_barrier_note_unjournalled(struct sds_store *s, struct sds_page *page)
{
	if (!ash_list_empty(&page->unjournalled))
		return;
	page->unjournalled_no = ++s->pages.unjournalled_no;
	ash_list_push_back(&s->pages.unjournalled, &page->unjournalled);
}

void sds_barrier_note_encoded(struct sds_page *page, struct sds_span *span)
{
	if (ash_list_empty(&page->unjournalled))
		return;
	ash_list_remove(&page->unjournalled);
	if (!span->unjournalled_no || page->unjournalled_no < span->unjournalled_no)
		span->unjournalled_no = page->unjournalled_no;
}

void sds_barrier_note_unwritten(struct sds_store *s, struct sds_page *page,
				const struct sds_span *span)
{
	if (!span->unjournalled_no)
		return;
	ash_list_remove(&page->unjournalled);
	page->unjournalled_no = 1; /* as the oldest of all, which keeps the list sorted */
	ash_list_push_front(&s->pages.unjournalled, &page->unjournalled);
}

/* A discard relies only on the same chunk of other layers. */
static bool relies_on(const struct sds_store *s, const struct sds_store_op *op,
		      const struct sds_page *page)
{
	return page && page->ext != SDS_NONE &&
	       (op->kind == SDS_STORE_FLUSH || s->ext[page->ext].e.chunk == op->chunk);
}

static bool awaits_span(const struct sds_store *s, struct sds_store_op *op,
			const struct sds_span *span)
{
	if (!span->unjournalled_no || span->unjournalled_no > sds_opx(op)->ticket)
		return false;
	for (unsigned i = 0; i < span->count; i++)
		if (relies_on(s, op, span->page[i]))
			return true;
	return false;
}

/* Has the pages written before all others. Return: some are not written yet. */
static bool write_pages(struct sds_store *s, struct sds_store_op *op)
{
	bool waits = false;

	for (unsigned i = 0; i < SDS_SPANS; i++)
		waits |= awaits_span(s, op, &s->pages.spans[i]);
	ash_list_each(l, &s->pages.unjournalled) {
		struct sds_page *page = ash_container_of(l, struct sds_page, unjournalled);

		if (page->unjournalled_no > sds_opx(op)->ticket)
			break;
		if (!relies_on(s, op, page))
			continue;
		waits = true;
		sds_page_write(s, page);
		if (ash_list_empty(&page->write_queue))
			continue; /* after the write in flight */
		ash_list_remove(&page->write_queue);
		ash_list_push_front(&s->pages.write_queue, &page->write_queue);
	}
	return waits;
}

bool sds_barrier_awaits_pages(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	if (!(x->flags & SDS_X_BARRIER)) {
		x->flags |= SDS_X_BARRIER;
		x->ticket = s->pages.unjournalled_no;
		x->fw_no = s->j.fw_last;
	}
	if (!write_pages(s, op))
		return false;
	sds_queue_add(&s->q_seal, op);
	sds_kick(s);
	return true;
}

bool sds_barrier_awaits_seal(struct sds_store *s, struct sds_store_op *op)
{
	const struct sds_opx *x = sds_opx(op);

	if (x->fw_no <= sds_journal_sealable(s))
		return false;
	sds_want_seal(&s->j, x->fw_no);
	sds_queue_add(&s->q_seal, op);
	sds_kick(s);
	return true;
}
