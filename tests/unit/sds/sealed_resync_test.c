// SPDX-License-Identifier: MIT
/* Stubs in reconciliation, resync and scrub. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/sealed_pair.h"

#define TWIN sds_twin(NODE)
#define SIBLING 31 /* of HEAD */
#define TICKS 20

/* ------------------------------------------------------------ reconciliation */

/* As with a third replica, whose changes a secondary logs. */
static void log_changes(struct pair *p)
{
	third_copy(p->y, ASH_REPLICA_ABSENT, EPOCH + 1);
	new_row(p->x, EPOCH + 1);
	p->y->pg.log.active = true;
}

/* The primary now plays a survivor that has none of the changes in the other's log. */
static void reconcile(struct pair *p)
{
	struct side *x = p->x;

	pg_enter(&x->pg, PG_RECONCILING);
	pair_pass(p, TICKS);
	assert_int_not_equal(x->pg.phase, PG_RECONCILING);
	pair_expect_equal(p, NODE);
}

static void reconciliation_reverts_a_stub(void **state)
{
	struct pair *p = *state;
	struct sds_stub first;

	pair_write(p, 0, 2, 'a');
	pair_seal(p, NODE);
	first = p->stub;
	log_changes(p);
	assert_int_equal(pair_step(p, op_seal_move(&p->task, 1, 0, 7, 9, NULL)), -ESTALE);
	pair_open(p, NODE);
	assert_int_equal(pair_step(p, op_seal_move(&p->task, 1, 0, 7, 9, NULL)), 0);
	side_store(p->x,
		   (struct sds_store_op){.kind = SDS_STORE_STUB, .node = TWIN, .stub = &first});
	reconcile(p);

	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = TWIN});
	p->y->pg.log.count = 0;
	change_log_add(
		&p->y->pg.log,
		&(struct sds_change){
			.node = TWIN, .chunk = CHUNK, .device = MINE, .first = 1, .blocks = 1});
	reconcile(p);
}

static void reconciliation_reverts_a_strip(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 1, 'a');
	log_changes(p);
	pair_seal(p, NODE);
	fill(p->x, 'a');
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_WRITE, .node = NODE, .blocks = 1});
	reconcile(p);
	expect(p->y, 0, 0, 'a');
}

/* ------------------------------------------------------------ resync */

static void start_resync(struct pair *p)
{
	pair_set_other(p, ASH_REPLICA_BUILDING);
	p->sent_count = 0;
	assert_true(sync_start(&p->x->s, &p->x->pg, &p->x->pg.row.replica[1]));
}

static void finish_resync(struct pair *p)
{
	pair_pass(p, TICKS);
	assert_int_equal(p->x->pg.sync->stage, SYNC_JOIN);
	pair_set_other(p, ASH_REPLICA_IN_SYNC);
	pair_pass(p, 1);
	assert_null(p->x->pg.sync);
	pair_expect_equal(p, NODE);
}

static void a_resync_sends_the_stub_before_it_frees_the_overlay(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_seal(p, NODE);
	start_resync(p);
	finish_resync(p);
	assert_true(pair_position_of(p, ASH_OP_REPL_STUB, TWIN) <
		    pair_position_of(p, ASH_OP_DROP_CHUNK, NODE));
}

static void a_resync_sends_the_overlay_before_it_drops_the_stub(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, ASH_CHUNK_BLOCKS, 'a');
	pair_seal(p, NODE);
	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_open(p, NODE);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), 0);
	start_resync(p);
	finish_resync(p);
	for (unsigned i = pair_position_of(p, ASH_OP_DROP_CHUNK, TWIN); i < p->sent_count; i++)
		assert_int_not_equal(p->sent[i].op, ASH_OP_XFER);
}

static void a_resync_carries_a_discard_of_sealed_blocks(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_seal(p, NODE);
	sds_store_settle(p->x->dev.store, TWIN, CHUNK);
	sds_store_settle(p->y->dev.store, TWIN, CHUNK);
	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_discard(p, 0, 1);
	start_resync(p);
	finish_resync(p);
}

/* The target has a block that the stub lacks, and must be stripped all the same. */
static void a_seal_during_a_resync_strips_the_target(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_discard(p, 0, 1);
	start_resync(p);
	p->deliveries = 1;
	pair_prepare(p, NODE);
	assert_true(p->x->pg.sync->open);
	preq_cancel(&p->x->pg.sync->preq); /* holds the inventory back */
	p->deliveries = -1;
	assert_int_equal(pair_commit(p), 0);
	assert_int_equal(pair_sent(p, ASH_OP_REPL_STRIP, NODE), 1);
	assert_false(side_has(p->y, NODE));
	preq_send(&p->x->pg.sync->peer->data, &p->x->pg.sync->preq);
	finish_resync(p);
}

static void surplus_chunks_go_oldest_first(void **state)
{
	const uint64_t theirs_only[] = {HEAD, sds_twin(HEAD), SIBLING};
	const uint64_t expected[] = {TWIN, NODE, sds_twin(HEAD), HEAD, SIBLING};
	struct sync_list mine = {0}, theirs = {0}, set = {0};
	struct sync_phases phases;

	sync_list_add(&mine, &(struct sds_chunk_info){.node = NODE, .chunk = CHUNK});
	sync_list_add(&mine, &(struct sds_chunk_info){.node = TWIN, .chunk = CHUNK});
	for (unsigned i = 0; i < 3; i++)
		sync_list_add(&theirs,
			      &(struct sds_chunk_info){.node = theirs_only[i], .chunk = CHUNK});
	assert_int_equal(sync_set(&mine, &theirs, 1, &set), 5);
	phases = sync_order_stubs(&set, &mine);
	assert_true(phases.chunks == 1 && phases.leftovers == 2 && set.count == 5);
	for (unsigned i = 0; i < set.count; i++)
		assert_int_equal(set.entry[i].node, expected[i]);
	sync_list_done(&mine);
	sync_list_done(&theirs);
	sync_list_done(&set);
}

/* ------------------------------------------------------------ scrub */

/* Return: a round was completed within @ticks. */
static bool try_scrub(struct pair *p, unsigned ticks)
{
	struct sds_scrub_state *state = &p->x->dev.scrub;
	uint64_t rounds = state->pos.rounds;

	p->x->s.registered = true;
	p->sent_count = 0;
	for (unsigned i = 0; i < ticks && state->pos.rounds == rounds; i++) {
		state->plan = (struct sds_scrub_plan){0};
		pair_pass(p, 1);
	}
	p->x->s.registered = false;
	return state->pos.rounds == rounds + 1;
}

static void scrub(struct pair *p)
{
	assert_true(try_scrub(p, 1000));
}

static void set_holder(struct pair *p, bool up, bool lost)
{
	Pb__Device device = PB__DEVICE__INIT, *devices = &device;
	Pb__Sds sds = PB__SDS__INIT, *sdss = &sds;
	Pb__Map map = PB__MAP__INIT;

	device.id = THIRD;
	device.sds = sds.id = 9;
	device.pool = POOL;
	device.number = p->stub.device[0];
	device.state = PB__DEVICE_STATE__DEVICE_UP;
	device.shards_lost = lost;
	sds.up = up;
	device.version = sds.version = ash_map_version(p->x->s.map) + 1;
	map.devices = &devices;
	map.sdss = &sdss;
	map.n_devices = map.n_sdss = 1;
	pair_apply(p, &map);
}

static void a_round_does_not_count_without_the_answer_of_a_holder(void **state)
{
	struct pair *p = *state;
	const struct sds_scrub_state *scrubbing = &p->x->dev.scrub;

	pair_write(p, 0, 2, 'a');
	pair_seal(p, NODE);
	p->away = 1;
	set_holder(p, false, false);
	assert_false(try_scrub(p, 100));
	assert_true(scrubbing->node == TWIN && !scrubbing->incomplete); /* it waits there */
	for (unsigned lost = 0; lost < 2; lost++) {
		set_holder(p, !lost, lost);
		while (!scrubbing->incomplete)
			assert_false(try_scrub(p, 1));
		assert_int_equal(sds_store_label(p->x->dev.store)->scrub.cursor, 0);
		assert_false(try_scrub(p, 100));
	}
	p->away = 0;
	scrub(p);
}

static void a_scrub_repairs_stubs_and_the_marks_that_hide_them(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_seal(p, NODE);
	scrub(p);
	assert_int_equal(pair_sent(p, ASH_OP_HASH, TWIN), 1);
	assert_int_equal(p->x->dev.scrub.differing, 0);

	p->stub.device[1] = 9;
	side_store(p->y,
		   (struct sds_store_op){.kind = SDS_STORE_STUB, .node = TWIN, .stub = &p->stub});
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_ZERO, .node = NODE, .blocks = 1});
	scrub(p);
	assert_int_equal(p->x->dev.scrub.differing, 2);
	pair_expect_equal(p, NODE);
}

static void a_scrub_reports_a_stub_with_too_few_shards(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 3, 'a');
	pair_seal(p, NODE);
	pair_write(p, 0, 1, 'b');
	p->destroyed = 1;
	scrub(p);
	assert_int_equal(p->verified, 3);
	assert_int_equal(p->x->dev.scrub.lost, 0);
	p->destroyed = 3;
	scrub(p);
	assert_int_equal(p->x->dev.scrub.lost, 2);
	assert_int_equal(sds_store_review_lost(p->x->dev.store)->count, 1);
	p->lost = 1 << 1;
	scrub(p);
	assert_int_equal(p->x->dev.scrub.lost, 2 + 1);

	pair_expect(p, "baa"); /* the shards are back */
	assert_int_equal(sds_store_review_lost(p->x->dev.store)->count, 0);
}

static void a_scrub_does_not_wait_for_a_replica_that_has_left(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 1, 'a');
	third_copy(p->x, ASH_REPLICA_IN_SYNC, EPOCH + 1);
	p->x->s.registered = true;
	p->deliveries = 0;
	pair_pass(p, TICKS);
	assert_true(preq_out(&p->x->s.repair->scrub[SCRUBS_MAX - 1].preq));
	assert_int_equal(p->x->s.ops_in_flight, 1);

	p->x->s.registered = false; /* no further piece begins */
	other_leaves(p->x, EPOCH + 2);
	assert_true(pg_is_calm(&p->x->pg));
	pair_pass(p, 1);
	assert_int_equal(p->x->s.ops_in_flight, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_setup, pair_teardown)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(reconciliation_reverts_a_stub),
		TEST(reconciliation_reverts_a_strip),
		TEST(a_resync_sends_the_stub_before_it_frees_the_overlay),
		TEST(a_resync_sends_the_overlay_before_it_drops_the_stub),
		TEST(a_resync_carries_a_discard_of_sealed_blocks),
		TEST(a_seal_during_a_resync_strips_the_target),
		TEST(surplus_chunks_go_oldest_first),
		TEST(a_scrub_repairs_stubs_and_the_marks_that_hide_them),
		TEST(a_scrub_reports_a_stub_with_too_few_shards),
		TEST(a_round_does_not_count_without_the_answer_of_a_holder),
		TEST(a_scrub_does_not_wait_for_a_replica_that_has_left),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
