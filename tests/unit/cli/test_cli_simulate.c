// SPDX-License-Identifier: MIT
/* `ashlar simulate`, which asks no MDM. */
#include "fake_mdm.h"

#include "simulate/simulate.h"

static void test_simulate_asks_no_system(void **state)
{
	json_t *value = run_json("simulate --sds 5 --data 20GiB --pgs 128 --compare unlimited "
				 "--compare limit-concurrent,concurrent=2 --json");
	const json_t *results = json_object_get(value, "results");
	const json_t *one = json_array_get(results, 1);
	char *text;

	assert_int_equal(json_array_size(results), 2);
	assert_string_equal(json_string_value(json_object_get(one, "policy")),
			    "limit-concurrent,concurrent=2");
	assert_true(json_is_true(json_object_get(one, "complete")));
	assert_int_equal(json_integer_value(json_object_get(one, "rebuilt_bytes")),
			 json_integer_value(json_object_get(one, "one_copy_bytes")));
	json_decref(value);
	text = run(
		"simulate --sds 5 --data 20GiB --pgs 128 --compare unlimited --compare favor-app",
		0);
	assert_non_null(strstr(text, "REBUILT AFTER"));
	assert_non_null(strstr(text, "\n(no rebuild) "));
	assert_non_null(strstr(text, "\nfavor-app "));
	free(text);
	text = run("simulate --sds 5 --data 20GiB --pgs 128", 0);
	assert_non_null(strstr(text, "Rebuild completes after"));
	assert_non_null(strstr(text, "DEGRADED %"));
	free(text);
	/* Nothing is lost when a server comes, so nothing is made anew at any time. */
	value = run_json("simulate --sds 5 --data 20GiB --pgs 128 --event add-sds --json");
	one = json_array_get(json_object_get(value, "results"), 0);
	assert_true(json_is_null(json_object_get(one, "ends_seconds")));
	assert_true(json_number_value(json_object_get(one, "balanced_seconds")) > 0);
	json_decref(value);
	/* Too much data is refused, not misunderstood. */
	free(run("simulate --sds 4 --data 3TiB", 1));
	assert_int_equal(fake.count, 0);
}

static const json_t *first_result(const json_t *value, const char *key)
{
	return json_object_get(json_array_get(json_object_get(value, "results"), 0), key);
}

#define SEALED "simulate --data 1GiB --pgs 64 --replicas 3 --erasure-code 4+2 --shards 700GiB "

static void test_simulate_estimates_the_repair_of_shards(void **state)
{
	json_t *value = run_json(SEALED "--sds 7 --network 100MiB --json");
	double rebuilt_s = json_number_value(first_result(value, "ends_seconds"));

	/* Each of six links carries five times its sixth of the 100 GiB. */
	assert_int_equal(json_integer_value(first_result(value, "lost_shard_bytes")), 100ull << 30);
	assert_in_range(json_number_value(first_result(value, "shards_rebuilt_seconds")) -
				rebuilt_s,
			852, 854);
	json_decref(value);
	/* As 3+2: five links carry 467 GiB that are read and 778 GiB that are written. */
	value = run_json(SEALED "--sds 6 --network 100MiB --json");
	assert_in_range(json_number_value(first_result(value, "shards_rebuilt_seconds")) -
				json_number_value(first_result(value, "ends_seconds")),
			2547, 2550);
	json_decref(value);
	/* With the replicas that is 781 GiB, which may use all but 2% of five devices. */
	value = run_json(SEALED "--sds 6 --devices 1 --device-size 160GiB --json");
	assert_true(json_is_true(first_result(value, "complete")));
	json_decref(value);
	value = run_json(SEALED "--sds 6 --devices 1 --device-size 159GiB --json");
	assert_true(json_is_false(first_result(value, "complete")));
	assert_true(json_is_null(first_result(value, "shards_rebuilt_seconds")));
	json_decref(value);
	free(run(SEALED "--sds 5", 2));
	free(run(SEALED "--sds 7 --device-size 50GiB", 1));
	free(run("simulate --erasure-code 4+3", 2));
}

/* What can be said on the command line can be said in a file. */
static void test_simulate_options_are_settings(void **state)
{
	for (const struct cli_opt *o = cli_simulate_verbs[0].opts + 1; strcmp(o->name, "live");
	     o++) {
		bool found = o->type == CLI_ABSENT;

		for (const struct simulate_key *k = simulate_keys; k->key; k++)
			found |= !strcmp(k->key, o->name);
		if (!found)
			fail_msg("--%s is no setting", o->name);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_simulate_estimates_the_repair_of_shards,
						fake_setup, fake_teardown),
		T(test_simulate_asks_no_system),
		T(test_simulate_options_are_settings),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
