// SPDX-License-Identifier: MIT
/* Stubs in merges, folds and pruning. */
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

static bool is_merged(struct pair *p)
{
	await_label(p->x);
	struct ash_htab busy = op_busy_nodes(&p->x->s);
	bool done = merge_is_done(&p->x->s, &busy, ash_map_layer(p->x->s.map, HEAD));

	ash_htab_done(&busy);
	return done;
}

/* Both layers are sealed, and the volume reads "abba". */
static void seal_two_layers(struct pair *p)
{
	pair_write(p, 0, 4, 'a');
	pair_seal(p, NODE);
	pair_set_layers(p, false);
	pair_write(p, 1, 2, 'b');
	pair_seal(p, HEAD);
}

/* ------------------------------------------------------------ merges */

static void a_layer_is_merged_only_when_its_stub_is_gone(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_set_layers(p, true);
	assert_false(is_merged(p));
	assert_false(merge_layer_is_empty(&p->x->s, &(struct ash_htab){0},
					  ash_map_layer(p->x->s.map, HEAD)));
	pair_pass(p, TICKS);
	assert_true(is_merged(p));
	assert_false(side_has(p->y, sds_twin(HEAD)));
	assert_int_equal(p->hinted[2], 3);
	pair_expect(p, "abba");
	pair_expect_equal(p, NODE);
}

static void a_merge_clears_a_stub_before_its_overlay(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_write(p, 1, 1, 'c');
	pair_set_layers(p, true);
	pair_pass(p, TICKS);
	assert_true(pair_position_of(p, ASH_OP_REPL_DISCARD, sds_twin(HEAD)) <
		    pair_position_of(p, ASH_OP_REPL_DISCARD, HEAD));
	pair_expect(p, "acba");
}

/* Damages the first write of two blocks of 'b', before the next read. */
struct bad_write {
	struct simdisk *disk;
	uint64_t offset;
	bool done;
};

static int damage_copy(void *arg, const struct ash_disk_op *op)
{
	struct bad_write *w = arg;

	if (!w->offset && op->kind == ASH_DISK_WRITE && op->bytes == 2 * ASH_BLOCK_BYTES &&
	    *(const uint8_t *)op->iov[0].iov_base == 'b') {
		w->offset = op->offset;
	} else if (w->offset && !w->done && op->kind == ASH_DISK_READ) {
		simdisk_rot(w->disk, w->offset, 0);
		w->done = true;
	}
	return 0;
}

static void a_last_replica_reads_its_copy_back_before_it_frees_the_source(void **state)
{
	struct pair *p = *state;
	struct bad_write w = {.disk = p->x->disk};

	pair_write(p, 0, 4, 'a');
	pair_set_layers(p, false);
	pair_write(p, 1, 2, 'b');
	pair_set_other(p, ASH_REPLICA_ABSENT);
	simdisk_set_fault(w.disk, damage_copy, &w);
	pair_set_layers(p, true);
	pair_pass(p, TICKS);
	assert_false(side_has(p->x, HEAD));
	pair_expect(p, "abba");
	assert_true(w.done);
	simdisk_set_fault(w.disk, NULL, NULL);
}

static void a_write_stays_above_a_merging_stub(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_set_layers(p, true);
	pair_write(p, 1, 1, 'c');
	pair_discard(p, 2, 1);
	pair_expect(p, "ac.a");
	pair_pass(p, TICKS);
	assert_true(is_merged(p));
	pair_expect(p, "ac.a");
}

static void merged_zeros_hide_the_stub_of_the_target(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_discard(p, 0, 1);
	pair_set_layers(p, true);
	pair_pass(p, TICKS);
	assert_true(is_merged(p));
	pair_expect(p, ".bba");
}

static void a_merge_waits_for_unavailable_shards(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_set_layers(p, true);
	p->shard_status = -EAGAIN;
	pair_pass(p, TICKS);
	assert_false(is_merged(p));
	p->shard_status = 0;
	pair_pass(p, TICKS);
	assert_true(is_merged(p));
	pair_expect(p, "abba");
}

static void pass_seconds(struct pair *p, unsigned seconds)
{
	for (unsigned i = 0; i < seconds; i += 5) {
		p->x->w.now_ns += 5 * SEC;
		pair_pass(p, 2);
	}
}

static void a_merge_outlasts_read_errors_of_the_holders(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_set_layers(p, true);
	p->shard_status = -ENODATA;
	p->shard_reads = 0;
	pass_seconds(p, 120);
	assert_false(is_merged(p));
	assert_in_range(p->shard_reads, 4, 4 * 13);
	p->shard_status = 0;
	pass_seconds(p, 20);
	assert_true(is_merged(p));
	pair_expect(p, "abba");
}

static int fail_reads(void *arg, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_READ ? -EIO : 0;
}

static void a_merge_outlasts_read_errors_of_all_replicas(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_set_layers(p, false);
	pair_write(p, 1, 1, 'b');
	pair_set_layers(p, true);
	simdisk_set_fault(p->x->disk, fail_reads, NULL);
	simdisk_set_fault(p->y->disk, fail_reads, NULL);
	pass_seconds(p, 20);
	assert_false(is_merged(p));
	simdisk_set_fault(p->x->disk, NULL, NULL);
	simdisk_set_fault(p->y->disk, NULL, NULL);
	pass_seconds(p, 20);
	assert_true(is_merged(p));
	pair_expect(p, "ab");
}

static void a_merge_marks_destroyed_blocks_bad(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_set_layers(p, true);
	p->shard_status = -ENODATA;
	pass_seconds(p, 200);
	assert_true(is_merged(p));
	p->shard_status = 0;
	pair_expect(p, "a");
	assert_int_equal(pair_request(p, ASH_OP_READ, 4096, 4096, 0), ASH_ST_MEDIUM);
}

static void a_merge_never_gives_up_on_a_disk_that_fails_all_reads(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_set_layers(p, true);
	p->shard_status = -ENODATA;
	p->may_return = true;
	pass_seconds(p, 600);
	assert_false(is_merged(p));
	assert_int_equal(p->merge_wait, MERGE_LACKS_SHARDS);
	p->shard_status = 0;
	pass_seconds(p, 20);
	assert_true(is_merged(p));
	pair_expect(p, "abba");
}

/* ------------------------------------------------------------ folds */

static void begin_folding(struct pair *p)
{
	p->folds = true;
	pair_set_layers(p, true);
}

static uint64_t extents(const struct pair *p)
{
	return sds_store_extents_of(p->y->dev.store, NODE) +
	       sds_store_extents_of(p->y->dev.store, HEAD);
}

/* Plays the job that the merge has asked for. */
static void run_fold(struct pair *p)
{
	int status;

	assert_int_equal(p->fold_top, HEAD);
	p->fold_top = 0;
	pair_prepare_fold(p);
	for (status = pair_commit(p); status == -EINPROGRESS;)
		status = pair_step(p, op_seal_drain(&p->task));
	assert_int_equal(status, 0);
	merge_fold_ended(&p->x->dev, 0);
}

static void finish_merge(struct pair *p, const char *blocks)
{
	pair_expect(p, blocks);
	pair_pass(p, TICKS);
	assert_true(is_merged(p));
	pair_expect(p, blocks);
	pair_expect_equal(p, NODE);
	pair_expect_equal(p, HEAD);
}

static void a_merge_unseals_nothing(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	begin_folding(p);
	pair_pass(p, TICKS);
	assert_int_equal(extents(p), 0);
	run_fold(p);
	finish_merge(p, "abba");
	assert_int_equal(extents(p), 0);
	assert_true(p->hinted[1] == 3 && p->hinted[2] == 3);
}

static void a_merge_without_room_frees_hidden_stubs_and_says_why_it_waits(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	pair_discard(p, 0, 1);
	pair_write(p, 3, 1, 'c');
	p->fold_refusal = -ENOLINK;
	begin_folding(p);
	pair_pass(p, TICKS);
	assert_false(side_has(p->x, TWIN) || side_has(p->y, TWIN));
	assert_true(p->sent[pair_position_of(p, ASH_OP_REPL_DISCARD, TWIN)].flags &
		    ASH_F_FLUSH_FIRST);
	assert_false(side_has(p->y, NODE));
	assert_int_equal(p->merge_wait, MERGE_LACKS_ROOM);
	p->fold_refusal = 0;
	pass_seconds(p, 5);
	run_fold(p);
	assert_int_equal(p->merge_wait, MERGE_GOES_ON);
	finish_merge(p, ".bbc");
}

static void a_fold_keeps_the_changes_since_its_read(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	begin_folding(p);
	pair_prepare_fold(p);
	pair_write(p, 1, 1, 'c'); /* to the source */
	pair_write(p, 0, 1, 'd'); /* to the target, or where the extent is */
	pair_discard(p, 3, 1);
	assert_int_equal(pair_commit(p), 0);
	finish_merge(p, "dcb.");
}

static void a_fold_keeps_the_zero_marks_and_bad_blocks_of_its_sources(void **state)
{
	struct sds_store_op bad = {
		.kind = SDS_STORE_BAD, .node = HEAD, .first_block = 4, .blocks = 1};
	struct pair *p = *state;

	pair_write(p, 0, 6, 'a');
	pair_set_layers(p, false);
	pair_write(p, 0, 4, 'b');
	pair_seal(p, HEAD);
	pair_write(p, 0, 1, 'c'); /* its discard must stop short of the marks */
	pair_discard(p, 1, 1);
	side_store(p->x, bad);
	side_store(p->y, bad);
	begin_folding(p);
	pair_pass(p, TICKS);
	run_fold(p);
	finish_merge(p, "c.bb");
	assert_int_equal(pair_request(p, ASH_OP_READ, 4 * 4096, 4096, 0), ASH_ST_MEDIUM);
}

static void expect_block(struct pair *p, const struct side *x, unsigned block, uint8_t with)
{
	const uint64_t layers[] = {HEAD, NODE};

	for (unsigned i = 0; i < 2; i++) {
		uint8_t state = ASH_BLK_INHERIT;
		struct sds_stub stub;

		sds_store_states(x->dev.store, layers[i], CHUNK, block, 1, &state);
		if (state != ASH_BLK_INHERIT) {
			assert_int_equal(layers[i] == HEAD ? 'c' : 'a', with);
			return;
		}
		if (sds_store_stub(x->dev.store, layers[i], CHUNK, &stub) &&
		    stub.visible[0] >> block & 1) {
			assert_int_equal(p->shards[stub.seal][block], with);
			return;
		}
	}
	fail_msg("block %u is gone", block);
}

/* Either replica may be the only survivor after any message. */
static void every_state_of_a_fold_reads_the_same(void **state)
{
	struct pair *p = *state;
	int status;

	pair_write(p, 0, 4, 'a');
	pair_set_layers(p, false);
	pair_write(p, 0, 2, 'b');
	pair_seal(p, HEAD);
	pair_write(p, 1, 1, 'c');
	pair_discard(p, 3, 1); /* so the target's overlay cannot be stripped */
	begin_folding(p);
	pair_prepare_fold(p);
	p->deliveries = 0;
	for (status = pair_commit(p); status == PENDING; status = pair_step(p, 0)) {
		for (unsigned b = 0; b < 3; b++) {
			expect_block(p, p->x, b, (uint8_t) "bca"[b]);
			expect_block(p, p->y, b, (uint8_t) "bca"[b]);
		}
		p->deliveries = 1;
	}
	assert_int_equal(status, 0);
	p->deliveries = -1;
	finish_merge(p, "bca.");
}

static void commit_scattered_fold(struct pair *p)
{
	pair_write(p, 0, 100, 'a');
	pair_seal(p, NODE);
	pair_set_layers(p, false);
	pair_write(p, 1, 99, 'b');
	pair_seal(p, HEAD);
	for (unsigned b = 2; b < 100; b += 2)
		pair_discard(p, b, 1);
	pair_write(p, 1, 1, 'c');
	for (unsigned b = 3; b < 100; b += 2)
		pair_write(p, b, 1, b == 5 ? 'b' : 'c');
	begin_folding(p);
	pair_prepare_fold(p);
	assert_int_equal(pair_commit(p), -EINPROGRESS);
}

static void a_cancelled_drain_leaves_the_rest_to_the_merge(void **state)
{
	struct pair *p = *state;

	commit_scattered_fold(p);
	pair_cancel_once(p, STEP_SEAL_DRAIN, STEP_GRANT);
	assert_int_equal(pair_step(p, op_seal_drain(&p->task)), -ESTALE);
	pair_cancel_once(p, STEP_SEAL_DRAIN, STEP_CHANGE);
	assert_int_equal(pair_step(p, op_seal_drain(&p->task)), -ESTALE);
	assert_int_equal(p->x->s.locks.held, 0);
	pair_expect_equal(p, HEAD);
	finish_merge(p, "ac.c.b");
}

static void a_fold_of_scattered_blocks_takes_the_lock_several_times(void **state)
{
	struct pair *p = *state;

	commit_scattered_fold(p);
	pair_write(p, 99, 1, 'd');
	assert_int_equal(pair_step(p, op_seal_drain(&p->task)), 0);
	assert_int_equal(op_seal_survey(&p->y->dev, HEAD, CHUNK).data, 1);
	finish_merge(p, "ac.c.b");
	assert_int_equal(pair_request(p, ASH_OP_READ, 99 * 4096, 4096, 0), ASH_ST_OK);
	assert_int_equal(p->reply[0], 'd');
}

/* A repair that needs a narrower code must not wait for a slow or blocked merge. */
static void a_source_is_resealed_while_its_merge_waits(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	begin_folding(p);
	pair_seal(p, HEAD);
	assert_int_equal(p->hinted[2], 3);
	pair_pass(p, TICKS);
	run_fold(p);
	finish_merge(p, "abba");
	pair_open(p, HEAD);
	assert_int_equal(pair_step(p, op_seal_read(&p->task, &p->input)), -EBUSY);
}

static void fail_folds(struct pair *p, unsigned seconds)
{
	for (unsigned i = 0; i < seconds; i += 5) {
		pass_seconds(p, 5);
		if (!p->fold_top)
			continue;
		pair_open(p, NODE);
		p->task.top = p->fold_top;
		p->fold_top = 0;
		merge_fold_ended(&p->x->dev, pair_step(p, op_seal_read(&p->task, &p->input)));
	}
}

static void a_chunk_is_copied_only_if_its_loss_is_certain_and_there_is_room(void **state)
{
	struct pair *p = *state;

	seal_two_layers(p);
	begin_folding(p);
	p->shard_status = -ENODATA;
	p->lost = 1 << 2;
	p->may_return = true;
	fail_folds(p, 400);
	p->may_return = false;
	p->pressure = true;
	fail_folds(p, 400);
	assert_int_equal(extents(p), 0);
	assert_int_equal(p->merge_wait, MERGE_LACKS_SHARDS);
	p->pressure = false;
	fail_folds(p, 220);
	assert_true(is_merged(p));
	lease_granted(&peer_find(&p->x->s, 2, 0)->lease, p->x->w.now_ns,
		      ash_real_at(p->x->w.now_ns + 1000 * SEC), 0, 0);
	pair_expect(p, "ab");
	assert_int_equal(pair_request(p, ASH_OP_READ, 2 * 4096, 4096, 0), ASH_ST_MEDIUM);
}

/* ------------------------------------------------------------ pruning */

static void a_hidden_stub_is_dropped_after_a_flush(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_seal(p, NODE);
	pair_write(p, 0, 1, 'b');
	pair_pass(p, TICKS);
	assert_true(side_has(p->x, TWIN));
	pair_write(p, 1, 1, 'c');
	pair_pass(p, TICKS);
	assert_false(side_has(p->x, TWIN) || side_has(p->y, TWIN));
	assert_true(p->sent[pair_position_of(p, ASH_OP_REPL_DISCARD, TWIN)].flags &
		    ASH_F_FLUSH_FIRST);
	assert_int_equal(p->hinted[1], 3);
	pair_expect(p, "bc");
}

static void a_hidden_stub_stays_while_the_pg_has_witnesses(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 1, 'a');
	pair_seal(p, NODE);
	pair_write(p, 0, 1, 'b');
	p->x->pg.witnesses.outage_gen = EPOCH;
	pair_pass(p, TICKS);
	pair_open(p, NODE);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), -EBUSY);
	pair_set_layers(p, false);
	pair_write(p, 1, 1, 'c');
	begin_folding(p);
	pair_pass(p, TICKS);
	assert_true(side_has(p->x, TWIN));
	witness_forget(&p->x->pg);
	finish_merge(p, "bc");
	assert_false(side_has(p->x, TWIN));
}

static void make_fork(struct pair *p)
{
	Pb__Layer root = PB__LAYER__INIT, sibling, *layers[] = {&root, &sibling};
	Pb__Map pb = PB__MAP__INIT;

	root.id = NODE;
	root.pool = POOL;
	root.vtree = VTREE;
	root.size = 1ULL << 30;
	root.version = ash_map_version(p->x->s.map) + 1;
	sibling = root;
	sibling.id = SIBLING;
	sibling.parent = NODE;
	root.fork = true;
	pb.layers = layers;
	pb.n_layers = 2;
	pair_apply(p, &pb);
}

static void a_fork_drops_a_stub_that_all_children_hide(void **state)
{
	struct sds_store_op mask = {.kind = SDS_STORE_MASK, .node = SIBLING, .blocks = 4};
	struct pair *p = *state;

	seal_two_layers(p);
	make_fork(p);
	side_store(p->x, mask);
	pair_pass(p, TICKS);
	pair_expect(p, "abba");
	pair_write(p, 0, 1, 'c');
	pair_write(p, 3, 1, 'c');
	pair_pass(p, TICKS);
	assert_false(side_has(p->x, TWIN) || side_has(p->y, TWIN));
	pair_expect(p, "cbbc");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_setup, pair_teardown)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(a_layer_is_merged_only_when_its_stub_is_gone),
		TEST(a_merge_clears_a_stub_before_its_overlay),
		TEST(a_last_replica_reads_its_copy_back_before_it_frees_the_source),
		TEST(a_write_stays_above_a_merging_stub),
		TEST(merged_zeros_hide_the_stub_of_the_target),
		TEST(a_merge_waits_for_unavailable_shards),
		TEST(a_merge_outlasts_read_errors_of_the_holders),
		TEST(a_merge_outlasts_read_errors_of_all_replicas),
		TEST(a_merge_marks_destroyed_blocks_bad),
		TEST(a_merge_never_gives_up_on_a_disk_that_fails_all_reads),
		TEST(a_merge_unseals_nothing),
		TEST(a_merge_without_room_frees_hidden_stubs_and_says_why_it_waits),
		TEST(a_fold_keeps_the_changes_since_its_read),
		TEST(a_fold_keeps_the_zero_marks_and_bad_blocks_of_its_sources),
		TEST(every_state_of_a_fold_reads_the_same),
		TEST(a_cancelled_drain_leaves_the_rest_to_the_merge),
		TEST(a_fold_of_scattered_blocks_takes_the_lock_several_times),
		TEST(a_source_is_resealed_while_its_merge_waits),
		TEST(a_chunk_is_copied_only_if_its_loss_is_certain_and_there_is_room),
		TEST(a_hidden_stub_is_dropped_after_a_flush),
		TEST(a_hidden_stub_stays_while_the_pg_has_witnesses),
		TEST(a_fork_drops_a_stub_that_all_children_hide),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
