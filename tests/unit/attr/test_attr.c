// SPDX-License-Identifier: MIT
/* The way of a value from JSON into a command, through the leader's check and into an object. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/attr/json.h"
#include "common/attr/settings.h"
#include "common/base/pb.h"

#define POOL ash_pool_table.attrs

static struct ash_gate_set without(uint64_t feature)
{
	if (ash_gate_level_of(feature))
		return (struct ash_gate_set){ASH_GATE_SUPPORTED, ash_gate_level_of(feature) - 1};
	return (struct ash_gate_set){~feature, ASH_GATE_SUPPORTED_LEVEL};
}

static json_t *parse(const char *text)
{
	json_t *json = json_loads(text, JSON_DECODE_ANY, NULL);

	assert_non_null(json);
	return json;
}

/* Does not check @text. */
static Pb__Request *request_of(enum ash_attr_use use, const char *text, uint64_t features)
{
	Pb__Request *req = ash_message_new(&pb__request__descriptor);
	json_auto_t *values = parse(text);
	struct ash_attr_refusal refusal;

	assert_true(ash_attrs_write(POOL, use, values, NULL, req, &refusal));
	ash_attrs_mark_defaults(POOL, use, values, features, req);
	return req;
}

static Pb__Pool *new_pool(void)
{
	Pb__Pool *pool = ash_message_new(&pb__pool__descriptor);

	ash_settings_init(&ash_pool_table, pool);
	return pool;
}

static void store(Pb__Pool *pool, const Pb__Request *req)
{
	const Pb__Command *cmd = req->admin->command;

	ash_settings_store(&ash_pool_table,
			   cmd->c_case == PB__COMMAND__C_SCRUB ? "scrub" : "pool_set",
			   cmd->domain_add, pool);
}

static void enforced_tables_are_consistent(void **state)
{
	for (const struct ash_attr_table *const *t = ash_enforced_tables; *t; t++)
		assert_string_equal(
			ash_attrs_verify((*t)->attrs, (*t)->stored_type, (*t)->reported_type)
				.message,
			"");
}

static void mistakes_in_rows_are_found(void **state)
{
	struct ash_attr rows[2] = {{.name = "a", .type = ASH_ATTR_NUMBER, .help = "A"}};

	rows[0].stored = "budget.slow_s";
	assert_int_equal(ash_attrs_verify(rows, &pb__pool__descriptor, NULL).code, 0);
	rows[0].stored = "budget.missing";
	assert_int_equal(ash_attrs_verify(rows, &pb__pool__descriptor, NULL).code, ASH_E_INTERNAL);
	rows[0].stored = "name";
	assert_int_equal(ash_attrs_verify(rows, &pb__pool__descriptor, NULL).code, ASH_E_INTERNAL);
}

/* A pool from before the setting, or from before its gate, has 0 in the field. */
static void a_gated_setting_reads_as_its_default_when_it_is_zero(void **state)
{
	Pb__Pool empty = PB__POOL__INIT;

	for (const struct ash_attr *attr = POOL; attr->name; attr++) {
		json_auto_t *value = ash_attr_read(attr, &empty, NULL);
		json_auto_t *fallback = ash_attr_default(attr);

		if (attr->feature && attr->has_default && !json_equal(value, fallback))
			fail_msg("0 in the field of %s does not stand for its default", attr->name);
	}
}

static json_t *extreme(const struct ash_attr *attr, bool high)
{
	size_t length = 0;
	const char *choice;

	if (attr->type == ASH_ATTR_BOOL)
		return json_boolean(high);
	if (attr->type == ASH_ATTR_NUMBER)
		return json_integer((json_int_t)(high ? ash_attr_max(attr) : attr->min));
	choice = ash_choice_at(attr->choices, high, &length);
	return json_stringn(choice, length);
}

static void change_and_compare(Pb__Pool *pool, const struct ash_attr *attr, bool high)
{
	json_auto_t *given = json_pack("{s:o}", attr->name, extreme(attr, high));
	json_auto_t *complete = ash_attrs_complete(POOL, given, pool);
	json_auto_t *expected = ash_attrs_read(POOL, pool, NULL), *found = NULL;
	Pb__Request *req = ash_message_new(&pb__request__descriptor);
	struct ash_attr_refusal refusal;

	assert_true(ash_attrs_write(POOL, ASH_FOR_PATCH, complete, NULL, req, &refusal));
	assert_string_equal(ash_settings_check(req->admin->command, ASH_GATE_BUILD).message, "");
	assert_int_equal(ash_settings_check(req->admin->command, without(attr->feature)).code,
			 attr->feature ? ASH_E_UNSUPPORTED : 0);
	store(pool, req);
	json_object_update(expected, given);
	found = ash_attrs_read(POOL, pool, NULL);
	if (!json_equal(found, expected))
		fail_msg("changing %s gave %s", attr->name, json_dumps(found, 0));
	ash_pb_free(req);
}

static void every_plain_setting_changes_alone_and_only_with_its_feature(void **state)
{
	Pb__Pool *pool = new_pool();
	unsigned count = 0;

	for (const struct ash_attr *attr = POOL; attr->name; attr++) {
		if (!attr->patch || !attr->stored || attr->flags & ASH_ATTR_STORED_BY_CODE ||
		    (attr->type != ASH_ATTR_BOOL && attr->type != ASH_ATTR_NUMBER &&
		     attr->type != ASH_ATTR_CHOICE))
			continue;
		change_and_compare(pool, attr, true);
		change_and_compare(pool, attr, false);
		count++;
	}
	assert_true(count >= 15);
	ash_pb_free(pool);
}

static void the_leader_refuses_what_a_row_excludes(void **state)
{
	static const char *const cases[][2] = {
		{"{\"overprovision\": 1001}", "the pool's overprovision must be from 1 to 1000"},
		{"{\"pgs\": 48}", "the pool's pgs must be a power of two"},
		{"{\"scrub_bandwidth_bytes\": 1024}", "scrub_bandwidth_bytes must be from 1048576"},
		{"{\"rebuild\": {\"policy\": \"dynamic\", \"concurrent\": 1025}}",
		 "rebuild.concurrent must be from 1 to 1024"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		Pb__Request *req = request_of(ASH_FOR_PATCH, cases[i][0], 0);
		struct ash_error err = ash_settings_check(req->admin->command, ASH_GATE_BUILD);

		assert_int_equal(err.code, ASH_E_INVALID);
		if (!strstr(err.message, cases[i][1]))
			fail_msg("%s: %s", cases[i][0], err.message);
		ash_pb_free(req);
	}
}

static void the_leader_refuses_an_unknown_choice(void **state)
{
	Pb__Request *req = request_of(ASH_FOR_PATCH, "{\"media\": \"hdd\"}", 0);

	req->admin->command->pool_set->media->media++;
	assert_string_equal(ash_settings_check(req->admin->command, ASH_GATE_BUILD).message,
			    "the pool's media must be one of auto|ssd|hdd");
	ash_pb_free(req);
}

static struct ash_error check_number_at(const char *path, uint64_t number,
					struct ash_gate_set features)
{
	Pb__Request *req = ash_message_new(&pb__request__descriptor);
	struct ash_error err = ash_error_make(ASH_E_INVALID, "too large for the field");

	if (ash_field_add_number(ash_field_make(req, path), number))
		err = *path == '/' ? ash_settings_check_request(req, features)
				   : ash_settings_check(req->admin->command, features);
	ash_pb_free(req);
	return err;
}

/* Returns whether the row has a range. */
static bool check_range_at(const struct ash_attr *attr, const char *path)
{
	uint64_t scale = attr->scale ?: 1, least = attr->min / scale, most = attr->max / scale;

	if (!path || attr->type != ASH_ATTR_NUMBER || (least < 2 && !most))
		return false;
	assert_string_equal(check_number_at(path, least, ASH_GATE_BUILD).message, "");
	assert_string_equal(check_number_at(path, most, ASH_GATE_BUILD).message, "");
	if (least > 1)
		assert_string_equal(check_number_at(path, least - 1, ASH_GATE_BUILD).field,
				    attr->name);
	if (most)
		assert_int_equal(check_number_at(path, most + 1, ASH_GATE_BUILD).code,
				 ASH_E_INVALID);
	if (attr->feature)
		assert_int_equal(check_number_at(path, most ?: least, without(attr->feature)).code,
				 ASH_E_UNSUPPORTED);
	return true;
}

static void the_leader_checks_every_range_of_every_table(void **state)
{
	unsigned count = 0;

	for (const struct ash_attr_table *const *t = ash_enforced_tables; *t; t++)
		for (const struct ash_attr *attr = (*t)->attrs; attr->name; attr++)
			count += check_range_at(attr, attr->input) +
				 check_range_at(attr, attr->patch);
	assert_true(count >= 40);
}

static void the_leader_accepts_the_number_for_null(void **state)
{
	const struct ash_attr *attrs = ash_replication_group_table.attrs;
	json_auto_t *values = parse("{\"verify_interval_seconds\": null}");
	Pb__Request *req = ash_message_new(&pb__request__descriptor);
	struct ash_attr_refusal refusal;

	assert_true(ash_attrs_write(attrs, ASH_FOR_PATCH, values, NULL, req, &refusal));
	assert_int_equal(req->admin->command->replication->verify_interval_s, UINT32_MAX);
	assert_int_equal(ash_settings_check(req->admin->command, ASH_GATE_BUILD).code, ASH_OK);
	assert_int_equal(
		ash_settings_check(req->admin->command, without(ASH_GATE_VERIFICATION)).code,
		ASH_E_UNSUPPORTED);
	ash_pb_free(req);
}

/* The test api_tables applies this to every resource of the API. */
static void a_writable_table_must_be_enforced(void **state)
{
	struct ash_attr rows[2] = {{.name = "a", .stored = "name"}};
	const struct ash_attr_table table = {.name = "new", .attrs = rows};

	assert_int_equal(ash_settings_verify(&table).code, ASH_OK);
	rows[0].patch = "rename.name";
	assert_int_equal(ash_settings_verify(&table).code, ASH_E_INTERNAL);
	assert_int_equal(ash_settings_verify(&ash_user_table).code, ASH_OK);
}

static void input_is_refused_with_its_field(void **state)
{
	static const char *const cases[][2] = {
		{"{\"spare_percent\": 91}", "spare_percent"},
		{"{\"spare_percent\": \"9\"}", "spare_percent"},
		{"{\"sites\": [\"a\", \"-\"]}", "sites[1]"},
		{"{\"raw_bytes\": 1}", "raw_bytes"},
		{"{\"colour\": 1}", "colour"},
		{"{\"rebuild\": {\"policy\": \"unlimited\", \"quiet_ms\": 1}}", "rebuild.quiet_ms"},
		{"{\"rebuild\": {\"policy\": \"latency-target\"}}", "rebuild.max_p99_us"},
	};
	struct ash_attr_context context = {.features = ASH_GATE_BUILD};
	struct ash_attr_refusal refusal;

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		json_auto_t *values = parse(cases[i][0]);

		assert_false(ash_attrs_check(POOL, ASH_FOR_PATCH, values, &context, &refusal));
		assert_string_equal(refusal.field, cases[i][1]);
	}
}

static void no_bandwidth_limit_is_not_the_default_one(void **state)
{
	Pb__Request *req =
		request_of(ASH_FOR_PATCH,
			   "{\"rebuild\": {\"policy\": \"favor-app\", \"bandwidth_bytes\": null}}",
			   ASH_GATE_SUPPORTED);
	Pb__Pool *pool = new_pool();
	json_auto_t *policy = NULL;

	ash_settings_reset(req->admin->command, req->admin->defaults, req->admin->n_defaults);
	store(pool, req);
	assert_int_equal(pool->rebuild->bw_kib_per_s, 0);
	policy = ash_attr_read(ash_attr_find(POOL, "rebuild"), pool, NULL);
	assert_true(json_is_null(json_object_get(policy, "bandwidth_bytes")));
	ash_pb_free(pool);
	ash_pb_free(req);
}

static void the_mdm_replaces_the_defaults_of_another_release(void **state)
{
	Pb__Request *req = request_of(ASH_FOR_PATCH,
				      "{\"rebuild\": {\"policy\": \"dynamic\", \"quiet_ms\": 7}}",
				      ASH_GATE_ATTRIBUTES);
	Pb__Policy *policy = req->admin->command->pool_set->rebuild;
	char *strange[] = {(char *)"",
			   (char *)"name",
			   (char *)"rebuild",
			   (char *)"name.x",
			   (char *)"rebalance.concurrent",
			   (char *)"rebuild.min_bandwidth_bytes"};

	assert_int_equal(req->admin->n_defaults, 2);
	policy->concurrent_per_device = policy->bw_kib_per_s = 999;
	ash_settings_reset(req->admin->command, strange, sizeof(strange) / sizeof(strange[0]));
	assert_true(policy->bw_kib_per_s == 999 && !policy->min_kib_per_s);
	assert_null(req->admin->command->pool_set->rebalance);
	ash_settings_reset(req->admin->command, req->admin->defaults, req->admin->n_defaults);
	assert_int_equal(policy->concurrent_per_device, 1);
	assert_int_equal(policy->bw_kib_per_s, 10240);
	assert_int_equal(policy->quiet_ms, 7);
	ash_pb_free(req);
}

/* An MDM of 0.3.0 refuses a request with a field that it does not know. */
static void an_older_mdm_gets_the_values_and_no_names(void **state)
{
	Pb__Request *req = request_of(ASH_FOR_CREATE, "{\"name\": \"p\"}",
				      ASH_GATE_SUPPORTED & ~ASH_GATE_ATTRIBUTES);

	assert_int_equal(req->admin->n_defaults, 0);
	assert_int_equal(req->admin->command->pool_add->spare_pct, 10);
	assert_null(req->admin->command->pool_add->layout);
	assert_null(req->admin->command->pool_add->media);
	ash_pb_free(req);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(enforced_tables_are_consistent),
		cmocka_unit_test(mistakes_in_rows_are_found),
		cmocka_unit_test(a_gated_setting_reads_as_its_default_when_it_is_zero),
		cmocka_unit_test(every_plain_setting_changes_alone_and_only_with_its_feature),
		cmocka_unit_test(the_leader_refuses_what_a_row_excludes),
		cmocka_unit_test(the_leader_refuses_an_unknown_choice),
		cmocka_unit_test(the_leader_checks_every_range_of_every_table),
		cmocka_unit_test(the_leader_accepts_the_number_for_null),
		cmocka_unit_test(a_writable_table_must_be_enforced),
		cmocka_unit_test(input_is_refused_with_its_field),
		cmocka_unit_test(no_bandwidth_limit_is_not_the_default_one),
		cmocka_unit_test(the_mdm_replaces_the_defaults_of_another_release),
		cmocka_unit_test(an_older_mdm_gets_the_values_and_no_names),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
