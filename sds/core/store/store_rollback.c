// SPDX-License-Identifier: MIT
/* At open: unsealed first writes are verified, and rolled back where their data is missing. */
#include "common/base/bitmap.h"
#include "sds/core/store/recovery_int.h"

static void verify_next(struct sds_store *s);

static void roll_back(struct sds_store *s, const struct sds_pend *p, unsigned block)
{
	struct sds_recovery *r = s->recovery;

	if (!ASH_RULE(ROLLBACK))
		return;
	sds_entry_set_state(&s->ext[p->ext].e, block, p->before[block]);
	sds_tblock_of(s, p->ext)->changed = true;
	r->rolled_back++;
}

/*
 * A block that cannot be read may have been acknowledged, and so does not return to zeros. Nor is
 * it believed when it can be read another time, for it may hold what its extent was used for
 * before: only the journal could tell, and that is over soon. The other copy may have it.
 */
static void give_up_block(struct sds_store *s, const struct sds_pend *p, unsigned block)
{
	struct sds_recovery *r = s->recovery;

	sds_entry_set_state(&s->ext[p->ext].e, block, ASH_BLK_BAD);
	sds_tblock_of(s, p->ext)->changed = true;
	r->unverified++;
}

static void verify_read(struct sds_store *s);

static void verify_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_recovery *r;
	struct sds_pend *p;

	if (sds_io_end(s, sds_io_of(d)))
		return;
	r = s->recovery;
	p = r->verify;
	if (result == -ENODEV) {
		r->check.done(s, result);
		return;
	}
	if (result && !r->single) { /* to know which it is, and whether it lasts */
		r->single = true;
		r->count = 1;
		verify_read(s);
		return;
	}
	if (result && ash_bit_get(p->mask, r->first))
		give_up_block(s, p, r->first);
	for (unsigned i = 0; i < r->count && !result; i++) {
		unsigned block = r->first + i;

		if (ash_bit_get(p->mask, block) &&
		    !sds_block_matches(p->crc[block], r->buf + (size_t)i * ASH_BLOCK_BYTES))
			roll_back(s, p, block);
	}
	ash_bits_assign(p->mask, r->first, r->count, false);
	verify_next(s);
}

static void verify_read(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	r->io.d.buf_index = -1;
	sds_io_submit(s, &r->io, ASH_DISK_READ, sds_data_offset(s, r->verify->ext, r->first),
		      r->buf, (uint64_t)r->count * ASH_BLOCK_BYTES, false, verify_done);
}

/* An extent where nothing is left after rolling back is free again. */
static void free_if_empty(struct sds_store *s, uint32_t ext)
{
	struct sds_entry *e = &s->ext[ext].e;

	if ((e->flags & SDS_EXT_USED) && sds_entry_empty(e))
		e->flags &= SDS_EXT_RETIRED;
}

static void verify_next(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	for (; r->verify; r->verify = r->verify->next, r->single = false) {
		struct sds_pend *p = r->verify;
		unsigned first = 0, end = ASH_CHUNK_BLOCKS;

		while (first < end && !ash_bit_get(p->mask, first))
			first++;
		while (end > first && !ash_bit_get(p->mask, end - 1))
			end--;
		if (first < end) {
			r->first = first;
			r->count = r->single ? 1 : end - first;
			verify_read(s);
			return;
		}
		free_if_empty(s, p->ext);
	}
	sds_small_verify(s, r->check.done);
}

void sds_rollback(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	s->recovery->check.done = done;
	s->recovery->verify = s->recovery->pends;
	verify_next(s);
}
