// SPDX-License-Identifier: MIT
/* A disk does not take a write, or cannot read a block any more: whose copy leaves. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "tests/unit/sds/side.h"

/* Others have what could not be written here. Was the row changed for another reason before the MDM
 * heard of it, the copy went on as if nothing had happened, and was not equal to them. */
static void it_leaves_whatever_else_changes(void **state)
{
	struct side *x = side_new(0);

	new_row(x, 5);
	assert_int_equal(x->pg.role, ROLE_PRIMARY);
	pg_leave(&x->pg);
	expect_to_leave(x);
	new_row(x, 6);
	expect_to_leave(x);
	x->row.primary = 1; /* not even when another leads */
	new_row(x, 7);
	assert_int_equal(x->pg.role, ROLE_SECONDARY);
	expect_to_leave(x);
	/* Better with bad blocks than not at all. */
	x->row.primary = 0;
	other_leaves(x, 8);
	assert_false(x->pg.blocked);
	assert_int_equal(x->pg.want.action, 0);
	side_free(x);
}

static struct {
	void (*done)(void *arg, int result, const Pb__Reply *reply);
	void *arg;
} asked;

static void keep_call(struct ash_ctl *ctl, const Pb__Request *req, uint32_t timeout_ms,
		      void (*done)(void *arg, int result, const Pb__Reply *reply), void *arg)
{
	asked.done = done;
	asked.arg = arg;
}

/* The MDM changes nothing of what it was asked for last. */
static void refuse_it(struct side *x)
{
	Pb__PgReportReply answers = PB__PG_REPORT_REPLY__INIT;
	Pb__PgAnswer answer = PB__PG_ANSWER__INIT, *list[] = {&answer};
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__Row row = PB__ROW__INIT;

	row.pool = POOL;
	row.gen = x->pg.row.gen;
	answer.row = &row;
	answers.n_answers = 1;
	answers.answers = list;
	reply.r_case = PB__REPLY__R_PG_REPORT;
	reply.pg_report = &answers;
	asked.done(asked.arg, 0, &reply);
}

/* We had asked for the other copy to go when ours failed. That one stays: then ours has to go, or
 * the group serves nobody. */
static void it_leaves_when_the_other_one_stays(void **state)
{
	static const struct ash_ctl_ops ops = {.call = keep_call};
	struct ash_ctl ctl = {.ops = &ops};
	struct side *x = side_new(0);

	x->s.ctl = &ctl;
	x->s.registered = true;
	new_row(x, 5);
	mdm_want(&x->pg, PB__PG_ACTION__PG_DROP, OTHER, 1, "of a test");
	mdm_report(&x->s);
	pg_leave(&x->pg);
	refuse_it(x);
	expect_to_leave(x);
	side_free(x);
}

/* The network was away for a moment, the MDM with it. When it is back nobody is accused of that any
 * more: each server would have the copies of all others taken out. */
static void an_accusation_passes_with_its_reason(void **state)
{
	static const struct ash_ctl_ops ops = {.call = keep_call};
	struct ash_ctl ctl = {.ops = &ops};
	struct side *x = side_new(0);

	x->s.ctl = &ctl;
	new_row(x, 5);
	mdm_accuse(&x->pg, OTHER, 1, "of a test");
	mdm_report(&x->s); /* nobody hears it */
	assert_int_equal(x->pg.want.device, OTHER);
	x->w.port.turn_ns += 150 * MS;
	mdm_accuse(&x->pg, OTHER, 1, "still");
	x->w.port.turn_ns += 150 * MS;
	x->s.registered = true;
	asked.done = NULL;
	mdm_report(&x->s);
	assert_non_null(asked.done);
	refuse_it(x);
	x->s.control->report_ns = 0;
	mdm_accuse(&x->pg, OTHER, 1, "of a test");
	x->w.port.turn_ns += 300 * MS;
	asked.done = NULL;
	mdm_report(&x->s);
	assert_null(asked.done);
	assert_int_equal(x->pg.want.action, 0);
	side_free(x);
}

/* One block that a disk does not take is no reason to take all its copies out of service. */
static void only_that_group_loses_the_copy(void **state)
{
	struct side *x = side_new(0);
	struct sds_pg another = {.s = &x->s, .pool = &x->pool, .role = ROLE_PRIMARY};
	struct sds_op *op = op_get(&x->s, false);
	struct ash_msg answer = {.h.status = ASH_ST_MEDIUM};

	new_row(x, 5);
	another.row = x->row;
	ash_list_init(&another.want_link);
	ash_list_push_back(&x->s.local_pgs, &another.local);
	op->pg = &x->pg;
	repl_send(op);
	assert_int_equal(op->change.slot[0].device, OTHER);
	preq_cancel(&op->change.slot[0].preq);
	op->change.slot[0].preq.answered(&op->change.slot[0].preq, &answer);
	assert_int_equal(x->pg.want.action, PB__PG_ACTION__PG_DROP);
	assert_int_equal(x->pg.want.device, OTHER);
	assert_int_equal(another.want.action, 0);
	side_free(x);
}

/* Return: when the other copy has got the change damaged each time. */
static struct side *send_damaged(bool by_us)
{
	struct ash_msg answer = {.h.status = ASH_ST_BADSUM};
	struct side *x = side_new(0);
	struct sds_op *op;

	new_row(x, 5);
	end_startup(x);
	op = begin_change(x, 0, 10);
	x->data[17] ^= by_us;
	while (op->change.slot[0].state == SLOT_OUT) {
		assert_int_equal(x->pg.want.action, 0);
		preq_cancel(&op->change.slot[0].preq);
		op->change.slot[0].preq.answered(&op->change.slot[0].preq, &answer);
	}
	while (op->local_busy)
		assert_true(simworld_step(&x->w));
	assert_false(x->over);
	return x;
}

/* A bit had changed in the memory of the primary. The copy that noticed it was taken out, the
 * client was told that all is well, and nobody could read the block. */
static void who_damages_a_change_leaves(void **state)
{
	struct side *x = send_damaged(true);

	expect_to_leave(x);
	x->row.primary = 1;
	x->row.replica[0].state = ASH_REPLICA_ABSENT;
	new_row(x, 6);
	assert_true(x->over);
	side_free(x);
	x = send_damaged(false);
	assert_false(x->pg.blocked);
	assert_int_equal(x->pg.want.action, PB__PG_ACTION__PG_DROP);
	assert_int_equal(x->pg.want.device, OTHER);
	side_free(x);
}

/* The other server has a newer map and lets us read as soon as we have it, too. Where that took two
 * seconds, all its copies were taken out. */
static void who_only_knows_more_stays(void **state)
{
	struct side *x = side_new(0);
	struct sds_peer *peer = peer_get(&x->s, 2, 0);
	const uint64_t now = sds_now(&x->s);

	new_row(x, 5);
	lease_granted(&peer->lease, now, ash_real_at(now + 600 * MS), 9, 5);
	pg_accuse_lessors(&x->pg, ash_real_at(now + MS), now, false);
	assert_int_equal(x->pg.want.action, 0);
	pg_accuse_lessors(&x->pg, ash_real_at(now + 700 * MS), now, false);
	assert_int_equal(x->pg.want.action, PB__PG_ACTION__PG_DROP);
	assert_int_equal(x->pg.want.device, OTHER);
	side_free(x);
}

/* ------------------------------------------------------------ a secondary */

/* The primary sends BLOCKS. */
static void post(struct side *x, struct wire *p, uint8_t op, uint16_t flags)
{
	static struct ash_msg msg; /* the operation has it until it ends */

	msg = (struct ash_msg){.h = {.op = op,
				     .flags = flags,
				     .gen = x->pg.row.gen,
				     .node = NODE,
				     .status = op == ASH_OP_XFER ? ASH_BLK_DATA : 0,
				     .length = BLOCKS * ASH_BLOCK_BYTES},
			       .data = x->data,
			       .data_bytes = BLOCKS * ASH_BLOCK_BYTES,
			       .crc = x->crc,
			       .crcs = BLOCKS};

	fill(x, 10);
	repl_message(&p->ses, &msg);
}

static uint16_t take_answer(struct side *x, struct wire *p)
{
	uint16_t status;

	while (!p->answer)
		assert_true(simworld_step(&x->w));
	status = p->answer->h.status;
	p->answer->sent(p->answer);
	p->answer = NULL;
	return status;
}

static uint16_t send(struct side *x, struct wire *p, uint8_t op, uint16_t flags)
{
	post(x, p, op, flags);
	return take_answer(x, p);
}

/* The primary tells the MDM, if it still can. Was it lost at that moment, the copy that could not
 * write led, with blocks that nobody could read. */
static void a_secondary_asks_to_leave_itself(void **state)
{
	struct side *x = side_new(1);
	struct wire wire;

	wire_init(&wire, x);
	new_row(x, 5);
	assert_int_equal(x->pg.role, ROLE_SECONDARY);
	x->refusals = 1;
	assert_int_equal(send(x, &wire, ASH_OP_REPL_WRITE, 0), ASH_ST_MEDIUM);
	expect_to_leave(x);
	side_free(x);
}

static void a_new_last_replica_does_not_acknowledge_to_its_deposed_primary(void **state)
{
	struct side *x = side_new(1);
	struct wire wire;

	wire_init(&wire, x);
	new_row(x, 5);
	post(x, &wire, ASH_OP_REPL_WRITE, 0);
	x->row.primary = 0;
	other_leaves(x, 6);
	assert_int_equal(take_answer(x, &wire), ASH_ST_STALE);
	side_free(x);
}

/* The copy leaves while its disk still has a write, which it refuses if @refusals. */
static struct side *leave_with_a_write(unsigned refusals)
{
	struct side *x = side_new(1);
	static struct wire wire; /* the server keeps it */

	wire_init(&wire, x);
	new_row(x, 5);
	x->refusals = refusals;
	post(x, &wire, ASH_OP_REPL_WRITE, 0);
	x->row.replica[0].state = ASH_REPLICA_ABSENT;
	new_row(x, 6);
	op_leave_behind(&x->dev);
	assert_int_equal(x->dev.left, 1);
	assert_int_equal(take_answer(x, &wire), ASH_ST_MEDIUM);
	return x;
}

/* A disk tries for seconds before it gives up. The copy has left by then, nobody waits for the
 * write any more, and its memory is put aside. */
static void a_late_refusal_counts_as_well(void **state)
{
	struct side *x = leave_with_a_write(1);

	assert_int_equal(x->pg.failed_device, 0);
	while (x->dev.left)
		assert_true(simworld_step(&x->w));
	assert_int_equal(x->pg.failed_device, x->dev.id);
	side_free(x);
}

/* The others are lost for good, and it is let serve as it is, while its disk still has a write from
 * before it left. That landed on what was written after. */
static void a_write_of_old_is_waited_for(void **state)
{
	struct side *x = leave_with_a_write(0);

	x->row.replica[0].state = ASH_REPLICA_IN_SYNC;
	x->row.replica[1].state = ASH_REPLICA_ABSENT;
	x->row.primary = 0;
	new_row(x, 7);
	assert_int_equal(x->pg.role, ROLE_PRIMARY);
	assert_int_equal(x->dev.left, 1);
	while (x->pg.phase != PG_SERVING)
		assert_true(simworld_step(&x->w));
	assert_int_equal(x->dev.left, 0);
	side_free(x);
}

/* There is a sector that the disk never takes again. The copy was built for ever, one session after
 * the other ending there. */
static void a_copy_that_is_built_finds_another_place(void **state)
{
	struct side *x = side_new(1);
	struct sds_chunk_info info;
	struct wire wire;

	wire_init(&wire, x);
	x->row.replica[0].state = ASH_REPLICA_BUILDING;
	new_row(x, 5);
	x->pg.sync_from = 2;
	x->pg.sync_session = 77;
	assert_int_equal(send(x, &wire, ASH_OP_XFER, ASH_F_BUILD), ASH_ST_OK);
	x->bad = x->at + 5 * ASH_BLOCK_BYTES;
	x->error = -EIO;
	/* All of the chunk is sent again, by another session. */
	assert_int_equal(send(x, &wire, ASH_OP_XFER, ASH_F_BUILD), ASH_ST_RETRY);
	assert_int_equal(x->pg.sync_from, 0);
	assert_false(sds_store_lookup(x->dev.store, NODE, 0, &info));
	x->pg.sync_from = 2;
	x->pg.sync_session = 77;
	assert_int_equal(send(x, &wire, ASH_OP_XFER, ASH_F_BUILD), ASH_ST_OK);
	assert_true(x->at / ASH_CHUNK_BYTES != x->bad / ASH_CHUNK_BYTES);
	side_free(x);
}

/* ------------------------------------------------------------ a block that is lost here */

static void block_read(struct sds_op *op, int status)
{
	on_end(ash_container_of(op->s, struct side, s), status);
}

/* Reads blocks of which the disk has lost the first. Return: when the other copy has been asked. */
static struct sds_op *read_unreadable(struct side *x, uint16_t blocks)
{
	struct sds_op *op;

	new_row(x, 5);
	other_leaves(x, 6);
	end_startup(x);
	assert_int_equal(change(x, 0, 10), 0);
	x->row.replica[1].state = ASH_REPLICA_IN_SYNC;
	new_row(x, 7);
	simdisk_medium_error(x->disk, x->at);
	op = op_get(&x->s, false);
	op->h = (struct ash_hdr){.op = ASH_OP_READ, .node = NODE};
	op->chunk = CHUNK;
	op->pg = &x->pg;
	op->dev = &x->dev;
	op->stage = OP_BEGUN;
	op_read_blocks(op, 0, blocks, x->data, x->crc, block_read);
	while (op->copy.state == PREQ_IDLE)
		assert_true(simworld_step(&x->w));
	preq_cancel(&op->copy);
	return op;
}

/* The other copy has the block as it was written. */
static void answer_block(struct sds_op *op)
{
	uint8_t block[ASH_BLOCK_BYTES];
	uint32_t crc;
	struct ash_msg answer = {.h.status = ASH_ST_OK,
				 .data = block,
				 .data_bytes = sizeof(block),
				 .crc = &crc,
				 .crcs = 1};

	memset(block, 10, sizeof(block));
	crc = ash_crc32c(block, sizeof(block));
	op->copy.answered(&op->copy, &answer);
}

/* Only the other copy can read it, and it cannot be written again: the MDM has to hear of it, or
 * the block is lost with that copy. */
static void what_cannot_be_mended_in_place_is_told(void **state)
{
	struct sds_worn worn = {0}, none = {0};
	struct side *x = side_new(0);
	struct sds_op *op;

	op = read_unreadable(x, 1);
	x->bad = x->at;
	x->error = -EIO;
	answer_block(op);
	assert_int_equal(wait_for(x), 0);
	damage_worn(&x->dev, &worn);
	assert_int_equal(worn.count, 1);
	assert_int_equal(worn.pool[0], POOL);
	/* It leaves, and is built again. */
	x->row.primary = 1;
	new_row(x, 8);
	x->row.replica[0].state = ASH_REPLICA_BUILDING;
	new_row(x, 9);
	assert_int_equal(x->pg.failed_device, x->dev.id); /* by which all of it is compared */
	x->row.replica[0].state = ASH_REPLICA_IN_SYNC;
	new_row(x, 10);
	assert_int_equal(x->pg.failed_device, 0);
	damage_worn(&x->dev, &none);
	assert_int_equal(none.count, 0);
	side_free(x);
}

/* The other copy answers when this one does not lead any more, and its disk has been let go. The
 * read went on block by block there, and the whole server ended. */
static void nothing_is_read_from_a_disk_that_was_let_go(void **state)
{
	struct ash_msg answer = {.h.status = ASH_ST_MEDIUM};
	struct side *x = side_new(0);
	struct sds_store *store;
	struct sds_op *op;

	op = read_unreadable(x, 2);
	x->row.primary = 1;
	new_row(x, 8);
	store = x->dev.store;
	x->dev.store = NULL;
	op->copy.answered(&op->copy, &answer);
	assert_int_equal(wait_for(x), -ESTALE);
	x->dev.store = store;
	side_free(x);
}

/* While a copy moves there are three. The second cannot read the block either: only that one was
 * asked, and the client got an error for a block that the third had. */
static void each_of_the_others_is_asked_for_a_block(void **state)
{
	struct side *x = side_new(0);
	struct ash_msg refusal = {.h.status = ASH_ST_MEDIUM};
	struct sds_op *op;

	op = read_unreadable(x, 1);
	third_copy(x, ASH_REPLICA_IN_SYNC, 8);
	assert_int_equal(op->copy.on->peer->sds, 2);
	op->copy.answered(&op->copy, &refusal);
	assert_false(x->over);
	assert_int_equal(op->copy.on->peer->sds, 3);
	preq_cancel(&op->copy);
	answer_block(op);
	assert_int_equal(wait_for(x), 0);
	expect(x, 0, 0, 10);
	/* None is asked twice. */
	simdisk_medium_error(x->disk, x->at);
	op_read_blocks(op, 0, 1, x->data, x->crc, block_read);
	for (unsigned sds = 2; sds <= 3; sds++) {
		while (op->copy.state == PREQ_IDLE)
			assert_true(simworld_step(&x->w));
		assert_int_equal(op->copy.on->peer->sds, sds);
		preq_cancel(&op->copy);
		op->copy.answered(&op->copy, &refusal);
	}
	assert_int_equal(wait_for(x), -EIO);
	side_free(x);
}

static void refuse_past_the_deadline(struct side *x, struct sds_op *op)
{
	struct ash_msg behind = {.h.status = ASH_ST_BEHIND};
	uint64_t sds = op->copy.on->peer->sds;

	op->copy.answered(&op->copy, &behind);
	assert_int_equal(op->copy.on->peer->sds, sds);
	preq_cancel(&op->copy);
	x->w.now_ns += dev_deadline_ns(&x->s);
	op->copy.answered(&op->copy, &behind);
	preq_cancel(&op->copy);
}

static void a_replica_without_a_usable_reply_is_skipped(void **state)
{
	struct side *x = side_new(0);
	struct sds_op *op = read_unreadable(x, 1);

	third_copy(x, ASH_REPLICA_IN_SYNC, 8);
	refuse_past_the_deadline(x, op);
	assert_int_equal(op->copy.on->peer->sds, 3);
	answer_block(op);
	assert_int_equal(wait_for(x), 0);
	expect(x, 0, 0, 10);
	side_free(x);
}

static void a_block_that_a_skipped_replica_may_have_is_retried(void **state)
{
	struct ash_msg refusal = {.h.status = ASH_ST_MEDIUM};
	struct side *x = side_new(0);
	struct sds_op *op = read_unreadable(x, 1);

	third_copy(x, ASH_REPLICA_IN_SYNC, 8);
	refuse_past_the_deadline(x, op);
	op->copy.answered(&op->copy, &refusal);
	assert_int_equal(wait_for(x), -ESTALE);
	side_free(x);
}

/* Its server has heard first that the volume was deleted. It was asked for the block for ever, and
 * the space of the volume was never freed, for that waits for whoever reads it. */
static void a_block_of_a_deleted_volume_is_given_up(void **state)
{
	struct ash_msg refusal = {.h.status = ASH_ST_NOT_MAPPED};
	struct side *x = side_new(0);
	struct sds_op *op;

	op = read_unreadable(x, 1);
	op->copy.answered(&op->copy, &refusal);
	assert_true(x->over);
	assert_int_equal(x->result, -ESTALE);
	side_free(x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_leaves_whatever_else_changes),
		cmocka_unit_test(it_leaves_when_the_other_one_stays),
		cmocka_unit_test(an_accusation_passes_with_its_reason),
		cmocka_unit_test(only_that_group_loses_the_copy),
		cmocka_unit_test(who_damages_a_change_leaves),
		cmocka_unit_test(who_only_knows_more_stays),
		cmocka_unit_test(a_secondary_asks_to_leave_itself),
		cmocka_unit_test(a_new_last_replica_does_not_acknowledge_to_its_deposed_primary),
		cmocka_unit_test(a_late_refusal_counts_as_well),
		cmocka_unit_test(a_write_of_old_is_waited_for),
		cmocka_unit_test(a_copy_that_is_built_finds_another_place),
		cmocka_unit_test(what_cannot_be_mended_in_place_is_told),
		cmocka_unit_test(nothing_is_read_from_a_disk_that_was_let_go),
		cmocka_unit_test(each_of_the_others_is_asked_for_a_block),
		cmocka_unit_test(a_replica_without_a_usable_reply_is_skipped),
		cmocka_unit_test(a_block_that_a_skipped_replica_may_have_is_retried),
		cmocka_unit_test(a_block_of_a_deleted_volume_is_given_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
