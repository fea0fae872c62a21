// SPDX-License-Identifier: MIT
/* When a resync refuses a list of changes, or gives up its session. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "sds/core/repair/equalize.h"
#include "tests/unit/sds/refusals/injection.h"
#include "tests/unit/sds/store_tamper.h"

/* ------------------------------------------------------------ lists of changes */

static int ask_for_changes(struct pair *p)
{
	struct ash_msg request = {.h = {.op = ASH_OP_REDO, .node = POOL, .gen = p->y->row.gen}};

	return pair_ask_other(p, &request);
}

static void only_a_returned_replica_lists_its_changes(void **state)
{
	struct pair *p = *state;

	pair_upgrade(p);
	assert_int_equal(ask_for_changes(p), ASH_ST_RETRY);
	outage(p, false);
	assert_int_equal(ask_for_changes(p), ASH_ST_RETRY);
	pair_set_other(p, ASH_REPLICA_BUILDING);
	assert_int_equal(ask_for_changes(p), ASH_ST_RETRY);
	set_return(p, ASH_RETURN_PROMOTABLE);
	assert_int_equal(ask_for_changes(p), ASH_ST_OK);
}

/* Both replicas crash after a write of block 3, whose record the primary loses. */
static void lose_a_write(struct pair *p)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];
	struct side *sides[] = {p->x, p->y};
	uint64_t end;

	pair_upgrade(p);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	ash_map_pool(p->x->s.map, POOL)->rebuild_grace_ms = 30000;
	for (unsigned i = 0; i < 2; i++) {
		sds_store_note_incompat(sides[i]->dev.store, SDS_INCOMPAT_REDO);
		while (!(tamper_durable_incompat(sides[i]->dev.store) & SDS_INCOMPAT_REDO))
			assert_true(simworld_step(&sides[i]->w));
	}
	pair_write(p, 0, 3, 'a');
	pair_write(p, 0, 3, 'a'); /* waits until the first write is anchored */
	end = tamper_journal_end(p->x->dev.store);
	pair_write(p, 3, 1, 'b');
	outage(p, false);
	for (unsigned i = 0; i < 2; i++) {
		struct side *x = sides[i];

		while (x->w.tasks)
			simworld_step(&x->w);
		simdisk_kill(x->disk);
		for (; x == p->x && end < tamper_journal_end(x->dev.store); end++)
			simdisk_poke(x->disk, tamper_journal_offset(x->dev.store, end), zeros);
		side_reopen(x);
		x->row.replica[0].incarnation = x->row.replica[1].incarnation = 2;
	}
	set_return(p, ASH_RETURN_AWAITED);
	end_startup(p->x);
}

static enum flaw { TRUNCATED, UNKNOWN_KIND, TWIN_LAYER, FLAWS } flaw;

static void spoil_the_list(struct pair *p, enum pair_event event)
{
	struct ash_msg *answer = p->peer.answer;
	struct ash_wire_redo wire;

	if (event != PAIR_REPLY || answer->h.op != ASH_OP_REDO)
		return;
	assert_true(answer->data_bytes >= sizeof(wire));
	memcpy(&wire, answer->data, sizeof(wire));
	if (flaw == TRUNCATED)
		answer->data_bytes--;
	else if (flaw == UNKNOWN_KIND)
		wire.zeroes = ash_put32(SDS_REDO_ZERO - SDS_REDO_WRITE + 1);
	else
		wire.layer = ash_put64(sds_twin(NODE));
	memcpy(answer->data, &wire, sizeof(wire));
	p->before = NULL;
}

/* Going on without the list would overwrite the only copy of an acknowledged write. */
static void a_malformed_list_is_requested_again(void **state)
{
	for (flaw = 0; flaw < FLAWS; flaw++) {
		struct pair *p;

		pair_setup(state);
		p = *state;
		lose_a_write(p);
		p->before = spoil_the_list;
		set_return(p, ASH_RETURN_PROMOTABLE);
		pair_pass(p, 1);
		assert_int_equal(pair_sent(p, ASH_OP_REDO, POOL), 1);
		assert_int_equal(p->x->dev.differing.redone_blocks, 0);
		pair_pass(p, 1000 / TICK_MS + RESYNC_TICKS);
		assert_int_equal(pair_sent(p, ASH_OP_REDO, POOL), 2);
		pair_expect(p, "aaab");
		pair_expect_equal(p, NODE);
		pair_teardown(state);
	}
}

/* ------------------------------------------------------------ sessions */

/* PGs of another pool, with the row of the pair's, take every session. */
static void take_all_sessions(struct side *x, struct sds_pool *pool)
{
	for (uint32_t i = 0; i < SYNCS_MAX; i++) {
		struct sds_pg *pg = &pool->pg[i];

		pg_init(pg, &x->s, pool, i);
		pg->row = x->pg.row;
		pg->role = ROLE_PRIMARY;
		pg->dev = &x->dev;
		assert_true(sync_start(&x->s, pg, &pg->row.replica[1]));
		pg->sync->done_blocks = 100;
	}
}

static void waiting_writes_end_the_paced_session_that_has_done_least(void **state)
{
	static struct sds_pg paced[SYNCS_MAX];
	static struct sds_pool pool = {.id = POOL + 1, .pgs = SYNCS_MAX, .pg = paced};
	struct pair *p = *state;
	struct sds *s = &p->x->s;

	p->deliveries = 0;
	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_set_other(p, ASH_REPLICA_BUILDING);
	take_all_sessions(p->x, &pool);
	paced[7].sync->done_blocks--;
	sync_look(s, sds_now(s));
	assert_false(paced[7].sync->failed);

	ash_map_pool(s->map, POOL)->write_minimum = 2;
	sync_look(s, sds_now(s));
	sync_look(s, sds_now(s)); /* before that session has ended */
	pair_run(p);
	assert_non_null(p->x->pg.sync);
	for (unsigned i = 0; i < SYNCS_MAX; i++)
		assert_int_equal(paced[i].sync && !paced[i].sync->failed, i != 7);

	for (unsigned i = 0; i < SYNCS_MAX; i++)
		sync_fail(&s->repair->sync[i], "the test is over", 1000);
	pair_run(p);
	assert_int_equal(s->repair->syncs, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		PAIR_TEST(only_a_returned_replica_lists_its_changes),
		cmocka_unit_test(a_malformed_list_is_requested_again),
		PAIR_TEST(waiting_writes_end_the_paced_session_that_has_done_least),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
