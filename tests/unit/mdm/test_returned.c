// SPDX-License-Identifier: MIT
/* The states of replicas that return from a total outage. PG 0 is on devices 0 and 1. */
#include "mdm/core/state/returned.h"
#include "tests/unit/mdm/cmd.h"

static struct mdm_replica *second(struct cluster *c)
{
	return &row_of(c, 0)->replica[1];
}

static void stop_both(struct cluster *c)
{
	Pb__CmdSdsState other = PB__CMD_SDS_STATE__INIT, *list = &other;
	COMMAND(cmd, b, SdsState, SDS_STATE, CMD_SDS_STATE, sds_state);

	b.sds = c->sds[0];
	b.session = mdm_sds(c->st, b.sds)->session;
	other.sds = c->sds[1];
	other.session = mdm_sds(c->st, other.sds)->session;
	b.n_also = 1;
	b.also = &list;
	must(c, &cmd);
}

static void start(struct cluster *c, unsigned i, uint64_t incarnation)
{
	assert_int_equal(register_sds(c, 100 + i, 100 * (incarnation + 1) + i), 0);
	assert_int_equal(open_device(c, c->dev[i], incarnation, 400 * incarnation + i, 1U << 30),
			 0);
}

static int outage(void **state)
{
	struct cluster *c = *state = calloc(1, sizeof(*c));

	make_cluster(c, 2, 1024);
	assert_int_equal(add_volume(c, "v", c->pool, 1 << 20, true), 0);
	stop_both(c);
	start(c, 0, 2);
	return 0;
}

/* Device 2 is to take the place of device 1 in their fault set, and stays up. */
static int outage_during_a_move(void **state)
{
	struct cluster *c = *state = calloc(1, sizeof(*c));
	uint64_t rack;

	make_cluster(c, 2, 1024);
	assert_int_equal(add_volume(c, "v", c->pool, 1 << 20, true), 0);
	rack = mdm_sds(c->st, c->sds[1])->fault_set = add_fault_set(c, "rack", c->domain);
	c->sds[2] = add_sds(c, "sds3", c->domain, rack, 102);
	assert_int_equal(register_sds(c, 102, 202), 0);
	c->dev[2] = add_device(c, c->sds[2], c->pool, 302);
	assert_int_equal(open_device(c, c->dev[2], 1, 402, 1U << 30), 0);
	assert_true(change_pg(c, PB__PG_ACTION__PG_REPLACE, 0, c->dev[2]));
	stop_both(c);
	start(c, 0, 2);
	return 0;
}

static int end(void **state)
{
	check_state(((struct cluster *)*state)->st);
	free_cluster(*state);
	free(*state);
	return 0;
}

static void activate(struct cluster *c)
{
	assert_true(change_pg(c, PB__PG_ACTION__PG_ACTIVATE, 0, c->dev[0]));
}

static void a_replica_that_is_back_takes_over(void **state)
{
	struct cluster *c = *state;

	start(c, 1, 2);
	activate(c);
	assert_true(mdm_replica_is_promotable(second(c)));
	assert_true(change_pg(c, PB__PG_ACTION__PG_DROP, 0, c->dev[0]));
	assert_int_equal(row_of(c, 0)->primary, 2);
	assert_int_equal(second(c)->returned, ASH_RETURN_NONE);
	assert_int_equal(row_of(c, 0)->shrunk_at, row_of(c, 0)->gen);
}

static void a_replica_that_is_back_outranks_its_successor(void **state)
{
	struct cluster *c = *state;

	start(c, 1, 2);
	activate(c);
	assert_true(mdm_replica_is_promotable(second(c)));
	assert_int_equal(row_of(c, 0)->replica[2].state, ASH_REPLICA_ABSENT);
}

static void a_successor_goes_on_while_the_replica_is_down(void **state)
{
	struct cluster *c = *state;

	activate(c);
	assert_int_equal(second(c)->returned, ASH_RETURN_AWAITED);
	assert_int_equal(row_of(c, 0)->replica[2].state, ASH_REPLICA_BUILDING);
}

static void a_late_replica_counts_once_it_has_caught_up(void **state)
{
	struct cluster *c = *state;

	activate(c);
	assert_int_equal(second(c)->returned, ASH_RETURN_AWAITED);
	start(c, 1, 2);
	assert_true(change_pg(c, PB__PG_ACTION__PG_BUILD, 0, c->dev[1]));
	assert_false(change_pg(c, PB__PG_ACTION__PG_DROP, 0, c->dev[0]));
	assert_true(change_pg(c, PB__PG_ACTION__PG_CAUGHT_UP, 0, c->dev[1]));
	stop_both(c);
	assert_int_equal(row_of(c, 0)->last_count, 2);
}

static void a_dropped_replica_needs_a_resync(void **state)
{
	struct cluster *c = *state;

	start(c, 1, 2);
	activate(c);
	assert_true(change_pg(c, PB__PG_ACTION__PG_DROP, 0, c->dev[1]));
	assert_true(change_pg(c, PB__PG_ACTION__PG_BUILD, 0, c->dev[1]));
	assert_false(change_pg(c, PB__PG_ACTION__PG_CAUGHT_UP, 0, c->dev[1]));
	stop_both(c);
	assert_int_equal(row_of(c, 0)->last_count, 1);
}

static void a_replica_that_alone_is_cold_needs_a_resync(void **state)
{
	struct cluster *c = *state;

	activate(c);
	start(c, 1, 2);
	mdm_device(c->st, c->dev[1])->cold_incarnation = 2;
	assert_true(change_pg(c, PB__PG_ACTION__PG_BUILD, 0, c->dev[1]));
	assert_int_equal(second(c)->returned, ASH_RETURN_NONE);
}

static void replicas_that_are_all_cold_count(void **state)
{
	struct cluster *c = *state;

	start(c, 1, 2);
	for (unsigned i = 0; i < 2; i++)
		mdm_device(c->st, c->dev[i])->cold_incarnation = 2;
	activate(c);
	assert_int_equal(row_of(c, 0)->cold_at, row_of(c, 0)->gen);
	assert_true(mdm_replica_is_promotable(second(c)));
}

static void nothing_changes_before_the_upgrade(void **state)
{
	struct cluster *c = *state;

	c->st->system->level = ash_gate_level_of(ASH_GATE_PROTECTED_RESTARTS) - 1;
	start(c, 1, 2);
	activate(c);
	assert_int_equal(second(c)->state, ASH_REPLICA_ABSENT);
	assert_int_equal(second(c)->returned, ASH_RETURN_NONE);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, outage, end)
#define MOVE_TEST(name) cmocka_unit_test_setup_teardown(name, outage_during_a_move, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_replica_that_is_back_takes_over),
		MOVE_TEST(a_replica_that_is_back_outranks_its_successor),
		MOVE_TEST(a_successor_goes_on_while_the_replica_is_down),
		TEST(a_late_replica_counts_once_it_has_caught_up),
		TEST(a_dropped_replica_needs_a_resync),
		TEST(a_replica_that_alone_is_cold_needs_a_resync),
		TEST(replicas_that_are_all_cold_count),
		TEST(nothing_changes_before_the_upgrade),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
