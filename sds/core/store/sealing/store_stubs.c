// SPDX-License-Identifier: MIT
/* Stubs: the entries of a layer's twin, which are all in mark tables. */
#include "common/base/bitmap.h"
#include "sds/core/store/store_int.h"

void sds_stub_count(struct sds_store *s, const struct sds_entry *e, int sign)
{
	int64_t blocks = 0;

	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		blocks += sign * __builtin_popcountll(e->lo[i]);
	s->stub_blocks += (uint64_t)blocks;
	sds_count_add(&s->twin_blocks, e->node, blocks);
	sds_usage_count(s, (uint32_t)(ash_container_of(e, struct sds_ext, e) - s->ext), 0, sign);
}

bool sds_sealing_labelled(struct sds_store *s, struct sds_store_op *op)
{
	sds_store_note_incompat(s, SDS_INCOMPAT_SEALED);
	if ((s->durable_incompat & SDS_INCOMPAT_SEALED) || !ASH_RULE(SEAL_LABEL))
		return true;
	sds_queue_add(&s->q_label, op);
	return false;
}

bool sds_stub_covers(const struct sds_store *s, const struct sds_store_op *op,
		     const struct sds_entry *entry)
{
	struct sds_stub stub;

	if (!sds_store_stub(s, op->node, op->chunk, &stub) || stub.seal != op->stub->seal)
		return false;
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		if (entry->lo[i] & ~stub.visible[i])
			return false;
	return true;
}

/* ------------------------------------------------------------ changes */

static void set_begin(struct sds_store *s, struct sds_store_op *op, uint32_t ext)
{
	int err;

	if (!sds_sealing_labelled(s, op))
		return;
	err = ext == SDS_NONE ? sds_marks_check(s, &s->marks) : 0;
	if (err == -EAGAIN) {
		sds_queue_add(&s->q_marks, op);
		return;
	}
	if (err) {
		sds_op_done(s, op, err);
		return;
	}
	if (!sds_change_room(s, op, sds_jrec_entry_bytes(0)))
		return;
	op->first_only = ext == SDS_NONE;
	if (ext == SDS_NONE)
		ext = sds_marks_take(s, op->node, op->chunk);
	sds_stub_count(s, &s->ext[ext].e, -1);
	sds_stub_to_entry(op->stub, &s->ext[ext].e);
	sds_stub_count(s, &s->ext[ext].e, 1);
	sds_change_record_mark(s, op, ext);
}

static void clear_begin(struct sds_store *s, struct sds_store_op *op, uint32_t ext)
{
	struct sds_entry *e = &s->ext[ext].e;
	uint64_t visible[SDS_BITMAP_WORDS] = {0}, any = 0;

	if (op->kind != SDS_STORE_DROP) {
		memcpy(visible, e->lo, sizeof(visible));
		ash_bits_assign(visible, op->first_block, op->blocks, false);
	}
	if (!memcmp(visible, e->lo, sizeof(visible))) {
		sds_op_done(s, op, 0);
		return;
	}
	if (!sds_change_room(s, op, sds_jrec_entry_bytes(0)))
		return;
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		any |= visible[i];
	if (!any) {
		sds_change_free(s, op, ext);
		return;
	}
	sds_stub_count(s, e, -1);
	memcpy(e->lo, visible, sizeof(visible));
	sds_stub_count(s, e, 1);
	sds_change_record_mark(s, op, ext);
}

void sds_stub_begin(struct sds_store *s, struct sds_store_op *op)
{
	uint32_t ext = sds_index_find(s, op->node, op->chunk);
	bool clears = op->kind == SDS_STORE_DISCARD || op->kind == SDS_STORE_PRUNE ||
		      op->kind == SDS_STORE_UNDO || op->kind == SDS_STORE_DROP;

	op->existed = ext != SDS_NONE;
	if (op->kind == SDS_STORE_STUB && sds_is_twin(op->node) && sds_stub_valid(op->stub))
		set_begin(s, op, ext);
	else if (clears && op->existed)
		clear_begin(s, op, ext);
	else
		sds_op_done(s, op, clears ? 0 : -EINVAL);
}

/* ------------------------------------------------------------ questions */

bool sds_store_has_stubs(const struct sds_store *s)
{
	return s->stubs != 0;
}

bool sds_store_stub(const struct sds_store *s, uint64_t layer, uint64_t chunk,
		    struct sds_stub *ret_stub)
{
	uint32_t ext = s->stubs ? sds_index_find(s, sds_twin(layer), chunk) : SDS_NONE;

	if (ext != SDS_NONE && ret_stub)
		sds_stub_from_entry(&s->ext[ext].e, ret_stub);
	return ext != SDS_NONE;
}

void sds_store_stub_use(const struct sds_store *s,
			void (*fn)(void *arg, uint64_t layer, uint64_t stubs, uint64_t blocks),
			void *arg)
{
	uint64_t twin;
	void *blocks;

	for (size_t at = 0; (blocks = ash_htab_next(&s->twin_blocks, &at, &twin));)
		fn(arg, sds_twin_layer(twin), sds_store_chunks_of(s, twin), (uintptr_t)blocks);
}
