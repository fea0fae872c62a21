// SPDX-License-Identifier: GPL-2.0-only
/* A request's data: walking over its pages, and checksums. */
#include "kmod_int.h"

#include <linux/bvec.h>
#include <linux/crc32c.h>
#include <linux/highmem.h>
#include <linux/module.h>

void ask_cursor_init(struct ask_cursor *c, struct request *rq)
{
	c->bio = rq->bio;
	c->iter = rq->bio->bi_iter;
}
EXPORT_SYMBOL_GPL(ask_cursor_init);

void ask_cursor_advance(struct ask_cursor *c, u32 bytes)
{
	while (bytes) {
		u32 n = min(bytes, c->iter.bi_size);

		bio_advance_iter(c->bio, &c->iter, n);
		bytes -= n;
		if (!c->iter.bi_size) {
			c->bio = c->bio->bi_next;
			if (!c->bio)
				return;
			c->iter = c->bio->bi_iter;
		}
	}
}
EXPORT_SYMBOL_GPL(ask_cursor_advance);

unsigned int ask_cursor_peek(const struct ask_cursor *from, struct bio_vec *bv, unsigned int max,
			     u32 limit, u32 *ret_bytes)
{
	struct ask_cursor c = *from;
	unsigned int n = 0;

	*ret_bytes = 0;
	while (n < max && limit && c.bio) {
		bv[n] = bio_iter_iovec(c.bio, c.iter);
		bv[n].bv_len = min(bv[n].bv_len, limit);
		limit -= bv[n].bv_len;
		*ret_bytes += bv[n].bv_len;
		ask_cursor_advance(&c, bv[n].bv_len);
		n++;
	}
	return n;
}
EXPORT_SYMBOL_GPL(ask_cursor_peek);

void ask_cursor_copy(struct ask_cursor *c, void *own, u32 bytes, bool to_own)
{
	while (bytes && c->bio) {
		struct bio_vec bv = bio_iter_iovec(c->bio, c->iter);
		u32 n = min(bv.bv_len, bytes);

		bv.bv_len = n;
		if (to_own)
			memcpy_from_bvec(own, &bv);
		else
			memcpy_to_bvec(&bv, own);
		ask_cursor_advance(c, n);
		own += n;
		bytes -= n;
	}
}
EXPORT_SYMBOL_GPL(ask_cursor_copy);

/* Checksum of the next @bytes. */
static u32 crc_of(struct ask_cursor *c, u32 bytes)
{
	u32 crc = ~0u;

	while (bytes && c->bio) {
		struct bio_vec bv = bio_iter_iovec(c->bio, c->iter);
		u32 n = min(bv.bv_len, bytes);
		void *page = kmap_local_page(bv.bv_page);

		crc = crc32c(crc, page + bv.bv_offset, n);
		kunmap_local(page);
		ask_cursor_advance(c, n);
		bytes -= n;
	}
	return ~crc;
}

static u32 piece_bytes(u64 offset, u32 left)
{
	u32 room = ASH_BLOCK_BYTES - (u32)(offset % ASH_BLOCK_BYTES);

	return min(left, room);
}

void ask_crc_make(struct request *rq, const void *own, u64 offset, u32 bytes, ash_le32 *ret_crc)
{
	struct ask_cursor c;
	u32 n;

	for (ask_cursor_init(&c, rq); bytes; bytes -= n, offset += n) {
		n = piece_bytes(offset, bytes);
		*ret_crc++ = ash_put32(own ? ~crc32c(~0u, own, n) : crc_of(&c, n));
		own = own ? own + n : NULL;
	}
}

bool ask_crc_match(struct request *rq, const void *own, u64 offset, u32 bytes, const ash_le32 *crc)
{
	struct ask_cursor c;
	u32 n;

	for (ask_cursor_init(&c, rq); bytes; bytes -= n, offset += n) {
		n = piece_bytes(offset, bytes);
		if (ash_get32(*crc++) != (own ? ~crc32c(~0u, own, n) : crc_of(&c, n)))
			return false;
		own = own ? own + n : NULL;
	}
	return true;
}
