// SPDX-License-Identifier: MIT
/* Client I/O on sealed chunks, and the steps of sealing jobs. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/floors.h"
#include "tests/unit/sds/sealed_pair.h"

#define TWIN sds_twin(NODE)
#define BOTH_HOLDERS 3U

static uint64_t extents(const struct pair *p, uint64_t layer)
{
	return sds_store_extents_of(p->x->dev.store, layer) +
	       sds_store_extents_of(p->y->dev.store, layer);
}

static void write_and_seal(struct pair *p, unsigned blocks)
{
	pair_write(p, 0, blocks, 'a');
	pair_seal(p, NODE);
	p->sent_count = 0;
}

static void expect_states(struct pair *p, uint8_t op, uint64_t base, const char *expected)
{
	char found[ASH_CHUNK_BLOCKS + 1] = {0};

	assert_int_equal(pair_request(p, op, 0, (uint32_t)strlen(expected) * ASH_BLOCK_BYTES, base),
			 ASH_ST_OK);
	for (unsigned i = 0; i < p->reply_bytes; i++)
		found[i] = ".DZB"[p->reply[i]];
	assert_string_equal(found, expected);
}

static unsigned listed_chunks(struct pair *p, uint64_t base)
{
	struct ash_wire_listing head;

	assert_int_equal(pair_request(p, ASH_OP_LIST, 0, ASH_BLOCK_BYTES, base), ASH_ST_OK);
	memcpy(&head, p->reply, sizeof(head));
	return ash_get16(head.chunks);
}

/* ------------------------------------------------------------ clients */

static void a_volume_without_snapshots_reads_its_stub(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 4);
	assert_int_equal(extents(p, NODE), 0);
	pair_write(p, 1, 1, 'b');
	pair_expect(p, "abaa.");
	assert_int_equal(p->shard_reads, 4); /* one for the range, whatever its runs */
	assert_int_equal(p->heat, 6);

	pair_seal(p, NODE);
	assert_int_equal(p->hinted[1], BOTH_HOLDERS);
	assert_int_equal(p->hinted[2], 0);
	assert_int_equal(extents(p, NODE), 0);
	pair_expect(p, "abaa.");
	pair_expect_equal(p, NODE);
}

static void a_read_searches_overlay_stub_and_parent(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 6);
	pair_write(p, 4, 1, 'b');
	pair_set_layers(p, false);
	pair_write(p, 0, 3, 'c');
	pair_discard(p, 2, 2);
	pair_seal(p, HEAD);
	pair_write(p, 0, 1, 'd');
	pair_expect(p, "dc..ba.");
	pair_expect_equal(p, HEAD);
}

static void partial_blocks_keep_the_sealed_rest(void **state)
{
	struct pair *p = *state;
	uint8_t expected[4 * ASH_BLOCK_BYTES];

	write_and_seal(p, 4);
	memset(expected, 'a', sizeof(expected));
	assert_int_equal(pair_write_bytes(p, 3584, 1024, 'b'), ASH_ST_OK);
	memset(expected + 3584, 'b', 1024);
	assert_int_equal(pair_request(p, ASH_OP_WRITE_ZEROES, 11776, 1024, 0), ASH_ST_OK);
	memset(expected + 11776, 0, 1024);
	assert_int_equal(pair_request(p, ASH_OP_READ, 0, sizeof(expected), 0), ASH_ST_OK);
	assert_memory_equal(p->reply, expected, sizeof(expected));
	pair_expect_equal(p, NODE);
}

static void a_discard_needs_no_space_and_frees_the_stub(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 4);
	floors_keep(p->x->dev.store, FLOOR_ALL);
	pair_discard(p, 1, 2);
	pair_expect(p, "a..a");
	assert_false(side_has(p->x, NODE));
	assert_int_equal(p->hinted[1], 0);
	assert_int_equal(pair_request(p, ASH_OP_DISCARD, 0, 512, 0), ASH_ST_NOSPACE);
	pair_discard(p, 0, 4);
	assert_false(side_has(p->x, TWIN) || side_has(p->y, TWIN));
	assert_int_equal(p->hinted[1], BOTH_HOLDERS);
}

static void a_discard_never_exposes_older_data(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 2);
	pair_write(p, 0, 1, 'b');
	p->sent_count = 0;
	pair_discard(p, 0, 1);
	assert_true(p->sent[0].node == TWIN && p->sent[1].node == NODE);

	/* Above an ancestor's data the zero marks come first. */
	pair_set_layers(p, false);
	pair_write(p, 1, 1, 'c');
	pair_seal(p, HEAD);
	p->sent_count = 0;
	pair_discard(p, 1, 1);
	assert_true(p->sent[0].op == ASH_OP_REPL_ZEROES && p->sent[1].node == sds_twin(HEAD));
	pair_expect(p, "..");
	assert_false(side_has(p->y, sds_twin(HEAD)));
}

static void sealing_changes_no_status_diff_or_listing(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 4, 'a');
	for (int sealed = 0; sealed < 2; sealed++) {
		expect_states(p, ASH_OP_STATUS, 0, "DDDD.");
		assert_int_equal(listed_chunks(p, 0), 1);
		pair_seal(p, NODE);
	}
	pair_set_layers(p, false);
	pair_seal(p, NODE);
	assert_int_equal(listed_chunks(p, BASE), 0);
	pair_write(p, 1, 1, 'b');
	pair_seal(p, HEAD);
	assert_int_equal(listed_chunks(p, BASE), 1);
	pair_discard(p, 2, 1);
	for (int sealed = 0; sealed < 2; sealed++) {
		expect_states(p, ASH_OP_STATUS, 0, "DDZD.");
		expect_states(p, ASH_OP_DIFF, BASE, ".DZ..");
		pair_seal(p, HEAD);
	}
}

static void unavailable_shards_delay_reads_but_not_whole_writes(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 4);
	p->shard_status = -EAGAIN;
	assert_int_equal(pair_request(p, ASH_OP_READ, 0, ASH_BLOCK_BYTES, 0), ASH_ST_RETRY);
	assert_int_equal(pair_write_bytes(p, 0, 512, 'b'), ASH_ST_RETRY);
	assert_false(side_has(p->x, NODE));
	pair_write(p, 0, 1, 'b');
	pair_expect(p, "b");
}

/* The old lease still holds by this clock, which may have stood still. */
static void destroyed_shards_are_an_error_only_under_a_new_lease(void **state)
{
	struct pair *p = *state;
	struct side *x = p->x;

	write_and_seal(p, 4);
	p->shard_status = -ENODATA;
	for (int write = 0; write < 2; write++) {
		x->w.now_ns += MS;
		assert_int_equal(write ? pair_write_bytes(p, 0, 512, 'b')
				       : pair_request(p, ASH_OP_READ, 0, ASH_BLOCK_BYTES, 0),
				 PENDING);
		x->w.now_ns += MS;
		lease_granted(&peer_find(&x->s, 2, 0)->lease, x->w.now_ns,
			      ash_real_at(x->w.now_ns + 1000 * SEC), 0, 0);
		x->s.lease_moved = true;
		assert_int_equal(pair_answer(p), ASH_ST_MEDIUM);
	}
	assert_int_equal(sds_store_review_lost(x->dev.store)->count, 1);
	pair_write(p, 0, 1, 'b');
	assert_int_equal(sds_store_review_lost(x->dev.store)->count, 0);

	x->w.now_ns += MS;
	assert_int_equal(pair_request(p, ASH_OP_READ, 4096, ASH_BLOCK_BYTES, 0), PENDING);
	x->row.primary = 1;
	new_row(x, EPOCH + 1);
	assert_int_equal(pair_answer(p), ASH_ST_STALE);
	assert_int_equal(sds_store_review_lost(x->dev.store)->count, 0);
}

static void wait_seconds(struct pair *p, unsigned seconds)
{
	p->x->w.now_ns += seconds * SEC;
	p->x->w.port.turn_ns = p->x->w.now_ns;
}

static void a_full_replica_means_retry_until_sealing_stalls(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 2);
	floors_keep(p->y->dev.store, FLOOR_ALL);
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_NOSPACE);
	p->can_free = true;
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_RETRY);
	wait_seconds(p, 29);
	floors_keep(p->x->dev.store, FLOOR_ALL);
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_RETRY);
	wait_seconds(p, 1);
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_NOSPACE);
	assert_true(ash_list_empty(&p->x->s.wants)); /* no replica is dropped */
	pair_expect(p, "aa");

	floors_keep(p->x->dev.store, 0);
	floors_keep(p->y->dev.store, 0);
	pair_write(p, 0, 1, 'b');
	pair_seal(p, NODE);
	floors_keep(p->x->dev.store, FLOOR_ALL);
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'c'), ASH_ST_RETRY);
}

static void a_write_outlasts_5_s_while_other_pgs_find_room(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 2);
	floors_keep(p->y->dev.store, FLOOR_ALL);
	p->pressure = true;
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_RETRY);
	wait_seconds(p, 5);
	p->x->pool.starved[true].since_ns = 0; /* as starve_admit() does in another PG */
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_RETRY);
	wait_seconds(p, 5);
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_NOSPACE);
}

/* The MDM raises POOL_FULL when this count grows. */
static void a_write_that_is_retried_does_not_count_as_refused(void **state)
{
	Pb__Sealing sealing = PB__SEALING__INIT;
	Pb__Pool pool = PB__POOL__INIT, *pools = &pool;
	Pb__Map pb = PB__MAP__INIT;
	struct pair *p = *state;

	sealing.erasure_code = "1+1";
	pool.id = POOL;
	pool.pg_count = 1;
	pool.version = ash_map_version(p->x->s.map) + 1;
	pool.sealing = &sealing;
	pb.pools = &pools;
	pb.n_pools = 1;
	pair_apply(p, &pb);
	floors_keep(p->y->dev.store, FLOOR_ALL);
	p->can_free = true;
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_RETRY);
	assert_int_equal(p->x->dev.refused + p->y->dev.refused, 0);
	p->can_free = false;
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'b'), ASH_ST_NOSPACE);
	assert_int_equal(p->x->dev.refused + p->y->dev.refused, 1);
}

static void hear_of_goal(struct pair *p, bool full, bool lent)
{
	Pb__InboundCharge in = PB__INBOUND_CHARGE__INIT, *inbound = &in;
	Pb__PoolShare share = PB__POOL_SHARE__INIT, *shares = &share;
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;

	in.vtree = VTREE;
	share.pool = POOL + 1;
	share.full = full;
	share.lent = lent;
	share.inbound = &inbound;
	reply.registered = true;
	reply.shares = &shares;
	reply.n_shares = share.n_inbound = 1;
	share_update(&p->x->s, &reply);
}

static void a_migrating_volume_does_not_grow_while_its_goal_is_full(void **state)
{
	struct pair *p = *state;

	pair_set_layers(p, false);
	hear_of_goal(p, true, false);
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'a'), ASH_ST_NOSPACE);
	p->can_free = true;
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'a'), ASH_ST_RETRY);
	hear_of_goal(p, false, false);
	pair_write(p, 0, 1, 'a');
}

static void a_migrating_volume_waits_for_the_space_that_its_goal_has_lent(void **state)
{
	struct pair *p = *state;

	pair_set_layers(p, false);
	hear_of_goal(p, true, true);
	p->x->s.mdm_answered_ns = p->x->w.now_ns;
	assert_int_equal(pair_write_bytes(p, 0, 4096, 'a'), ASH_ST_RETRY);
	assert_int_equal(p->x->dev.awaited_room, 1);
}

static void a_write_over_marks_and_sealed_blocks_can_be_refused(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 2);
	pair_set_layers(p, false);
	pair_write(p, 0, 2, 'b');
	pair_seal(p, HEAD);
	pair_discard(p, 1, 1);
	floors_keep(p->y->dev.store, FLOOR_ALL);
	assert_int_equal(pair_write_bytes(p, 0, 8192, 'c'), ASH_ST_NOSPACE);
	assert_int_equal(extents(p, HEAD), 0);
	assert_true(ash_list_empty(&p->x->s.wants));
	pair_expect(p, "b.");
	floors_keep(p->y->dev.store, 0);
	pair_write(p, 0, 2, 'c');
	pair_expect(p, "cc");
	pair_expect_equal(p, HEAD);
}

/* ------------------------------------------------------------ jobs */

static void a_commit_keeps_the_writes_since_its_read(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_prepare(p, NODE);
	pair_write(p, 0, 1, 'b');
	assert_int_equal(pair_commit(p), 0);
	pair_expect(p, "ba");

	pair_set_layers(p, false);
	pair_prepare(p, NODE);
	pair_write(p, 1, 1, 'c');
	assert_int_equal(pair_commit(p), 0);
	assert_int_equal(extents(p, NODE), 0);
	pair_expect(p, "bc");
}

static uint64_t sealed_blocks(const struct pair *p)
{
	struct sds_stub stub;

	pair_expect_equal(p, NODE);
	assert_true(sds_store_stub(p->x->dev.store, NODE, CHUNK, &stub));
	assert_int_equal(stub.seal, p->seals);
	return stub.visible[0];
}

/* A power cut may roll the writes back, and must then expose the flushed contents. */
static void a_reseal_keeps_overwritten_blocks_but_not_discarded_ones(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 4);
	pair_prepare(p, NODE);
	pair_write(p, 0, 1, 'b');
	pair_discard(p, 1, 2);
	pair_write(p, 2, 1, 'c');
	assert_int_equal(pair_commit(p), 0);
	assert_int_equal(p->hinted[1], 3);
	assert_int_equal(sealed_blocks(p), 1 << 0 | 1 << 3);
	pair_expect(p, "b.ca");

	pair_prepare(p, NODE);
	pair_discard(p, 0, 4);
	assert_int_equal(pair_commit(p), -ECANCELED);
	pair_expect(p, "....");
}

static void a_reseal_leaves_bad_blocks_in_the_overlay(void **state)
{
	struct sds_store_op bad = {
		.kind = SDS_STORE_BAD, .node = NODE, .first_block = 2, .blocks = 1};
	struct pair *p = *state;

	write_and_seal(p, 4);
	pair_write(p, 1, 3, 'b');
	side_store(p->x, bad);
	side_store(p->y, bad);
	pair_seal(p, NODE);
	assert_int_equal(sealed_blocks(p), 0xf & ~(1 << 2));
	assert_memory_equal(p->shards[2], "ab\0b", 4);
	assert_int_equal(pair_request(p, ASH_OP_READ, 2 * 4096, 4096, 0), ASH_ST_MEDIUM);
}

static void a_salvage_mirrors_the_readable_blocks_and_keeps_the_stub_for_the_others(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 4);
	p->shard_status = -ENODATA;
	p->lost = 1 << 2;
	pair_open(p, NODE);
	assert_int_equal(pair_step(p, op_seal_salvage(&p->task)), -ENOTRECOVERABLE);
	assert_int_equal(op_seal_survey(&p->y->dev, NODE, CHUNK).data, 3);
	assert_int_equal(pair_read_lost(p, 2), ASH_ST_MEDIUM);

	p->shard_status = 0;
	pair_open(p, NODE);
	assert_int_equal(pair_step(p, op_seal_salvage(&p->task)), 0);
	assert_false(side_has(p->y, TWIN));
	pair_expect(p, "aaaa");
}

static void a_new_generation_cancels_a_seal(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_prepare(p, NODE);
	pair_set_other(p, ASH_REPLICA_IN_SYNC);
	assert_int_equal(pair_commit(p), -ESTALE);
	assert_false(side_has(p->x, TWIN));
}

static bool refuse(struct sds_seal_task *task)
{
	return false;
}

static void a_commit_checks_its_stub_and_its_layer(void **state)
{
	struct pair *p = *state;

	pair_set_layers(p, false);
	pair_write(p, 0, 2, 'a');
	pair_prepare(p, HEAD);
	assert_int_equal(pair_step(p, op_seal_commit(&p->task, &p->stub, refuse)), -ECANCELED);
	assert_int_equal(pair_step(p, op_seal_commit(&p->task, NULL, NULL)), -ECANCELED);
	p->stub.visible[0] = 1;
	assert_int_equal(pair_commit(p), -ECANCELED);
	p->stub.visible[0] = 3;
	pair_set_layers(p, true);
	assert_int_equal(pair_commit(p), -EBUSY);
}

static void the_overlay_stays_until_every_replica_has_the_stub(void **state)
{
	struct pair *p = *state;
	uint8_t first;

	pair_write(p, 0, 2, 'a');
	pair_prepare(p, NODE);
	p->deliveries = 0;
	assert_int_equal(pair_commit(p), PENDING);
	assert_true(op_chunk_changing(&p->x->pg, NODE, CHUNK));
	assert_false(op_chunk_changing(&p->x->pg, NODE, CHUNK + 1));
	assert_true(sds_store_states(p->x->dev.store, NODE, CHUNK, 0, 1, &first));
	assert_int_equal(first, ASH_BLK_DATA);
	p->deliveries = -1;
	assert_int_equal(pair_step(p, 0), 0);
	assert_int_equal(extents(p, NODE), 0);
}

static void a_stub_without_room_is_undone(void **state)
{
	struct pair *p = *state;

	pair_write(p, 0, 2, 'a');
	pair_prepare(p, NODE);
	p->refusal = ASH_ST_NOSPACE;
	assert_int_equal(pair_commit(p), -ENOSPC);
	assert_false(side_has(p->x, TWIN));
	assert_true(ash_list_empty(&p->x->s.wants));
	assert_int_equal(extents(p, NODE), 2);
	pair_expect(p, "aa");
}

static void a_seal_repairs_the_overlay_or_refuses_it(void **state)
{
	struct pair *p = *state;

	fill(p->x, 'a');
	fill(p->y, 'a');
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_WRITE, .node = NODE, .blocks = 1});
	side_store(p->y, (struct sds_store_op){.kind = SDS_STORE_WRITE, .node = NODE, .blocks = 1});
	simdisk_rot(p->x->disk, p->x->at, 3);
	pair_prepare(p, NODE);
	assert_int_equal(p->shards[1][0], 'a');

	simdisk_rot(p->x->disk, p->x->at, 3);
	simdisk_rot(p->y->disk, p->y->at, 3);
	assert_int_equal(pair_step(p, op_seal_read(&p->task, &p->input)), -ENOTRECOVERABLE);
}

static void a_chunk_of_zero_marks_gives_up_its_extent(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 2);
	for (unsigned i = 0; i < 2; i++)
		side_store(
			i ? p->x : p->y,
			(struct sds_store_op){.kind = SDS_STORE_ZERO, .node = NODE, .blocks = 3});
	pair_prepare(p, NODE);
	assert_int_equal(pair_step(p, op_seal_commit(&p->task, NULL, NULL)), 0);
	assert_int_equal(extents(p, NODE), 0);
	assert_false(side_has(p->y, TWIN));
	expect_states(p, ASH_OP_STATUS, 0, "ZZZ.");
}

static void a_move_changes_one_holder_of_the_current_stub(void **state)
{
	struct pair *p = *state;
	struct sds_stub stub;

	write_and_seal(p, 3);
	pair_open(p, NODE);
	pair_write(p, 0, 1, 'b');
	pair_discard(p, 1, 1);
	assert_int_equal(pair_step(p, op_seal_move(&p->task, 2, 1, 8, 9, NULL)), -ECANCELED);
	assert_int_equal(pair_step(p, op_seal_move(&p->task, 1, 1, 7, 9, NULL)), -ECANCELED);
	assert_int_equal(pair_step(p, op_seal_move(&p->task, 1, 1, 8, 9, NULL)), 0);
	assert_true(sds_store_stub(p->y->dev.store, NODE, CHUNK, &stub));
	assert_true(stub.device[0] == 7 && stub.device[1] == 9);
	assert_int_equal(p->hinted[1], 2);
	pair_expect(p, "b.a");
}

static void change_during_the_fetch(struct pair *p, enum pair_event event)
{
	if (event != PAIR_SHARDS)
		return;
	p->before = NULL;
	pair_write(p, 0, 1, 'b');
	pair_discard(p, 1, 1);
}

static void unsealing_keeps_what_changes_during_its_fetch(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 3);
	pair_open(p, NODE);
	p->before = change_during_the_fetch;
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), 0);
	assert_false(side_has(p->x, TWIN));
	pair_expect(p, "b.a");
	pair_expect_equal(p, NODE);
}

static void a_seal_keeps_what_changes_during_its_fetch(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 3);
	p->before = change_during_the_fetch;
	pair_prepare(p, NODE);
	assert_int_equal(pair_commit(p), 0);
	pair_expect(p, "b.a");
	pair_expect_equal(p, NODE);
}

static void shards_of_a_stub_that_has_changed_are_not_reported_lost(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 3);
	pair_open(p, NODE);
	p->shard_status = -ENODATA;
	p->before = change_during_the_fetch;
	assert_int_equal(pair_step(p, op_seal_read(&p->task, &p->input)), -ECANCELED);
	assert_int_equal(pair_step(p, op_seal_read(&p->task, &p->input)), -ENOTRECOVERABLE);
}

static void unsealing_flushes_before_it_drops_the_stub(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 40);
	for (unsigned b = 1; b < 40; b += 2)
		pair_write(p, b, 1, 'b');
	pair_open(p, NODE);
	p->shard_status = -EAGAIN;
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), -EHOSTDOWN);
	p->shard_status = 0;
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), -EINPROGRESS);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), 0);
	assert_true(p->sent[p->sent_count - 1].flags & ASH_F_FLUSH_FIRST);
	assert_false(side_has(p->x, TWIN));
	assert_int_equal(p->hinted[1], BOTH_HOLDERS);
	pair_expect(p, "abababababababababababababababababababab.");
	pair_expect_equal(p, NODE);
}

static void an_unsealing_is_undone_if_the_other_replica_leaves(void **state)
{
	struct pair *p = *state;

	ash_map_pool(p->x->s.map, p->x->pg.pool->id)->rebuild_grace_ms = 60000;
	write_and_seal(p, 3);
	pair_open(p, NODE);
	p->deliveries = 0;
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), PENDING);
	assert_true(side_has(p->x, NODE));
	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_run(p);
	assert_int_equal(p->step_status, -ESTALE);
	assert_false(side_has(p->x, NODE));
	pair_expect(p, "aaa.");
}

static void unsealing_takes_no_reserved_space(void **state)
{
	struct pair *p = *state;

	write_and_seal(p, 2);
	pair_open(p, NODE);
	for (unsigned i = 0; i < 2; i++) {
		floors_keep((i ? p->x : p->y)->dev.store, FLOOR_ALL);
		assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), -ENOSPC);
		assert_int_equal(extents(p, NODE), 0);
	}
	pair_expect(p, "aa");
}

static uint64_t no_room(void *arg, enum sds_space_class class)
{
	return 0;
}

static void unsealing_needs_no_room_in_the_share(void **state)
{
	struct pair *p = *state;
	struct side *sides[] = {p->x, p->y};

	write_and_seal(p, 2);
	pair_open(p, NODE);
	for (unsigned i = 0; i < 2; i++) {
		sds_store_set_floor(sides[i]->dev.store, space_floor, &sides[i]->dev);
		sds_store_set_room(sides[i]->dev.store, no_room);
	}
	p->y->dev.space.thick_margin = UINT32_MAX;
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), -ENOSPC);
	p->y->dev.space.thick_margin = 0;
	assert_int_equal(pair_write_bytes(p, ASH_CHUNK_BYTES, 4096, 'b'), ASH_ST_NOSPACE);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), 0);
	pair_expect(p, "aa");
}

/* ------------------------------------------------------------ the secondary */

static int send_to_secondary(struct pair *p, struct ash_hdr h, uint32_t bytes)
{
	struct ash_msg msg = {.h = h, .data = p->data, .data_bytes = bytes, .crc = p->crc};
	int status;

	msg.h.gen = EPOCH;
	p->crc[0] = ash_crc32c(p->data, bytes);
	p->peer.answer = NULL;
	session_message(&p->peer.ses, &msg);
	while (!p->peer.answer)
		assert_true(simworld_step(&p->y->w));
	status = p->peer.answer->h.status;
	p->peer.answer->sent(p->peer.answer);
	return status;
}

static void a_secondary_refuses_malformed_requests(void **state)
{
	const uint64_t start = CHUNK * (uint64_t)ASH_CHUNK_BYTES;
	const struct ash_hdr invalid[] = {
		{.op = ASH_OP_REPL_STUB, .node = NODE, .length = SDS_STUB_BYTES},
		{.op = ASH_OP_REPL_STUB, .node = TWIN, .length = SDS_STUB_BYTES, .status = 9},
		{.op = ASH_OP_REPL_STRIP, .node = TWIN, .length = ASH_CHUNK_BYTES},
		{.op = ASH_OP_REPL_STRIP, .node = NODE, .length = ASH_BLOCK_BYTES},
		{.op = ASH_OP_REPL_ZEROES, .node = TWIN, .length = ASH_BLOCK_BYTES},
		{.op = ASH_OP_READ_COPY, .node = TWIN, .length = ASH_BLOCK_BYTES},
		{.op = ASH_OP_HASH, .node = TWIN, .length = 2 * ASH_BLOCK_BYTES},
	};
	struct ash_hdr stub = {.op = ASH_OP_REPL_STUB, .node = TWIN, .length = SDS_STUB_BYTES};
	struct ash_hdr strip = {
		.op = ASH_OP_REPL_STRIP, .node = NODE, .offset = start, .length = ASH_CHUNK_BYTES};
	struct pair *p = *state;

	pair_write(p, 0, 1, 'a');
	pair_prepare(p, NODE);
	sds_stub_encode(&p->stub, p->data);
	for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++)
		assert_int_equal(send_to_secondary(p, invalid[i], SDS_STUB_BYTES), ASH_ST_INVALID);
	memset(p->data, 0, SDS_STUB_BYTES);
	assert_int_equal(send_to_secondary(p, stub, SDS_STUB_BYTES), ASH_ST_INVALID);
	assert_int_equal(send_to_secondary(p, strip, 0), ASH_ST_MEDIUM); /* it has no stub */
	assert_int_equal(extents(p, NODE), 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_setup, pair_teardown)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(a_volume_without_snapshots_reads_its_stub),
		TEST(a_read_searches_overlay_stub_and_parent),
		TEST(partial_blocks_keep_the_sealed_rest),
		TEST(a_discard_needs_no_space_and_frees_the_stub),
		TEST(a_discard_never_exposes_older_data),
		TEST(sealing_changes_no_status_diff_or_listing),
		TEST(unavailable_shards_delay_reads_but_not_whole_writes),
		TEST(destroyed_shards_are_an_error_only_under_a_new_lease),
		TEST(a_full_replica_means_retry_until_sealing_stalls),
		TEST(a_write_outlasts_5_s_while_other_pgs_find_room),
		TEST(a_write_that_is_retried_does_not_count_as_refused),
		TEST(a_migrating_volume_does_not_grow_while_its_goal_is_full),
		TEST(a_migrating_volume_waits_for_the_space_that_its_goal_has_lent),
		TEST(a_write_over_marks_and_sealed_blocks_can_be_refused),
		TEST(a_commit_keeps_the_writes_since_its_read),
		TEST(a_reseal_keeps_overwritten_blocks_but_not_discarded_ones),
		TEST(a_reseal_leaves_bad_blocks_in_the_overlay),
		TEST(a_salvage_mirrors_the_readable_blocks_and_keeps_the_stub_for_the_others),
		TEST(a_new_generation_cancels_a_seal),
		TEST(a_commit_checks_its_stub_and_its_layer),
		TEST(the_overlay_stays_until_every_replica_has_the_stub),
		TEST(a_stub_without_room_is_undone),
		TEST(a_seal_repairs_the_overlay_or_refuses_it),
		TEST(a_chunk_of_zero_marks_gives_up_its_extent),
		TEST(a_move_changes_one_holder_of_the_current_stub),
		TEST(unsealing_keeps_what_changes_during_its_fetch),
		TEST(a_seal_keeps_what_changes_during_its_fetch),
		TEST(shards_of_a_stub_that_has_changed_are_not_reported_lost),
		TEST(unsealing_flushes_before_it_drops_the_stub),
		TEST(an_unsealing_is_undone_if_the_other_replica_leaves),
		TEST(unsealing_takes_no_reserved_space),
		TEST(unsealing_needs_no_room_in_the_share),
		TEST(a_secondary_refuses_malformed_requests),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
