// SPDX-License-Identifier: MIT
/* After an outage of both replicas, the one that has not rejoined vouches for the primary's blocks.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sds/core/op/stub_detail.h"
#include "sds/core/pg/current.h"
#include "sds/core/store/evidence.h"
#include "tests/unit/base/pause.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/outage.h"
#include "tests/unit/sds/store_tamper.h"
#include "tests/unit/sds/witness_blocks.h"

static void a_read_takes_a_corrupt_block_from_the_witness(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	put_block(p->x, 1, 'x');
	pair_expect(p, "aaa.");
	expect(p->x, 1, 0, 'a');
	resync(p);
	expect_reported(p, 0, 0);
}

static void a_repair_that_was_read_survives_a_loss_of_the_cache(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	for (unsigned block = 0; block < 3; block++)
		put_block(p->x, block, 'x');
	simdisk_handle(p->x->disk)->write_back = true;
	pair_expect(p, "aaa.");
	simdisk_lose_cache(p->x->disk);
	for (unsigned block = 0; block < 3; block++)
		expect(p->x, block, 0, 'a');
}

static void a_medium_error_does_not_cost_the_sound_blocks_after_it(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	lose_checksum(p->x, 1);
	lose_checksum(p->x, 2);
	simdisk_medium_error(p->x->disk, tamper_offset(p->x->dev.store, block_id(1)));
	make_unverified(p->y, 2, 'x');
	assert_int_equal(pair_request(p, ASH_OP_READ, 0, 3 * ASH_BLOCK_BYTES, 0), ASH_ST_OK);
	pair_expect(p, "aaa.");
}

static void an_outdated_checksum_does_not_destroy_two_good_blocks(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	tamper_change_checksum(p->x->dev.store, block_id(1));
	resync(p);
	expect(p->x, 1, 0, 'a');
	expect(p->y, 1, 0, 'a');
}

static void an_outdated_checksum_does_not_destroy_a_replica_that_left_earlier(void **state)
{
	struct pair *p = *state;

	sds_store_mark(p->x->dev.store, 2);
	assert_true(sds_store_equal(p->x->dev.store, NODE, CHUNK, 2));
	leave_before_the_primary(p);
	tamper_change_checksum(p->x->dev.store, block_id(1));
	resync(p);
	expect(p->y, 1, 0, 'a');
	pair_expect(p, "aaa.");
}

static void a_replica_that_left_in_the_generation_of_a_write_is_not_current(void **state)
{
	const struct block_case resync = {.job = FOR_RESYNC};
	const struct sds_block_run block = {.node = NODE, .chunk = CHUNK};
	struct side *x = ((struct pair *)*state)->x;
	struct other_replica target = {.source = x->dev.store};
	struct sds_chunk_info info;

	sds_store_mark(x->dev.store, 2);
	assert_true(sds_store_equal(x->dev.store, NODE, CHUNK, 2));
	assert_true(sds_store_lookup(x->dev.store, NODE, CHUNK, &info));
	target.left_gen = info.stamp;
	assert_int_equal(current_fact(&x->pg, &resync, target, block), 0);
	target.left_gen++;
	assert_int_equal(current_fact(&x->pg, &resync, target, block), FACT_CURRENT);
}

/* The replicas stop one after the other, and the last one starts first. */
static void restart_last_replica(struct pair *p)
{
	struct ash_row *x = &p->x->row, *y = &p->y->row;

	x->primary = y->primary = ASH_NO_PRIMARY;
	x->replica[0].state = y->replica[1].state = ASH_REPLICA_ABSENT;
	x->shrunk_at = y->shrunk_at = x->replica[0].left_gen = y->replica[1].left_gen = x->gen + 1;
	next_row(p);
	x->primary = 0;
	y->primary = 1;
	x->replica[0].state = y->replica[1].state = ASH_REPLICA_IN_SYNC;
	x->replica[0].left_gen = y->replica[1].left_gen = 0;
	next_row(p);
	end_startup(p->x);
}

static void a_stale_replica_verifies_the_blocks_of_an_unchanged_chunk(void **state)
{
	struct pair *p = *state;

	sds_store_mark(p->x->dev.store, 2);
	assert_true(sds_store_equal(p->x->dev.store, NODE, CHUNK, 2));
	leave_before_the_primary(p);
	restart_last_replica(p);
	make_unverified(p->x, 1, 0);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_DOWN, 0);
	assert_int_equal(read_status(p, 1), ASH_ST_STALE);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	pair_expect(p, "aaa.");
	expect(p->x, 1, 0, 'a');
}

static void it_does_not_revert_a_write_that_it_has_missed(void **state)
{
	struct pair *p = *state;

	sds_store_mark(p->x->dev.store, 2);
	assert_true(sds_store_equal(p->x->dev.store, NODE, CHUNK, 2));
	leave_before_the_primary(p);
	pair_write(p, 1, 1, 'b');
	restart_last_replica(p);
	lose_checksum(p->x, 1);
	pair_expect(p, "aba.");
}

static void an_unchanged_block_survives_the_loss_of_its_data_and_checksum(void **state)
{
	struct pair *p = *state;

	sds_store_mark(p->x->dev.store, 2);
	assert_true(sds_store_equal(p->x->dev.store, NODE, CHUNK, 2));
	leave_before_the_primary(p);
	lose_checksum(p->x, 1);
	simdisk_medium_error(p->x->disk, tamper_offset(p->x->dev.store, block_id(1)));
	resync(p);
	pair_expect(p, "aaa.");
}

static void a_write_that_the_only_replica_lost_is_an_error_after_the_resync(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	pair_write(p, 1, 1, 'b');
	put_block(p->x, 1, 'a');
	resync(p);
	assert_int_equal(read_status(p, 1), ASH_ST_MEDIUM);
}

static void a_stale_replica_supplies_only_blocks_that_match_the_checksum(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	put_block(p->x, 1, 'x');
	pair_expect(p, "aaa.");
	expect(p->x, 1, 0, 'a');
	pair_write(p, 2, 1, 'b');
	put_block(p->x, 2, 'a');
	assert_int_equal(read_status(p, 2), ASH_ST_MEDIUM);
}

static void a_corrupt_block_waits_for_a_stale_replica_that_starts_late(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	restart_last_replica(p);
	put_block(p->x, 1, 'x');
	put_block(p->x, 2, 'x');
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_DOWN, 0);
	assert_int_equal(read_status(p, 0), ASH_ST_OK);
	assert_int_equal(read_status(p, 1), ASH_ST_STALE);
	p->x->pg.witnesses.restarted_ns -= WITNESS_GRACE_MS * MS;
	assert_int_equal(read_status(p, 2), ASH_ST_MEDIUM);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	pair_expect(p, "aaa.");
}

static void an_unverified_block_is_not_served_against_a_bad_mark(void **state)
{
	struct pair *p = *state;

	side_store(p->y,
		   (struct sds_store_op){
			   .kind = SDS_STORE_BAD, .node = NODE, .first_block = 1, .blocks = 1});
	make_unverified(p->x, 1, 'x');
	assert_int_equal(read_status(p, 1), ASH_ST_MEDIUM);
}

static void the_checksum_of_a_corrupt_replica_decides_about_an_unverified_block(void **state)
{
	struct pair *p = *state;

	put_block(p->y, 1, 'y');
	put_block(p->y, 2, 'y');
	lose_checksum(p->x, 1);
	make_unverified(p->x, 2, 'x');
	assert_int_equal(read_status(p, 1), ASH_ST_OK);
	assert_int_equal(p->reply[0], 'a');
	assert_int_equal(read_status(p, 2), ASH_ST_MEDIUM);
}

static void a_lost_block_stays_lost_without_its_checksum(void **state)
{
	struct pair *p = *state;

	side_store(p->x,
		   (struct sds_store_op){
			   .kind = SDS_STORE_BAD, .node = NODE, .first_block = 1, .blocks = 1});
	make_unverified(p->y, 1, 'x');
	assert_int_equal(read_status(p, 1), ASH_ST_MEDIUM);
	outage(p, false);
	assert_int_equal(read_status(p, 1), ASH_ST_MEDIUM);
	resync(p);
}

static void an_unverified_block_yields_to_a_verified_one(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	make_unverified(p->x, 1, 'x');
	pair_write(p, 2, 1, 'b'); /* a change of the same chunk */
	resync(p);
	expect(p->y, 1, 0, 'a');
	pair_expect(p, "aab.");
	expect_reported(p, 1, 1);
}

static void without_evidence_the_primary_wins_and_reports_the_range(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	make_unverified(p->x, 1, 'x');
	make_unverified(p->y, 1, 'y');
	pair_expect(p, "axa.");
	resync(p);
	expect(p->y, 1, 0, 'x');
	expect_reported(p, 1, 1);
}

static void a_chunk_that_only_the_witness_has_is_reported(void **state)
{
	struct pair *p = *state;

	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = NODE});
	outage(p, false);
	resync(p);
	expect_reported(p, 0, ASH_CHUNK_BLOCKS);
}

static void an_unverified_block_that_the_witness_lacks_is_never_served(void **state)
{
	struct pair *p = *state;

	side_store(p->y,
		   (struct sds_store_op){
			   .kind = SDS_STORE_DISCARD, .node = NODE, .first_block = 1, .blocks = 1});
	outage(p, false);
	make_unverified(p->x, 1, 'x');
	assert_int_equal(read_status(p, 1), ASH_ST_STALE);
	pair_expect(p, "a.a.");
	resync(p);
}

static void a_damaged_block_yields_to_a_write_that_only_the_witness_has(void **state)
{
	struct pair *p = *state;

	fill(p->y, 'b');
	side_store(p->y,
		   (struct sds_store_op){
			   .kind = SDS_STORE_WRITE, .node = NODE, .first_block = 1, .blocks = 1});
	outage(p, false);
	put_block(p->x, 1, 'x');
	pair_expect(p, "aba.");
	resync(p);
	expect_reported(p, 1, 1);
}

static void a_lost_write_after_the_outage_is_an_error(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	pair_write(p, 1, 1, 'b');
	put_block(p->x, 1, 'a');
	assert_int_equal(read_status(p, 1), ASH_ST_MEDIUM);
	resync(p);
}

static void a_read_waits_for_a_witness_that_starts_late(void **state)
{
	struct pair *p = *state;

	set_witness_device(p, PB__DEVICE_STATE__DEVICE_DOWN, 0);
	outage(p, false);
	make_unverified(p->x, 1, 'x');
	assert_int_equal(read_status(p, 0), ASH_ST_OK);
	assert_int_equal(read_status(p, 1), ASH_ST_STALE);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	pair_expect(p, "aaa.");
	resync(p);
}

static void a_served_block_stays_when_the_witness_returns(void **state)
{
	struct pair *p = *state;

	set_witness_device(p, PB__DEVICE_STATE__DEVICE_DOWN, 0);
	outage(p, false);
	make_unverified(p->x, 1, 'b');
	p->x->pg.witnesses.restarted_ns -= WITNESS_GRACE_MS * MS;
	pair_expect(p, "aba.");
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	pair_expect(p, "aba.");
	resync(p);
	expect(p->y, 1, 0, 'b');
	expect_reported(p, 1, 1);
}

/* The primary's disk has lost a write whose checksum only the primary has journalled. */
static void the_primarys_last_checksum_vouches_for_an_unverified_witness(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	put_block(p->x, 1, 'x');
	tamper_distrust_checksum(p->x->dev.store, block_id(1));
	lose_checksum(p->y, 1);
	pair_expect(p, "aaa.");
	resync(p);
	expect(p->y, 1, 0, 'a');
}

static void old_data_is_not_copied_while_the_witness_returns(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	assert_false(pg_may_copy_old_data(&p->x->pg));
	ash_map_pool(p->x->s.map, p->x->pg.pool->id)->rebuild_grace_ms = 0;
	assert_true(pg_may_copy_old_data(&p->x->pg));
	pair_set_other(p, ASH_REPLICA_BUILDING);
	assert_false(pg_may_copy_old_data(&p->x->pg));
	pair_set_other(p, ASH_REPLICA_IN_SYNC);
	assert_true(pg_may_copy_old_data(&p->x->pg));
}

static void a_cold_witness_does_not_revert_an_unflushed_write(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 2);
	make_unverified(p->x, 1, 'b');
	put_block(p->x, 2, 'x'); /* the primary's checksum vouches for the witness's block */
	pair_expect(p, "aba.");
	resync(p);
}

static void a_cold_witness_counts_after_a_power_cut_of_both(void **state)
{
	struct pair *p = *state;

	outage(p, true);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 2);
	make_unverified(p->x, 1, 'x');
	pair_expect(p, "aaa.");
	resync(p);
}

/* Block 1 misses the primary's last checksum, and the replica that left first has lost its cache.
 */
static void crash_after_a_cold_replica(struct pair *p, uint64_t checksummed_version)
{
	restart_last_replica(p);
	p->x->dev.label.incarnation++;
	p->x->dev.label.checksummed_at_open = checksummed_version;
	p->x->pg.row.replica[0].incarnation = p->x->row.replica[0].incarnation =
		p->x->dev.label.incarnation;
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 2);
	put_block(p->x, 1, 'b');
	tamper_distrust_checksum(p->x->dev.store, block_id(1));
}

static void a_cold_stale_replica_repairs_after_the_checksum_barrier(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	settle_turn(&p->x->s);
	assert_int_equal(tamper_checksummed_version(p->x->dev.store), 0);
	while (p->x->dev.barrier_version)
		assert_true(simworld_step(&p->x->w));
	assert_int_equal(tamper_checksummed_version(p->x->dev.store), ash_map_version(p->x->s.map));
	assert_false(sds_store_lacks_evidence(p->x->dev.store, NODE, CHUNK, p->x->row.shrunk_at));
	crash_after_a_cold_replica(p, tamper_checksummed_version(p->x->dev.store));
	pair_expect(p, "aaa.");
}

static void before_it_such_a_replica_reverts_no_write(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	crash_after_a_cold_replica(p, p->x->row.shrunk_at - 1);
	pair_expect(p, "aba.");
}

/* Both lost power. The stale replica was back before the MDM had missed the primary. */
static void nor_does_one_whose_rebuild_had_begun(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	p->x->row.replica[1].state = ASH_REPLICA_BUILDING;
	p->x->row.replica[1].incarnation = 2;
	crash_after_a_cold_replica(p, p->x->row.shrunk_at - 1);
	pair_expect(p, "aba.");
}

/* Its SDS has restarted since, and does not know of the salvage any more. */
static void a_salvaged_replica_is_no_witness(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	((struct ash_map_device *)ash_map_device(p->x->s.map, OTHER))->cache.abandon = 1;
	make_unverified(p->x, 1, 'n');
	pair_expect(p, "ana.");
	resync(p);
	expect(p->y, 1, 0, 'n');
}

static void a_replica_that_left_earlier_is_no_witness(void **state)
{
	struct pair *p = *state;

	pair_set_other(p, ASH_REPLICA_ABSENT);
	pair_write(p, 1, 1, 'b');
	lose_checksum(p->x, 1);
	pair_expect(p, "aba.");
}

static uint64_t stamp_of(const struct side *x)
{
	struct sds_chunk_info info;

	assert_true(sds_store_lookup(x->dev.store, NODE, CHUNK, &info));
	return info.stamp;
}

static void a_last_replica_waits_for_checksums_instead_of_stamping(void **state)
{
	struct pair *p = *state;
	struct side *x = p->x;

	leave_before_the_primary(p);
	settle_turn(&x->s);
	pair_write(p, 1, 1, 'b');
	assert_false(sds_store_lacks_evidence(x->dev.store, NODE, CHUNK, x->row.shrunk_at));
	pair_discard(p, 2, 1);
	assert_true(stamp_of(x) < x->row.shrunk_at);
	assert_false(sds_store_lacks_evidence(x->dev.store, NODE, CHUNK, x->row.shrunk_at));
	resync(p);
	expect(p->y, 1, 0, 'b');
}

static void pass_the_grace_period(struct side *x)
{
	settle_turn(&x->s);
	x->w.port.turn_ns = x->w.now_ns += WITNESS_GRACE_MS * MS;
	x->s.ticked = true;
	settle_turn(&x->s);
}

static void after_the_grace_period_it_stamps(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	pass_the_grace_period(p->x);
	pair_write(p, 1, 1, 'b');
	assert_int_equal(stamp_of(p->x), p->x->row.gen);
}

static void a_merge_waits_for_the_end_of_that_period(void **state)
{
	struct pair *p = *state;

	pair_set_layers(p, false);
	pair_write(p, 1, 1, 'b');
	leave_before_the_primary(p);
	pair_set_layers(p, true);
	pair_pass(p, RESYNC_TICKS);
	assert_true(side_has(p->x, HEAD));
	pass_the_grace_period(p->x);
	pair_pass(p, RESYNC_TICKS);
	assert_false(side_has(p->x, HEAD));
	pair_expect(p, "aba.");
}

static void a_merge_in_flight_keeps_its_source(void **state)
{
	struct pair *p = *state;

	pair_set_layers(p, false);
	pair_write(p, 1, 1, 'b');
	p->deliveries = 0;
	pair_set_layers(p, true);
	pair_pass(p, 3);
	assert_false(ash_list_empty(&p->x->s.steps));
	leave_before_the_primary(p);
	pair_pass(p, RESYNC_TICKS);
	assert_true(side_has(p->x, HEAD));
	pair_expect(p, "aba.");
}

static void after_an_outage_it_stamps_at_once(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	outage(p, false);
	pair_write(p, 1, 1, 'b');
	assert_int_equal(stamp_of(p->x), p->x->row.gen);
}

static void a_witness_of_an_earlier_release_delays_nothing(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	lose_checksum(p->x, 1);
	p->refusal = ASH_ST_RETRY;
	assert_int_equal(read_status(p, 1), ASH_ST_OK);
	resync(p);
}

/* The client is asked to retry until the primary gives the witness up. */
static void a_silent_witness_delays_reads_for_a_bounded_time(void **state)
{
	struct pair *p = *state;
	unsigned retries = 0;

	outage(p, false);
	lose_checksum(p->x, 1);
	p->deliveries = 0;
	while (read_status(p, 1) == PENDING) {
		p->x->w.port.turn_ns = p->x->w.now_ns += dev_deadline_ns(&p->x->s);
		op_tick(&p->x->s, p->x->w.now_ns);
		assert_int_equal(pair_answer(p), ASH_ST_STALE);
		assert_true(++retries <= DEV_GIVE_UP);
	}
	assert_int_equal(p->reply[0], 'a');
	p->deliveries = -1;
	resync(p);
}

static void tick_after(struct pair *p, unsigned deadlines)
{
	p->x->w.port.turn_ns = p->x->w.now_ns += deadlines * dev_deadline_ns(&p->x->s);
	op_tick(&p->x->s, p->x->w.now_ns);
}

static void a_timeout_counts_one_deadline_against_a_witness(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	lose_checksum(p->x, 1);
	p->deliveries = 0;
	for (unsigned i = 0; i < DEV_GIVE_UP; i++) {
		assert_int_equal(read_status(p, 1), PENDING);
		pause_turn(&p->x->w.port.clock, &p->x->w.now_ns, 60 * SEC);
		tick_after(p, 1);
		assert_int_equal(pair_answer(p), ASH_ST_STALE);
		tick_after(p, DEV_GIVE_UP); /* nobody asks */
	}
	assert_int_equal(read_status(p, 1), ASH_ST_OK);
	p->deliveries = -1;
	resync(p);
}

static void a_read_waits_for_a_stale_replica_after_a_pause(void **state)
{
	struct pair *p = *state;

	leave_before_the_primary(p);
	put_block(p->x, 1, 'x');
	p->deliveries = 0;
	assert_int_equal(read_status(p, 1), PENDING);
	pause_turn(&p->x->w.port.clock, &p->x->w.now_ns, 60 * SEC);
	tick_after(p, 0);
	assert_int_equal(pair_answer(p), PENDING);
	tick_after(p, 1);
	assert_int_equal(pair_answer(p), ASH_ST_MEDIUM);
	p->deliveries = -1;
	pair_expect(p, "aaa.");
}

static void an_unreachable_stale_replica_delays_only_the_first_read(void **state)
{
	struct pair *p = *state;
	struct sds_peer *peer = peer_of_replica(&p->x->s, &p->x->row.replica[1]);

	leave_before_the_primary(p);
	put_block(p->x, 1, 'x');
	put_block(p->x, 2, 'x');
	p->deliveries = 0;
	assert_int_equal(read_status(p, 1), PENDING);
	peer->owed_ns = p->x->w.now_ns + 1;
	p->x->w.port.turn_ns = p->x->w.now_ns += 1 + dev_deadline_ns(&p->x->s);
	op_tick(&p->x->s, p->x->w.now_ns);
	assert_int_equal(pair_answer(p), ASH_ST_MEDIUM);
	assert_int_equal(read_status(p, 2), ASH_ST_MEDIUM);
	peer->owed_ns = 0;
	p->deliveries = -1;
	pair_expect(p, "aaa.");
}

static void of_two_disks_of_a_server_the_one_that_left_last_answers(void **state)
{
	struct side *y = ((struct pair *)*state)->y;
	struct sds_dev older = {.id = THIRD, .state = DEV_OPEN, .label.incarnation = 1};
	struct sds_pg pg = {.s = &y->s, .row.replicas = 2};

	ash_list_push_back(&y->s.devs, &older.link);
	pg.row.replica[0] =
		(struct ash_replica){.device = THIRD, .state = ASH_REPLICA_ABSENT, .left_gen = 5};
	pg.row.replica[1] =
		(struct ash_replica){.device = MINE, .state = ASH_REPLICA_ABSENT, .left_gen = 9};
	assert_ptr_equal(witness_device(&pg, 1), &y->dev);
	ash_list_remove(&older.link);
}

int main(int argc, char **argv)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, witness_setup, pair_teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_read_takes_a_corrupt_block_from_the_witness),
		TEST(a_repair_that_was_read_survives_a_loss_of_the_cache),
		TEST(a_medium_error_does_not_cost_the_sound_blocks_after_it),
		TEST(an_outdated_checksum_does_not_destroy_two_good_blocks),
		TEST(a_replica_that_left_in_the_generation_of_a_write_is_not_current),
		TEST(an_outdated_checksum_does_not_destroy_a_replica_that_left_earlier),
		TEST(a_stale_replica_verifies_the_blocks_of_an_unchanged_chunk),
		TEST(it_does_not_revert_a_write_that_it_has_missed),
		TEST(an_unchanged_block_survives_the_loss_of_its_data_and_checksum),
		TEST(a_write_that_the_only_replica_lost_is_an_error_after_the_resync),
		TEST(a_stale_replica_supplies_only_blocks_that_match_the_checksum),
		TEST(a_corrupt_block_waits_for_a_stale_replica_that_starts_late),
		TEST(an_unverified_block_is_not_served_against_a_bad_mark),
		TEST(the_checksum_of_a_corrupt_replica_decides_about_an_unverified_block),
		TEST(a_lost_block_stays_lost_without_its_checksum),
		TEST(an_unverified_block_yields_to_a_verified_one),
		TEST(without_evidence_the_primary_wins_and_reports_the_range),
		TEST(a_chunk_that_only_the_witness_has_is_reported),
		TEST(an_unverified_block_that_the_witness_lacks_is_never_served),
		TEST(a_damaged_block_yields_to_a_write_that_only_the_witness_has),
		TEST(a_lost_write_after_the_outage_is_an_error),
		TEST(a_read_waits_for_a_witness_that_starts_late),
		TEST(a_served_block_stays_when_the_witness_returns),
		TEST(the_primarys_last_checksum_vouches_for_an_unverified_witness),
		TEST(old_data_is_not_copied_while_the_witness_returns),
		TEST(a_cold_witness_does_not_revert_an_unflushed_write),
		TEST(a_cold_witness_counts_after_a_power_cut_of_both),
		TEST(a_cold_stale_replica_repairs_after_the_checksum_barrier),
		TEST(before_it_such_a_replica_reverts_no_write),
		TEST(nor_does_one_whose_rebuild_had_begun),
		TEST(a_salvaged_replica_is_no_witness),
		TEST(a_replica_that_left_earlier_is_no_witness),
		TEST(a_last_replica_waits_for_checksums_instead_of_stamping),
		TEST(after_the_grace_period_it_stamps),
		TEST(a_merge_waits_for_the_end_of_that_period),
		TEST(a_merge_in_flight_keeps_its_source),
		TEST(after_an_outage_it_stamps_at_once),
		TEST(a_witness_of_an_earlier_release_delays_nothing),
		TEST(a_silent_witness_delays_reads_for_a_bounded_time),
		TEST(a_timeout_counts_one_deadline_against_a_witness),
		TEST(a_read_waits_for_a_stale_replica_after_a_pause),
		TEST(an_unreachable_stale_replica_delays_only_the_first_read),
		TEST(of_two_disks_of_a_server_the_one_that_left_last_answers),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
