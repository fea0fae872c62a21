// SPDX-License-Identifier: MIT
/* The sums of the SDSs' disk time, and POOL_SATURATED. */
#include "common/map/iostat/disk_time.h"
#include "desk.h"
#include "mdm/core/leader/leader.h"

#define VOLUMES 4
#define SECOND_US 1000000ull

static struct desk d;
static uint64_t volume[VOLUMES];

static int set_up(void **state)
{
	desk_cluster(&d, 3);
	for (unsigned i = 0; i < VOLUMES; i++) {
		const char name[] = {(char)('a' + i), '\0'};

		assert_int_equal(add_volume(&d.c, name, d.c.pool, 8 << 20, true), 0);
		volume[i] = d.c.res.id;
	}
	return 0;
}

static int tear_down(void **state)
{
	desk_close(&d);
	return 0;
}

/* The device is 95% busy: 15% with a rebuild, and 8%, 16%, 24% and 32% with the volumes. */
static void report_load(unsigned sds, uint32_t seconds, uint64_t iops, uint64_t latency_us)
{
	Pb__IoCounter c[VOLUMES + 2], *list[VOLUMES + 2], *time = &c[VOLUMES], *reads = time + 1;
	uint64_t percent_us = seconds * SECOND_US / 100;
	Pb__IoReport io = PB__IO_REPORT__INIT;

	for (unsigned i = 0; i < VOLUMES + 2; i++) {
		pb__io_counter__init(list[i] = &c[i]);
		c[i].op = PB__IO_OP__IO_DISK_TIME;
	}
	for (unsigned i = 0; i < VOLUMES; i++) {
		c[i].id = volume[i];
		c[i].pool = d.c.pool;
		c[i].busy_us = percent_us * 8 * (i + 1);
	}
	time->id = reads->id = d.c.dev[sds];
	time->elapsed_us = 100 * percent_us;
	time->busy_us = 95 * percent_us;
	time->rebuild_us = 15 * percent_us;
	reads->op = PB__IO_OP__IO_READ;
	reads->ops = iops * seconds;
	reads->latency_us = reads->ops * latency_us;
	io.interval_ms = 1000 * seconds;
	io.counters = list;
	io.n_counters = VOLUMES + 2;
	mdm_iostat_take(d.svc, desk_servers[sds].id, &io);
}

static void shares_cover_the_devices_that_report(void **state)
{
	struct ash_iostat rates = {0};

	report_load(0, 1, 100, 1000);
	report_load(1, 3, 100, 1000);
	mdm_iostat_current(d.svc, 0, &rates);
	assert_int_equal(ash_disk_time(&rates, d.c.pool).busy, 950);
	assert_int_equal(ash_disk_time(&rates, d.c.pool).rebuild, 150);
	assert_int_equal(ash_disk_time(&rates, d.c.dev[1]).busy, 950);
	assert_int_equal(ash_disk_time(&rates, volume[3]).busy, 320);
	assert_false(ash_disk_time(&rates, d.c.dev[2]).known);
	assert_int_equal(ash_disk_time_find(&d.svc->iostat.totals, volume[3])->busy_us, 1280000);
	ash_iostat_done(&rates);
}

/* Return: the number of POOL_SATURATED events after three more minutes of that load. */
static unsigned events_after(struct desk_client *cli, uint64_t iops, uint64_t latency_us)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	unsigned count = 0;

	for (unsigned i = 0; i < 18; i++) {
		report_load(0, 10, iops, latency_us);
		desk_pass(&d, 10000);
	}
	query.what = (char *)"events";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	assert_int_equal(desk_ask(cli, &req), 0);
	for (size_t i = 0; i < cli->reply->query->n_events; i++) {
		const Pb__Event *e = cli->reply->query->events[i];

		if (strcmp(e->code, "POOL_SATURATED") != 0)
			continue;
		assert_non_null(strstr(e->message, ": \"d\" (32%), \"c\" (24%), \"b\" (16%);"));
		count++;
	}
	return count;
}

static void only_a_slow_queue_raises_the_event(void **state)
{
	struct desk_client *cli = desk_client(&d, "cli", 0, 0);

	assert_int_equal(events_after(cli, 100000, 100), 0);
	assert_int_equal(events_after(cli, 100, 10000), 0);
	assert_int_equal(events_after(cli, 200, 100000), 1);
	assert_false(desk_status_says(&d, "saturated"));
	assert_int_equal(events_after(cli, 100, 10000), 1);
	assert_int_equal(events_after(cli, 200, 100000), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(shares_cover_the_devices_that_report, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(only_a_slow_queue_raises_the_event, set_up,
						tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
