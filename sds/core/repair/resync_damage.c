// SPDX-License-Identifier: MIT
/* What a lane does about blocks that the primary cannot read or verify. */
#include <errno.h>
#include <sys/param.h>

#include "common/base/crc.h"
#include "common/base/hash.h"
#include "sds/core/op/chunk_layers.h"
#include "sds/core/repair/lane_int.h"
#include "sds/core/repair/overruled.h"
#include "sds/core/repair/resync_verdict.h"

#define SAVES_MAX 3 /* how often a block is asked for that the target has read before */

static bool has_current_source(const struct sds_lane *l)
{
	return pg_can_compare(l->y->pg) || pg_has_successor(l->y->pg);
}

static void mend_done(struct sds_op *op, int status)
{
	struct sds_lane *l = op->owner.context;

	if (status == -ESTALE)
		l->mended = false; /* a replica that may have the blocks has not supplied them */
	l->sub = LANE_READY;
	lane_kick(l);
	if (status == -ESTALE && l->y->pass != SYNC_PASS_SESSION && witness_is_awaited(l->y->pg))
		sync_fail(l->y, "a witness is awaited", 100); /* other ranges need the equalizer */
}

/* The target gets the block at once: our disk may not take it again. */
static void mend_read(struct sds_op *op, int status)
{
	struct sds_lane *l = op->owner.context;

	if (status || op->blocks != 1 || op->state[0] != ASH_BLK_DATA || op->sop.unknown) {
		runner_end(op, 0);
		return;
	}
	l->carried = true;
	l->carried_hash = ash_hash64(op->buf->base, ASH_BLOCK_BYTES);
	op->change.step[0] = (struct sds_step){.kind = SDS_STORE_WRITE,
					       .others_only = true,
					       .building_only = true,
					       .first = op->first,
					       .blocks = 1,
					       .data = op->buf->base,
					       .crc = op->crcs};
	op->change.steps = 1;
	runner_change_all(op, NULL);
}

static void mend_begin(struct sds_op *op)
{
	op_read_blocks(op, op->first, op->blocks, op->buf->base, op->crcs,
		       runner_then(op, mend_read));
}

/* It outlives a generation, because its buffer may have the last copy of a block. */
static const struct sds_step_type mend_step = {.kind = STEP_RESYNC_MEND,
					       .to_begin = PG_TO_MEND,
					       .to_continue = PG_TO_RESYNC,
					       .any_generation = true,
					       .replicates = true,
					       .uncached = true,
					       .begin = mend_begin,
					       .done = mend_done};

/*
 * A copy that moves is built from one of two, and then the other one may go. What the first cannot
 * read has to come from that one, or the last good block would go with it. As a read of a client
 * that finds the same: it mends the own copy, and the target gets the block as well. The only
 * replica may still have a single block in its cache. Return: the step is made again.
 */
static bool mend(struct sds_lane *l)
{
	const struct sds_op *work = l->work;
	const struct sds_step_order order = {.context = l,
					     .handle = &l->repair,
					     .dev = work->dev,
					     .node = l->node,
					     .chunk = l->chunk,
					     .first = work->first,
					     .blocks = work->blocks,
					     .buffer_blocks = work->blocks,
					     .buffer_class = ASH_BUF_BUILD};

	if (l->mended || (!has_current_source(l) && (work->blocks > 1 || !l->local_status)))
		return false;
	lane_end_step(l);
	l->mended = true;
	l->sub = LANE_MEND;
	if (runner_start(l->y->s, &mend_step, &order)) { /* until there is some memory */
		l->mended = false;
		l->sub = LANE_READY;
	}
	return true;
}

static bool unreadable(const struct sds_lane *l, unsigned i)
{
	const struct sds_op *work = l->work;

	return work->state[i] == ASH_BLK_DATA &&
	       (l->local_status == -EIO || ash_crc32c(work->buf->base + (size_t)i * ASH_BLOCK_BYTES,
						      ASH_BLOCK_BYTES) != work->crcs[i]);
}

static bool any_unreadable(const struct sds_lane *l)
{
	for (unsigned i = 0; i < l->work->blocks; i++)
		if (unreadable(l, i))
			return true;
	return false;
}

/* It came from the other copy a moment ago. */
static bool target_got_it(const struct sds_lane *l)
{
	return l->carried && l->work->blocks == 1 && l->there[0].state == ASH_BLK_DATA &&
	       l->there[0].hash == l->carried_hash;
}

/* What no copy in sync can read, nor the target, is bad there too: an error, never zeros. */
bool lane_mark_unreadable(struct sds_lane *l)
{
	struct sds_op *work = l->work;

	if (!l->local_status) /* unverified blocks are first compared with an in-sync replica */
		return !(work->sop.unknown && ASH_RULE(CSUM_COMPARE) && mend(l));
	if (mend(l))
		return false;
	if (target_got_it(l) || l->suspect) {
		lane_compared(l);
		return false;
	}
	if (work->blocks > 1 && (has_current_source(l) || any_unreadable(l))) {
		l->step = 1; /* block by block, to know which */
		l->mended = false;
		lane_end_step(l);
		return false;
	}
	if (unreadable(l, 0) && resync_spares(l, NULL)) {
		l->sub = LANE_SAVE;
		lane_ask(l, ASH_OP_READ_COPY);
		return false;
	}
	for (unsigned i = 0; i < work->blocks; i++)
		if (unreadable(l, i))
			work->state[i] = ASH_BLK_BAD;
	return true;
}

/* The target has read it a moment ago, and may do so again. */
static bool try_again(struct sds_lane *l)
{
	if (++l->saves >= SAVES_MAX)
		return false;
	lane_end_step(l);
	return true;
}

/* It is what we had, if it has the checksum that we have kept. Then it stays there, and from there
 * our copy is mended when somebody reads it. */
void lane_took_copy(struct sds_lane *l, const struct ash_msg *m)
{
	struct sds_op *work = l->work;

	if (m->h.status == ASH_ST_OK &&
	    (m->data_bytes != ASH_BLOCK_BYTES || m->crcs != 1 ||
	     ash_crc32c(m->data, ASH_BLOCK_BYTES) != m->crc[0])) { /* damaged on its way */
		runner_ask_again(work, &l->preq);
		return;
	}
	if (m->h.status == ASH_ST_OK && resync_spares(l, m)) {
		sds_trace(l->y->s, ASH_LOG_WARN,
			  "event=block_saved node=%llu chunk=%llu block=%u device=%llu",
			  (unsigned long long)work->h.node, (unsigned long long)work->chunk,
			  work->first, (unsigned long long)l->y->device);
		lane_compared(l);
		return;
	}
	if (m->h.status != ASH_ST_OK && try_again(l))
		return;
	work->state[0] = ASH_BLK_BAD;
	l->run = 0;
	lane_send_next(l);
}

/* ------------------------------------------------------------ sources of merges and seals */

/* Whether a merge, seal or fold can move the blocks of that layer's overlay to the lane's node. */
static bool is_source(const struct sds_lane *l, uint64_t id)
{
	const struct ash_map_layer *layer = ash_map_layer(l->y->s->map, id);

	return sds_twin(id) == l->node || (layer && layer->merge_into == sds_twin_layer(l->node));
}

static struct chain_span source_span(const struct sds_lane *l)
{
	return (struct chain_span){l->y->dev->store, l->chunk, l->sources.at,
				   MIN((unsigned)(l->end - l->sources.at), SYNC_STEP_BLOCKS)};
}

/* Advances to the next blocks that a source has within the piece. Return: there are any. */
static bool find_source(struct sds_lane *l)
{
	struct sds_chunk_use use = chunk_use_whole(l->y->s, l->node, l->chunk);
	struct lane_sources *next = &l->sources;

	while (next->layer >= use.node) {
		while (next->at < l->end && is_source(l, next->layer)) {
			struct chain_span span = source_span(l);

			if (chain_node_has(&span, next->layer))
				return true;
			next->at += SYNC_STEP_BLOCKS;
		}
		next->layer = chunk_layers_next(l->y->s, &use, next->layer);
		next->at = l->at;
	}
	next->layer = 0;
	return false;
}

bool lane_awaits_sources(struct sds_lane *l)
{
	if (l->sources.begun || l->y->returned_seq || !overruled_target_is_witness(l))
		return false;
	l->sources = (struct lane_sources){.begun = true, .layer = UINT64_MAX, .at = l->end};
	return find_source(l);
}

static void source_begin(struct sds_op *op)
{
	op_read_blocks(op, op->first, op->blocks, op->buf->base, op->crcs, runner_then(op, NULL));
}

/* A block that stays unreadable is left to the comparison of its own layer. */
static void source_done(struct sds_op *op, int status)
{
	struct sds_lane *l = op->owner.context;

	if (status != -ESTALE)
		l->sources.at += SYNC_STEP_BLOCKS;
	l->sub = LANE_READY;
	if (op->run.wait != STEP_WAITS_LOCK) /* a step that could not begin waits for the tick */
		lane_kick(l);
}

bool lane_repair_sources(struct sds_lane *l)
{
	static const struct sds_step_type type = {.kind = STEP_RESYNC_MEND,
						  .to_begin = PG_TO_MEND,
						  .to_continue = PG_TO_RESYNC,
						  .any_generation = true,
						  .replicates = true,
						  .uncached = true,
						  .begin = source_begin,
						  .done = source_done};
	struct sds_step_order order = {.context = l,
				       .handle = &l->repair,
				       .dev = l->y->dev,
				       .chunk = l->chunk,
				       .buffer_blocks = SYNC_STEP_BLOCKS,
				       .buffer_class = ASH_BUF_BUILD};

	if (!l->sources.layer || !find_source(l))
		return false;
	order.node = l->sources.layer;
	order.first = l->sources.at;
	order.blocks = (uint16_t)source_span(l).blocks;
	l->sub = LANE_MEND;
	if (runner_start(l->y->s, &type, &order))
		l->sub = LANE_READY;
	return true;
}
