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

	return (op->kind == SDS_STORE_PRUNE && ASH_RULE(PRUNE_FLUSH)) || of_merge;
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

static bool pages_are_written(const struct sds_pages *p, uint64_t up_to)
{
	for (unsigned i = 0; i < SDS_SPANS; i++)
		if (p->spans[i].unjournalled_no && p->spans[i].unjournalled_no <= up_to)
			return false;
	return ash_list_empty(&p->unjournalled) ||
	       ash_list_first(&p->unjournalled, struct sds_page, unjournalled)->unjournalled_no >
		       up_to;
}

bool sds_barrier_awaits_pages(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	if (!(x->flags & SDS_X_BARRIER)) {
		x->flags |= SDS_X_BARRIER;
		x->ticket = s->pages.unjournalled_no;
		x->fw_no = s->j.fw_last;
	}
	if (pages_are_written(&s->pages, x->ticket))
		return false;
	sds_restored_write(s, true);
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
