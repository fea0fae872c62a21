// SPDX-License-Identifier: MIT
/* Cluster time against stepping, racing and stopped clocks. */
#include "common/base/gate.h"
#include "mdm/core/leader/leader.h"
#include "tests/unit/base/pause.h"
#include "tests/unit/mdm/desk.h"

#define MINUTE_MS 60000ll
#define YEAR_MS (365 * 86400000ll)

static struct desk desk;
static int64_t wall_error_ms;

static uint64_t true_ms(void)
{
	return 1750000000000ull + desk.now / DESK_MS;
}

static uint64_t wrong_wall(struct mdm_port *port)
{
	return true_ms() + (uint64_t)wall_error_ms;
}

static int64_t cluster_error_ms(void)
{
	return (int64_t)(svc_unix_ms(desk.svc) - true_ms());
}

static int setup(void **state)
{
	wall_error_ms = 0;
	desk_cluster(&desk, 2);
	desk.port.unix_ms = wrong_wall;
	desk.c.st->system->features |= ASH_GATE_CLUSTER_TIME | ASH_GATE_SNAPSHOTS;
	desk_pass(&desk, 1000);
	return 0;
}

static int teardown(void **state)
{
	desk_close(&desk);
	return 0;
}

static void assert_near(int64_t ms, int64_t expected_ms)
{
	assert_in_range(ms - expected_ms + 50, 0, 100);
}

static void small_steps_are_followed_and_time_never_goes_back(void **state)
{
	wall_error_ms = MINUTE_MS;
	assert_near(cluster_error_ms(), MINUTE_MS);
	wall_error_ms = 0;
	assert_near(cluster_error_ms(), MINUTE_MS);
	desk_pass(&desk, 100000);
	assert_near(cluster_error_ms(), MINUTE_MS - 1000);
	assert_false(desk_status_says(&desk, "cluster time"));
}

static void repeated_small_steps_do_not_add_up(void **state)
{
	for (int i = 0; i < 100; i++) {
		wall_error_ms += MINUTE_MS;
		desk_pass(&desk, 100);
	}
	assert_in_range(cluster_error_ms(), MDM_CLOCK_TOLERANCE_MS, MDM_CLOCK_TOLERANCE_MS + 100);
	assert_true(desk_status_says(&desk, "ahead of cluster time"));
}

/* Return: a volume that is secure for a minute. */
static const Pb__Volume *protect(void)
{
	struct desk_client *sdc;

	desk.c.st->system->features |= ASH_GATE_CLOCK_STEPS;
	desk_volume(&desk, &sdc);
	MDM_EACH(desk.c.st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		m->read_only = true;
	MDM_EACH(desk.c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		vol->secure_until_unix_s = (svc_unix_ms(desk.svc) + MINUTE_MS) / 1000;
		return vol;
	}
	abort();
}

static void a_small_step_does_not_shorten_a_protection(void **state)
{
	const Pb__Volume *vol = protect();

	wall_error_ms = 4 * MINUTE_MS;
	desk_pass(&desk, MINUTE_MS - 1000);
	assert_near(cluster_error_ms(), 4 * MINUTE_MS);
	assert_int_not_equal(vol->secure_until_unix_s, 0);
	desk_pass(&desk, 5000);
	assert_int_equal(vol->secure_until_unix_s, 0);
}

static void steps_through_the_log_do_not_add_up(void **state)
{
	const Pb__Volume *vol = protect();

	for (int i = 0; i < 20; i++) {
		wall_error_ms += MINUTE_MS;
		desk_pass(&desk, 2000);
	}
	assert_in_range(cluster_error_ms(), MDM_CLOCK_TOLERANCE_MS - 100,
			MDM_CLOCK_TOLERANCE_MS + 400);
	assert_int_not_equal(vol->secure_until_unix_s, 0);
}

static void cluster_time_includes_a_pause_of_the_leader(void **state)
{
	uint64_t before_ms = svc_unix_ms(desk.svc);

	pause_turn(&desk.port.clock, &desk.now, 60000 * DESK_MS);
	/* This test's wall clock misses the pause, and steers cluster time back by 1%. */
	assert_in_range(svc_unix_ms(desk.svc) - before_ms, 59000, 60000);
}

static void a_jump_of_both_clocks_is_not_trusted(void **state)
{
	desk.now += YEAR_MS * DESK_MS;
	assert_near(cluster_error_ms(), -YEAR_MS);
	assert_true(desk_status_says(&desk, "365 days ahead of cluster time"));
}

static void ignore(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
}

/* An expiry stamped before the move back must not be judged against the moved deadlines. */
static void a_command_in_flight_moves_with_the_clock(void **state)
{
	Pb__Command accept = PB__COMMAND__INIT, later = PB__COMMAND__INIT;
	Pb__CmdExpire expire = PB__CMD_EXPIRE__INIT;
	Pb__CmdClock c = PB__CMD_CLOCK__INIT;

	wall_error_ms = -YEAR_MS;
	svc_clock_describe(desk.svc, &c);
	accept.c_case = PB__COMMAND__C_CLOCK;
	accept.clock = &c;
	later.c_case = PB__COMMAND__C_EXPIRE;
	later.expire = &expire;
	svc_propose(desk.svc, &accept, ignore, NULL);
	svc_propose(desk.svc, &accept, ignore, NULL); /* a duplicate moves nothing */
	svc_propose(desk.svc, &later, ignore, NULL);
	desk_run(&desk);
	assert_near((int64_t)(desk.c.st->unix_ms - true_ms()), -YEAR_MS);
	assert_near(cluster_error_ms(), -YEAR_MS);
	assert_false(desk_status_says(&desk, "cluster time"));
}

static void nothing_is_recorded_before_the_upgrade(void **state)
{
	unsigned before = desk.of_case[PB__COMMAND__C_CLOCK];

	desk.c.st->system->features &= ~ASH_GATE_CLUSTER_TIME;
	wall_error_ms = YEAR_MS;
	desk_pass(&desk, 2 * MINUTE_MS);
	assert_int_equal(desk.of_case[PB__COMMAND__C_CLOCK], before);
	assert_near(cluster_error_ms(), YEAR_MS);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(small_steps_are_followed_and_time_never_goes_back),
		TEST(repeated_small_steps_do_not_add_up),
		TEST(a_small_step_does_not_shorten_a_protection),
		TEST(steps_through_the_log_do_not_add_up),
		TEST(a_jump_of_both_clocks_is_not_trusted),
		TEST(cluster_time_includes_a_pause_of_the_leader),
		TEST(a_command_in_flight_moves_with_the_clock),
		TEST(nothing_is_recorded_before_the_upgrade),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
