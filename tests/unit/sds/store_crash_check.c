// SPDX-License-Identifier: MIT
/* What must hold after a crash. */
#include "common/base/crc.h"
#include "sds/core/store/small_int.h"
#include "tests/unit/sds/store_crash.h"

/* The one block that could not be read while the store was opened. */
static bool was_blind(const struct crash *t, unsigned place, unsigned i)
{
	uint64_t offset;

	return t->blind &&
	       sds_store_block_offset(t->r.store, model_node(place), model_chunk_of(place),
				      model_block_no(i), &offset) &&
	       offset == t->blind;
}

static bool is_small(const struct crash *t, unsigned place)
{
	return sds_is_small(t->r.store,
			    sds_index_find(t->r.store, model_node(place), model_chunk_of(place)));
}

static void observe(struct crash *t, unsigned place, unsigned i, const uint8_t *data, int status,
		    bool first)
{
	struct model_block *b = &t->m.c[place].b[i];
	struct sds_chunk_info info;
	uint8_t state = ASH_BLK_INHERIT;
	uint32_t got[8];
	bool changed;

	/* An extent's block is marked bad then. A cell keeps the checksum of the write. */
	if (status == -EBADMSG && first && was_blind(t, place, i) && is_small(t, place)) {
		b->hurt = true;
		t->n->unverified++;
	}
	if (status == -EBADMSG && first && b->healed)
		model_hurt_again(b);
	if (status == -EBADMSG && b->hurt)
		return; /* until it is written again */
	if (status == -ENODATA) {
		if (first && was_blind(t, place, i)) {
			model_unverified(b);
			t->n->unverified++;
		}
		for (unsigned s = 0; s < 8; s++)
			got[s] = MODEL_BAD;
	} else if (status) {
		model_violation(&t->m, "place %u block %u: read after the crash gives %d", place, i,
				status);
		return;
	} else if (!model_parse(&t->m, data, place, i, got)) {
		return;
	}
	sds_store_states(t->r.store, model_node(place), model_chunk_of(place), model_block_no(i), 1,
			 &state);
	crash_note_mark(state, got);
	if (!first) {
		if (!b->hurt && memcmp(got, b->base, sizeof(got)))
			model_violation(&t->m, "place %u block %u: two reads differ", place, i);
		return;
	}
	for (unsigned s = 1; s < 8; s++)
		if (got[s] != got[0]) {
			t->n->torn++;
			break;
		}
	changed = model_settle_crash(&t->m, place, i, got);
	t->n->changed += changed;
	/* What was equal may be found as it was then, though nobody had flushed it. */
	if (ash_regions_have(t->m.c[place].equal, model_block_no(i)))
		changed = memcmp(got, b->equal, sizeof(got)) != 0;
	if (changed &&
	    sds_store_lookup(t->r.store, model_node(place), model_chunk_of(place), &info) &&
	    (!info.unsettled || ash_regions_have(info.clean, model_block_no(i))))
		model_violation(&t->m,
				"place %u block %u: changed by the crash, not marked unsettled",
				place, i);
}

static void check_range(struct crash *t, unsigned place, unsigned first, unsigned count, bool twice)
{
	struct rig *r = &t->r;
	int status = rig_op(r, SDS_STORE_READ, model_node(place), model_chunk_of(place),
			    model_block_no(first), count);

	t->n->unknown += r->op.unknown;
	for (unsigned i = 0; i < count && status == 0; i++)
		observe(t, place, first + i, r->data + (size_t)i * ASH_BLOCK_BYTES, 0, !twice);
	for (unsigned i = 0; i < count && status; i++) {
		int one = rig_op(r, SDS_STORE_READ, model_node(place), model_chunk_of(place),
				 model_block_no(first + i), 1);

		observe(t, place, first + i, r->data, one, !twice);
	}
}

static void check_chunk(struct crash *t, unsigned place, bool twice)
{
	struct model_chunk *c = crash_promised(t, place);
	struct sds_chunk_info info;
	bool there = sds_store_lookup(t->r.store, model_node(place), model_chunk_of(place), &info);

	check_range(t, place, 0, 16, twice);
	check_range(t, place, 16, MODEL_BLOCKS - 16, twice);
	if (there && c->touched && (!info.unsettled || (c->touched & info.clean)))
		model_violation(&t->m, "place %u: changed, not settled, but not marked", place);
	if (there && info.stamp < c->need_stamp)
		model_violation(&t->m, "place %u: stamp %llu, must be %llu", place,
				(unsigned long long)info.stamp, (unsigned long long)c->need_stamp);
	c->busy = 0;
	c->equal = c->freed_equal = 0;
}

/* Every extent is used by one chunk, with something in it, or free. */
static void check_space(struct crash *t)
{
	struct sds_store *s = t->r.store;
	struct sds_chunk_info list[EXTENTS_MANY + 1];
	struct sds_store_stats st;
	uint64_t cursor;
	unsigned n = sds_store_scan(s, 0, list, EXTENTS_MANY + 1, &cursor);
	uint64_t marks = 0, cells = 0, small = 0;

	sds_store_stats(s, &st);
	for (unsigned i = 0; i < n; i++) {
		marks += list[i].no_extent;
		small += list[i].small;
		cells += list[i].small ? list[i].bytes / ASH_BLOCK_BYTES : 0;
	}
	if (marks + sds_small_entries(s) + s->marks.free_count != s->marks.high)
		model_violation(&t->m, "space: %u marks, %u of %u free", (unsigned)marks,
				s->marks.free_count, s->marks.high);
	if (small != st.small_chunks || cells != st.cells || cells != s->smalls->taken)
		model_violation(&t->m, "space: %u cells listed, %u counted, %u taken",
				(unsigned)cells, (unsigned)st.cells, (unsigned)s->smalls->taken);
	if (n - marks - small + s->shards.extents + st.shared_extents != st.used ||
	    s->free_count + st.used + st.retired + st.pending_free + st.mark_tables != s->extents)
		model_violation(&t->m, "space: %u listed, %llu used, %u free, %llu pending", n,
				(unsigned long long)st.used, s->free_count,
				(unsigned long long)st.pending_free);
	for (unsigned i = 0; i < n; i++) {
		uint32_t ext = sds_index_find(s, list[i].node, list[i].chunk);
		struct sds_entry scratch;

		if (ext == SDS_NONE || sds_entry_empty(sds_entry_states(&s->ext[ext].e, &scratch)))
			model_violation(&t->m, "space: an extent with nothing in it");
	}
}

void crash_check_all(struct crash *t, bool twice)
{
	for (unsigned p = 0; p < MODEL_PLACES && !t->m.why[0]; p++)
		check_chunk(t, p, twice);
	check_space(t);
	if (t->shards && !t->m.why[0]) {
		crash_stubs_check(t);
		crash_shards_check(t);
	}
}

/* A block that rots at rest must be noticed if its checksum is known; a write heals it. */
void crash_rot_one(struct crash *t)
{
	unsigned place = (unsigned)below(t, MODEL_PLACES), i = (unsigned)below(t, MODEL_BLOCKS);
	uint64_t node = model_node(place), chunk = model_chunk_of(place);
	uint32_t ver = ++t->m.version;
	uint64_t offset;
	struct model_block *b = &t->m.c[place].b[i];
	struct rig *r = &t->r;
	int status;

	if (b->hurt || !crash_data_offset(t, place, i, &offset))
		return;
	if (rig_op(r, SDS_STORE_READ, node, chunk, model_block_no(i), 1))
		model_violation(&t->m, "place %u block %u: unreadable before it rots", place, i);
	simdisk_rot(r->disk, offset, (unsigned)below(t, 32768));
	status = rig_op(r, SDS_STORE_READ, node, chunk, model_block_no(i), 1);
	if (status != -EBADMSG && !r->op.unknown)
		model_violation(&t->m, "place %u block %u: bit rot read as good (%d)", place, i,
				status);
	t->n->rots += status == -EBADMSG;
	model_fill(r->data, place, i, ver);
	r->crc[0] = ash_crc32c(r->data, ASH_BLOCK_BYTES);
	model_begin(b, ver);
	if (rig_op(r, SDS_STORE_WRITE, node, chunk, model_block_no(i), 1) || rig_flush(r))
		model_violation(&t->m, "place %u block %u: cannot be healed", place, i);
	model_ack(&t->m, b, true);
	crash_promised(t, place)->touched |= ash_regions_of(model_block_no(i), 1);
}
