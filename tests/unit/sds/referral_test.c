// SPDX-License-Identifier: MIT
/* A secondary refers its bad blocks to the primary, which repairs them in place. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/sealed_pair.h"

#define TICKS_PER_S (1000 / TICK_MS)
#define FAR_BLOCK 100 /* in another piece than block 1 */

/* The secondary's lease connection to the primary, at both ends. */
static struct wire out, in;

static int setup(void **state)
{
	struct sds_link *link;
	struct pair *p;

	pair_setup(state);
	p = *state;
	out = p->peer;
	in = p->client;
	in.sender.kind = ASH_SENDER_SDS;
	in.ses.conn = &in.conn;
	in.ses.sender = &in.sender;
	link = &peer_get(&p->y->s, 2, 0)->ctl;
	link->conn = &out.conn;
	link->state = LINK_UP;
	referral_init(&p->x->s);
	referral_init(&p->y->s);
	scrub_inventory_init(&p->y->s);
	pair_write(p, 0, FAR_BLOCK + 1, 'a');
	return 0;
}

static int read_block(struct side *x, uint16_t block)
{
	struct sds_store_op op = {
		.kind = SDS_STORE_READ, .node = NODE, .first_block = block, .blocks = 1};

	return side_try_store(x, op);
}

static void rot(struct side *x, uint16_t block)
{
	struct sds_store_op op = {
		.kind = SDS_STORE_WRITE, .node = NODE, .first_block = block, .blocks = 1};

	fill(x, 'a');
	side_store(x, op); /* to learn where it is */
	simdisk_rot(x->disk, x->at, 0);
}

static void rot_and_find(struct side *x, uint16_t block)
{
	rot(x, block);
	assert_int_equal(read_block(x, block), -EBADMSG);
	damage_refer(&x->dev.damage);
}

/* Return: the secondary's request in this tick, or NULL. */
static struct ash_msg *tick_secondary(struct pair *p)
{
	struct side *y = p->y;
	struct ash_msg *request;

	y->w.port.turn_ns = y->w.now_ns += TICK_MS * MS;
	out.answer = NULL;
	referral_tick(&y->s, y->w.now_ns);
	scrub_inventory_tick(&y->s, y->w.now_ns);
	request = out.answer;
	if (request)
		request->sent(request);
	return request;
}

/* Return: how many requests the secondary has sent. */
static unsigned pass(struct pair *p, unsigned ticks)
{
	unsigned requests = 0;

	while (ticks--) {
		struct ash_msg *request = tick_secondary(p);

		if (request) {
			struct sds_preq *preq = request->owner;

			requests++;
			session_message(&in.ses, request);
			preq_cancel(preq);
			preq->answered(preq, in.answer);
		}
		p->sent_count = 0;
		pair_pass(p, 1);
	}
	return requests;
}

static void both_replicas_are_repaired_and_stay_in_sync(void **state)
{
	struct pair *p = *state;

	rot(p->x, 2);
	rot_and_find(p->y, 1);
	rot_and_find(p->y, FAR_BLOCK);
	pass(p, 2 * TICKS_PER_S);
	assert_int_equal(read_block(p->y, 1), 0);
	assert_int_equal(read_block(p->y, FAR_BLOCK), 0);
	assert_int_equal(p->y->data[0], 'a');
	assert_int_equal(read_block(p->x, 2), 0);
	assert_false(p->x->pg.want.action || p->y->pg.want.action || p->y->pg.worn);
	assert_int_equal(p->x->dev.scrub.pos.done, 0);
	assert_int_equal(pass(p, 5 * TICKS_PER_S), 0);
	assert_false(p->y->dev.damage.referral.active);
}

/* As by the schedule, with one request per tick. */
static void check_inventory(struct pair *p)
{
	p->y->dev.scrub.inventory.active = true;
	pass(p, TICKS_PER_S);
	assert_false(p->y->dev.scrub.inventory.active);
}

static void a_chunk_that_only_the_secondary_has_is_restored(void **state)
{
	struct pair *p = *state;

	pair_discard(p, 3, FAR_BLOCK - 3);
	check_inventory(p);
	assert_int_equal(p->x->dev.scrub.differing, 0);
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = NODE});
	check_inventory(p);
	assert_int_equal(p->x->dev.scrub.differing, 4);
	pair_expect(p, "aaa.");
	pair_expect_equal(p, NODE);
}

static void a_cancelled_restore_is_repeated_by_the_next_pass(void **state)
{
	struct pair *p = *state;

	pair_discard(p, 3, FAR_BLOCK - 2);
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = NODE});
	pair_cancel_once(p, STEP_SCRUB_MEND, STEP_EXTENT);
	check_inventory(p);
	assert_false(p->cancel_due);
	assert_false(side_has(p->x, NODE));
	check_inventory(p);
	pair_expect(p, "aaa.");
	pair_expect_equal(p, NODE);
}

static void a_stub_that_only_the_secondary_has_is_reported_and_kept(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = sds_twin(NODE)});
	check_inventory(p);
	assert_int_equal(p->x->dev.scrub.differing, 1);
	assert_true(side_has(p->y, sds_twin(NODE)));
}

static void a_refused_block_is_referred_again(void **state)
{
	struct pair *p = *state;

	rot_and_find(p->y, 1);
	p->x->pg.ready_ns = UINT64_MAX;
	pg_enter(&p->x->pg, PG_AWAITING_LEASES);
	assert_in_range(pass(p, 200 * TICKS_PER_S), 5, 15);
	assert_int_equal(read_block(p->y, 1), -EBADMSG);
	end_startup(p->x);
	pass(p, 31 * TICKS_PER_S);
	assert_int_equal(read_block(p->y, 1), 0);
}

static void an_unanswered_request_is_repeated(void **state)
{
	struct pair *p = *state;

	rot_and_find(p->y, 1);
	while (!tick_secondary(p))
		;
	pass(p, 10 * TICKS_PER_S);
	assert_int_equal(read_block(p->y, 1), 0);
}

static void a_block_that_no_replica_has_is_referred_ever_more_rarely(void **state)
{
	struct pair *p = *state;

	rot(p->x, 1);
	rot(p->x, FAR_BLOCK);
	rot_and_find(p->y, 1);
	rot_and_find(p->y, FAR_BLOCK);
	assert_true(pass(p, 70 * TICKS_PER_S) >= 4);
	assert_int_equal(pass(p, 50 * TICKS_PER_S), 0);
	assert_int_equal(p->x->dev.scrub.lost, 0);
	assert_int_equal(sds_store_review_lost(p->x->dev.store)->count, 2);
}

static void a_secondary_that_has_become_the_primary_repairs_itself(void **state)
{
	struct pair *p = *state;

	rot_and_find(p->x, 1);
	for (unsigned i = 0; i < 2 * TICKS_PER_S; i++) {
		referral_tick(&p->x->s, p->x->w.now_ns);
		pair_pass(p, 1);
	}
	assert_int_equal(read_block(p->x, 1), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, pair_teardown)
	const struct CMUnitTest tests[] = {
		TEST(both_replicas_are_repaired_and_stay_in_sync),
		TEST(a_chunk_that_only_the_secondary_has_is_restored),
		TEST(a_cancelled_restore_is_repeated_by_the_next_pass),
		TEST(a_stub_that_only_the_secondary_has_is_reported_and_kept),
		TEST(a_refused_block_is_referred_again),
		TEST(an_unanswered_request_is_repeated),
		TEST(a_block_that_no_replica_has_is_referred_ever_more_rarely),
		TEST(a_secondary_that_has_become_the_primary_repairs_itself),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
