// SPDX-License-Identifier: MIT
/*
 * Reads of clients. They share their range with each other, wait for overlapping changes, and
 * are answered only under a lease of every copy in sync, looked at when the answer is ready.
 * Repair (read_repair.c) and shards are the primary's: a secondary sends the client there.
 */
#include <errno.h>
#include <string.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "common/base/crc.h"
#include "sds/core/op/admit.h"
#include "sds/core/op/read_int.h"
#include "sds/core/pg/current.h"
#include "sds/core/store/evidence.h"

/* ------------------------------------------------------------ through layers */

static void read_layer(struct sds_op *op, uint16_t first, uint16_t blocks, uint8_t *data,
		       uint32_t *crc, void (*done)(struct sds_op *op, int status))
{
	if (op->range.shared)
		op_store(op, SDS_STORE_READ, first, blocks, data, crc, done);
	else
		op_read_blocks(op, first, blocks, data, crc, done);
}

/* The overlays have been read, with zeros in place of sealed blocks. */
static void overlays_read(struct sds_op *op, int status)
{
	/* A read that must be repeated under an exclusive lock may have stopped early. */
	if (status || !sds_store_has_stubs(op->dev->store) ||
	    (op->range.shared && read_needs_comparison(op)))
		op->read.chain.done(op, status);
	else if (op->secondary)
		op->read.chain.done(op, !op_serves(op) || replica_lacks_data(op) ? -ESTALE : 0);
	else
		op_read_sealed(op);
}

static void chain_next(struct sds_op *op, int status)
{
	struct sds_pieces *c = &op->read.chain;
	uint16_t at = c->at, first = (uint16_t)(c->first + at), blocks = (uint16_t)(c->blocks - at);

	if (!status && blocks && !(at && op->range.shared && read_needs_comparison(op))) {
		op->layer = op_serves(op) ? chain_source(op, first, &blocks) : 0;
		if (op->layer) {
			c->at = (uint16_t)(at + blocks);
			read_layer(op, first, blocks, c->data + (size_t)at * ASH_BLOCK_BYTES,
				   c->crc + at, chain_next);
			return;
		}
		status = -ESTALE;
	}
	op->layer = op->target;
	overlays_read(op, status);
}

void op_read_chain(struct sds_op *op, uint16_t first, uint16_t blocks, uint8_t *data, uint32_t *crc,
		   void (*done)(struct sds_op *op, int status))
{
	if (!op->layered && !sds_store_has_stubs(op->dev->store)) {
		read_layer(op, first, blocks, data, crc, done);
		return;
	}
	op->read.chain = (struct sds_pieces){
		.first = first, .blocks = blocks, .data = data, .crc = crc, .done = done};
	if (op->layered)
		chain_next(op, 0);
	else
		read_layer(op, first, blocks, data, crc, overlays_read);
}

/* ------------------------------------------------------------ answering */

/* After a repair that the disk has refused, the reply has a witness's version. */
static void note_for_witnesses(const struct sds_op *op)
{
	if (op->secondary || !pg_has_witnesses(op->pg))
		return;
	for (uint16_t at = 0, blocks; at < op->blocks; at += blocks) {
		uint16_t first = (uint16_t)(op->first + at);
		uint64_t layer;

		blocks = op->exclusive ? 1 : (uint16_t)(op->blocks - at);
		if (op->exclusive && ash_bit_get(op->read.unrepaired, first))
			continue;
		layer = op->layered ? chain_source(op, first, &blocks) : op_layer(op);
		if (!layer)
			return;
		current_note_read(op->pg, (struct sds_block_run){layer, op->chunk, first, blocks});
	}
}

static void send_data(struct sds_op *op)
{
	uint32_t skip = op->h.offset % ASH_BLOCK_BYTES, end = skip + op->h.length;
	uint32_t head = end < ASH_BLOCK_BYTES ? op->h.length : ASH_BLOCK_BYTES - skip;
	uint32_t tail = end % ASH_BLOCK_BYTES;
	uint8_t *data = op->buf->base + skip;

	note_for_witnesses(op);
	/* Pieces of blocks get checksums of their own. */
	if (skip || end < ASH_BLOCK_BYTES)
		op->crcs[0] = ash_crc32c(data, head);
	if (tail && op->blocks > 1)
		op->crcs[op->blocks - 1] = ash_crc32c(op->buf->base + end - tail, tail);
	op_reply_data(op, data, op->h.length, op->crcs, op->blocks);
}

/*
 * By the clock, not by the turn: what was asked for earlier in the turn says nothing about a read
 * that came after it. The question goes out while the disk reads.
 */
static void note_begin(struct sds_op *op)
{
	op->begun_ns = sds_now(op->s);
	pg_confirm(op->pg, op->begun_ns, op->confirm);
}

static void send_error(struct sds_op *op)
{
	if (op->read.error == ASH_ST_MEDIUM)
		sds_store_note_lost(op->dev->store, sds_twin(op->sealed.request.layer), op->chunk,
				    op->sealed.first);
	op_reply(op, op->read.error);
}

static bool may_answer(const struct sds_op *op)
{
	if (op->secondary)
		return op_serves(op);
	return op_leads(op) && pg_may(op->pg, PG_TO_ANSWER);
}

static void answer(struct sds_op *op)
{
	struct sds *s = op->s;

	if (!may_answer(op)) {
		op_finish(op, ASH_ST_STALE);
		return;
	}
	if (!pg_may_read(op->pg, sds_real_now(s), op->begun_ns, op->confirm)) {
		if (!op->read.held_ns)
			op->read.held_ns = sds_now(s);
		if (replica_waited_enough(op, sds_now(s))) {
			op_finish(op, ASH_ST_RETRY);
			return;
		}
		pg_confirm(op->pg, op->begun_ns, op->confirm); /* the row may name others by now */
		op->stage = OP_LEASE;
		ash_list_push_back(&s->lease_wait, &op->link);
		return;
	}
	if (op_is_listing(&op->h)) {
		op_list_reply(op);
		return;
	}
	if (op->read.error)
		send_error(op);
	else if (op->h.op == ASH_OP_READ)
		send_data(op);
	else
		op_reply_data(op, op->state, op->blocks, NULL, 0);
	op_end(op);
}

void op_lease_again(struct sds *s)
{
	struct ash_list waiting, *l;

	ash_list_init(&waiting);
	while ((l = ash_list_pop(&s->lease_wait)))
		ash_list_push_back(&waiting, l);
	while ((l = ash_list_pop(&waiting))) {
		struct sds_op *op = ash_container_of(l, struct sds_op, link);

		if (!op->ses->conn)
			op_end(op);
		else
			answer(op);
	}
}

static bool is_about_shards(int status)
{
	return status == -EHOSTDOWN || status == -ENOTRECOVERABLE;
}

/*
 * A successor may have sealed the chunk again and freed these shards. Only a lease that was
 * requested after they were missed shows that there is none, even if the clock has stood still.
 */
static void shards_failed(struct sds_op *op, int status)
{
	op->read.error = status == -EHOSTDOWN ? ASH_ST_RETRY : ASH_ST_MEDIUM;
	if (!ASH_RULE(STUB_LEASE)) {
		op_finish(op, op->read.error);
		return;
	}
	if (op->read.error == ASH_ST_MEDIUM) {
		op->confirm = true;
		op->begun_ns = sds_now(op->s);
	}
	answer(op);
}

void op_read_failed(struct sds_op *op, int status)
{
	if (!op_leads(op) || status == -ESTALE)
		op_finish(op, ASH_ST_STALE);
	else if (is_about_shards(status))
		shards_failed(op, status);
	else
		op_finish(op, status == -ENODEV ? ASH_ST_RETRY : ASH_ST_MEDIUM);
}

static void read_given_up(struct sds_op *op, int status)
{
	ASH_ASSERT_SLOW(status != -EBADMSG || op->exclusive || !op_leads(op) ||
			!read_has_unasked_stale(op, 0));
	op_read_failed(op, status);
}

static void lock_again(struct sds_op *op);

static void read_done(struct sds_op *op, int status)
{
	if (op->secondary && (status == -EIO || status == -EBADMSG))
		damage_refer(&op->dev->damage);
	if (!status && (op->exclusive || !read_needs_comparison(op)))
		answer(op);
	else if (op->secondary)
		op_finish(op, ASH_ST_RETRY);
	else if (op_leads(op) && status != -ESTALE && status != -ENODEV &&
		 !is_about_shards(status) && !op->exclusive && read_can_repair(op))
		lock_again(op);
	else
		read_given_up(op, status);
}

/* A repair writes: alone in the range. */
static void lock_again(struct sds_op *op)
{
	sds_range_unlock(&op->s->locks, &op->range);
	op->exclusive = true;
	memset(op->read.unrepaired, 0, sizeof(op->read.unrepaired));
	op_lock(op, false);
}

static void read_in_order(struct sds_op *op)
{
	op_read_chain(op, op->first, op->blocks, op->buf->base, op->crcs, read_done);
}

/* Only a read piece by piece can tell which block is at fault, and repair it. */
static void gathered(struct sds_op *op, int status)
{
	uint16_t one = 1;

	if (status != -ENODEV && (status || op->sop.unknown)) {
		read_in_order(op);
		return;
	}
	/* The layers of a deleted volume may have been dropped meanwhile. */
	if (!status && !(op_serves(op) && chain_source(op, op->first, &one)))
		status = -ESTALE;
	op->read.chain = (struct sds_pieces){.first = op->first,
					     .blocks = op->blocks,
					     .data = op->buf->base,
					     .crc = op->crcs,
					     .done = read_done};
	overlays_read(op, status);
}

static void read_begin(struct sds_op *op)
{
	ASH_ASSERT_SLOW(!op->secondary || !replica_is_of_target(op));
	ASH_ASSERT_SLOW(op->pg->phase != PG_RECONCILING);
	if (op->secondary && replica_lacks_data(op)) {
		op_finish(op, ASH_ST_RETRY);
		return;
	}
	note_begin(op);
	op->gathers = op->layered && op->blocks > 1 && op->range.shared && op_serves(op) &&
		      chain_sources(op);
	if (op->gathers)
		op_store(op, SDS_STORE_READ, op->first, op->blocks, op->buf->base, op->crcs,
			 gathered);
	else
		read_in_order(op);
}

void op_read(struct sds_op *op)
{
	uint16_t status = fence_client(op);

	if (status && status != FENCE_PARK) {
		op_finish(op, status);
		return;
	}
	op->fenced = !status;
	if (!op->buf && !op_buffer(op, &op->buf, (size_t)op->blocks * ASH_BLOCK_BYTES, op_read))
		return;
	op->begin = read_begin;
	op_admit(op, true);
}

/* ------------------------------------------------------------ block states */

static void status_begin(struct sds_op *op)
{
	uint16_t status = op_is_listing(&op->h) ? 0 : chain_status(op);

	/* It stands in for changes, which no lease from before them would do for. */
	op->confirm |= op_is_for_discard(&op->h);
	note_begin(op);
	if (op_is_for_discard(&op->h))
		op_list_confirm(op);
	if (status)
		op_finish(op, status);
	else
		answer(op);
}

void op_status(struct sds_op *op)
{
	uint16_t status = fence_client(op);

	if (status && status != FENCE_PARK) {
		op_finish(op, status);
		return;
	}
	op->fenced = !status;
	if (op_is_listing(&op->h) && !op->buf &&
	    !op_buffer(op, &op->buf, ASH_AUX_MAX_BYTES, op_status))
		return;
	op->begin = status_begin;
	op_lock(op, true);
}

/* ------------------------------------------------------------ tick */

void op_tick_held(struct sds_op *op, uint64_t now)
{
	if (!op->secondary && now > op->read.held_ns + dev_deadline_ns(op->s))
		pg_accuse_lessors(op->pg, sds_real_now(op->s), op->begun_ns, op->confirm);
}
