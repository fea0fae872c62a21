// SPDX-License-Identifier: MIT
/* Marks of chunks that may differ from a peer's go while all is well, and only then. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/side.h"

#define THEIRS 77u   /* their mark */
#define CLEARED_S 9u /* after a round, until the flags are gone */

static struct side *begin(uint8_t primary)
{
	struct side *x = side_new(primary);
	struct wire unused;

	wire_init(&unused, x);
	x->s.port->net = NULL;
	equal_init(&x->s);
	x->s.cfg.equal_ms = 1000;
	x->s.mdm_since_ns = 1;
	new_row(x, 5);
	if (x->pg.role == ROLE_PRIMARY)
		end_startup(x);
	peer_get(&x->s, 2, 0)->features = ASH_FEATURE_EQUAL;
	return x;
}

/* The other copy has the change as well. */
static void acknowledge(struct sds_op *op)
{
	struct ash_msg answer = {.h.status = ASH_ST_OK};
	struct sds_preq *preq = &op->change.slot[0].preq;

	preq_cancel(preq);
	flush_answer(op->change.slot[0].peer, &(struct ash_hdr){.op = ASH_OP_REPL_WRITE});
	preq->answered(preq, &answer);
}

static void write_everywhere(struct side *x, uint16_t first)
{
	acknowledge(begin_change(x, first, 'a'));
	assert_int_equal(wait_for(x), 0);
}

static bool is_marked(const struct side *x)
{
	struct sds_chunk_info info;

	assert_true(sds_store_lookup(x->dev.store, NODE, CHUNK, &info));
	return info.unsettled;
}

/* What it is asked, answered with @status. */
static void answer(struct side *x, uint8_t op, uint16_t status)
{
	struct ash_msg m = {.h = {.status = status, .offset = op == ASH_OP_MARK ? THEIRS : 0}};
	struct sds_preq *preq = &x->s.repair->equal.query.preq;

	assert_true(preq_out(preq));
	preq->prepare(preq);
	assert_int_equal(preq->msg.h.op, op);
	if (op == ASH_OP_EQUAL) {
		assert_int_equal(preq->msg.h.offset, THEIRS);
		assert_int_equal(preq->msg.h.gen, x->pg.row.gen);
	}
	preq_cancel(preq);
	preq->answered(preq, &m);
}

static void seconds_pass(struct side *x, unsigned ticks)
{
	while (ticks-- > 0) {
		x->w.now_ns += SEC;
		x->w.port.turn_ns = x->w.now_ns;
		x->s.mdm_answered_ns = x->w.now_ns;
		equal_tick(&x->s, sds_now(&x->s));
	}
}

static void marks_go_when_all_is_on_every_copy(void **state)
{
	struct side *x = begin(0);

	write_everywhere(x, 0);
	assert_true(is_marked(x));
	seconds_pass(x, 1);
	answer(x, ASH_OP_MARK, ASH_ST_OK);
	answer(x, ASH_OP_EQUAL, ASH_ST_OK);
	assert_null(x->s.repair->equal.peer);
	seconds_pass(x, CLEARED_S);
	assert_false(is_marked(x));
	/* Nothing was changed since: nobody is asked again. */
	seconds_pass(x, 10);
	assert_false(preq_out(&x->s.repair->equal.query.preq));
	write_everywhere(x, 0);
	assert_true(is_marked(x));
	seconds_pass(x, 1);
	assert_true(preq_out(&x->s.repair->equal.query.preq));
	side_free(x);
}

static void changes_under_way_are_waited_for(void **state)
{
	struct side *x = begin(0);
	struct sds_op *op;

	write_everywhere(x, 0);
	op = begin_change(x, 8, 'b');
	while (op->local_busy)
		assert_true(simworld_step(&x->w));
	seconds_pass(x, 1);
	answer(x, ASH_OP_MARK, ASH_ST_OK);
	/* Here it is done. The other copy may never get it. */
	seconds_pass(x, 5);
	assert_false(preq_out(&x->s.repair->equal.query.preq));
	assert_true(is_marked(x));
	acknowledge(op);
	assert_int_equal(wait_for(x), 0);
	seconds_pass(x, 1);
	answer(x, ASH_OP_EQUAL, ASH_ST_OK);
	seconds_pass(x, CLEARED_S);
	assert_false(is_marked(x));
	side_free(x);
}

static void what_is_changed_meanwhile_stays_marked(void **state)
{
	struct side *x = begin(0);

	write_everywhere(x, 0);
	seconds_pass(x, 1);
	answer(x, ASH_OP_MARK, ASH_ST_OK);
	write_everywhere(x, 0);
	answer(x, ASH_OP_EQUAL, ASH_ST_OK);
	seconds_pass(x, CLEARED_S);
	assert_true(is_marked(x));
	/* The next round is for that. */
	answer(x, ASH_OP_MARK, ASH_ST_OK);
	answer(x, ASH_OP_EQUAL, ASH_ST_OK);
	seconds_pass(x, CLEARED_S);
	assert_false(is_marked(x));
	side_free(x);
}

static void marks_stay_while_a_copy_is_away(void **state)
{
	struct side *x = begin(0);

	write_everywhere(x, 0);
	seconds_pass(x, 1);
	answer(x, ASH_OP_MARK, ASH_ST_OK);
	other_leaves(x, 6);
	assert_null(ash_list_pop(&x->s.repair->equal.pgs));
	assert_int_equal(x->pg.equal, 0);
	preq_cancel(&x->s.repair->equal.query.preq);
	seconds_pass(x, 10);
	assert_false(preq_out(&x->s.repair->equal.query.preq));
	assert_true(is_marked(x));
	side_free(x);
}

/* ------------------------------------------------------------ rollbacks */

static void write_and_agree(struct side *x)
{
	write_everywhere(x, 0);
	seconds_pass(x, 1);
	answer(x, ASH_OP_MARK, ASH_ST_OK);
	answer(x, ASH_OP_EQUAL, ASH_ST_OK);
}

static void flags_stay_if_a_replica_leaves_before_the_mdm_knows_its_label(void **state)
{
	struct side *x = begin(0);

	write_and_agree(x);
	seconds_pass(x, 6);
	other_leaves(x, 6);
	seconds_pass(x, 60);
	assert_true(is_marked(x));
	side_free(x);
}

static void flags_stay_without_an_mdm(void **state)
{
	struct side *x = begin(0);

	write_and_agree(x);
	x->s.mdm_since_ns = 0;
	seconds_pass(x, 60);
	x->s.mdm_since_ns = sds_now(&x->s);
	seconds_pass(x, 6);
	assert_true(is_marked(x));
	seconds_pass(x, 3);
	assert_false(is_marked(x));
	side_free(x);
}

static void frequent_rounds_do_not_postpone_the_clearing(void **state)
{
	struct side *x = begin(0);

	write_and_agree(x);
	for (unsigned i = 0; i < CLEARED_S; i++) {
		peer_get(&x->s, 2, 0)->unequal = true;
		seconds_pass(x, 1);
		answer(x, ASH_OP_MARK, ASH_ST_OK);
		answer(x, ASH_OP_EQUAL, ASH_ST_OK);
	}
	assert_false(is_marked(x));
	side_free(x);
}

static void set_other(struct side *x, uint8_t replica_state, uint64_t left_gen)
{
	struct ash_row old = x->pg.row;

	x->pg.row.gen++;
	x->pg.row_ns = sds_now(&x->s);
	x->pg.row.replica[1].state = replica_state;
	x->pg.row.replica[1].left_gen = left_gen;
	recent_join_follow_row(&x->pg, &old);
}

/* The other replica, away since @left_gen, stays in sync for @seconds and leaves at 100. */
static uint64_t compared_since(uint64_t left_gen, unsigned seconds)
{
	struct side *x = begin(0);
	uint64_t since;

	set_other(x, ASH_REPLICA_BUILDING, left_gen);
	set_other(x, ASH_REPLICA_IN_SYNC, 0);
	seconds_pass(x, seconds);
	set_other(x, ASH_REPLICA_ABSENT, 100);
	seconds_pass(x, 60);
	set_other(x, ASH_REPLICA_BUILDING, 100);
	assert_int_equal(recent_join_since(&x->pg, x->pg.row.replica[0].device, 100), 100);
	since = recent_join_since(&x->pg, x->pg.row.replica[1].device, 100);
	side_free(x);
	return since;
}

static void a_resync_is_repeated_if_its_target_fails_right_after_it(void **state)
{
	assert_int_equal(compared_since(3, 6), 3);
	assert_int_equal(compared_since(0, 6), 0);
	assert_int_equal(compared_since(3, 8), 100);
}

/* ------------------------------------------------------------ the copy that is told */

static struct ash_msg said;

static struct ash_msg *say_alloc(struct ash_net *net)
{
	memset(&said, 0, sizeof(said));
	return &said;
}

static void say_free(struct ash_net *net, struct ash_msg *msg)
{
}

static void say_send(struct ash_conn *conn, struct ash_msg *msg)
{
	msg->sent(msg);
}

static uint16_t told(struct side *x, struct wire *p, uint8_t op, uint64_t gen, uint64_t mark)
{
	struct ash_msg msg = {.h = {.op = op, .node = POOL, .gen = gen, .offset = mark}};

	said.h.status = ASH_ST_INVALID;
	equal_message(&p->ses, &msg);
	return said.h.status;
}

static void stored(struct sds_store_op *op, int status)
{
	on_end(op->owner, status);
}

static void a_copy_believes_its_primary_of_the_same_generation(void **state)
{
	static const struct ash_net_ops ops = {
		.msg_alloc = say_alloc, .msg_free = say_free, .send = say_send};
	struct side *x = begin(1);
	struct sds_store_op op = {.kind = SDS_STORE_WRITE,
				  .node = NODE,
				  .chunk = CHUNK,
				  .blocks = BLOCKS,
				  .data = x->data,
				  .crc = x->crc,
				  .buf_index = -1,
				  .done = stored,
				  .owner = x};
	struct wire wire;
	uint64_t mark;

	wire_init(&wire, x);
	wire.net.ops = &ops;
	assert_int_equal(x->pg.role, ROLE_SECONDARY);
	fill(x, 'a');
	sds_store_submit(x->dev.store, &op);
	assert_int_equal(wait_for(x), 0);
	assert_true(is_marked(x));
	assert_int_equal(told(x, &wire, ASH_OP_MARK, 0, 0), ASH_ST_OK);
	mark = said.h.offset;
	assert_int_equal(told(x, &wire, ASH_OP_EQUAL, 4, mark), ASH_ST_RETRY);
	seconds_pass(x, CLEARED_S);
	assert_true(is_marked(x));
	assert_int_equal(told(x, &wire, ASH_OP_EQUAL, 5, mark), ASH_ST_OK);
	seconds_pass(x, CLEARED_S);
	assert_false(is_marked(x));
	side_free(x);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(marks_go_when_all_is_on_every_copy),
		cmocka_unit_test(changes_under_way_are_waited_for),
		cmocka_unit_test(what_is_changed_meanwhile_stays_marked),
		cmocka_unit_test(marks_stay_while_a_copy_is_away),
		cmocka_unit_test(flags_stay_if_a_replica_leaves_before_the_mdm_knows_its_label),
		cmocka_unit_test(flags_stay_without_an_mdm),
		cmocka_unit_test(frequent_rounds_do_not_postpone_the_clearing),
		cmocka_unit_test(a_resync_is_repeated_if_its_target_fails_right_after_it),
		cmocka_unit_test(a_copy_believes_its_primary_of_the_same_generation),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
