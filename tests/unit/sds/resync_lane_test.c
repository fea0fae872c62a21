// SPDX-License-Identifier: MIT
/* A copy moves, and a block of it cannot be read: it comes from whoever has it, and is given up
 * only when nobody does. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "common/base/hash.h"
#include "tests/unit/sds/side.h"
#include "tests/unit/sds/table.h"

#define SICK 2 /* the block that our disk cannot read */
#define NONE SYNC_STEP_BLOCKS

/* One of a copy elsewhere; all of its bytes are @with. */
struct block {
	uint8_t state, with;
	bool unreadable; /* until it is written */
};

/* The first lane of a session, and the two servers that it talks to. */
struct play {
	struct side *x;
	struct wire wire;
	struct sds_lane *l;
	uint8_t with; /* what is in our blocks */
	struct block other[SYNC_STEP_BLOCKS], target[SYNC_STEP_BLOCKS];
	unsigned asked_back; /* blocks that the target was asked for */
	uint8_t data[SYNC_STEP_BLOCKS * ASH_BLOCK_BYTES];
	uint32_t crc[SYNC_STEP_BLOCKS];
};

/* Our copy has @with in its first blocks, and so has the other one in sync. */
static void session_begin(struct play *p, uint8_t with)
{
	struct side *x = p->x;
	struct sds_chunk_info chunk = {.node = NODE, .chunk = CHUNK};
	uint64_t gen = x->row.gen;
	struct sds_sync *y;

	other_leaves(x, gen + 1);
	end_startup(x);
	assert_int_equal(change(x, 0, with), 0);
	p->with = with;
	for (unsigned i = 0; i < BLOCKS; i++)
		p->other[i] = (struct block){.state = ASH_BLK_DATA, .with = with};
	x->row.replica[1].state = ASH_REPLICA_IN_SYNC;
	third_copy(x, ASH_REPLICA_BUILDING, gen + 2);
	assert_true(sync_start(&x->s, &x->pg, &x->pg.row.replica[2]));
	y = x->pg.sync;
	preq_cancel(&y->preq);
	y->open = true;
	y->stage = SYNC_CHUNKS;
	sync_list_add(&y->set, &chunk);
	p->l = &y->lane[0];
	p->l->at = p->l->end = 0;
	p->l->kick = true;
}

static void play_init(struct play *p)
{
	*p = (struct play){.x = side_new(0)};
	client_init(&p->wire, p->x);
	sync_init(&p->x->s);
	new_row(p->x, 5);
	session_begin(p, 10);
}

static void play_free(struct play *p)
{
	sync_free_all(&p->x->s);
	side_free(p->x);
}

/* ------------------------------------------------------------ the other servers */

static void answer(struct sds_preq *preq, struct ash_msg *m)
{
	preq_cancel(preq);
	preq->answered(preq, m);
}

static void answer_read(struct play *p, struct sds_preq *preq, const struct block *from,
			unsigned blocks)
{
	struct ash_msg m = {.data = p->data,
			    .data_bytes = blocks * ASH_BLOCK_BYTES,
			    .crc = p->crc,
			    .crcs = blocks};

	for (unsigned i = 0; i < blocks; i++) {
		uint8_t *data = p->data + (size_t)i * ASH_BLOCK_BYTES;

		if (from[i].unreadable || from[i].state == ASH_BLK_BAD)
			m = (struct ash_msg){.h.status = ASH_ST_MEDIUM};
		memset(data, from[i].with, ASH_BLOCK_BYTES);
		p->crc[i] = ash_crc32c(data, ASH_BLOCK_BYTES);
	}
	answer(preq, &m);
}

/* As repl_in.c: what comes after a block that the disk cannot read is not looked at. */
static void answer_hashes(struct play *p, const struct block *from, unsigned blocks)
{
	struct ash_wire_blockhash wire[SYNC_STEP_BLOCKS];
	struct ash_msg m = {.data = (uint8_t *)wire,
			    .data_bytes = blocks * (uint32_t)sizeof(wire[0])};
	bool ended = false;

	for (unsigned i = 0; i < blocks; i++) {
		struct ash_blockhash b = {.state = from[i].state};

		ended |= from[i].unreadable;
		memset(p->data, from[i].with, ASH_BLOCK_BYTES);
		if (b.state == ASH_BLK_DATA && ended)
			b.state = ASH_BLK_BAD;
		if (b.state == ASH_BLK_DATA)
			b.hash = ash_hash64(p->data, ASH_BLOCK_BYTES);
		ash_blockhash_encode(&b, &wire[i]);
	}
	answer(&p->l->preq, &m);
}

static void take(struct block *to, uint8_t state, const uint8_t *data, unsigned blocks)
{
	for (unsigned i = 0; i < blocks; i++)
		to[i] = (struct block){
			.state = state,
			.with = state == ASH_BLK_DATA ? data[(size_t)i * ASH_BLOCK_BYTES] : 0};
}

static void target_answers(struct play *p)
{
	struct sds_lane *l = p->l;
	struct ash_msg ok = {.h.status = ASH_ST_OK};
	const struct ash_msg *m = &l->preq.msg;
	struct block *at;
	unsigned blocks;

	l->preq.msg = (struct ash_msg){0};
	l->preq.prepare(&l->preq);
	at = p->target + m->h.offset % ASH_CHUNK_BYTES / ASH_BLOCK_BYTES;
	blocks = m->h.length / ASH_BLOCK_BYTES;
	if (m->h.op == ASH_OP_HASH) {
		answer_hashes(p, at, blocks);
	} else if (m->h.op == ASH_OP_READ_COPY) {
		p->asked_back += blocks;
		answer_read(p, &l->preq, at, blocks);
	} else {
		assert_int_equal(m->h.op, ASH_OP_XFER);
		take(at, (uint8_t)m->h.status, m->data, blocks);
		answer(&l->preq, &ok);
	}
}

/* What the lane asks of the other copy goes by an operation of its own. */
static void others_answer(struct play *p, struct sds_op *op)
{
	struct ash_msg ok = {.h.status = ASH_ST_OK};

	if (op->copy.state != PREQ_IDLE) {
		assert_int_equal(op->copy.on->peer->sds, 2);
		answer_read(p, &op->copy, p->other + op->read.first, op->read.blocks);
		return;
	}
	for (unsigned i = 0; i < op->change.slots && p->l->repair == op; i++) {
		const struct sds_step *step = &op->change.step[op->change.at];

		if (op->change.slot[i].state != SLOT_OUT)
			continue;
		take((op->change.slot[i].device == THIRD ? p->target : p->other) + step->first,
		     ASH_BLK_DATA, step->data, step->blocks);
		answer(&op->change.slot[i].preq, &ok);
	}
}

static void turn(struct play *p)
{
	struct sds_lane *l = p->l;

	assert_false(l->y->failed);
	if (l->kick)
		lane_turn(l);
	if (l->preq.state != PREQ_IDLE)
		target_answers(p);
	if (l->repair)
		others_answer(p, l->repair);
	sds_locks_run(&p->x->s.locks);
	assert_true(simworld_step(&p->x->w));
}

/* The lane does its first piece. */
static void play(struct play *p)
{
	while (!p->l->end || p->l->at < p->l->end)
		turn(p);
	assert_int_equal(p->l->end, SYNC_STEP_BLOCKS);
}

/* The target has all as it was written, but for what is lost. */
static void expect_there(const struct play *p, unsigned lost)
{
	for (unsigned i = 0; i < SYNC_STEP_BLOCKS; i++) {
		const struct block *b = &p->target[i];

		assert_false(b->unreadable);
		assert_int_equal(b->state, i == lost	? ASH_BLK_BAD
					   : i < BLOCKS ? ASH_BLK_DATA
							: ASH_BLK_INHERIT);
		assert_int_equal(b->with, b->state == ASH_BLK_DATA ? p->with : 0);
	}
}

/* ------------------------------------------------------------ tests */

/* Our disk can neither read the block nor write it again, and nobody knows its checksum. It was
 * marked bad on the target, and the last good one went with the other copy. */
static void what_the_other_copy_has_goes_to_the_target(void **state)
{
	struct play p;

	play_init(&p);
	p.x->bad = p.x->at + SICK * ASH_BLOCK_BYTES;
	p.x->error = -EIO;
	p.x->dead = true;
	table_forget_checksums(p.x->dev.store);
	play(&p);
	expect_there(&p, NONE);
	assert_true(p.x->pg.worn);
	play_free(&p);
}

/* The target cannot read a block before it, and so does not look at the one that we lack. */
static void what_the_target_has_stays_there(void **state)
{
	struct play p;

	play_init(&p);
	simdisk_rot(p.x->disk, p.x->at + SICK * ASH_BLOCK_BYTES, 5);
	p.other[SICK].unreadable = true;
	memcpy(p.target, p.other, sizeof(p.target));
	p.target[SICK].unreadable = false;
	p.target[SICK - 1].unreadable = true;
	play(&p);
	expect_there(&p, NONE);
	assert_int_equal(p.asked_back, 1);
	play_free(&p);
}

/* The target cannot read it now. Perhaps it can later, and has something older there. */
static void what_nobody_can_read_is_marked_there(void **state)
{
	struct play p;

	play_init(&p);
	simdisk_rot(p.x->disk, p.x->at + SICK * ASH_BLOCK_BYTES, 5);
	p.other[SICK].unreadable = true;
	memcpy(p.target, p.other, sizeof(p.target));
	play(&p);
	expect_there(&p, SICK);
	play_free(&p);
}

/* The connection ended when the target had just got a block. It was written anew, and then nobody
 * could read it: what the target had from before counted as good. */
static void what_the_target_got_counts_for_that_session(void **state)
{
	struct play p;

	play_init(&p);
	p.x->bad = p.x->at;
	p.x->error = -EIO;
	p.x->dead = true;
	while (p.target[0].state != ASH_BLK_DATA || p.l->repair)
		turn(&p);
	assert_int_equal(p.l->at, 0);
	sync_fail(p.l->y, "of a test", 1000);
	while (p.x->pg.sync) {
		sync_turn(&p.x->s);
		assert_true(simworld_step(&p.x->w));
	}
	p.x->bad = 0;
	session_begin(&p, 20);
	simdisk_rot(p.x->disk, p.x->at, 5);
	p.other[0].unreadable = true;
	play(&p);
	expect_there(&p, 0);
	play_free(&p);
}

/* The target is compared for its damage only. It was sent what we had lost ourselves: its copy of
 * that was the last one. */
static void what_is_suspect_gets_only_what_it_lacks(void **state)
{
	struct play p;

	play_init(&p);
	p.l->y->set.entry[0].suspect = true;
	simdisk_rot(p.x->disk, p.x->at + SICK * ASH_BLOCK_BYTES, 5);
	p.other[SICK].unreadable = true;
	table_forget_checksums(p.x->dev.store);
	memcpy(p.target, p.other, sizeof(p.target));
	p.target[SICK].unreadable = false;
	p.target[0].unreadable = true;
	play(&p);
	expect_there(&p, NONE);
	assert_int_equal(p.l->y->sent_blocks, 1);
	play_free(&p);
}

/* A bit has changed in our memory since the block was read. It was sent again for ever, and whoever
 * wrote there waited for that. */
static void what_was_damaged_in_memory_is_read_again(void **state)
{
	struct ash_msg damaged = {.h.status = ASH_ST_BADSUM};
	struct play p;
	unsigned times = 0;

	play_init(&p);
	while (p.l->sub != LANE_XFER)
		turn(&p);
	for (; !p.l->y->failed && times < 100; times++)
		answer(&p.l->preq, &damaged);
	assert_in_range(times, 2, 99); /* once or twice it may have been the network */
	assert_int_equal(p.x->s.locks.held, 0);
	play_free(&p);
}

static void answer_behind(struct sds_lane *l)
{
	struct ash_msg behind = {.h.status = ASH_ST_BEHIND};

	preq_cancel(&l->preq);
	l->preq.prepare(&l->preq);
	preq_complete(&l->preq, &behind);
}

/* Retrying would hold the range lock, which the volume's other layers share, for good. */
static void a_step_ends_when_its_layer_and_the_tombstone_are_gone(void **state)
{
	struct play p;

	play_init(&p);
	while (p.l->sub != LANE_XFER)
		turn(&p);
	answer_behind(p.l);
	assert_false(p.l->y->failed);
	assert_int_equal(p.l->preq.state, PREQ_DELAYED);

	ash_map_free(p.x->s.map);
	p.x->s.map = ash_map_new();
	answer_behind(p.l);
	assert_true(p.l->y->failed);
	assert_int_equal(p.x->s.locks.held, 0);
	play_free(&p);
}

static void a_step_that_is_refused_for_long_releases_its_lock(void **state)
{
	struct play p;

	play_init(&p);
	while (p.l->sub != LANE_XFER)
		turn(&p);
	p.x->w.now_ns += dev_deadline_ns(&p.x->s);
	answer_behind(p.l);
	assert_true(p.l->y->failed);
	assert_int_equal(p.x->s.locks.held, 0);
	play_free(&p);
}

static void a_block_is_not_given_up_while_its_other_replica_is_behind(void **state)
{
	struct ash_msg behind = {.h.status = ASH_ST_BEHIND};
	struct play p;
	unsigned skipped = 0;

	play_init(&p);
	simdisk_rot(p.x->disk, p.x->at + SICK * ASH_BLOCK_BYTES, 5);
	while (skipped < 3) {
		if (p.l->repair && p.l->repair->copy.state != PREQ_IDLE) {
			p.x->w.now_ns += dev_deadline_ns(&p.x->s);
			answer(&p.l->repair->copy, &behind);
			skipped++;
		}
		if (p.l->kick)
			lane_turn(p.l);
		if (p.l->preq.state != PREQ_IDLE)
			target_answers(&p);
		sds_locks_run(&p.x->s.locks);
		assert_true(simworld_step(&p.x->w));
		assert_int_not_equal(p.target[SICK].state, ASH_BLK_BAD);
	}
	play(&p);
	expect_there(&p, NONE);
	play_free(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_the_other_copy_has_goes_to_the_target),
		cmocka_unit_test(what_the_target_has_stays_there),
		cmocka_unit_test(what_nobody_can_read_is_marked_there),
		cmocka_unit_test(what_the_target_got_counts_for_that_session),
		cmocka_unit_test(what_is_suspect_gets_only_what_it_lacks),
		cmocka_unit_test(what_was_damaged_in_memory_is_read_again),
		cmocka_unit_test(a_step_that_is_refused_for_long_releases_its_lock),
		cmocka_unit_test(a_block_is_not_given_up_while_its_other_replica_is_behind),
		cmocka_unit_test(a_step_ends_when_its_layer_and_the_tombstone_are_gone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
