// SPDX-License-Identifier: MIT
/* Which changes of sealed chunks count as differences between a primary and its witness. */
#include <errno.h>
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

static void write_alone(struct side *x, unsigned block, uint8_t with)
{
	fill(x, with);
	side_store(x, (struct sds_store_op){.kind = SDS_STORE_WRITE,
					    .node = NODE,
					    .first_block = (uint16_t)block,
					    .blocks = 1});
}

/* Puts the shards of an overlay that has cooled down. The stub is not committed. */
static void prepare_seal(struct pair *p)
{
	struct side *sides[] = {p->x, p->y};

	for (unsigned i = 0; i < 2; i++) {
		sds_store_mark(sides[i]->dev.store, 2);
		sds_store_equal(sides[i]->dev.store, NODE, CHUNK, 2);
	}
	pair_prepare(p, NODE);
	op_seal_close(&p->task);
}

static void crash_and_expect(struct pair *p, const char *contents, unsigned first, unsigned blocks)
{
	outage(p, false);
	resync(p);
	pair_expect(p, contents);
	pair_expect_equal(p, NODE);
	expect_reported(p, first, blocks);
}

/* Each of these changes has reached only @ahead. */
static void seal_in_flight(struct pair *p, struct side *ahead)
{
	prepare_seal(p);
	set_stub(ahead, &p->stub);
	crash_and_expect(p, "aaa.", 0, 0);
}

static void strip_in_flight(struct pair *p, struct side *ahead)
{
	prepare_seal(p);
	set_stub(p->x, &p->stub);
	set_stub(p->y, &p->stub);
	strip(ahead, &p->stub);
	crash_and_expect(p, "aaa.", 0, 0);
}

static void reseal_in_flight(struct pair *p, struct side *ahead)
{
	pair_seal(p, NODE);
	pair_write(p, 2, 2, 'b');
	prepare_seal(p);
	set_stub(ahead, &p->stub);
	crash_and_expect(p, "aabb.", 0, 0);
}

static void move_in_flight(struct pair *p, struct side *ahead)
{
	pair_seal(p, NODE);
	p->stub.device[0] += 20;
	set_stub(ahead, &p->stub);
	crash_and_expect(p, "aaa.", 0, 0);
}

static void unseal_in_flight(struct pair *p, struct side *ahead)
{
	pair_seal(p, NODE);
	for (unsigned block = 0; block < 3; block++) {
		write_alone(p->x, block, 'a');
		write_alone(p->y, block, 'a');
	}
	discard_sealed(ahead, 0, ASH_CHUNK_BLOCKS);
	crash_and_expect(p, "aaa.", 0, 0);
}

static void on_either_replica(void **state, void (*story)(struct pair *p, struct side *ahead))
{
	struct pair *p = *state;

	story(p, p->x);
	pair_teardown(state);
	witness_setup(state);
	p = *state;
	story(p, p->y);
}

static void a_seal_in_flight_is_no_difference(void **state)
{
	on_either_replica(state, seal_in_flight);
}

static void a_strip_in_flight_is_no_difference(void **state)
{
	on_either_replica(state, strip_in_flight);
}

static void a_reseal_in_flight_is_no_difference(void **state)
{
	on_either_replica(state, reseal_in_flight);
}

static void a_shard_move_in_flight_is_no_difference(void **state)
{
	on_either_replica(state, move_in_flight);
}

static void an_unsealing_in_flight_is_no_difference(void **state)
{
	on_either_replica(state, unseal_in_flight);
}

static void a_lost_discard_of_sealed_blocks_is_reported(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	discard_sealed(p->y, 1, 1);
	crash_and_expect(p, "aaa.", 1, 1);
}

static void a_lost_discard_of_a_whole_stub_is_reported(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	discard_sealed(p->y, 0, ASH_CHUNK_BLOCKS);
	crash_and_expect(p, "aaa.", 0, 3);
}

static void a_lost_discard_of_an_overlay_and_its_stub_is_reported(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	pair_write(p, 1, 2, 'b');
	discard_sealed(p->y, 1, 1);
	side_store(p->y,
		   (struct sds_store_op){
			   .kind = SDS_STORE_DISCARD, .node = NODE, .first_block = 1, .blocks = 1});
	crash_and_expect(p, "abb.", 1, 1);
}

static void a_stub_that_only_the_witness_has_is_reported(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	discard_sealed(p->x, 0, ASH_CHUNK_BLOCKS);
	crash_and_expect(p, "....", 0, 3);
}

static void a_lost_write_over_a_stub_is_reported(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	write_alone(p->y, 1, 'b');
	crash_and_expect(p, "aaa.", 0, ASH_CHUNK_BLOCKS);
}

static void a_lost_write_that_the_witness_has_sealed_is_reported(void **state)
{
	struct pair *p = *state;

	pair_seal(p, NODE);
	write_alone(p->y, 1, 'b');
	p->stub.seal++;
	set_stub(p->y, &p->stub);
	strip(p->y, &p->stub);
	crash_and_expect(p, "aaa.", 0, 3);
}

static void a_witness_of_an_earlier_release_differs_in_the_whole_stub(void **state)
{
	struct pair *p = *state;
	uint64_t blocks[STUB_DETAIL_WORDS];
	struct stub_detail here, there;

	pair_seal(p, NODE);
	here = stub_detail_of(p->x->dev.store, sds_twin(NODE), CHUNK);
	for (unsigned discarded = 0; discarded < 2; discarded++) {
		there = stub_detail_of(p->y->dev.store, sds_twin(NODE), CHUNK);
		stub_detail_compare(&here, &there.hash, sizeof(there.hash), blocks);
		for (unsigned w = 0; w < STUB_DETAIL_WORDS; w++)
			assert_int_equal(blocks[w], discarded ? UINT64_MAX : 0);
		discard_sealed(p->y, 1, 1);
	}
}

int main(int argc, char **argv)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, witness_setup, pair_teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_seal_in_flight_is_no_difference),
		TEST(a_strip_in_flight_is_no_difference),
		TEST(a_reseal_in_flight_is_no_difference),
		TEST(a_shard_move_in_flight_is_no_difference),
		TEST(an_unsealing_in_flight_is_no_difference),
		TEST(a_lost_discard_of_sealed_blocks_is_reported),
		TEST(a_lost_discard_of_a_whole_stub_is_reported),
		TEST(a_lost_discard_of_an_overlay_and_its_stub_is_reported),
		TEST(a_stub_that_only_the_witness_has_is_reported),
		TEST(a_lost_write_over_a_stub_is_reported),
		TEST(a_lost_write_that_the_witness_has_sealed_is_reported),
		TEST(a_witness_of_an_earlier_release_differs_in_the_whole_stub),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
