// SPDX-License-Identifier: MIT
/*
 * The replicas hold a chunk in different forms, or one changes its form. Both crash after an
 * overwrite, and one loses its last journal block.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/outage.h"
#include "tests/unit/sds/store_tamper.h"

#define FEATURES (SDS_INCOMPAT_REDO | SDS_INCOMPAT_SMALL)

static enum sds_small_policy always_small(void *arg, uint64_t node, uint64_t chunk)
{
	return SDS_SMALL_NEW;
}

static enum sds_small_policy never_small(void *arg, uint64_t node, uint64_t chunk)
{
	return SDS_SMALL_NEVER;
}

static void set_form(struct side *x, bool small)
{
	sds_store_set_policy(x->dev.store, small ? always_small : never_small, NULL);
}

static bool is_small(const struct side *x)
{
	return sds_store_is_small(x->dev.store, NODE, CHUNK);
}

static struct pair *begin(void **state, bool primary_is_small, bool secondary_is_small)
{
	struct pair *p;

	pair_setup(state);
	p = *state;
	pair_upgrade(p);
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	for (unsigned i = 0; i < 2; i++) {
		struct side *x = i ? p->y : p->x;

		sds_store_note_incompat(x->dev.store, FEATURES);
		while ((tamper_durable_incompat(x->dev.store) & FEATURES) != FEATURES)
			assert_true(simworld_step(&x->w));
		set_form(x, i ? secondary_is_small : primary_is_small);
	}
	pair_write(p, 0, 3, 'a');
	pair_write(p, 0, 3, 'a'); /* waits until the first write is anchored */
	assert_true(is_small(p->x) == primary_is_small && is_small(p->y) == secondary_is_small);
	return p;
}

static uint64_t journal_end(const struct side *x)
{
	return tamper_journal_end(x->dev.store);
}

/* The crash follows the acknowledgement at once, so no seal is written in between. */
static void crash(struct side *x, bool loses_block)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];

	while (x->w.tasks)
		simworld_step(&x->w);
	simdisk_kill(x->disk);
	if (loses_block)
		simdisk_poke(x->disk, tamper_journal_offset(x->dev.store, journal_end(x) - 1),
			     zeros);
	side_reopen(x);
	x->row.replica[0].incarnation = x->row.replica[1].incarnation = 2;
}

/* Requests for unverified blocks name its new incarnation. */
static void admit_witness(struct pair *p)
{
	Pb__Device device = PB__DEVICE__INIT, *devices = &device;
	Pb__Map pb = PB__MAP__INIT;

	device.id = OTHER;
	device.sds = 2;
	device.incarnation = 2;
	device.state = PB__DEVICE_STATE__DEVICE_UP;
	device.version = ash_map_version(p->x->s.map) + 1;
	pb.devices = &devices;
	pb.n_devices = 1;
	pair_apply(p, &pb);
}

static void expect_after_loss(struct pair *p, struct side *loser, const char *blocks)
{
	uint8_t first[ASH_BLOCK_BYTES];

	outage(p, false);
	crash(p->x, loser == p->x);
	crash(p->y, loser == p->y);
	admit_witness(p);
	/* The other replica might have been activated instead, and the primary has no record. */
	if (loser == p->y) {
		side_store(p->y, (struct sds_store_op){.kind = SDS_STORE_READ,
						       .node = NODE,
						       .first_block = 1,
						       .blocks = 1});
		memset(first, blocks[1], sizeof(first));
		assert_memory_equal(p->y->data, first, sizeof(first));
	}
	set_return(p, ASH_RETURN_AWAITED);
	end_startup(p->x);
	set_return(p, ASH_RETURN_PROMOTABLE);
	pair_pass(p, RESYNC_TICKS);
	pair_expect(p, blocks);
	pair_expect_equal(p, NODE);
}

static void the_primary_has_cells(void **state)
{
	struct pair *p = begin(state, true, false);

	pair_write(p, 1, 1, 'b');
	expect_after_loss(p, p->x, "aba.");
	assert_int_equal(p->x->dev.differing.redone_blocks, 1);
}

static void the_secondary_has_cells(void **state)
{
	struct pair *p = begin(state, false, true);

	pair_write(p, 1, 1, 'b');
	expect_after_loss(p, p->y, "aba.");
}

static void an_overwrite_gives_the_secondary_an_extent(void **state)
{
	struct pair *p = begin(state, false, true);

	set_form(p->y, false);
	pair_write(p, 1, 1, 'b');
	assert_false(is_small(p->y));
	expect_after_loss(p, p->y, "aba.");
}

static void an_overwrite_follows_the_growth_of_both(void **state)
{
	struct pair *p = begin(state, true, true);

	set_form(p->x, false);
	set_form(p->y, false);
	pair_write(p, 1, 1, 'b');
	assert_false(is_small(p->x) || is_small(p->y));
	pair_write(p, 1, 1, 'c');
	expect_after_loss(p, p->x, "aca.");
}

static void equal_forms_cost_no_further_block(void **state)
{
	for (unsigned small = 0; small < 2; small++) {
		struct pair *p;
		uint64_t before;

		if (small)
			pair_teardown(state);
		p = begin(state, small, small);
		before = journal_end(p->x) + journal_end(p->y);
		pair_write(p, 1, 1, 'b');
		assert_int_equal(journal_end(p->x) + journal_end(p->y) - before, 2 * small);
	}
}

#define TEST(name) cmocka_unit_test_teardown(name, pair_teardown)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(the_primary_has_cells),
		TEST(the_secondary_has_cells),
		TEST(an_overwrite_gives_the_secondary_an_extent),
		TEST(an_overwrite_follows_the_growth_of_both),
		TEST(equal_forms_cost_no_further_block),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
