// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "common/view/views.h"

#define VOLUMES 131072u

static void assert_json(json_t *found, const char *wanted)
{
	json_auto_t *parsed = json_loads(wanted, JSON_DECODE_ANY, NULL);
	ash_auto_free char *text = json_dumps(found, JSON_ENCODE_ANY);

	if (!json_equal(found, parsed))
		fail_msg("%s is not %s", text, wanted);
	json_decref(found);
}

static void every_view_is_consistent(void **state)
{
	for (const struct ash_view *const *view = ash_views; *view; view++) {
		struct ash_error err = ash_view_verify(*view);

		if (err.code)
			fail_msg("%s: %s", (*view)->table.name, err.message);
	}
}

/* clang-format off */
static const struct ash_attr fields[] = {
	{"name", ASH_ATTR_NAME, "Both", .stored = "name"},
	{"pool_id", ASH_ATTR_ID, "By name", .refers = "pool", .stored = "pool", .cli = "pool"},
	{"parent_id", ASH_ATTR_ID, "Not in the CLI", .flags = ASH_ATTR_NULLABLE, .stored = "parent"},
	{"vtree_id", ASH_ATTR_ID, "As a number", .stored = "vtree", .cli = "vtree"},
	{"created_unix_s", ASH_ATTR_NUMBER, "As a date", ASH_UNIT_UNIX_S, .stored = "created_unix_s",
	 .cli = "created"},
	{"origin", ASH_ATTR_TEXT, "Empty", .flags = ASH_ATTR_NULLABLE, .stored = "origin"},
	{"serial", ASH_ATTR_TEXT, "Omitted", .flags = ASH_ATTR_NULLABLE, .stored = "serial", .omit = true},
	{"type", ASH_ATTR_BOOL, "Replaced", .stored = "thin"},
	{ASH_AMEND("origin"), .empty = ASH_CLI},
	{ASH_CLI_ONLY("type", CHOICE), .choices = "thick|thin", .stored = "thin"},
	{ASH_GAUGE_ONLY("size_bytes", "No field"), .stored = "size"},
	{0},
};

static const struct ash_attr forgotten[] = {{"state", ASH_ATTR_TEXT, "No value"}, {0}};
static const struct ash_attr misspelt[] = {{ASH_CLI_ONLY("size", NUMBER), .stored = "sise"}, {0}};
/* clang-format on */

extern struct ash_view example;
ASH_VIEW(example, fields, .table = {"example", .stored_type = &pb__volume__descriptor}, .id = "id",
	 .metric = "example", .labels = "name=$name");

static void each_audience_gets_its_form(void **state)
{
	Pb__Pool pool = PB__POOL__INIT, *pools[] = {&pool};
	Pb__Volume volume = PB__VOLUME__INIT;
	Pb__Map map = PB__MAP__INIT;
	ash_auto_facts struct ash_facts facts = {.map = &map};

	pool.id = volume.pool = 3;
	pool.name = (char *)"flash";
	map.pools = pools;
	map.n_pools = 1;
	volume.id = volume.vtree = 7;
	volume.name = (char *)"v";
	volume.thin = true;
	volume.created_unix_s = 86400;
	assert_int_equal(ash_view_verify(&example).code, ASH_OK);
	assert_json(
		ash_view_one(&example, &facts, ASH_API, &volume),
		"{\"name\": \"v\", \"pool_id\": \"3\", \"parent_id\": null, \"vtree_id\": \"7\","
		" \"created_unix_s\": 86400, \"origin\": null, \"serial\": null, \"type\": true}");
	assert_json(
		ash_view_one(&example, &facts, ASH_CLI, &volume),
		"{\"id\": 7, \"name\": \"v\", \"pool\": \"flash\", \"vtree\": 7,"
		" \"created\": \"1970-01-02T00:00:00Z\", \"origin\": \"\", \"type\": \"thin\"}");
}

static void a_row_without_a_value_is_found(void **state)
{
	struct ash_view view = {.table = example.table, .rows = forgotten};

	assert_string_equal(ash_view_verify(&view).message, "state: no path or getter");
	view.rows = misspelt;
	assert_string_equal(ash_view_verify(&view).message, "size: no suitable field sise");
}

static json_t *value_of(const char *name, struct ash_facts *facts, enum ash_audience audience)
{
	struct ash_subject s =
		ash_view_subject(&ash_pool_view, facts, audience, facts->map->pools[0]);

	return ash_view_value(ash_attr_find(ash_pool_view.rows, name), &s);
}

static bool has_sample(const char *name, struct ash_facts *facts)
{
	struct ash_subject s =
		ash_view_subject(&ash_pool_view, facts, ASH_METRICS, facts->map->pools[0]);

	return ash_view_gauge(ash_attr_find(ash_pool_view.rows, name), &s, &(uint64_t){0});
}

/* A new MDM leader has not heard from the SDSs yet. Zeros would look like an empty pool. */
static void unknown_usage_is_null_and_has_no_sample(void **state)
{
	Pb__PoolStatus report = PB__POOL_STATUS__INIT, *reports[] = {&report};
	Pb__Pool pool = PB__POOL__INIT, *pools[] = {&pool};
	Pb__CapacityUse capacity = PB__CAPACITY_USE__INIT;
	Pb__QueryReply status = PB__QUERY_REPLY__INIT;
	Pb__Map map = PB__MAP__INIT;
	ash_auto_facts struct ash_facts facts = {.map = &map, .status = &status};

	pool.id = report.pool = 3;
	report.capacity = &capacity;
	capacity.raw = 100;
	map.pools = pools;
	status.pools = reports;
	map.n_pools = status.n_pools = 1;
	assert_json(value_of("used_bytes", &facts, ASH_CLI), "0");
	assert_true(has_sample("used_bytes", &facts) && has_sample("raw_bytes", &facts));
	assert_json(value_of("sealed_bytes", &facts, ASH_API), "0");
	assert_false(has_sample("sealed_bytes", &facts));

	capacity.untold = true;
	assert_json(value_of("used_bytes", &facts, ASH_CLI), "null");
	assert_json(value_of("used_bytes", &facts, ASH_API), "null");
	assert_json(value_of("raw_bytes", &facts, ASH_API), "100");
	assert_false(has_sample("used_bytes", &facts) || has_sample("raw_bytes", &facts));
}

static size_t keys_read;
ASH_RELATION(by_parent, map, volumes, (keys_read++, o->parent));

static void a_relation_reads_each_object_once(void **state)
{
	ash_auto_free Pb__Volume *volumes = ash_xcalloc(VOLUMES, sizeof(*volumes));
	ash_auto_free Pb__Volume **list = ash_xcalloc(VOLUMES, sizeof(*list));
	Pb__Map map = PB__MAP__INIT;
	ash_auto_facts struct ash_facts facts = {.map = &map};

	/* Volume N has the children 2N and 2N + 1. */
	for (size_t i = 0; i < VOLUMES; i++) {
		list[i] = &volumes[i];
		volumes[i].id = i + 1;
		volumes[i].parent = (i + 1) / 2;
	}
	map.volumes = list;
	map.n_volumes = VOLUMES;
	for (uint64_t id = 1; id <= VOLUMES; id++) {
		uint64_t next = 2 * id;

		ASH_EACH(Pb__Volume, child, ash_facts_related(&facts, &by_parent, id))
			assert_int_equal(child->id, next++);
		assert_int_equal(next - 2 * id, (2 * id <= VOLUMES) + (2 * id < VOLUMES));
	}
	assert_int_equal(ash_facts_related(&facts, &by_parent, 0).count, 0);
	assert_int_equal(keys_read, VOLUMES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_view_is_consistent),
		cmocka_unit_test(each_audience_gets_its_form),
		cmocka_unit_test(a_row_without_a_value_is_found),
		cmocka_unit_test(unknown_usage_is_null_and_has_no_sample),
		cmocka_unit_test(a_relation_reads_each_object_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
