// SPDX-License-Identifier: MIT
/*
 * Decodes a chunk that has fewer than k intact shards. A stripe is the block at one offset of every
 * shard, and needs only k good blocks of its own.
 *
 * A holder can verify only a whole shard, so it serves corrupt blocks like good ones. Where the
 * blocks of a stripe disagree, the possible decodings are tried until the frame's checksums match.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "common/base/hash.h"
#include "sds/core/shard/shard_int.h"

#define WORDS ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS)
#define STRIPES_MAX (SHARD_FRAME_BLOCKS + 2) /* a frame has a header, and is not aligned */
#define CHOICES_MAX 16u			     /* decodings of one stripe */
#define ATTEMPTS_MAX 256u		     /* combinations of those, per frame */

/* The memory holds the blocks of each position, then the frame, then one stripe being decoded. */
#define MEMORY_BLOCKS ((SDS_STUB_SHARDS + 1) * STRIPES_MAX + SDS_STUB_SHARDS)

/* The sets of positions from which a stripe decodes differently. */
struct choices {
	unsigned count, at;
	uint16_t from[CHOICES_MAX];
};

static uint8_t *block_at(const struct shard_task *t, unsigned position, unsigned stripe)
{
	return t->gather.mem.base + ((size_t)position * STRIPES_MAX + stripe) * ASH_BLOCK_BYTES;
}

static uint8_t *frame_block(const struct shard_task *t, unsigned block)
{
	return block_at(t, SDS_STUB_SHARDS, block);
}

static unsigned shard_blocks(const struct shard_task *t)
{
	return shard_bytes(&t->stub) / ASH_BLOCK_BYTES;
}

static bool is_empty(const uint64_t *blocks)
{
	uint64_t any = 0;

	for (unsigned w = 0; w < WORDS; w++)
		any |= blocks[w];
	return !any;
}

/* ------------------------------------------------------------ decoding */

static unsigned positions_with(const struct shard_task *t, unsigned stripe)
{
	unsigned positions = 0;

	each_position(i, shard_all(&t->stub))
		positions |= (t->stripes.have[i] >> stripe & 1) << i;
	return positions;
}

/* Fills in the frame's blocks of @stripe. Return: a checksum of them. */
static uint32_t decode_stripe(const struct shard_task *t, unsigned stripe, unsigned from)
{
	const struct shard_stripes *st = &t->stripes;
	uint8_t *scratch = frame_block(t, STRIPES_MAX);
	uint32_t sum = 0;

	memset(scratch, 0, (size_t)t->stub.k * ASH_BLOCK_BYTES);
	each_position(i, t->stub.k == 1 ? from & -from : from)
		memcpy(scratch + (t->stub.k == 1 ? 0 : (size_t)i * ASH_BLOCK_BYTES),
		       block_at(t, i, stripe), ASH_BLOCK_BYTES);
	if (count_of(from) >= t->stub.k)
		shard_recover(&t->stub, scratch, from, ASH_BLOCK_BYTES);
	for (unsigned b = stripe; b < st->blocks; b += shard_blocks(t)) {
		size_t position = (st->first + b) / shard_blocks(t);

		memcpy(frame_block(t, b), scratch + position * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES);
		sum = sum * 31 + (uint32_t)ash_hash64(frame_block(t, b), ASH_BLOCK_BYTES);
	}
	return sum;
}

/* Delivers the blocks that match their checksums. Return: the frame has no others. */
static bool unpack(struct shard_task *t)
{
	shard_unpack_intact(shard_codec_of(t->sh->s), &t->stub, frame_block(t, 0), t->stripes.left,
			    t->first, t->data, t->crc);
	return is_empty(t->stripes.left);
}

static bool try_without(struct shard_task *t, unsigned excluded)
{
	for (unsigned stripe = 0; stripe < t->stripes.count; stripe++) {
		unsigned from = positions_with(t, stripe);

		decode_stripe(t, stripe,
			      count_of(from & ~excluded) >= t->stub.k ? from & ~excluded : from);
	}
	return unpack(t);
}

static void list_choices(const struct shard_task *t, unsigned stripe, struct choices *c)
{
	unsigned have = positions_with(t, stripe);
	uint32_t sums[CHOICES_MAX];

	*c = (struct choices){.from = {(uint16_t)have}};
	for (unsigned from = 1; from <= have && c->count < CHOICES_MAX; from++) {
		unsigned same = 0;

		if ((from & ~have) || count_of(from) != t->stub.k)
			continue;
		sums[c->count] = decode_stripe(t, stripe, from);
		while (sums[same] != sums[c->count])
			same++;
		if (same == c->count)
			c->from[c->count++] = (uint16_t)from;
	}
	decode_stripe(t, stripe, c->from[0]);
}

/* Counts like an odometer. Return: false after the last combination. */
static bool next_combination(const struct shard_task *t, struct choices *choices)
{
	for (unsigned stripe = 0; stripe < t->stripes.count; stripe++) {
		struct choices *c = &choices[stripe];

		if (c->count < 2)
			continue;
		c->at = (c->at + 1) % c->count;
		decode_stripe(t, stripe, c->from[c->at]);
		if (c->at)
			return true;
	}
	return false;
}

static void decode_frame(struct shard_task *t)
{
	struct choices choices[STRIPES_MAX];

	if (try_without(t, 0))
		return;
	for (unsigned stripe = 0; stripe < t->stripes.count; stripe++)
		list_choices(t, stripe, &choices[stripe]);
	for (unsigned i = 0; i < ATTEMPTS_MAX; i++)
		if (!next_combination(t, choices) || unpack(t))
			return;
	/* So many corrupt blocks are probably runs in a few shards. */
	for (unsigned excluded = 1; excluded <= shard_all(&t->stub); excluded++)
		if (count_of(excluded) <= t->stub.m && try_without(t, excluded))
			return;
}

/* ------------------------------------------------------------ fetching */

static void arrived(const struct transfer_order *order, enum transfer_result result)
{
	struct shard_task *t = order->owner;
	struct shard_stripes *st = &t->stripes;
	unsigned i = order->key.position;

	if (result == TRANSFER_OK) {
		st->have[i] |= st->asked[i];
		st->alive |= 1u << i;
	} else if (result == TRANSFER_MISSING) {
		st->missing |= 1u << i;
	} else if (result == TRANSFER_DAMAGED || result == TRANSFER_UNREADABLE) {
		st->erring |= result == TRANSFER_UNREADABLE ? 1u << i : 0;
		st->singly |= 1u << i;
		st->unasked[i] |= count_of(st->asked[i]) > 1 ? st->asked[i] : 0;
	}
	task_note(t, i, result);
}

/* Asks for the next stripes that are adjacent in the shard. */
static void request_next(struct shard_task *t, unsigned position)
{
	struct shard_stripes *st = &t->stripes;
	uint64_t device = task_device(t, position);
	struct transfer_order order = task_order(t, ASH_OP_SHARD_GET, position, device);
	unsigned stripe = first_of(st->unasked[position]);
	unsigned block = (st->first + stripe) % shard_blocks(t);
	unsigned count =
		st->singly >> position & 1 ? 1 : MIN(st->count - stripe, shard_blocks(t) - block);

	if (!device) {
		st->missing |= (1u << position) & ~t->failed;
		return;
	}
	st->asked[position] = ((1u << count) - 1) << stripe;
	st->unasked[position] &= ~st->asked[position];
	order.span =
		(struct shard_span){block * ASH_BLOCK_BYTES, (block + count) * ASH_BLOCK_BYTES};
	order.to = block_at(t, position, stripe);
	order.handle = &t->gather.transfer[position];
	order.done = arrived;
	transfer_start(t->sh, &order);
}

/* Return: every holder has answered. */
static bool fetch_frame(struct shard_task *t)
{
	struct shard_stripes *st = &t->stripes;

	each_position(i, shard_all(&t->stub))
		while (st->unasked[i] && !t->gather.transfer[i] &&
		       !((st->missing | t->failed) >> i & 1))
			request_next(t, i);
	return !transfers_running(t->gather.transfer);
}

/* ------------------------------------------------------------ frames */

/* Return: false after the last frame. */
static bool begin_frame(struct shard_task *t)
{
	struct shard_stripes *st = &t->stripes;
	struct shard_span span;
	unsigned first;

	while (st->frame < SHARD_FRAMES && !shard_frame_blocks(t->blocks, st->frame))
		st->frame++;
	if (st->frame == SHARD_FRAMES)
		return false;
	first = st->frame * SHARD_FRAME_BLOCKS;
	memset(st->left, 0, sizeof(st->left));
	st->left[first / 64] = (uint64_t)shard_frame_blocks(t->blocks, st->frame) << first % 64;
	span = shard_locate(&t->stub, st->left);
	st->first = span.begin / ASH_BLOCK_BYTES;
	st->blocks = (span.end - span.begin) / ASH_BLOCK_BYTES;
	st->count = MIN(st->blocks, shard_blocks(t));
	st->singly = 0;
	each_position(i, shard_all(&t->stub)) {
		st->unasked[i] = (1u << st->count) - 1;
		st->have[i] = 0;
	}
	return true;
}

static void end_frame(struct shard_task *t)
{
	struct shard_stripes *st = &t->stripes;
	unsigned first = st->frame++ * SHARD_FRAME_BLOCKS;

	ash_bits_assign(t->blocks, first, SHARD_FRAME_BLOCKS, false);
	t->blocks[first / 64] |= st->left[first / 64];
	st->count = 0;
}

/* A holder that is unavailable may have the blocks that the others lack. */
static int outcome(const struct shard_task *t)
{
	if (is_empty(t->blocks))
		return 0;
	return t->failed && count_of(t->stripes.missing) <= t->stub.m && ASH_RULE(SHARD_RETRY)
		       ? -EAGAIN
		       : -ENODATA;
}

/* Decodes one frame per call, so that other work waits for no more. */
int stripes_advance(struct shard_task *t)
{
	struct shard_stripes *st = &t->stripes;

	if (!st->begun) {
		for (unsigned i = 0; i < SDS_STUB_SHARDS; i++)
			transfer_detach(&t->direct[i]);
		gather_end(t);
		st->begun = true;
	}
	if (!t->gather.mem.base &&
	    !task_memory(t, &t->gather.mem, MEM_AREA, (size_t)MEMORY_BLOCKS * ASH_BLOCK_BYTES))
		return -EINPROGRESS;
	if (!st->count && !begin_frame(t))
		return outcome(t);
	if (fetch_frame(t)) {
		decode_frame(t);
		end_frame(t);
		task_wake(t);
	}
	return -EINPROGRESS;
}
