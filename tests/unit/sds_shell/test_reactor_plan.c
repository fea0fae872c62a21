// SPDX-License-Identifier: MIT
/* The automatic reactor count. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/gate.h"
#include "sds/shell/reactor_plan.h"

static uint8_t uuid[16] = {1};
static struct ash_endpoint at = {.port = 7072};

static void assert_plan(const Pb__Map *map, unsigned by_cpus, unsigned reactors, const char *reason)
{
	struct sds_reactor_plan plan = sds_reactor_plan(map, uuid, &at, by_cpus);

	assert_int_equal(plan.reactors, reactors);
	assert_non_null(strstr(plan.limited_by, reason));
}

static void the_tightest_limit_applies(void **state)
{
	Pb__Mapping mapping = {.sdc = 9}, *mappings = &mapping;
	Pb__Sds self = {.id = 7, .uuid = {16, uuid}}, *sdss[66];
	Pb__Device own = {.sds = 7}, other = {.sds = 8, .reactor = 3};
	Pb__Device *devices[] = {&own, &other, &own, &own};
	Pb__System system = {.features = ASH_GATE_REACTORS};
	Pb__Map map = {.system = &system, .sdss = sdss, .devices = devices, .mappings = &mappings};

	for (size_t i = 0; i < 66; i++)
		sdss[i] = &self;
	assert_plan(NULL, 4, 1, "first start");
	assert_plan(&map, 4, 1, "first start");
	map.n_sdss = map.n_mappings = 1;
	assert_plan(&map, 4, 1, "devices");
	map.n_devices = 4;
	assert_plan(&map, 4, 3, "devices");
	assert_plan(&map, 2, 2, "CPUs");

	map.n_sdss = 65;
	assert_plan(&map, 4, 2, "protection domain");
	map.n_sdss = 66;
	assert_plan(&map, 4, 1, "protection domain");
	map.n_sdss = 1;

	self.port_room = 2;
	assert_plan(&map, 4, 2, "another SDS");
	mapping.legacy_client = true;
	assert_plan(&map, 4, 1, "client");
	assert_int_equal(sds_reactor_plan(&map, uuid, &at, 4).legacy_sdc, 9);
	system.features = 0;
	assert_plan(&map, 4, 1, "system upgrade");
}

static void ports_are_proven_by_in_sync_replicas(void **state)
{
	Pb__Endpoint before = {.ip = {16, at.ip}, .port = at.port}, *endpoints = &before;
	Pb__Sds self = {.id = 7, .uuid = {16, uuid}, .endpoints = &endpoints}, *sdss = &self;
	Pb__Device own = {.id = 8, .sds = 7}, *devices[] = {&own, &own, &own};
	Pb__Replica replica = {.device = 8}, *replicas = &replica;
	Pb__Row row = {.n_replicas = 1, .replicas = &replicas}, *rows = &row;
	Pb__System system = {.features = ASH_GATE_REACTORS};
	Pb__Map map = {.system = &system, .sdss = &sdss, .devices = devices, .rows = &rows};

	map.n_sdss = map.n_rows = self.n_endpoints = 1;
	map.n_devices = 3;
	replica.state = PB__REPLICA_STATE__REPLICA_IN_SYNC;
	assert_false(sds_reactor_plan(&map, uuid, &at, 2).ports_proven);
	own.reactor = 1;
	assert_true(sds_reactor_plan(&map, uuid, &at, 2).ports_proven);
	assert_false(sds_reactor_plan(&map, uuid, &at, 3).ports_proven);
	before.port++;
	assert_false(sds_reactor_plan(&map, uuid, &at, 2).ports_proven);
	before.port--;
	replica.state = PB__REPLICA_STATE__REPLICA_BUILDING;
	assert_false(sds_reactor_plan(&map, uuid, &at, 2).ports_proven);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_tightest_limit_applies),
		cmocka_unit_test(ports_are_proven_by_in_sync_replicas),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
