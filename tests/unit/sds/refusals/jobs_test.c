// SPDX-License-Identifier: MIT
/* When a background job stops, waits, or has a replica dropped. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/core/op/chunk_layers.h"
#include "sds/core/regroup.h"
#include "sds/core/repair/equalize.h"
#include "sds/core/store/regions.h"
#include "tests/unit/sds/refusals/injection.h"
#include "tests/unit/sds/store_tamper.h"

/* ------------------------------------------------------------ sealing */

static void only_a_serving_primary_begins_to_seal(void **state)
{
	struct pair *p = *state;
	struct sds_seal_task task = {0};

	assert_int_equal(op_seal_open(&task, &p->y->dev, NODE, CHUNK), -ESTALE);
	p->x->s.stopping = true;
	assert_int_equal(op_seal_open(&task, &p->x->dev, NODE, CHUNK), -ESTALE);
}

static void a_last_replicas_damaged_block_is_not_given_up(void **state)
{
	struct pair *p = *state;

	pair_set_other(p, ASH_REPLICA_ABSENT);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_FAILED, 0);
	damage(p->x, NODE, GARBAGE);
	pair_open(p, NODE);
	p->refusal = ASH_ST_MEDIUM;
	assert_int_equal(pair_step(p, op_seal_read(&p->task, &p->input)), -EBADMSG);
}

static void a_drain_clears_nothing_above_another_stub(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	source_over_nothing(p);
	p->folds = true;
	pair_set_layers(p, true);
	pair_prepare_fold(p);
	p->task.seal_id = p->stub.seal;
	assert_int_equal(pair_step(p, op_seal_drain(&p->task)), -ECANCELED);
	pair_expect(p, "aba.");
}

static void a_merge_source_is_not_unsealed(void **state)
{
	struct pair *p = *state;

	sealed_source(p);
	pair_set_layers(p, true);
	pair_open(p, HEAD);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), -EBUSY);
	assert_false(side_has(p->x, HEAD));
}

/* The absent replica has those blocks only as shards, and could not repair the copy. */
static void a_chunk_is_not_unsealed_right_after_a_replica_has_left(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_open(p, NODE);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), -EBUSY);
	assert_int_equal(p->shard_reads, 0);
}

/* The retry of a write, block by block, would mark the whole chunk bad. */
static void a_last_replica_keeps_its_overlay_if_the_strip_is_refused(void **state)
{
	struct pair *p = *state;

	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_prepare(p, NODE);
	inject_status(SDS_STORE_STRIP, -ESTALE);
	assert_int_equal(pair_commit(p), -ESTALE);
	assert_int_equal(state_in(p->x, NODE), ASH_BLK_DATA);
	pair_expect(p, "aaa.");
}

/* ------------------------------------------------------------ merges */

static void a_last_replica_has_a_write_retried_until_its_chunk_can_grow(void **state)
{
	const uint32_t at = 100 * ASH_BLOCK_BYTES, bytes = SDS_SMALL_BLOCKS_MAX * ASH_BLOCK_BYTES;
	struct pair *p = *state;
	uint64_t offset;
	uint8_t block_state;

	pair_allow_small_chunks(p);
	pair_write(p, 8, 1, NEW);
	pair_set_other(p, ASH_REPLICA_ABSENT);
	assert_true(sds_store_block_offset(p->x->dev.store, HEAD, CHUNK, 8, &offset));
	simdisk_medium_error(p->x->disk, offset);
	assert_int_equal(pair_write_bytes(p, at, bytes, NEW), ASH_ST_RETRY);
	sds_store_states(p->x->dev.store, HEAD, CHUNK, 100, 1, &block_state);
	assert_int_equal(block_state, ASH_BLK_INHERIT);
	p->x->w.port.turn_ns = p->x->w.now_ns += 51 * SEC;
	assert_int_equal(pair_write_bytes(p, at, bytes, NEW), ASH_ST_OK);
}

static void a_merge_that_would_grow_a_chunk_pauses_without_room(void **state)
{
	struct pair *p = *state;

	pair_allow_small_chunks(p);
	for (unsigned i = 0; i < SDS_SMALL_BLOCKS_MAX - 1; i++)
		pair_write(p, 8 + 2 * i, 1, NEW);
	pair_set_layers(p, true);
	assert_true(merge_takes_space(&p->x->dev, ash_map_layer(p->x->s.map, HEAD), CHUNK));
	p->refusal = ASH_ST_NOSPACE;
	pair_pass(p, RESYNC_TICKS);
	assert_int_equal(p->merge_wait, MERGE_LACKS_ROOM);
	assert_int_equal(pair_sent(p, ASH_OP_REPL_DISCARD, HEAD), 0);
	pair_expect(p, "aaa.....b.b");
}

/* ------------------------------------------------------------ resyncs */

static struct sds_sync *start_resync(struct pair *p, int deliveries)
{
	struct sds_sync *session;

	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_write(p, HIT, 1, NEW);
	pair_set_other(p, ASH_REPLICA_BUILDING);
	p->deliveries = deliveries;
	assert_true(sync_start(&p->x->s, &p->x->pg, &p->x->pg.row.replica[1]));
	session = p->x->pg.sync;
	pair_pass(p, RESYNC_TICKS);
	return session;
}

static void expect_end(struct pair *p, const struct sds_sync *session)
{
	assert_true(session->failed);
	pair_run(p);
	assert_true(is_unlocked(p->x));
	assert_int_not_equal(p->x->pg.want.action, PB__PG_ACTION__PG_JOIN);
}

static void a_resync_ends_at_a_malformed_hash(void **state)
{
	struct sds_sync *session = start_resync(*state, 2);
	struct ash_wire_blockhash hashes[SYNC_STEP_BLOCKS] = {[HIT].state = ASH_BLK_BAD + 1};

	pair_reply(
		*state, ASH_OP_HASH,
		&(struct ash_msg){.data = (uint8_t *)hashes,
				  .data_bytes = session->lane[0].work->blocks * sizeof(hashes[0])});
	expect_end(*state, session);
}

static void a_step_without_room_ends_also_while_a_join_is_in_flight(void **state)
{
	struct pair *p = *state;
	struct sds_sync *session = start_resync(p, 2);

	p->x->pg.proposed = true;
	pair_reply(p, ASH_OP_HASH, &(struct ash_msg){.h.status = ASH_ST_NOSPACE});
	expect_end(p, session);
}

/* Its inventories are those of the former PG. */
static void a_resync_ends_when_its_pool_is_regrouped(void **state)
{
	struct pair *p = *state;
	struct sds_sync *session = start_resync(p, 2);

	regroup_apply(&p->x->s);
	assert_false(session->failed);
	p->x->pool.regrouped = true;
	regroup_apply(&p->x->s);
	expect_end(p, session);
}

static void a_join_without_an_answer_asks_for_a_new_generation(void **state)
{
	struct pair *p = *state;
	struct sds_pg *pg = &p->x->pg;

	start_resync(p, -1);
	pg_tick(&p->x->s, pg->promised_ns + 30 * SEC);
	assert_int_equal(pg->want.action, PB__PG_ACTION__PG_JOIN);
	pg_tick(&p->x->s, pg->promised_ns + 31 * SEC);
	assert_int_equal(pg->want.action, PB__PG_ACTION__PG_BUMP);
	assert_true(pg_needs(pg, 1));
}

static void refuse_report(struct ash_ctl *ctl, const Pb__Request *req, uint32_t timeout_ms,
			  void (*done)(void *arg, int result, const Pb__Reply *reply), void *arg)
{
	Pb__PgReportReply answers = PB__PG_REPORT_REPLY__INIT;
	Pb__PgAnswer answer = PB__PG_ANSWER__INIT, *list = &answer;
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__Row row = PB__ROW__INIT;

	row.pool = POOL;
	row.gen = req->pg_report->changes[0]->expect_gen;
	answer.row = &row;
	answers.n_answers = 1;
	answers.answers = &list;
	reply.r_case = PB__REPLY__R_PG_REPORT;
	reply.pg_report = &answers;
	done(arg, 0, &reply);
}

/* Only a new generation ends a promise, or lets a primary serve that has said it has stopped. */
static void expect_bump_after_refusal(struct pair *p, Pb__PgAction action)
{
	static const struct ash_ctl_ops ops = {.call = refuse_report};
	static struct ash_ctl ctl = {.ops = &ops};

	assert_int_equal(p->x->pg.want.action, action);
	p->x->s.ctl = &ctl;
	p->x->s.registered = true;
	mdm_report(&p->x->s);
	assert_int_equal(p->x->pg.want.action, PB__PG_ACTION__PG_BUMP);
}

static void a_refused_join_asks_for_a_new_generation(void **state)
{
	struct pair *p = *state;

	start_resync(p, -1);
	expect_bump_after_refusal(p, PB__PG_ACTION__PG_JOIN);
	assert_true(pg_needs(&p->x->pg, 1));
}

static void a_refused_handover_asks_for_a_new_generation(void **state)
{
	struct pair *p = *state;

	p->x->s.registered = true;
	p->x->row.handover = 1;
	next_row(p);
	hand_turn(&p->x->s);
	expect_bump_after_refusal(p, PB__PG_ACTION__PG_HANDED);
	assert_false(pg_may(&p->x->pg, PG_TO_ANSWER));
}

/* ------------------------------------------------------------ returned replicas */

static struct sds_sync *start_equalizer(struct pair *p)
{
	struct sds_chunk_use use = chunk_use_whole(&p->x->s, NODE, CHUNK);

	outage(p, false);
	set_return(p, ASH_RETURN_PROMOTABLE);
	p->deliveries = 0;
	assert_false(equalize_admit(&p->x->pg, &use));
	pair_run(p);
	return &p->x->s.repair->equalizers.job[0]->sync;
}

static void expect_still_unequal(struct pair *p)
{
	struct sds_chunk_use use = chunk_use_whole(&p->x->s, NODE, CHUNK);

	p->deliveries = -1;
	pair_run(p);
	assert_true(is_unlocked(p->x));
	assert_int_equal(returned_unequal(&p->x->pg, returned_find(&p->x->pg, OTHER), &use),
			 ASH_REGIONS_ALL);
}

static void an_equalizer_ends_when_its_pool_is_regrouped(void **state)
{
	struct pair *p = *state;

	start_equalizer(p);
	p->x->pool.regrouped = true;
	regroup_apply(&p->x->s);
	expect_still_unequal(p);
}

/* The volume keeps the number as its node, so the runner does not cancel the step. */
static void an_equalizer_ends_if_its_layer_is_retired_during_the_listing(void **state)
{
	Pb__Layer head = PB__LAYER__INIT, *layers = &head;
	Pb__Removed root = PB__REMOVED__INIT, *removed[] = {&root};
	Pb__Map pb = PB__MAP__INIT;
	struct pair *p = *state;

	pair_set_layers(p, true);
	start_equalizer(p);
	root.kind = PB__KIND__KIND_LAYER;
	root.id = NODE;
	head.id = HEAD;
	head.pool = POOL;
	head.vtree = VTREE;
	head.size = 1ULL << 30;
	head.version = root.version = ash_map_version(p->x->s.map) + 1;
	pb.layers = &layers;
	pb.removed = removed;
	pb.n_layers = pb.n_removed = 1;
	pair_apply(p, &pb);
	pair_reply(p, ASH_OP_LAYERS, &(struct ash_msg){0});
	expect_still_unequal(p);
}

/* Nothing tells any more which ranges it lacks. */
static void a_late_replica_is_dropped_once_the_table_of_ranges_has_overflowed(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	set_return(p, ASH_RETURN_AWAITED);
	p->x->pg.returns.overflowed = true;
	set_return(p, ASH_RETURN_CATCHING_UP);
	pair_pass(p, RESYNC_TICKS);
	assert_int_equal(p->x->pg.want.action, PB__PG_ACTION__PG_DROP);
	assert_int_equal(p->x->pg.want.device, OTHER);
}

static const struct sds_equalizer *urgent_job(const struct pair *p)
{
	const struct sds_equalizers *all = &p->x->s.repair->equalizers;

	for (unsigned i = 0; i < all->running; i++)
		if (all->job[i]->task == EQUALIZE_RANGE && all->job[i]->slot == EQUALIZE_URGENT)
			return all->job[i];
	return NULL;
}

static void miss_a_chunk(struct pair *p)
{
	outage(p, false);
	set_return(p, ASH_RETURN_AWAITED);
	pair_write(p, 0, ASH_CHUNK_BLOCKS, 'n');
}

static void start_catch_up(struct pair *p)
{
	p->deliveries = 4;
	set_return(p, ASH_RETURN_CATCHING_UP);
	pair_pass(p, 1);
}

static void add_returned_third(struct pair *p, enum ash_return_state state)
{
	p->x->row.replicas = 3;
	p->x->row.replica[2] = (struct ash_replica){.device = THIRD,
						    .sds = 3,
						    .incarnation = 1,
						    .state = ASH_REPLICA_BUILDING,
						    .returned = (uint8_t)state,
						    .left_gen = p->x->row.shrunk_at};
	next_row(p);
}

/* The one that lacks less may have the slower disk. */
static void the_catch_up_of_each_late_replica_is_urgent(void **state)
{
	struct pair *p = *state;
	struct sds_chunk_use use;

	miss_a_chunk(p);
	add_returned_third(p, ASH_RETURN_CATCHING_UP);
	use = p->x->pg.returns.entry[0].used;
	returned_note_equal(&p->x->pg, returned_find(&p->x->pg, THIRD), &use);
	start_catch_up(p);
	assert_non_null(urgent_job(p));
	assert_int_equal(urgent_job(p)->sync.device, OTHER);
}

/* The policy applies from then on, so the job would keep other PGs from their second replica. */
static void a_catch_up_that_is_overtaken_gives_up_its_urgent_slot(void **state)
{
	struct pair *p = *state;

	miss_a_chunk(p);
	start_catch_up(p);
	assert_non_null(urgent_job(p));
	add_returned_third(p, ASH_RETURN_PROMOTABLE);
	pair_pass(p, 1);
	assert_true(urgent_job(p) && !urgent_job(p)->sync.failed); /* a step is in flight */
	for (unsigned i = 0; urgent_job(p); i++) {
		p->deliveries = 1;
		pair_pass(p, 1);
		assert_true(i < 100);
	}
	assert_int_equal(returned_find(&p->x->pg, OTHER)->owed, 1);
	p->deliveries = -1;
	pair_pass(p, RESYNC_TICKS);
	assert_int_equal(p->x->pg.want.action, PB__PG_ACTION__PG_CAUGHT_UP);
	pair_expect_equal(p, NODE);
}

/* The third replica is still starting, and may have the block that the other two have lost. */
static void an_equalizer_gives_way_while_a_witness_is_awaited(void **state)
{
	Pb__Device third = PB__DEVICE__INIT, *devices = &third;
	Pb__Map pb = PB__MAP__INIT;
	struct pair *p = *state;
	struct sds_sync *job;

	third.id = THIRD;
	third.sds = 3;
	third.incarnation = 1;
	third.state = PB__DEVICE_STATE__DEVICE_DOWN;
	third.version = ash_map_version(p->x->s.map) + 1;
	pb.devices = &devices;
	pb.n_devices = 1;
	pair_apply(p, &pb);
	damage(p->x, NODE, GARBAGE);
	damage(p->y, NODE, GARBAGE);
	p->x->row.replicas = 3;
	p->x->row.replica[2] = (struct ash_replica){
		.device = THIRD, .sds = 3, .incarnation = 1, .left_gen = p->x->row.gen + 1};
	job = start_equalizer(p);
	assert_true(witness_is_awaited(&p->x->pg));
	p->deliveries = 100;
	pair_run(p);
	assert_true(job->failed);
	assert_int_equal(state_in(p->x, NODE), ASH_BLK_DATA);
	expect_still_unequal(p);
}

/* ------------------------------------------------------------ failovers and strays */

static void a_new_primary_whose_device_is_gone_leaves(void **state)
{
	struct pair *p = *state;

	change_log_add(&p->x->pg.log, &(struct sds_change){.node = NODE,
							   .chunk = CHUNK,
							   .gen = EPOCH,
							   .device = MINE,
							   .number = 1,
							   .blocks = 1});
	inject_status(SDS_STORE_READ, -ENODEV);
	pg_enter(&p->x->pg, PG_RECONCILING);
	pair_run(p);
	expect_to_leave(p->x);
	assert_int_equal(p->x->pg.phase, PG_RECONCILING);
}

/* Return: the chunk is still there after the step that waited for its lock meanwhile. */
static bool stray_survives(struct pair *p, void (*meanwhile)(struct side *x))
{
	struct side *x = p->x;
	struct sds_range held;

	x->s.registered = true;
	x->row.replica[0] = (struct ash_replica){
		.device = THIRD, .sds = 3, .incarnation = 1, .state = ASH_REPLICA_IN_SYNC};
	next_row(p);
	lock_chunk(x, &held, chain_lock_key(&x->s, NODE));
	stray_turn(&x->s);
	assert_non_null(x->s.repair->stray.op);
	if (meanwhile)
		meanwhile(x);
	sds_range_unlock(&x->s.locks, &held);
	pair_run(p);
	return side_has(x, NODE);
}

static void hang(struct side *x)
{
	x->dev.hangs = true;
}

static void reopen(struct side *x)
{
	x->dev.label.incarnation++;
}

static void a_stray_chunk_is_freed(void **state)
{
	assert_false(stray_survives(*state, NULL));
}

static void a_stray_chunk_stays_on_a_hung_device(void **state)
{
	assert_true(stray_survives(*state, hang));
}

static void a_stray_chunk_stays_on_a_device_that_the_mdm_has_not_admitted(void **state)
{
	assert_true(stray_survives(*state, reopen));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		PAIR_TEST(only_a_serving_primary_begins_to_seal),
		PAIR_TEST(a_last_replicas_damaged_block_is_not_given_up),
		PAIR_TEST(a_drain_clears_nothing_above_another_stub),
		PAIR_TEST(a_merge_source_is_not_unsealed),
		PAIR_TEST(a_chunk_is_not_unsealed_right_after_a_replica_has_left),
		PAIR_TEST(a_last_replica_keeps_its_overlay_if_the_strip_is_refused),
		PAIR_TEST(a_last_replica_has_a_write_retried_until_its_chunk_can_grow),
		PAIR_TEST(a_merge_that_would_grow_a_chunk_pauses_without_room),
		PAIR_TEST(a_resync_ends_at_a_malformed_hash),
		PAIR_TEST(a_step_without_room_ends_also_while_a_join_is_in_flight),
		PAIR_TEST(a_resync_ends_when_its_pool_is_regrouped),
		PAIR_TEST(a_join_without_an_answer_asks_for_a_new_generation),
		PAIR_TEST(a_refused_join_asks_for_a_new_generation),
		PAIR_TEST(a_refused_handover_asks_for_a_new_generation),
		PAIR_TEST(an_equalizer_ends_when_its_pool_is_regrouped),
		PAIR_TEST(an_equalizer_ends_if_its_layer_is_retired_during_the_listing),
		PAIR_TEST(a_late_replica_is_dropped_once_the_table_of_ranges_has_overflowed),
		PAIR_TEST(the_catch_up_of_each_late_replica_is_urgent),
		PAIR_TEST(a_catch_up_that_is_overtaken_gives_up_its_urgent_slot),
		PAIR_TEST(an_equalizer_gives_way_while_a_witness_is_awaited),
		PAIR_TEST(a_new_primary_whose_device_is_gone_leaves),
		PAIR_TEST(a_stray_chunk_is_freed),
		PAIR_TEST(a_stray_chunk_stays_on_a_hung_device),
		PAIR_TEST(a_stray_chunk_stays_on_a_device_that_the_mdm_has_not_admitted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
