// SPDX-License-Identifier: MIT
/*
 * Crash points with stubs. A few chunks are written, masked, sealed, stripped and discarded. Every
 * change is durable when it is done, so a crash must leave a chunk as it was after the last change
 * that ended, or after one of those in flight.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/crc.h"
#include "tests/unit/sds/store_crash.h"

#define CHUNKS 4U
#define BLOCKS 8U
#define STRIDE 36U /* between them, to reach every word of the bitmaps */

struct view {
	struct sds_stub stub; /* seal 0: none */
	uint8_t state[BLOCKS];
};

struct step {
	struct sds_store_op op;
	struct sds_stub stub;
	struct view after;
	int expected;
};

struct chunk {
	struct crash *t;
	struct view now;
	struct step step[2]; /* a strip may follow its stub without waiting for it */
	unsigned steps, inflight;
	bool dirty;
	uint64_t stamp;
};

struct crash_stubs {
	struct chunk chunk[CHUNKS];
	uint8_t *data;
	uint32_t crc;
};

struct crash_stubs *crash_stubs_new(void)
{
	struct crash_stubs *m = ash_xcalloc(1, sizeof(*m));

	m->data = sds_aligned(ASH_BLOCK_BYTES);
	assert(m->data);
	memset(m->data, 0xa5, ASH_BLOCK_BYTES);
	m->crc = ash_crc32c(m->data, ASH_BLOCK_BYTES);
	return m;
}

void crash_stubs_free(struct crash_stubs *m)
{
	free(m->data);
	free(m);
}

static unsigned number_of(const struct chunk *c)
{
	return (unsigned)(c - c->t->stubs->chunk);
}

static bool stored_is(const struct chunk *c, const struct view *view)
{
	const struct sds_store *s = c->t->r.store;
	struct view stored = {0};

	sds_store_stub(s, CRASH_SEAL_LAYER, number_of(c), &stored.stub);
	for (unsigned i = 0; i < BLOCKS; i++) {
		sds_store_states(s, CRASH_SEAL_LAYER, number_of(c), i * STRIDE, 1,
				 &stored.state[i]);
		if (stored.state[i] == ASH_BLK_BAD) /* unreadable during an opening */
			stored.state[i] = ASH_BLK_DATA;
	}
	return !memcmp(&stored, view, sizeof(stored));
}

static void adopt(struct chunk *c, const struct step *step)
{
	if (memcmp(&c->now.stub, &step->after.stub, sizeof(c->now.stub))) {
		c->dirty = true;
		c->stamp = step->op.shrunk_at;
	}
	c->now = step->after;
}

static void check_marks(struct chunk *c)
{
	struct sds_chunk_info info;

	if (sds_store_lookup(c->t->r.store, sds_twin(CRASH_SEAL_LAYER), number_of(c), &info) &&
	    ((c->dirty && !info.unsettled) || info.stamp < c->stamp))
		model_violation(&c->t->m, "stub %u: changed, but not unsettled and stamped",
				number_of(c));
}

static void step_done(struct sds_store_op *op, int status)
{
	struct step *step = ash_container_of(op, struct step, op);
	struct chunk *c = op->owner;
	struct crash *t = c->t;
	bool may_lack_space = op->kind != SDS_STORE_STRIP && !step->expected;

	c->inflight--;
	if (t->r.store->failed && t->fault_hit)
		return; /* the next opening decides */
	if (status != step->expected && !(status == -ENOSPC && may_lack_space) &&
	    !(status == -EIO && t->fault_hit))
		model_violation(&t->m, "stub %u: kind %u gives %d", number_of(c), op->kind, status);
	if (!status &&
	    (op->kind != SDS_STORE_STRIP || op->existed)) /* else it waited for nothing */
		adopt(c, step);
	t->n->stubs += !status && op->kind == SDS_STORE_STUB;
	t->n->strips += !status && op->kind == SDS_STORE_STRIP && op->existed;
	if (c->inflight)
		return;
	c->steps = 0;
	if (!stored_is(c, &c->now))
		model_violation(&t->m, "stub %u: wrong after kind %u", number_of(c), op->kind);
	check_marks(c);
}

static struct step *add_step(struct chunk *c, unsigned kind, bool twin)
{
	struct step *step = &c->step[c->steps];

	*step = (struct step){.after = c->steps ? c->step[0].after : c->now};
	step->op =
		(struct sds_store_op){.kind = (uint8_t)kind,
				      .node = twin ? sds_twin(CRASH_SEAL_LAYER) : CRASH_SEAL_LAYER,
				      .chunk = number_of(c),
				      .gen = c->t->r.gen,
				      .shrunk_at = c->t->r.shrunk_at,
				      .fua = true,
				      .stub = &step->stub,
				      .buf_index = -1,
				      .done = step_done,
				      .owner = c};
	c->steps++;
	c->inflight++;
	return step;
}

static void change_block(struct chunk *c, unsigned kind, uint8_t state)
{
	struct step *step = add_step(c, kind, false);
	unsigned block = (unsigned)below(c->t, BLOCKS);

	step->op.first_block = (uint16_t)(block * STRIDE);
	step->op.blocks = 1;
	step->op.data = c->t->stubs->data;
	step->op.crc = &c->t->stubs->crc;
	step->after.state[block] = state;
	sds_store_submit(c->t->r.store, &step->op);
}

static void clear_stub(struct chunk *c)
{
	static const uint8_t kinds[] = {SDS_STORE_DISCARD, SDS_STORE_PRUNE, SDS_STORE_UNDO,
					SDS_STORE_DROP};
	struct step *step = add_step(c, kinds[below(c->t, sizeof(kinds))], true);
	struct sds_store_op *op = &step->op;

	op->first_block = (uint16_t)below(c->t, ASH_CHUNK_BLOCKS);
	op->blocks = (uint16_t)(1 + below(c->t, ASH_CHUNK_BLOCKS - op->first_block));
	ash_bits_assign(step->after.stub.visible, op->first_block, op->blocks, false);
	if (op->kind == SDS_STORE_DROP || !sds_stub_valid(&step->after.stub))
		step->after.stub = (struct sds_stub){0};
	sds_store_submit(c->t->r.store, op);
}

static void strip(struct chunk *c)
{
	struct step *step = add_step(c, SDS_STORE_STRIP, false);
	struct sds_chunk_info info;
	struct view after = step->after;
	bool covered;

	step->stub.seal = below(c->t, 8) ? after.stub.seal : after.stub.seal + 1;
	covered = after.stub.seal && step->stub.seal == after.stub.seal;
	for (unsigned i = 0; i < BLOCKS; i++) {
		if (after.state[i] != ASH_BLK_DATA)
			continue;
		covered &= ash_bit_get(after.stub.visible, (uint64_t)i * STRIDE);
		after.state[i] = ASH_BLK_INHERIT;
	}
	if (covered)
		step->after = after;
	else if (sds_store_lookup(c->t->r.store, CRASH_SEAL_LAYER, number_of(c), &info) &&
		 !info.no_extent)
		step->expected = -ESTALE;
	sds_store_submit(c->t->r.store, &step->op);
}

static void seal(struct chunk *c)
{
	struct crash *t = c->t;
	struct step *step = add_step(c, SDS_STORE_STUB, true);
	struct sds_stub *stub = &step->stub, stored;

	*stub = (struct sds_stub){.seal = ash_prng_next(&t->r.w.rng) | 1,
				  .checksum = (uint32_t)ash_prng_next(&t->r.w.rng),
				  .k = (uint8_t)(1 + below(t, 8)),
				  .m = 2,
				  .codec = (uint8_t)below(t, 256),
				  .flags = (uint8_t)below(t, 256)};
	for (unsigned i = 0; i < stub->k + 2U; i++)
		stub->device[i] = (uint16_t)below(t, 65536);
	for (unsigned i = 0; i < SDS_STUB_FRAMES; i++)
		stub->frame_sectors[i] = (uint8_t)below(t, 130);
	ash_bit_set(stub->visible, below(t, ASH_CHUNK_BLOCKS));
	for (unsigned i = 0; i < BLOCKS; i++)
		if (c->now.state[i] == ASH_BLK_DATA && below(t, 16))
			ash_bit_set(stub->visible, (uint64_t)i * STRIDE);
	step->after.stub = *stub;
	sds_store_submit(t->r.store, &step->op);
	if (sds_store_stub(t->r.store, CRASH_SEAL_LAYER, number_of(c), &stored) &&
	    stored.seal == stub->seal && below(t, 2))
		strip(c);
}

void crash_stubs_step(struct crash *t)
{
	struct chunk *c = &t->stubs->chunk[below(t, CHUNKS)];
	uint64_t v = below(t, 20);

	c->t = t;
	if (c->steps || t->r.store->failed)
		return;
	if (v < 7) {
		change_block(c, SDS_STORE_WRITE, ASH_BLK_DATA);
	} else if (v < 8) {
		change_block(c, SDS_STORE_MASK, ASH_BLK_ZERO);
	} else if (v < 10) {
		change_block(c, SDS_STORE_DISCARD, ASH_BLK_INHERIT);
	} else if (v < 14) {
		seal(c);
	} else if (v < 17) {
		strip(c);
	} else if (v < 19) {
		clear_stub(c);
	} else {
		sds_store_settle(t->r.store, sds_twin(CRASH_SEAL_LAYER), number_of(c));
		c->dirty = false;
	}
}

void crash_stubs_check(struct crash *t)
{
	uint64_t stubs = 0, blocks = 0;
	struct sds_seal_stats st;

	for (struct chunk *c = t->stubs->chunk; c < t->stubs->chunk + CHUNKS; c++) {
		c->t = t;
		for (unsigned i = 0; i < c->steps && !stored_is(c, &c->now); i++)
			if (stored_is(c, &c->step[i].after))
				adopt(c, &c->step[i]);
		if (!stored_is(c, &c->now))
			model_violation(&t->m, "stub %u: wrong after the crash", number_of(c));
		c->steps = c->inflight = 0;
		check_marks(c);
		stubs += c->now.stub.seal != 0;
		for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
			blocks += (unsigned)__builtin_popcountll(c->now.stub.visible[i]);
	}
	sds_store_seal_stats(t->r.store, &st);
	if (st.stubs != stubs || st.sealed_bytes != blocks * ASH_BLOCK_BYTES)
		model_violation(&t->m, "the stubs are miscounted");
	if (st.stubs + st.shards && !(sds_store_label(t->r.store)->incompat & SDS_INCOMPAT_SEALED))
		model_violation(&t->m, "stubs or shards on a device that older releases accept");
}
