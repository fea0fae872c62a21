// SPDX-License-Identifier: GPL-2.0-only
/*
 * A discard or write-zeroes of many chunks. Its block request leaves the lanes, and a few requests
 * of our own take its chunks in parallel, each on the chunk's worker.
 *
 * A long one also asks primaries which chunks are unused, and skips those. An answer shows what is
 * durable, so they need no flush. Where answers spare nothing, it asks less and less often. After
 * an error it stops asking: the chunks' own requests decide the outcome.
 */
#include "kmod_int.h"

#include <linux/jiffies.h>
#include <linux/slab.h>

#define PIECES_MAX 16
#define RANGE_MIN_CHUNKS 3 /* fewer go one after the other */
/* An answer costs the SDS a cache flush. */
#ifndef ASK_LIST_MIN_CHUNKS
#define ASK_LIST_MIN_CHUNKS 64
#endif

struct ask_range {
	struct ask_req *whole;
	u64 first_chunk;

	spinlock_t lock; /* the rest; any worker */
	u64 next;	 /* the first byte that no piece has had */
	u32 unasked;	 /* chunks to send before the next question */
	u32 pause;	 /* what that was after the last one, if it was of no use */
	u32 found;	 /* unused chunks that the current question has added */
	bool asking;
	int status;
	u32 pieces, idle_count;
	struct ask_req *idle[PIECES_MAX];
	u8 unused[ASH_UNUSED_CHUNKS_MAX / 8]; /* from @first_chunk on */
	struct ask_req piece[];
};

static u64 chunks_in(u64 offset, u64 end)
{
	return (end - 1) / ASH_CHUNK_BYTES - offset / ASH_CHUNK_BYTES + 1;
}

static u64 chunk_end(const struct ask_range *r, u64 offset)
{
	return min(r->whole->end, (offset / ASH_CHUNK_BYTES + 1) * ASH_CHUNK_BYTES);
}

static bool has_bit(const u8 *bits, u64 at)
{
	return at < ASH_UNUSED_CHUNKS_MAX && bits[at / 8] >> at % 8 & 1;
}

static bool next_is_unused(const struct ask_range *r)
{
	return has_bit(r->unused, r->next / ASH_CHUNK_BYTES - r->first_chunk);
}

static void start_piece(struct ask_range *r, u8 op)
{
	struct ask_req *req = r->idle[--r->idle_count];
	const struct ask_req *whole = r->whole;

	ask_req_init(req);
	req->range = r;
	req->io = whole->io;
	req->offset = r->next;
	req->end = chunk_end(r, r->next);
	req->begun_at = jiffies;
	req->tries = req->badsums = 0;
	req->op = op;
	req->write_like = op != ASH_OP_LIST_UNUSED;
	req->fua = req->write_like && whole->fua;
	req->no_unmap = whole->no_unmap;
	req->lane = ask_lane_of(whole->lane->dev, req->offset);
	ask_worker_submit(req);
}

static void start_pieces(struct ask_range *r)
{
	while (!r->status && !r->asking && r->idle_count && r->next < r->whole->end) {
		if (!next_is_unused(r)) {
			r->asking = !r->unasked;
			r->found = 0;
			start_piece(r, r->asking ? ASH_OP_LIST_UNUSED : r->whole->op);
			if (r->asking)
				return;
			r->unasked--;
		}
		r->next = chunk_end(r, r->next);
	}
}

bool ask_range_begin(struct ask_req *whole)
{
	u64 chunks = chunks_in(whole->offset, whole->end);
	u32 pieces = min_t(u64, chunks, PIECES_MAX);
	struct ask_range *r;

	if (chunks < RANGE_MIN_CHUNKS)
		return false;
	r = kzalloc(sizeof(*r) + pieces * sizeof(r->piece[0]), ASK_GFP);
	if (!r)
		return false;
	spin_lock_init(&r->lock);
	r->whole = whole;
	r->next = whole->offset;
	r->first_chunk = whole->offset / ASH_CHUNK_BYTES;
	r->unasked = whole->no_unmap || chunks < ASK_LIST_MIN_CHUNKS ? chunks : 0;
	for (r->pieces = pieces; r->idle_count < pieces; r->idle_count++)
		r->idle[r->idle_count] = &r->piece[r->idle_count];
	ask_req_leave_lane(whole);
	spin_lock(&r->lock);
	start_pieces(r);
	spin_unlock(&r->lock);
	return true;
}

u64 ask_range_end_chunk(const struct ask_req *piece)
{
	return (piece->range->whole->end - 1) / ASH_CHUNK_BYTES + 1;
}

int ask_range_listed(struct ask_req *piece, const struct ask_reply *reply)
{
	struct ask_range *r = piece->range;
	u64 from = piece->offset / ASH_CHUNK_BYTES - r->first_chunk;
	u64 end = min_t(u64, ask_range_end_chunk(piece) - r->first_chunk, ASH_UNUSED_CHUNKS_MAX);

	static_assert(sizeof(r->unused) <= ASK_AUX_BYTES, "the transport keeps the whole bitmap");
	if (reply->bytes > sizeof(r->unused) || (reply->bytes && !(reply->h.flags & ASH_F_SUM)))
		return -EPROTO;
	spin_lock(&r->lock);
	for (u64 at = from; at < end && at - from < (u64)reply->bytes * 8; at++) {
		if (!has_bit(reply->body, at - from) || has_bit(r->unused, at))
			continue;
		r->unused[at / 8] |= 1 << at % 8;
		r->found++;
	}
	spin_unlock(&r->lock);
	return 0;
}

static void question_ended(struct ask_range *r, int status)
{
	r->asking = false;
	if (status) {
		r->unasked = chunks_in(r->next, r->whole->end);
		return;
	}
	r->pause = r->found > 1 ? 0 : 2 * r->pause + 2;
	r->unasked = r->pause ? r->pause : !next_is_unused(r);
}

void ask_range_piece_ended(struct ask_req *piece, int status)
{
	struct ask_range *r = piece->range;
	bool over;

	spin_lock(&r->lock);
	r->idle[r->idle_count++] = piece;
	if (piece->op == ASH_OP_LIST_UNUSED)
		question_ended(r, status);
	else if (!r->status)
		r->status = status;
	start_pieces(r);
	over = r->idle_count == r->pieces;
	spin_unlock(&r->lock);
	if (!over)
		return;
	ask_req_complete(r->whole, r->status);
	kfree(r);
}
