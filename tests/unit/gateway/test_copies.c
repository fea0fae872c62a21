// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/console_api/copies.h"

#define DEVICE 7
#define GAP_MS 30000

/* NULL: the leader has not heard from the device. */
static void take(struct gw_copies *copies, uint64_t now_ms, Pb__DeviceStats *stats)
{
	Pb__QueryReply status = {.devices = &stats, .n_devices = stats != NULL};

	gw_copies_take(copies, &status, now_ms, GAP_MS);
}

#define STATS(...) (&(Pb__DeviceStats){.device = DEVICE, __VA_ARGS__})

static void expect(const struct gw_copies *copies, uint64_t rebuild, uint64_t rebalance,
		   uint64_t migration)
{
	uint64_t bytes[GW_COPY_KINDS] = {0};

	gw_copies_add(copies, DEVICE, bytes);
	assert_int_equal(bytes[GW_COPY_REBUILD], rebuild);
	assert_int_equal(bytes[GW_COPY_REBALANCE], rebalance);
	assert_int_equal(bytes[GW_COPY_MIGRATION], migration);
}

static void counters_become_differences(void **state)
{
	struct gw_copies copies = {0};

	take(&copies, 0, STATS(.copied_rebuild_bytes = 100, .resync_bytes = 100));
	expect(&copies, 0, 0, 0);
	take(&copies, 5000,
	     STATS(.copied_rebuild_bytes = 130, .copied_migration_bytes = 50, .resync_bytes = 180));
	expect(&copies, 30, 0, 50);
	/* The SDS has restarted. */
	take(&copies, 10000, STATS(.copied_migration_bytes = 60, .resync_bytes = 60));
	expect(&copies, 0, 0, 60);
	gw_copies_done(&copies);
}

static void a_leader_change_loses_nothing_and_an_outage_makes_no_peak(void **state)
{
	struct gw_copies copies = {0};

	take(&copies, 0, STATS(.copied_rebalance_bytes = 10));
	take(&copies, 5000, STATS(.copied_rebalance_bytes = 20));
	take(&copies, 10000, NULL);
	expect(&copies, 0, 0, 0);
	take(&copies, 15000, STATS(.copied_rebalance_bytes = 40));
	expect(&copies, 0, 20, 0);
	take(&copies, 15001 + GAP_MS, STATS(.copied_rebalance_bytes = 9000));
	expect(&copies, 0, 0, 0);
	gw_copies_done(&copies);
}

static void an_older_sds_counts_by_what_it_compared(void **state)
{
	struct gw_copies copies = {0};

	take(&copies, 0, STATS(.resync_bytes = 0));
	take(&copies, 5000, STATS(.resync_bytes = 10, .rebuild_bytes = 500));
	expect(&copies, 10, 0, 0);
	take(&copies, 10000, STATS(.resync_bytes = 30, .rebuild_bytes = 500));
	expect(&copies, 0, 20, 0);
	gw_copies_done(&copies);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(counters_become_differences),
		cmocka_unit_test(a_leader_change_loses_nothing_and_an_outage_makes_no_peak),
		cmocka_unit_test(an_older_sds_counts_by_what_it_compared),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
