// SPDX-License-Identifier: MIT
/* A block that a client has read after an outage does not change when it is damaged later. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sds/core/store/evidence.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/outage.h"
#include "tests/unit/sds/store_tamper.h"
#include "tests/unit/sds/witness_blocks.h"

/* A write of block 1 has reached only the primary. */
static void write_in_flight(struct pair *p)
{
	fill(p->x, 'b');
	side_store(p->x,
		   (struct sds_store_op){
			   .kind = SDS_STORE_WRITE, .node = NODE, .first_block = 1, .blocks = 1});
	outage(p, false);
}

static void damage_three_blocks(struct pair *p, bool unreadable)
{
	for (unsigned block = 0; block < 3; block++)
		if (unreadable)
			simdisk_medium_error(p->x->disk,
					     tamper_offset(p->x->dev.store, block_id(block)));
		else
			put_block(p->x, block, 'x');
}

static void expect_only_the_middle_block_lost(struct pair *p)
{
	assert_int_equal(read_status(p, 0), ASH_ST_OK);
	assert_int_equal(read_status(p, 1), ASH_ST_MEDIUM);
	assert_int_equal(read_status(p, 2), ASH_ST_OK);
}

static void a_block_that_was_read_does_not_revert_when_it_becomes_unreadable(void **state)
{
	write_in_flight(*state);
	pair_expect(*state, "aba.");
	damage_three_blocks(*state, true);
	expect_only_the_middle_block_lost(*state);
}

static void a_block_that_was_read_does_not_revert_when_it_is_corrupted(void **state)
{
	write_in_flight(*state);
	pair_expect(*state, "aba.");
	damage_three_blocks(*state, false);
	expect_only_the_middle_block_lost(*state);
}

static void a_first_write_that_was_read_is_not_dropped_when_it_is_corrupted(void **state)
{
	struct pair *p = *state;

	fill(p->x, 'b');
	side_store(p->x,
		   (struct sds_store_op){
			   .kind = SDS_STORE_WRITE, .node = NODE, .first_block = 3, .blocks = 1});
	outage(p, false);
	pair_expect(p, "aaab");
	put_block(p->x, 3, 'x');
	assert_int_equal(read_status(p, 3), ASH_ST_MEDIUM);
}

static void settle_the_chunk(struct pair *p)
{
	sds_store_mark(p->x->dev.store, 2);
	assert_true(sds_store_equal(p->x->dev.store, NODE, CHUNK, 2));
}

/* A write of block 1 has reached only the witness, so nothing is dirty on the primary. */
static void write_in_flight_on_the_witness(struct pair *p)
{
	settle_the_chunk(p);
	fill(p->y, 'b');
	side_store(p->y,
		   (struct sds_store_op){
			   .kind = SDS_STORE_WRITE, .node = NODE, .first_block = 1, .blocks = 1});
	outage(p, false);
}

static void a_block_that_was_read_does_not_become_a_write_in_flight(void **state)
{
	write_in_flight_on_the_witness(*state);
	pair_expect(*state, "aaa.");
	damage_three_blocks(*state, true);
	expect_only_the_middle_block_lost(*state);
}

static void nor_does_it_when_its_checksum_is_lost(void **state)
{
	struct pair *p = *state;

	write_in_flight_on_the_witness(p);
	pair_expect(p, "aaa.");
	lose_checksum(p->x, 1);
	pair_expect(p, "aaa.");
	resync(p);
	expect(p->y, 1, 0, 'a');
}

/* The witness has no region left that could be dirty. */
static void nor_does_it_become_a_discard_that_has_freed_the_chunk(void **state)
{
	struct pair *p = *state;
	struct sds_chunk_info info;

	settle_the_chunk(p);
	side_store(p->y, (struct sds_store_op){.kind = SDS_STORE_DISCARD,
					       .node = NODE,
					       .blocks = ASH_CHUNK_BLOCKS});
	assert_false(sds_store_lookup(p->y->dev.store, NODE, CHUNK, &info));
	outage(p, false);
	pair_expect(p, "aaa.");
	lose_checksum(p->x, 1);
	pair_expect(p, "aaa.");
}

static void a_block_that_nobody_has_read_may_become_a_write_in_flight(void **state)
{
	write_in_flight_on_the_witness(*state);
	damage_three_blocks(*state, false);
	pair_expect(*state, "aba.");
}

static void a_settled_block_that_was_read_is_repaired_without_its_checksum(void **state)
{
	struct pair *p = *state;

	settle_the_chunk(p);
	sds_store_mark(p->y->dev.store, 2);
	assert_true(sds_store_equal(p->y->dev.store, NODE, CHUNK, 2));
	outage(p, false);
	pair_expect(p, "aaa.");
	make_unverified(p->x, 0, 'x');
	tamper_change_checksum(p->x->dev.store, block_id(1));
	lose_checksum(p->x, 2);
	simdisk_medium_error(p->x->disk, tamper_offset(p->x->dev.store, block_id(2)));
	pair_expect(p, "aaa.");
}

static void reads_of_settled_chunks_leave_room_for_the_others(void **state)
{
	struct pair *p = *state;

	write_in_flight_on_the_witness(p);
	p->x->s.witness_bitmaps = 1U << 18;
	pair_expect(p, "aaa.");
	assert_int_equal(p->x->s.witness_bitmaps, 1U << 18);
	p->x->s.witness_bitmaps = 0;
	damage_three_blocks(p, false);
	expect_only_the_middle_block_lost(p);
}

static int refuse_writes_of_block_0(void *arg, const struct ash_disk_op *op)
{
	const struct side *x = arg;
	bool hits = op->kind == ASH_DISK_WRITE &&
		    op->offset == tamper_offset(x->dev.store, block_id(0));

	return hits ? -EIO : 0;
}

static void a_refused_repair_exempts_only_its_own_block_from_being_served(void **state)
{
	struct pair *p = *state;

	write_in_flight(p);
	lose_checksum(p->x, 0);
	simdisk_medium_error(p->x->disk, tamper_offset(p->x->dev.store, block_id(0)));
	simdisk_set_fault(p->x->disk, refuse_writes_of_block_0, p->x);
	assert_int_equal(pair_request(p, ASH_OP_READ, 0, 3 * ASH_BLOCK_BYTES, 0), ASH_ST_OK);
	assert_true(p->x->pg.worn);
	assert_int_equal(p->reply[ASH_BLOCK_BYTES], 'b');
	put_block(p->x, 1, 'x');
	expect_only_the_middle_block_lost(p);
}

static void too_many_reads_cost_no_witness_and_revert_nothing(void **state)
{
	struct pair *p = *state;

	write_in_flight(p);
	p->x->s.witness_bitmaps = 1U << 20;
	pair_expect(p, "aba.");
	p->x->s.witness_bitmaps = 0;
	damage_three_blocks(p, false);
	expect_only_the_middle_block_lost(p);
}

static void too_many_reads_do_not_expose_an_unverified_block(void **state)
{
	struct pair *p = *state;

	outage(p, false);
	p->x->s.witness_bitmaps = 1U << 20;
	assert_int_equal(read_status(p, 0), ASH_ST_OK);
	p->x->s.witness_bitmaps = 0;
	make_unverified(p->x, 1, 'x');
	pair_expect(p, "aaa.");
}

static void read_without_a_record(struct pair *p, const char *blocks)
{
	size_t bitmaps = p->x->s.witness_bitmaps;

	p->x->s.witness_bitmaps = 1U << 20;
	pair_expect(p, blocks);
	p->x->s.witness_bitmaps = bitmaps;
}

static void write_the_page(struct pair *p)
{
	tamper_write_page(p->x->dev.store, block_id(0));
	while (tamper_is_writing_page(p->x->dev.store, block_id(0)))
		assert_true(simworld_step(&p->x->w));
}

static void lose_the_page(struct pair *p)
{
	fill(p->x, 'x');
	simdisk_poke(p->x->disk, tamper_page_offset(p->x->dev.store, block_id(0)), p->x->data);
	tamper_drop_page(p->x->dev.store, block_id(0));
}

static void an_unrecorded_read_outlasts_its_checksum_page(void **state)
{
	struct pair *p = *state;

	write_in_flight_on_the_witness(p);
	write_the_page(p);
	read_without_a_record(p, "aaa.");
	lose_the_page(p);
	pair_expect(p, "aaa.");
	resync(p);
	expect(p->y, 1, 0, 'a');
}

static void so_does_one_of_a_dirty_region(void **state)
{
	struct pair *p = *state;

	write_in_flight(p);
	write_the_page(p);
	read_without_a_record(p, "aba.");
	lose_the_page(p);
	pair_expect(p, "aba.");
}

static int refuse_the_page(void *arg, const struct ash_disk_op *op)
{
	const struct side *x = arg;
	bool hits = op->kind == ASH_DISK_WRITE &&
		    op->offset == tamper_page_offset(x->dev.store, block_id(0));

	return hits ? -EIO : 0;
}

static void an_unrecorded_read_outlasts_a_page_that_the_disk_refuses(void **state)
{
	struct pair *p = *state;

	write_in_flight(p);
	read_without_a_record(p, "aba.");
	simdisk_set_fault(p->x->disk, refuse_the_page, p->x);
	write_the_page(p);
	lose_the_page(p);
	pair_expect(p, "aba.");
}

/* The crash has torn the page, so no read of the chunk can be missing from the record. */
static void too_many_reads_do_not_expose_a_chunk_without_a_page(void **state)
{
	struct pair *p = *state;

	write_in_flight(p);
	read_without_a_record(p, "a");
	put_block(p->x, 1, 'x');
	simdisk_medium_error(p->x->disk, tamper_offset(p->x->dev.store, block_id(2)));
	lose_the_page(p);
	pair_expect(p, "aaa.");
}

static void a_lost_page_is_forgotten_with_its_chunk(void **state)
{
	struct pair *p = *state;
	struct sds_store *store = p->x->dev.store;
	uint64_t offset = tamper_page_offset(store, block_id(0));
	unsigned tries = 0;

	write_the_page(p);
	lose_the_page(p);
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_READ, .node = NODE, .blocks = 1});
	assert_true(sds_store_has_lost_checksums(store, NODE, CHUNK));
	do {
		assert_true(tries++ < 1000);
		side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = NODE});
		side_store(p->x, (struct sds_store_op){
					 .kind = SDS_STORE_WRITE, .node = NODE, .blocks = 3});
	} while (tamper_page_offset(store, block_id(0)) != offset);
	assert_false(sds_store_has_lost_checksums(store, NODE, CHUNK));
}

static void a_block_that_was_read_above_a_snapshot_does_not_revert(void **state)
{
	struct pair *p = *state;

	pair_set_layers(p, false);
	fill(p->x, 'b');
	side_store(p->x,
		   (struct sds_store_op){
			   .kind = SDS_STORE_WRITE, .node = HEAD, .first_block = 1, .blocks = 1});
	outage(p, false);
	pair_expect(p, "aba.");
	simdisk_medium_error(p->x->disk,
			     tamper_offset(p->x->dev.store, (struct sds_block_id){HEAD, CHUNK, 1}));
	expect_only_the_middle_block_lost(p);
}

static void a_write_in_flight_that_nobody_has_read_may_revert(void **state)
{
	write_in_flight(*state);
	damage_three_blocks(*state, true);
	pair_expect(*state, "aaa.");
}

int main(int argc, char **argv)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, witness_setup, pair_teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_block_that_was_read_does_not_revert_when_it_becomes_unreadable),
		TEST(a_block_that_was_read_does_not_revert_when_it_is_corrupted),
		TEST(a_first_write_that_was_read_is_not_dropped_when_it_is_corrupted),
		TEST(a_block_that_was_read_does_not_become_a_write_in_flight),
		TEST(nor_does_it_when_its_checksum_is_lost),
		TEST(nor_does_it_become_a_discard_that_has_freed_the_chunk),
		TEST(a_block_that_nobody_has_read_may_become_a_write_in_flight),
		TEST(a_settled_block_that_was_read_is_repaired_without_its_checksum),
		TEST(reads_of_settled_chunks_leave_room_for_the_others),
		TEST(a_refused_repair_exempts_only_its_own_block_from_being_served),
		TEST(too_many_reads_cost_no_witness_and_revert_nothing),
		TEST(too_many_reads_do_not_expose_an_unverified_block),
		TEST(an_unrecorded_read_outlasts_its_checksum_page),
		TEST(so_does_one_of_a_dirty_region),
		TEST(an_unrecorded_read_outlasts_a_page_that_the_disk_refuses),
		TEST(too_many_reads_do_not_expose_a_chunk_without_a_page),
		TEST(a_lost_page_is_forgotten_with_its_chunk),
		TEST(a_block_that_was_read_above_a_snapshot_does_not_revert),
		TEST(a_write_in_flight_that_nobody_has_read_may_revert),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
