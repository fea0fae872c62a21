// SPDX-License-Identifier: MIT
/*
 * Reads whose blocks come from several nodes, as in a snapshot chain. Each run of blocks from one
 * node is an ordinary read, and they run in parallel.
 *
 * If one node supplies most blocks, its whole span is read first with one request, and the other
 * runs then overwrite their parts.
 */
#include "sds/core/store/store_int.h"

static void advance(struct sds_store *s);

void sds_gather_init(struct sds_store *s)
{
	for (unsigned i = 0; i < SDS_GATHER_READS; i++)
		sds_queue_add(&s->gather.free, &s->gather.reads[i].op);
}

static void run_done(struct sds_store_op *run, int status)
{
	struct sds_store *s = run->owner;
	struct sds_store_op *op = ash_container_of(run, struct sds_gather_read, op)->parent;
	struct sds_opx *x = sds_opx(op);

	assert(x->runs > 0);
	if (!x->status || status == -ENODEV)
		x->status = status;
	op->unknown |= run->unknown;
	sds_queue_add(&s->gather.free, run);
	/* Unless it is still queued, it has started either its base read or its last run. */
	if (--x->runs == 0 && !(x->flags & SDS_X_QUEUED)) {
		if (x->at < op->blocks && !x->status) {
			x->flags |= SDS_X_QUEUED;
			sds_queue_add(&s->gather.waiting, op);
		} else {
			sds_op_done(s, op, x->status);
		}
	}
	advance(s);
}

static void start_run(struct sds_store *s, struct sds_store_op *op, unsigned at, unsigned end)
{
	struct sds_store_op *run = sds_queue_pop(&s->gather.free);

	assert(at < end && end <= op->blocks);
	ash_container_of(run, struct sds_gather_read, op)->parent = op;
	run->kind = SDS_STORE_READ;
	run->node = op->sources[at];
	run->chunk = op->chunk;
	run->gen = op->gen;
	run->shrunk_at = op->shrunk_at;
	run->first_block = (uint16_t)(op->first_block + at);
	run->blocks = (uint16_t)(end - at);
	run->data = op->data + (size_t)at * ASH_BLOCK_BYTES;
	run->crc = op->crc + at;
	run->buf_index = op->buf_index;
	run->done = run_done;
	run->owner = s;
	sds_opx(op)->runs++;
	sds_store_submit(s, run);
}

static void skip_base(struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	while (x->at < op->blocks && x->lo < x->hi && op->sources[x->at] == op->sources[x->lo])
		x->at++;
}

/* Return: @op has started its base read or its last run. */
static bool start_next(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);
	unsigned at = x->at;

	if (x->flags & SDS_X_BASE) {
		x->flags &= ~SDS_X_BASE;
		skip_base(op);
		start_run(s, op, x->lo, x->hi);
		return true;
	}
	while (x->at < op->blocks && op->sources[x->at] == op->sources[at])
		x->at++;
	start_run(s, op, at, x->at);
	skip_base(op);
	return x->at == op->blocks;
}

static void advance(struct sds_store *s)
{
	struct sds_gather *g = &s->gather;

	while (g->waiting.head && g->free.head)
		if (start_next(s, g->waiting.head))
			sds_opx(sds_queue_pop(&g->waiting))->flags &= ~SDS_X_QUEUED;
}

/* Sets [lo, hi) to the span of the node that supplies more than half of the blocks, if any. */
static bool find_base(const struct sds_store_op *op, struct sds_opx *x)
{
	uint64_t node = 0;
	unsigned lead = 0, count = 0, lo = 0, hi = 0;

	for (unsigned i = 0; i < op->blocks; i++) { /* Boyer-Moore majority vote */
		if (!lead)
			node = op->sources[i];
		lead = op->sources[i] == node ? lead + 1 : lead - 1;
	}
	for (unsigned i = 0; i < op->blocks; i++) {
		if (op->sources[i] != node)
			continue;
		if (!count++)
			lo = i;
		hi = i + 1;
	}
	if (2 * count <= op->blocks || count == hi - lo)
		return false;
	x->lo = (uint16_t)lo;
	x->hi = (uint16_t)hi;
	return true;
}

void sds_gather_begin(struct sds_store *s, struct sds_store_op *op)
{
	struct sds_opx *x = sds_opx(op);

	x->flags |= SDS_X_QUEUED | (find_base(op, x) ? SDS_X_BASE : 0);
	sds_queue_add(&s->gather.waiting, op);
	advance(s);
}
