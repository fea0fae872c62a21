// SPDX-License-Identifier: MIT
/*
 * The compactor turns holes in packs into free extents. A pass goes through the shard tables, makes
 * the emptiest packs that it meets its victims, and moves their shards one at a time: it reads and
 * verifies each, and puts it again. Victims take no new shards.
 *
 * A move's record can be lost until a label covers it, and the entry then names the old place
 * again. No stub is dirty for a move, so nothing would verify the shard: the old place must stay
 * intact.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "sds/core/store/store_int.h"

#define WASTE_PART 12U	       /* holes beyond this part of the shards' blocks start a pass */
#define WASTE_PART_PRESSED 32U /* the same when the device is nearly full */
#define WASTE_MIN_EXTENTS 2U   /* the pack being filled accounts for up to one */
#define SHARDS_PER_TURN 16384U
#define BUSY_FACTOR 4U /* a device that serves others is compacted for a quarter of the time */
#define CREDIT_NS 100000000ULL

/* How many extents the holes amount to, if that is worth a pass; else 0. */
static uint32_t extents_to_gain(const struct sds_store *s)
{
	const struct sds_shards *sh = &s->shards;
	uint64_t waste = (uint64_t)sh->extents * ASH_CHUNK_BLOCKS - sh->taken;

	if (waste < (uint64_t)WASTE_MIN_EXTENTS * ASH_CHUNK_BLOCKS ||
	    waste * (sds_store_pressed(s) ? WASTE_PART_PRESSED : WASTE_PART) <= sh->taken ||
	    sh->freed < sh->compactor.await_freed || sds_jobs_are_dropping(s))
		return 0;
	return (uint32_t)(waste / ASH_CHUNK_BLOCKS);
}

static void pass_begin(struct sds_store *s, uint32_t quota)
{
	struct sds_compactor *c = &s->shards.compactor;

	assert(!c->buf && !c->busy);
	c->buf = sds_aligned((size_t)SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES);
	if (!c->buf)
		return;
	c->running = true;
	c->rescue = false;
	c->cursor = 0;
	c->gain = 0;
	c->quota = quota;
	c->most = 0;
	for (uint32_t packs = 0; packs < quota && c->most < ASH_CHUNK_BLOCKS - 1;)
		packs += s->shards.filled[++c->most];
}

static void pass_end(struct sds_store *s)
{
	struct sds_shards *sh = &s->shards;
	struct sds_compactor *c = &sh->compactor;

	assert(!c->vacated_count);
	while (sh->list[SDS_PACK_VICTIMS] != SDS_NONE)
		sds_pack_set_victim(s, sh->list[SDS_PACK_VICTIMS], false);
	if (c->most && c->gain <= 0)
		c->await_freed = sh->freed + ASH_CHUNK_BLOCKS;
	free(c->buf);
	c->buf = NULL;
	c->running = false;
}

static bool must_move(struct sds_store *s, const struct sds_shard *shard)
{
	struct sds_compactor *c = &s->shards.compactor;
	struct sds_run run[2];
	bool move = false;

	if (shard->damaged)
		return false;
	sds_shard_runs(shard, run);
	for (const struct sds_run *r = run; r < run + 2 && r->blocks; r++) {
		struct sds_ext *ext = &s->ext[r->ext];

		if (c->quota && ext->pack.list != SDS_PACK_VICTIMS && ext->pack.taken <= c->most) {
			sds_pack_set_victim(s, r->ext, true);
			c->quota--;
		}
		move |= ext->pack.list == SDS_PACK_VICTIMS;
		if (sds_run_meets(r, ext->e.hi)) { /* the cache asks again if the move fails */
			ash_bits_assign(ext->e.hi, r->first, r->blocks, false);
			move = true;
		}
	}
	return move;
}

static void move_ended(struct sds_shard_op *op, int status)
{
	struct sds_store *s = op->owner;
	struct sds_compactor *c = &s->shards.compactor;
	uint64_t now = s->port->turn_ns, ops = s->stats.reads + s->stats.writes;

	assert(c->running && c->busy);
	c->busy = false;
	c->moved_blocks += status ? 0 : op->blocks;
	if (ops != c->ops && !sds_store_pressed(s))
		c->next_ns = MAX(c->next_ns, now - MIN(now, CREDIT_NS)) +
			     BUSY_FACTOR * (now - c->begun_ns);
	c->ops = ops;
	sds_kick(s);
}

static void move_read(struct sds_shard_op *op, int status)
{
	if (status) {
		move_ended(op, status);
		return;
	}
	op->kind = SDS_SHARD_MOVE;
	op->done = move_ended;
	sds_store_shard_submit(op->owner, op);
}

static void move_begin(struct sds_store *s, uint32_t ext)
{
	struct sds_compactor *c = &s->shards.compactor;
	const struct sds_shard *shard = sds_shard_at(s, ext);

	c->busy = true;
	c->cancelled = false;
	c->moving = ext;
	c->begun_ns = s->port->turn_ns;
	c->op = (struct sds_shard_op){.kind = SDS_SHARD_READ,
				      .all = true,
				      .uncached = true,
				      .blocks = shard->blocks,
				      .key = sds_shard_key_of(shard),
				      .buf_index = -1,
				      .data = c->buf,
				      .done = move_read,
				      .owner = s};
	sds_store_shard_submit(s, &c->op);
}

void sds_compact_vacate(struct sds_store *s, const struct sds_run run[2])
{
	struct sds_compactor *c = &s->shards.compactor;

	assert(c->vacated_count < SDS_VACATED_MAX);
	memcpy(c->vacated[c->vacated_count++], run, sizeof(c->vacated[0]));
	c->vacated_seq = s->j.durable;
}

/* Moves take space before they give any, so a device that is short of it does not batch them. */
static bool must_await_label(const struct sds_store *s)
{
	const struct sds_compactor *c = &s->shards.compactor;

	return c->vacated_count == SDS_VACATED_MAX ||
	       (c->vacated_count && (c->cursor >= s->shard_tables.high || sds_store_pressed(s) ||
				     sds_space_is_short(s)));
}

void sds_compact_run(struct sds_store *s)
{
	struct sds_compactor *c = &s->shards.compactor;

	if (c->busy || s->closing)
		return;
	while (c->vacated_count && sds_label_covers(s, c->vacated_seq))
		c->gain += sds_pack_give(s, c->vacated[--c->vacated_count]);
	if (must_await_label(s)) {
		if (!s->label_step)
			sds_label_write(s);
		return;
	}
	if (s->port->turn_ns < c->next_ns)
		return;
	for (unsigned look = SHARDS_PER_TURN; c->cursor < s->shard_tables.high; look--) {
		uint32_t ext = SDS_JREC_SHARD + c->cursor;

		if (!look) {
			sds_post(s);
			return;
		}
		c->cursor++;
		if (must_move(s, sds_shard_at(s, ext))) {
			move_begin(s, ext);
			return;
		}
	}
	if (c->vacated_count)
		sds_kick(s);
	else
		pass_end(s);
}

void sds_compact_pulse(struct sds_store *s)
{
	struct sds_compactor *c = &s->shards.compactor;
	uint32_t quota = c->running ? 0 : extents_to_gain(s);

	if (!c->running && (quota || c->rescue))
		pass_begin(s, quota);
	if (c->running)
		sds_kick(s);
}

void sds_compact_rescue(struct sds_store *s, uint32_t ext, unsigned block)
{
	s->shards.compactor.rescue |= !ash_bit_get(s->ext[ext].e.hi, block);
	ash_bit_set(s->ext[ext].e.hi, block);
}
