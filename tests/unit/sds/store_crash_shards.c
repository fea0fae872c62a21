// SPDX-License-Identifier: MIT
/*
 * Crash points with shards. Each is put, replaced, doubted and freed by one operation at a time,
 * while reads and the compactor overlap with those. The load alternates between filling and
 * emptying, so that packs become sparse.
 */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "tests/unit/sds/store_crash.h"

#define SHARDS 40U
#define FLIGHTS 10U
#define DROPPED_PART 8U /* one shard in so many belongs to the layer that is dropped */
#define SECTOR_BYTES 512U

struct version {
	uint64_t gen;
	uint32_t number, checksum; /* 0: no shard */
	uint16_t blocks;
};

struct shard {
	struct version now, next; /* the latter while @changing */
	bool changing, putting;
	uint16_t tag;	/* of the last question, */
	bool tag_valid; /* which no put has overtaken */
};

struct shard_flight {
	struct sds_shard_op op;
	struct shard *shard;
	struct version read;
	bool used, stale;
	uint8_t *data;
};

struct crash_shards {
	struct shard shard[SHARDS];
	struct shard_flight flight[FLIGHTS];
	uint32_t versions;
	uint16_t tags;
	bool emptying;
};

struct crash_shards *crash_shards_new(void)
{
	struct crash_shards *m = ash_xcalloc(1, sizeof(*m));

	for (unsigned i = 0; i < FLIGHTS; i++) {
		m->flight[i].data = sds_aligned((size_t)SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES);
		assert(m->flight[i].data);
		memset(m->flight[i].data, 0, (size_t)SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES);
	}
	return m;
}

void crash_shards_free(struct crash_shards *m)
{
	for (unsigned i = 0; i < FLIGHTS; i++)
		free(m->flight[i].data);
	free(m);
}

static unsigned number_of(const struct crash *t, const struct shard *shard)
{
	return (unsigned)(shard - t->shards->shard);
}

/* Neighbours differ in one field only. */
static struct sds_shard_key key_of(const struct crash *t, const struct shard *shard)
{
	unsigned i = number_of(t, shard);

	return (struct sds_shard_key){.layer = CRASH_SEAL_LAYER + (i % DROPPED_PART ? 1 : 2),
				      .chunk = i / 4,
				      .seal = UINT64_MAX - i / 2 % 2,
				      .position = i % 2 ? SDS_STUB_SHARDS - 1 : 0};
}

static uint64_t sector_word(const struct version *v, size_t offset)
{
	return (uint64_t)v->number << 32 | offset;
}

static bool has_data(const struct sds_shard_op *op, const struct version *v)
{
	size_t first = (size_t)op->first_block * ASH_BLOCK_BYTES;

	for (size_t at = 0; at < (size_t)op->blocks * ASH_BLOCK_BYTES; at += SECTOR_BYTES) {
		uint64_t word = sector_word(v, first + at);

		if (memcmp(op->data + at, &word, sizeof(word)))
			return false;
	}
	return true;
}

static bool stored_is(const struct crash *t, const struct shard *shard, const struct version *v)
{
	struct sds_shard_key key = key_of(t, shard);
	struct sds_shard_info info;

	if (!sds_store_shard_lookup(t->r.store, &key, &info))
		return !v->number;
	return v->number && info.checksum == v->checksum && info.blocks == v->blocks &&
	       info.gen == v->gen;
}

/* NULL after a violation. */
static const struct version *stored(struct crash *t, const struct shard *shard)
{
	if (shard->changing && stored_is(t, shard, &shard->next))
		return &shard->next;
	if (stored_is(t, shard, &shard->now))
		return &shard->now;
	model_violation(&t->m, "shard %u: lost, revived or with another generation",
			number_of(t, shard));
	return NULL;
}

static bool is_expected(const struct crash *t, const struct shard_flight *f, int status)
{
	if ((status == -EIO || status == -ENODEV) && t->fault_hit)
		return true;
	if (f->op.kind == SDS_SHARD_READ)
		return t->cache_lost || (!status && has_data(&f->op, &f->read));
	if (f->op.kind == SDS_SHARD_PUT)
		return !status || status == -ENOSPC;
	return status == (f->stale ? -ESTALE : 0);
}

static void flight_done(struct sds_shard_op *op, int status)
{
	struct shard_flight *f = ash_container_of(op, struct shard_flight, op);
	struct shard *shard = f->shard;
	struct crash *t = op->owner;

	f->used = false;
	if (!is_expected(t, f, status))
		model_violation(&t->m, "shard %u: kind %u gives %d, or wrong data",
				number_of(t, shard), op->kind, status);
	if (op->kind == SDS_SHARD_READ || status == -ENODEV)
		return;
	if (!status)
		shard->now = shard->next;
	shard->changing = shard->putting = false;
	t->n->shard_puts += !status && op->kind == SDS_SHARD_PUT;
	t->n->shard_frees += !status && op->kind == SDS_SHARD_FREE;
}

static void prepare(struct crash *t, struct shard_flight *f, struct shard *shard, unsigned kind)
{
	f->used = true;
	f->stale = false;
	f->shard = shard;
	f->op = (struct sds_shard_op){.kind = (uint8_t)kind,
				      .key = key_of(t, shard),
				      .all = below(t, 2),
				      .uncached = below(t, 2),
				      .buf_index = -1,
				      .data = f->data,
				      .done = flight_done,
				      .owner = t};
}

static void start_put(struct crash *t, struct shard_flight *f, struct shard *shard)
{
	struct version *v = &shard->next;
	size_t bytes;

	prepare(t, f, shard, SDS_SHARD_PUT);
	v->number = ++t->shards->versions;
	v->blocks =
		(uint16_t)(below(t, 24) ? 1 + below(t, 70) : SDS_SHARD_BLOCKS_MAX - below(t, 4));
	bytes = (size_t)v->blocks * ASH_BLOCK_BYTES;
	for (size_t at = 0; at < bytes; at += SECTOR_BYTES)
		memcpy(f->data + at, &(uint64_t){sector_word(v, at)}, sizeof(uint64_t));
	f->op.blocks = v->blocks;
	f->op.checksum = v->checksum = ash_crc32c(f->data, bytes);
	f->op.gen = v->gen = 1 + below(t, 1000);
	if (shard->now.number && shard->now.gen > v->gen)
		v->gen = shard->now.gen;
	shard->changing = shard->putting = true;
	shard->tag_valid = false;
	sds_store_shard_submit(t->r.store, &f->op);
}

static void start_free(struct crash *t, struct shard_flight *f, struct shard *shard)
{
	prepare(t, f, shard, SDS_SHARD_FREE);
	f->op.doubt = below(t, 2) ? shard->tag : 0;
	f->stale = f->op.doubt && !shard->tag_valid;
	shard->next = f->stale ? shard->now : (struct version){0};
	shard->changing = true;
	sds_store_shard_submit(t->r.store, &f->op);
}

static void start_read(struct crash *t, struct shard_flight *f, struct shard *shard,
		       const struct version *v, bool whole)
{
	prepare(t, f, shard, SDS_SHARD_READ);
	f->read = *v;
	f->op.first_block = (uint16_t)(whole ? 0 : below(t, v->blocks));
	f->op.blocks = (uint16_t)(whole ? v->blocks : 1 + below(t, v->blocks - f->op.first_block));
	sds_store_shard_submit(t->r.store, &f->op);
}

static void doubt(struct crash *t, struct shard *shard)
{
	struct sds_shard_key key = key_of(t, shard);

	if (!sds_store_shard_doubt(t->r.store, &key, ++t->shards->tags))
		return;
	shard->tag = t->shards->tags;
	shard->tag_valid = !shard->putting;
}

static void dropped(void *arg, int status)
{
	struct crash *t = arg;

	if (status && !t->fault_hit)
		model_violation(&t->m, "dropping a layer gives %d", status);
	if (status)
		return;
	for (unsigned i = 0; i < SHARDS; i += DROPPED_PART)
		t->shards->shard[i] = (struct shard){0};
	t->n->shard_drops++;
}

static void drop_layer(struct crash *t)
{
	struct crash_shards *m = t->shards;

	for (unsigned i = 0; i < SHARDS; i += DROPPED_PART)
		if (m->shard[i].changing)
			return;
	for (unsigned i = 0; i < SHARDS; i += DROPPED_PART) {
		m->shard[i].next = (struct version){0};
		m->shard[i].changing = true;
	}
	sds_store_drop_node(t->r.store, key_of(t, m->shard).layer, dropped, t);
}

/* Often one that is being read or moved. */
static struct shard *choose_shard(struct crash *t)
{
	const struct sds_compactor *c = &t->r.store->shards.compactor;
	struct crash_shards *m = t->shards;
	const struct shard_flight *f = &m->flight[below(t, FLIGHTS)];

	for (unsigned i = 0; i < SHARDS && c->busy && t->ops % 4 == 0; i++)
		if (m->shard[i].now.checksum == c->op.checksum)
			return &m->shard[i];
	return f->used ? f->shard : &m->shard[below(t, SHARDS)];
}

void crash_shards_step(struct crash *t)
{
	struct crash_shards *m = t->shards;
	struct shard_flight *f = &m->flight[below(t, FLIGHTS)];
	struct shard *shard = choose_shard(t);
	const struct version *v = stored(t, shard);
	uint64_t choice = below(t, 100);

	m->emptying ^= below(t, 150) == 0;
	if (!v || f->used || t->r.store->failed)
		return;
	if (choice < 1)
		drop_layer(t);
	else if (choice < 6)
		sds_store_pulse(t->r.store);
	else if (choice < 16)
		doubt(t, shard);
	else if (choice < 40 && v->number)
		start_read(t, f, shard, v, below(t, 2));
	else if (shard->changing || choice < 40)
		return;
	else if (choice < (m->emptying ? 50 : 90))
		start_put(t, f, shard);
	else if (v->number)
		start_free(t, f, shard);
}

/* ------------------------------------------------------------ after an opening */

static void await(struct crash *t, const struct shard_flight *f)
{
	for (unsigned i = 0; i < RIG_STEPS && f->used; i++)
		simworld_step(&t->r.w);
	if (f->used)
		model_violation(&t->m, "an operation on a shard never ends");
}

static void rot_read(struct sds_shard_op *op, int status)
{
	struct crash *t = op->owner;

	ash_container_of(op, struct shard_flight, op)->used = false;
	if (status != -EBADMSG)
		model_violation(&t->m, "bit rot in a shard is read with %d", status);
}

static void rot_and_restore(struct crash *t, struct shard *shard)
{
	struct shard_flight *f = t->shards->flight;
	struct sds_shard_key key = key_of(t, shard);
	unsigned bit = (unsigned)below(t, 32768);
	uint64_t offset = 0;

	sds_store_shard_offset(t->r.store, &key, (unsigned)below(t, shard->now.blocks), &offset);
	simdisk_rot(t->r.disk, offset, bit);
	start_read(t, f, shard, &shard->now, true);
	f->op.done = rot_read;
	await(t, f);
	simdisk_rot(t->r.disk, offset, bit);
}

void crash_shards_check(struct crash *t)
{
	struct crash_shards *m = t->shards;
	const struct sds_shards *sh = &t->r.store->shards;
	uint64_t count = 0, blocks = 0;

	for (unsigned i = 0; i < FLIGHTS; i++)
		m->flight[i].used = false;
	for (struct shard *shard = m->shard; shard < m->shard + SHARDS && !t->m.why[0]; shard++) {
		const struct version *v = stored(t, shard);
		struct sds_shard_key key = key_of(t, shard);

		if (!v)
			return;
		*shard = (struct shard){.now = *v, .tag = shard->tag};
		if (!shard->now.number)
			continue;
		count++;
		blocks += shard->now.blocks;
		t->n->split_shards +=
			sds_shard_at(t->r.store, sds_shard_find(t->r.store, &key))->second_blocks >
			0;
		start_read(t, m->flight, shard, &shard->now, true);
		await(t, m->flight);
		if (!t->r.ssd && !t->m.why[0] && below(t, 200) == 0)
			rot_and_restore(t, shard);
	}
	if (!t->m.why[0] && (sh->count != count || sh->blocks != blocks || sh->taken != blocks))
		model_violation(&t->m, "shards or their blocks are miscounted");
}
