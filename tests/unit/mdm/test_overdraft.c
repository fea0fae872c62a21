// SPDX-License-Identifier: MIT
/* The leader's bound on the priority that a volume gets from all devices together. */
#include "desk.h"
#include "mdm/core/leader/leader.h"

static struct desk d;
static uint64_t volume, mapping;

static int set_up(void **state)
{
	desk_cluster(&d, 3);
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

	mdm_volume(d.c.st, volume)->min_iops = min_iops;
	c.id = mapping;
	for (unsigned i = 0; i < seconds; i++) {
		c.guaranteed_ops = reply.n_overdrawn_volumes ? 0 : iops;
		sum += c.guaranteed_ops;
		desk_pass(&d, 1000);
		overdrafts_heartbeat(d.svc, &report, &reply);
	}
	mdm_volume(d.c.st, volume)->min_iops = 0;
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
