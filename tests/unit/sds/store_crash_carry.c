// SPDX-License-Identifier: MIT
/*
 * With --carry: a write whose checksum was durable in the journal is verified after a crash,
 * however often checkpoints have carried that checksum forward. The model alone accepts unverified
 * blocks.
 */
#include "tests/unit/sds/store_crash.h"

static void forget_chunk(struct crash *t, unsigned place)
{
	memset(t->journalled[place], 0, sizeof(t->journalled[place]));
}

static bool has_run(const struct sds_page *page, unsigned block)
{
	if (!page || ash_list_empty(&page->unsaved))
		return false;
	for (unsigned i = 0; i < SDS_PAGE_RUNS && page->runs[i].count; i++)
		if (block - page->runs[i].first < page->runs[i].count)
			return true;
	return false;
}

static void note_chunk(struct crash *t, unsigned place)
{
	const struct sds_store *s = t->r.store;
	uint32_t ext = sds_index_find(s, model_node(place), model_chunk_of(place));

	/* A refused page loses its checksums. */
	if (ext >= s->extents || s->ext[ext].e.distrust > s->label.label.incarnation) {
		forget_chunk(t, place);
		return;
	}
	t->page_offset[place] = sds_csum_offset(s, ext);
	for (unsigned i = 0; i < MODEL_BLOCKS; i++) {
		struct journalled_write *w = &t->journalled[place][i];

		if (w->sums_seq > s->j.durable)
			w->sums_seq = 0;
		w->only_carried = w->sums_seq < s->j.durable_tail &&
				  has_run(sds_page_of(s, ext), model_block_no(i));
	}
}

void crash_carry_forget(struct crash *t)
{
	memset(t->journalled, 0, sizeof(t->journalled));
}

void crash_carry_note_cut(struct crash *t)
{
	const struct sds_store *s = t->r.store;

	memset(t->page_offset, 0, sizeof(t->page_offset));
	/* Until their pages are written, a second crash loses the recovered checksums. */
	if (!s || !s->started || t->check_pending) {
		if (!s || s->j.blocks)
			crash_carry_forget(t);
		return;
	}
	t->check_pending = true;
	t->n->cuts_carrying += s->ck.target && s->ck.sums_seq > s->j.durable;
	t->n->cuts_after_carry += s->ck.sums_seq >= s->j.durable_tail;
	for (unsigned place = 0; place < MODEL_PLACES; place++)
		note_chunk(t, place);
}

/* A torn page loses the checksums that the tail has passed. */
void crash_carry_note_torn_pages(struct crash *t)
{
	for (unsigned place = 0; place < MODEL_PLACES; place++) {
		if (!t->page_offset[place])
			continue;
		simdisk_peek(t->r.disk, t->page_offset[place], t->r.data);
		if (!sds_csum_decode(t->r.data, &(struct sds_csum){0}))
			continue;
		for (unsigned i = 0; i < MODEL_BLOCKS; i++)
			if (!t->journalled[place][i].only_carried)
				t->journalled[place][i].sums_seq = 0;
	}
}

static void check_block(struct crash *t, unsigned place, unsigned i)
{
	const struct journalled_write *w = &t->journalled[place][i];
	struct rig *r = &t->r;
	uint32_t got[8];

	/* crash_check_all() judges errors and contents. */
	if (rig_op(r, SDS_STORE_READ, model_node(place), model_chunk_of(place), model_block_no(i),
		   1) ||
	    !model_parse(&t->m, r->data, place, i, got))
		return;
	for (unsigned sector = 0; sector < 8; sector++)
		if (got[sector] != w->ver)
			return; /* the power cut has undone the write */
	if (r->op.unknown)
		model_violation(&t->m, "place %u block %u: its journalled checksum is lost", place,
				i);
	t->n->verified_by_carry += w->only_carried;
}

void crash_carry_check(struct crash *t)
{
	for (unsigned place = 0; place < MODEL_PLACES; place++) {
		for (unsigned i = 0; i < MODEL_BLOCKS; i++)
			if (t->journalled[place][i].sums_seq)
				check_block(t, place, i);
		forget_chunk(t, place);
	}
	t->check_pending = false;
}
