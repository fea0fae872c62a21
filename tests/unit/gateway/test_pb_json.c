// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/console_api/map_text.h"
#include "gateway/console_api/pb_json.h"

/* @text uses ' for ". */
static void *read_text(const ProtobufCMessageDescriptor *type, const char *text,
		       struct ash_error *ret_err)
{
	char *copy = strdup(text);
	json_auto_t *json = NULL;

	for (char *c = copy; (c = strchr(c, '\''));)
		*c = '"';
	json = json_loads(copy, 0, NULL);
	free(copy);
	assert_non_null(json);
	return gw_pb_read(type, json, ret_err);
}

static json_t *written(const void *message, struct gw_map_text *map, const json_t *have)
{
	char *text = NULL;
	size_t bytes = 0;
	FILE *out = open_memstream(&text, &bytes);
	json_t *json;

	if (map) {
		fputc('{', out);
		gw_map_text_write(map, have, out);
		fputc('}', out);
	} else {
		gw_pb_write(out, message);
	}
	fclose(out);
	json = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
	free(text);
	assert_non_null(json);
	return json;
}

static void every_type_round_trips(void **state)
{
	struct ash_error err;
	Pb__Command *cmd = read_text(
		&pb__command__descriptor,
		"{'unix_ms': '18446744073709551615', 'clock_shift_ms': -5, 'audit': null, "
		"'system_create': {'uuid': '00ff', 'name': 'a\\n\\\\é', 'lease_ms': 4294967295, "
		"'mdms': [{'role': 'MDM_TIE_BREAKER', 'extra_raft_addresses': ['x', 'y']}]}}",
		&err);
	json_auto_t *json = NULL, *again = NULL;
	Pb__Command *copy;

	assert_non_null(cmd);
	assert_true(cmd->unix_ms == UINT64_MAX && cmd->clock_shift_ms == -5);
	assert_int_equal(cmd->c_case, PB__COMMAND__C_SYSTEM_CREATE);
	assert_memory_equal(cmd->system_create->uuid.data, "\0\xff", 2);
	assert_string_equal(cmd->system_create->mdms[0]->extra_raft_addresses[1], "y");
	json = written(cmd, NULL, NULL);
	assert_true(json_is_string(json_object_get(json, "unix_ms")));
	assert_null(json_object_get(json, "domain_add"));
	copy = gw_pb_read(&pb__command__descriptor, json, &err);
	assert_string_equal(copy->system_create->name, "a\n\\é");
	again = written(copy, NULL, NULL);
	assert_true(json_equal(json, again));
	pb__command__free_unpacked(cmd, NULL);
	pb__command__free_unpacked(copy, NULL);
}

static void bad_input_names_the_member(void **state)
{
	static const char *const cases[][2] = {
		{"{'nothing': 1}", "nothing"},
		{"{'unix_ms': -1}", "unix_ms"},
		{"{'unix_ms': 1.5}", "unix_ms"},
		{"{'unix_ms': '1x'}", "unix_ms"},
		{"{'pool_add': {'pg_count': 4294967296}}", "pg_count"},
		{"{'pool_add': {'name': 5}}", "name"},
		{"{'pool_add': {'zero_padding': 1}}", "zero_padding"},
		{"{'pool_add': []}", "CmdPoolAdd"},
		{"{'pool_add': {}, 'pool_set': {}}", "pool_set"},
		{"{'remove': {'kind': 'KIND_OF'}}", "kind"},
		{"{'sdc_add': {'guid': 'abc'}}", "guid"},
		{"{'sdc_add': {'guid': 'zz'}}", "guid"},
		{"{'snapshot': {'defs': {}}}", "defs"},
		{"{'snapshot': {'defs': [{'name': 'a'}, null]}}", "SnapshotDef"},
	};
	struct ash_error err;

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_null(read_text(&pb__command__descriptor, cases[i][0], &err));
		assert_int_equal(err.code, ASH_E_INVALID);
		assert_non_null(strstr(err.message, cases[i][1]));
	}
}

static void nesting_is_bounded(void **state)
{
	json_auto_t *json = json_object();
	struct ash_error err;

	for (int i = 0; i < 100; i++)
		json = json_pack("{s:[o]}", "also", json);
	assert_null(gw_pb_read(&pb__cmd_sds_state__descriptor, json, &err));
	assert_non_null(strstr(err.message, "too deeply"));
}

static struct gw_map_text *map_text(const char *reply)
{
	json_auto_t *json = json_loads(reply, 0, NULL);
	struct ash_error err;

	return gw_map_text_new(gw_pb_read(&pb__reply__descriptor, json, &err));
}

static void only_the_changed_sections_of_a_map_are_sent(void **state)
{
	struct gw_map_text *text = map_text("{\"query\": {\"map\": {\"rows\": [{\"pg\": 1}]}}}");
	json_auto_t *first = written(NULL, text, NULL), *second = NULL;

	assert_non_null(json_object_get(json_object_get(first, "map"), "volumes"));
	assert_null(json_object_get(json_object_get(first, "map"), "rows"));
	gw_map_text_unref(text);

	text = map_text("{\"query\": {\"map\": {\"volumes\": [{\"id\": 1}]}}}");
	second = written(NULL, text, json_object_get(first, "hashes"));
	assert_int_equal(json_object_size(json_object_get(second, "map")), 1);
	gw_map_text_unref(text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_type_round_trips),
		cmocka_unit_test(bad_input_names_the_member),
		cmocka_unit_test(nesting_is_bounded),
		cmocka_unit_test(only_the_changed_sections_of_a_map_are_sent),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
