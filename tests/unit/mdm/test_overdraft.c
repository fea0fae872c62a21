// SPDX-License-Identifier: MIT
/* The leader's bound on the priority that a volume gets from all devices together. */
#include "desk.h"
#include "mdm/core/leader/leader.h"

static struct desk d;
static uint64_t volume, mapping, class_id;

static void set_class(Pb__ClassOp op, uint64_t min_iops)
{
	COMMAND(cmd, c, Class, SERVICE_CLASS, CMD_CLASS, service_class);

	c.op = op;
	c.id = op == PB__CLASS_OP__CLASS_SET ? class_id : 0;
	c.name = "gold";
	c.min_iops = min_iops;
	c.has_min_iops = true;
	assert_int_equal(run(&d.c, &cmd), 0);
}

static int set_up(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);

	desk_cluster(&d, 3);
	set_class(PB__CLASS_OP__CLASS_CREATE, 100);
	c.pool = d.c.pool;
	c.default_class = class_id = d.c.res.id;
	c.guarantee_iops = 50000;
	c.has_default_class = c.has_guarantee_iops = true;
	assert_int_equal(run(&d.c, &cmd), 0);
	assert_int_equal(add_volume(&d.c, "v", d.c.pool, 8 << 20, true), 0);
	volume = d.c.res.id;
	assert_int_equal(add_sdc(&d.c, "host", 77), 0);
	assert_int_equal(map_volume(&d.c, volume, d.c.res.id, false), 0);
	mapping = d.c.res.id;
	return 0;
}

static int tear_down(void **state)
{
	desk_close(&d);
	return 0;
}

/* The client marks @iops each second. Return: the average that was granted. */
static uint64_t granted(uint64_t min_iops, uint64_t iops, unsigned seconds)
{
	Pb__IoCounter c = PB__IO_COUNTER__INIT, *list[] = {&c};
	Pb__IoReport report = {.counters = list, .n_counters = 1};
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;
	uint64_t sum = 0;

	set_class(PB__CLASS_OP__CLASS_SET, min_iops);
	c.id = mapping;
	for (unsigned i = 0; i < seconds; i++) {
		c.guaranteed_ops = reply.n_overdrawn_volumes ? 0 : iops;
		sum += c.guaranteed_ops;
		desk_pass(&d, 1000);
		overdrafts_heartbeat(d.svc, &report, &reply);
	}
	return sum / seconds;
}

static void a_correct_client_keeps_its_priority_when_the_minimum_falls(void **state)
{
	assert_int_equal(granted(50000, 50000, 100), 50000);
	assert_int_equal(granted(500, 50000, 3), 50000);
	assert_int_equal(granted(500, 500, 100), 500);
}

static void a_greedy_client_averages_its_minimum(void **state)
{
	granted(500, 5000, 40);
	assert_in_range(granted(500, 5000, 400), 500, 550);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			a_correct_client_keeps_its_priority_when_the_minimum_falls, set_up,
			tear_down),
		cmocka_unit_test_setup_teardown(a_greedy_client_averages_its_minimum, set_up,
						tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
