// SPDX-License-Identifier: MIT
/* Client counts, which the reactors report in different heartbeats. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sds/core/group_int.h"

static void report(struct group_tally *tally, unsigned reactor, uint32_t clients, uint32_t lost)
{
	Pb__Heartbeat from = {.clients_counted = true, .clients = clients, .clients_lost = lost};

	group_tally_add(tally, reactor, &from);
}

static void a_repeated_count_replaces_only_its_own(void **state)
{
	struct group_tally tally = {0};
	Pb__Heartbeat merged = {0};

	report(&tally, 1, 5, 0);
	group_tally_emit(&tally, 2, &merged);
	assert_false(merged.clients_counted);

	report(&tally, 0, 1, 2);
	report(&tally, 1, 0, 5);
	group_tally_emit(&tally, 2, &merged);
	assert_true(merged.clients_counted);
	assert_int_equal(merged.clients, 1);
	assert_int_equal(merged.clients_lost, 5);

	group_tally_emit(&tally, 2, &merged);
	assert_false(merged.clients_counted);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_repeated_count_replaces_only_its_own)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
