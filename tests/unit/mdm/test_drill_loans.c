// SPDX-License-Identifier: MIT
/* The loan of a drill that has ended, while further faults delay the moves back. */
#include <errno.h>

#include "drill_desk.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/ledger/ledger.h"

static void pass_while_copying_slowly(unsigned seconds)
{
	for (unsigned s = 0; s < seconds; s += 5) {
		desk_servers[1].stats.rebalance_bytes += 1 << 20;
		pass(5000);
	}
}

/* Its peers accuse it too, but the end of that back-off would not bring it back. */
static void no_write_waits_for_a_target_that_stays_partitioned(void **state)
{
	abort_after_the_rebuild();
	desk_servers[0].unheard = (1U << SERVERS) - 2;
	for (unsigned i = 1; i < SERVERS; i++)
		desk_servers[i].unheard = 1;
	pass_while_copying_slowly(50);
	assert_true(is_lent());
	svc_dev(w.d.svc, w.d.c.dev[0])->readd_ns = svc_now(w.d.svc) + 32000 * SVC_MS;
	pass_while_copying_slowly(20);
	assert_false(is_lent());
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].unheard = 0;
	pass(2000);
	assert_true(is_lent());
}

/* No replica has moved back yet. The pool shrinks without it, so no device looks crowded. */
static void writes_wait_through_a_restart_of_the_empty_target(void **state)
{
	abort_after_the_rebuild();
	kill_server(0);
	kill_server(3);
	pass(10000);
	assert_true(is_lent());
	restart_server(0);
	restart_server(3);
	pass(10000);
	assert_true(is_lent());
	w.copying = true;
	pass(30000);
	assert_false(is_lent());
}

static void the_loan_ends_when_the_empty_target_stays_away(void **state)
{
	abort_after_the_rebuild();
	kill_server(0);
	kill_server(3);
	pass_while_copying_slowly(70);
	assert_false(is_lent());
	assert_int_equal(mdm_drills(w.d.c.st)->n_lent_pools, 0);
}

/* One loan can end and another begin between two records. */
static void a_record_that_names_another_pool_is_replaced(void **state)
{
	uint64_t other = add_pool(&w.d.c, "pool2", w.d.c.domain, GROUPS);
	COMMAND(cmd, c, Drill, DRILL, CMD_DRILL, drill);

	abort_after_the_rebuild();
	c.op = OP(LOANS);
	c.lent_pools = &other;
	c.n_lent_pools = 1;
	must(&w.d.c, &cmd);
	pass(1000);
	change_leader();
	pass(5000);
	assert_true(is_lent());
}

static void a_round_of_repairs_with_a_full_batch_counts_no_moves(void **state)
{
	uint64_t pool = add_pool(&w.d.c, "pool2", w.d.c.domain, 2048), dev[2], surveyed_ns;
	unsigned proposed;

	for (unsigned i = 0; i < 2; i++) {
		dev[i] = add_device(&w.d.c, w.d.c.sds[i], pool, 900 + i);
		assert_int_equal(desk_open_device(&w.d, &desk_servers[i], dev[i], 1), 0);
	}
	pass(2000);
	assert_int_equal(add_volume(&w.d.c, "v2", pool, 8 << 20, true), 0);
	kill_server(1);
	pass(10000);
	svc_dev(w.d.svc, dev[1])->readd_ns = svc_now(w.d.svc) + 3000 * SVC_MS;
	restart_server(1);
	assert_int_equal(desk_open_device(&w.d, &desk_servers[1], dev[1], 2), 0);
	pass(2000);
	w.copying = false;
	w.d.fail_with = -EIO;
	pass(2000);
	surveyed_ns = svc_pool(w.d.svc, pool)->surveyed_ns;
	proposed = w.d.of_case[PB__COMMAND__C_PG_BATCH];
	pass(5000);
	assert_true(w.d.of_case[PB__COMMAND__C_PG_BATCH] > proposed);
	assert_int_equal(svc_pool(w.d.svc, pool)->surveyed_ns, surveyed_ns);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(no_write_waits_for_a_target_that_stays_partitioned),
		TEST(writes_wait_through_a_restart_of_the_empty_target),
		TEST(the_loan_ends_when_the_empty_target_stays_away),
		TEST(a_record_that_names_another_pool_is_replaced),
		TEST(a_round_of_repairs_with_a_full_batch_counts_no_moves),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
