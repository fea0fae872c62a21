// SPDX-License-Identifier: MIT
/*
 * Reads. Data and, if it is not in memory, the checksum page are read side by side; then every
 * block is verified. One whose checksum is unknown is reported as unverified (store_verify.c).
 */
#include "common/base/bitmap.h"
#include "common/base/crc.h"
#include "sds/core/store/corrupt.h"
#include "sds/core/store/store_int.h"

static void finish(struct sds_store *s, struct sds_store_op *op);

static unsigned state_of(const struct sds_store *s, const struct sds_opx *x, unsigned block)
{
	return x->ext == SDS_NONE ? ASH_BLK_INHERIT : sds_entry_state(&s->ext[x->ext].e, block);
}

static void read_data(struct sds_store *s, struct sds_store_op *op, unsigned block, unsigned count,
		      void (*done)(struct ash_disk_op *d, int result))
{
	struct sds_opx *x = sds_opx(op);

	x->io.d.uncached = op->uncached;
	sds_io_submit(s, &x->io, ASH_DISK_READ, sds_data_offset(s, x->ext, block),
		      op->data + (size_t)(block - op->first_block) * ASH_BLOCK_BYTES,
		      (uint64_t)count * ASH_BLOCK_BYTES, false, done);
}

void sds_read_note_damage(struct sds_store *s, const struct sds_opx *x, enum sds_ill ill,
			  unsigned block)
{
	if (x->io.d.by_cache)
		sds_health_damaged(&s->health, sds_jrec_number(s, x->ext), block);
	else
		sds_ill(s, ill, sds_jrec_number(s, x->ext), block);
}

static void single_read(struct sds_store *s, struct sds_store_op *op);

/* After an error of a longer read: block by block, to know which it is. */
static void single_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_opx *x = ash_container_of(sds_io_of(d), struct sds_opx, io);
	struct sds_store_op *op = sds_op_of(x);

	if (sds_io_end(s, &x->io))
		return;
	if (result == -ENODEV)
		sds_fail(s, -ENODEV, "data");
	if (result && x->status == 0) {
		x->status = result == -ENODEV ? -ENODEV : -EIO;
		op->bad_block = x->at;
		sds_read_note_damage(s, x, SDS_ILL_READ, x->at);
	}
	x->at++;
	single_read(s, op);
	sds_store_turn(s);
}

static void single_read(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	while (x->at < x->hi && state_of(s, x, x->at) != ASH_BLK_DATA)
		x->at++;
	if (x->at >= x->hi || x->status || s->failed) {
		x->flags &= ~SDS_X_DATA;
		finish(s, op);
		return;
	}
	read_data(s, op, x->at, 1, single_done);
}

static void data_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_opx *x = ash_container_of(sds_io_of(d), struct sds_opx, io);
	struct sds_store_op *op = sds_op_of(x);

	if (sds_io_end(s, &x->io))
		return;
	assert(x->flags & SDS_X_DATA);
	if (result == -ENODEV)
		sds_fail(s, -ENODEV, "data");
	if (result && result != -ENODEV && x->hi - x->lo > 1) {
		x->at = x->lo;
		single_read(s, op);
	} else {
		if (result) {
			x->status = result == -ENODEV ? -ENODEV : -EIO;
			op->bad_block = x->lo;
			sds_read_note_damage(s, x, SDS_ILL_READ, x->lo);
		}
		x->flags &= ~SDS_X_DATA;
		finish(s, op);
	}
	sds_store_turn(s);
}

void sds_read_page_ready(struct sds_store *s, struct sds_store_op *op)
{
	assert(sds_opx(op)->flags & SDS_X_PAGE);
	if (sds_revert_holds_read(s, op))
		return;
	sds_opx(op)->flags &= ~SDS_X_PAGE;
	finish(s, op);
}

static void note_bad(struct sds_store_op *op, int *status, int what, unsigned block)
{
	if (*status == 0) {
		*status = what;
		op->bad_block = (uint16_t)block;
	}
}

/* One DATA block: checksum against data. Returns what the caller is given as its checksum. */
static uint32_t verify(struct sds_store *s, struct sds_store_op *op, unsigned block,
		       const uint8_t *data, int *status)
{
	struct sds_page *page = sds_opx(op)->page;
	uint64_t bit = 1ull << (block % 64);
	uint32_t crc;

	/* The page has left the CPU's cache during the disk read. */
	__builtin_prefetch(&page->known[block / 64]);
	__builtin_prefetch(&page->crc[block]);
	crc = ash_crc32c_block(data, block + 1 < op->first_block + op->blocks);
	if (!(page->known[block / 64] & bit)) {
		bool loaded = page->state == SDS_PAGE_LOADED;

		if (!loaded || !sds_page_recover(s, page, block, crc, data)) {
			op->unknown = true;
			ash_bit_set(op->unverified, block - op->first_block);
		}
		if (!loaded)
			return crc;
	}
	if (op->uncached && page->crc[block] == crc)
		sds_page_tag(s, page, block, data);
	if (sds_checksum_matches(page->crc[block], crc, data, ASH_BLOCK_BYTES))
		return crc;
	if (ASH_RULE(CSUM_VERIFY)) {
		sds_read_note_damage(s, sds_opx(op), SDS_ILL_CHECKSUM, block);
		sds_corrupt_note(s, page, block, data);
		if (s->disk->ops->forget)
			s->disk->ops->forget(s->disk, sds_data_offset(s, sds_opx(op)->ext, block),
					     crc);
		note_bad(op, status, -EBADMSG, block);
	}
	return page->crc[block];
}

/* Of a block that cannot be read; 0 = nobody knows. */
static uint32_t kept_checksum(const struct sds_opx *x, unsigned block)
{
	const struct sds_page *page = x->page;

	if (ash_bit_get(page->known, block) || ash_bit_get(page->provisional, block))
		return page->crc[block];
	return 0;
}

static void check_blocks(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	int status = x->status; /* an error of the disk: blocks before it are fine */

	for (unsigned i = 0; i < op->blocks; i++) {
		unsigned block = op->first_block + i, state = state_of(s, x, block);
		uint8_t *data = op->data + (size_t)i * ASH_BLOCK_BYTES;

		if (op->state)
			op->state[i] = (uint8_t)state;
		if (state == ASH_BLK_DATA && x->status && block >= op->bad_block) {
			op->crc[i] = kept_checksum(x, block);
			continue;
		}
		if (state == ASH_BLK_DATA) {
			op->crc[i] = verify(s, op, block, data, &status);
			continue;
		}
		memset(data, 0, ASH_BLOCK_BYTES);
		op->crc[i] = ash_crc32c_zero_block();
		if (state == ASH_BLK_BAD)
			note_bad(op, &status, -ENODATA, block);
	}
	x->status = status;
}

static void finish(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	if (x->flags & (SDS_X_DATA | SDS_X_PAGE))
		return;
	if (s->failed)
		x->status = -ENODEV;
	else
		check_blocks(s, op);
	sds_read_end(s, op);
}

void sds_read_end(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	/* An error that passed. Nobody writes there, so that nothing else would end it. */
	if (!x->status && !op->unknown && x->ext != SDS_NONE && s->health.places &&
	    !x->io.d.by_cache)
		sds_health_reads(&s->health, sds_jrec_number(s, x->ext), op->first_block,
				 op->blocks);
	if (!x->status && !op->unknown && s->label.label.lost.count)
		sds_lost_clear(s, op);
	if (x->page)
		sds_page_unpin(s, x->page);
	if (x->ext != SDS_NONE)
		sds_ext_unpin(s, x->ext);
	sds_op_done(s, op, x->status);
}

/* The span from the first to the last block with data; false if there is none. */
static bool data_span(const struct sds_entry *e, struct sds_store_op *op, struct sds_opx *x)
{
	unsigned first = op->first_block, end = first + op->blocks;

	while (first < end && sds_entry_state(e, first) != ASH_BLK_DATA)
		first++;
	while (end > first && sds_entry_state(e, end - 1) != ASH_BLK_DATA)
		end--;
	x->lo = (uint16_t)first;
	x->hi = (uint16_t)end;
	return first < end;
}

void sds_read_begin(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	uint32_t ext = sds_index_find(s, op->node, op->chunk);
	struct sds_ext *e;

	op->existed = ext != SDS_NONE;
	if (sds_is_small(s, ext)) {
		sds_small_read(s, op, ext);
		return;
	}
	if (ext == SDS_NONE || !data_span(&s->ext[ext].e, op, x)) {
		s->stats.reads++;
		x->ext = ext;
		if (ext != SDS_NONE)
			s->ext[ext].io++;
		finish(s, op);
		return;
	}
	if (op->shrunk_at && sds_evidence_is_awaited(s, op, ext))
		return;
	if (!sds_page_can_get(s, ext)) {
		sds_queue_add(&s->q_page, op);
		sds_kick(s); /* restored pages may hold the cache */
		return;
	}
	e = &s->ext[ext];
	x->ext = ext;
	e->io++;
	x->page = sds_page_get(s, ext, false);
	x->flags |= SDS_X_DATA;
	s->stats.reads++;
	s->stats.read_bytes += (uint64_t)op->blocks * ASH_BLOCK_BYTES;
	if (!sds_page_covers(x->page, &e->e, op->first_block, op->blocks)) {
		x->flags |= SDS_X_PAGE;
		sds_page_load(s, x->page, op);
	} else if (sds_revert_holds_read(s, op)) {
		x->flags |= SDS_X_PAGE;
	}
	read_data(s, op, x->lo, (unsigned)(x->hi - x->lo), data_done);
}
