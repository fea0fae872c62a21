// SPDX-License-Identifier: MIT
/* The command line against an MDM of canned answers: what is sent, what is printed, what is
 * refused. */
#include "fake_mdm.h"
#include "proto/mgmt/admin.pb-c.h"

/* ---------------------------------------------------------------- usage */

static void test_wrong_usage_is_refused_before_anything_is_sent(void **state)
{
	static const char *const wrong[] = {
		"",
		"frob",
		"volume",
		"volume frob",
		"volume list --frob",
		"volume list --jso",
		"volume list --json=1",
		"volume list extra",
		"volume create --name v1 --pool p1",
		"volume create --name v1 --pool p1 --size",
		"volume create --name v1 --pool p1 --size 3x",
		"volume create --name v1 --pool p1 --size -1",
		"volume create --name v1 --name v2 --pool p1 --size 1GiB",
		"volume create --name .v1 --pool p1 --size 1GiB",
		"volume create --name v1 --pool p1 --size 1GiB --thick=yes",
		"volume resize --volume v1 --size 0",
		"pool create --protection-domain pd1 --name p --spare 101%",
		"pool create --protection-domain pd1 --name p --pg-count 8",
		"pool set --pool pool1",
		"pool set-rebuild-policy --pool pool1 --policy fast",
		"pool set-rebuild-policy --pool pool1",
		"pool set-rebuild-policy --pool pool1 --policy unlimited --concurrent 2",
		"pool set-rebuild-policy --pool pool1 --policy favor-app --app-iops 2",
		"pool set-rebuild-policy --pool pool1 --policy dynamic --app-bandwidth 9KiB",
		"pool set-rebuild-policy --pool pool1 --policy favor-app --bandwidth 5000TiB",
		"scrub set --pool pool1",
		"scrub set --pool pool1 --days 0",
		"scrub set --pool pool1 --bandwidth 9KiB",
		"scrub start",
		"sdc add --name s --guid 123",
		"status --timeout 0",
		"status --mdm ",
		"event list --limit 0",
		"system create --name s",
		"system create --name s --mdm mdm1",
		"system create --name s --mdm mdm1=10.0.0.1:6611",
		"system create --name s --mdm =10.0.0.1:1/10.0.0.1:2",
		"system create --name s --mdm a=10.0.0.1/10.0.0.1:2",
		"nbd --socket /x",
		"bench --profile fastest",
		"bench --max-p99 soon",
		"bench --max-p99 10MiB",
		"bench --max-p99 10 --baseline /x",
		"bench --block-size 1000",
		"bench --queue-depth 0",
		"bench --baseline /x",
		"pool set-rebuild-policy pool1 --policy share --percent 0",
		"pool set-rebuild-policy pool1 --policy share --concurrent 2",
		"pool set-rebuild-policy pool1 --policy unlimited --percent 10",
		"pool set-rebuild-policy pool1 --policy latency-target",
		"pool set-rebuild-policy pool1 --policy latency-target --max-p99 0",
		"pool set-rebuild-policy pool1 --policy latency-target --max-p99 5 --bandwidth 1M",
		"pool set-rebuild-policy pool1 --policy dynamic --max-p99 5",
		"drill run",
		"drill run frob --name sds1",
		"drill run sds",
		"drill run sds sds1 sds2",
		"drill run sds --kind mdm",
		"drill run -- sds --name sds1",
		"simulate --sds 0",
		"simulate --compare fast",
		"simulate --fault-sets 1",
		"simulate --description /nowhere",
		"simulate --timeout 5",
		"help frob",
		"version --frob",
	};

	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
		free(run(wrong[i], 2));
	assert_int_equal(fake.count, 0);
}

static void test_errors_name_the_option(void **state)
{
	char *argv[] = {(char *)"volume", (char *)"--size", (char *)"3x"};
	char *unknown[] = {(char *)"volume", (char *)"--frob=1"};
	const struct cli_verb *create = &cli_volume_verbs[0];
	struct cli_args args = {0};
	struct ash_error err = cli_parse(create, 3, argv, &args);

	assert_int_equal(err.code, ASH_E_USAGE);
	assert_non_null(strstr(err.message, "--size 3x is not a size"));
	assert_non_null(strstr(err.message, "16GiB"));
	err = cli_parse(create, 2, unknown, &args);
	assert_non_null(strstr(err.message, "--frob"));
	assert_null(strstr(err.message, "=1"));
	err = cli_parse(create, 1, argv, &args);
	assert_non_null(strstr(err.message, "--name is missing"));
	assert_non_null(strstr(err.message, create->example));
}

static void check_example(const struct cli_verb *v)
{
	ash_auto_free char *line = ash_xstrdup(v->example);
	int argc = 0, skip = *v->verb ? 2 : 1;
	struct cli_args args = {0};
	struct ash_error err;
	char *argv[32], *rest;

	for (char *word = strtok_r(line, " \\\n&", &rest); word && argc < 32;
	     word = strtok_r(NULL, " \\\n&", &rest))
		argv[argc++] = word;
	err = cli_parse(v, argc - skip, argv + skip, &args);
	cli_args_done(&args);
	if (ash_failed(&err))
		fail_msg("%s: %s", v->example, err.message);
}

static void test_help_is_there_for_every_verb(void **state)
{
	for (size_t i = 0; cli_nouns[i]; i++)
		for (const struct cli_verb *v = cli_nouns[i]; v->noun; v++) {
			char line[80];
			char *text;

			snprintf(line, sizeof(line), "%s%s%s --help", v->noun, *v->verb ? " " : "",
				 v->verb);
			text = run(line, 0);
			assert_non_null(strstr(text, v->help));
			check_example(v);
			for (const struct cli_opt *o = v->opts; o && o->name; o++) {
				assert_true(o->type == CLI_ABSENT || strstr(text, o->name));
				/* Who leaves it out is shown the example. */
				if (o->required && !o->bare && !strstr(v->example, o->name))
					fail_msg("%s: no --%s in %s", line, o->name, v->example);
			}
			free(text);
		}
	free(run("--help", 0));
	free(run("help volume create", 0));
	free(run("volume --help", 0));
	assert_int_equal(fake.count, 0);
}

static void check_general(const struct cli_verb *v, const char *help, const char *option)
{
	char line[120];
	bool shown = strstr(help, option) != NULL;

	snprintf(line, sizeof(line), "%s%s%s %s%s --help", v->noun, *v->verb ? " " : "", v->verb,
		 option, !strcmp(option, "--json") ? "" : " 5");
	free(run(line, shown ? 0 : 2));
}

static void test_help_shows_the_general_options_that_are_taken(void **state)
{
	size_t refusing = 0;

	for (size_t i = 0; cli_nouns[i]; i++)
		for (const struct cli_verb *v = cli_nouns[i]; v->noun; v++) {
			char line[80], *help;

			snprintf(line, sizeof(line), "%s%s%s --help", v->noun, *v->verb ? " " : "",
				 v->verb);
			help = run(line, 0);
			check_general(v, help, "--json");
			check_general(v, help, "--timeout");
			check_general(v, help, "--mdm");
			refusing += !strstr(help, "--json");
			free(help);
		}
	assert_int_equal(refusing, 4); /* nbd, vhost, snapshot export, volume export */
	free(run("--json nbd --volume v1 --socket /x", 2));
}

static void test_choices_are_shown_and_named(void **state)
{
	char *argv[] = {(char *)"pool", (char *)"--policy", (char *)"fast"};
	const struct cli_verb *set = cli_pool_verbs;
	struct cli_args args = {0};
	struct ash_error err;
	char *text;

	while (strcmp(set->verb, "set-rebuild-policy"))
		set++;
	err = cli_parse(set, 3, argv, &args);
	assert_non_null(strstr(err.message,
			       "--policy fast: expected unlimited, "
			       "limit-concurrent, favor-app, dynamic, latency-target or share"));
	text = run("pool set --help", 0);
	assert_non_null(strstr(text, "--zero-padding off|on"));
	free(text);
	text = run("pool set-rebuild-policy --help", 0);
	assert_non_null(strstr(text, "--policy unlimited|limit-concurrent|favor-app|dynamic"));
	free(text);
}

/* ---------------------------------------------------------------- changes */

static void test_volume_create_sends_what_was_given(void **state)
{
	char *text = run("volume create --pool pool1 --name v1 --size 1.5GiB", 0);
	const Pb__Admin *a = sent_admin(0);

	assert_string_equal(text, "volume \"v1\" created, 1.5 GiB, thin\n");
	free(text);
	assert_int_equal(a->command->c_case, PB__COMMAND__C_VOLUME_ADD);
	assert_string_equal(a->command->volume_add->name, "v1");
	assert_true(a->command->volume_add->size == 3 * GIB / 2);
	assert_true(a->command->volume_add->thin);
	assert_string_equal(a->pool, "pool1");
	free(run("--mdm h:1 volume create --pool p --name v --size 1M --thick --json", 0));
	assert_false(sent_admin(1)->command->volume_add->thin);
	assert_string_equal(fake.to[1], "h:1");
}

static void test_removal_names_the_object(void **state)
{
	char *text;

	free(run("volume delete --name v1 --force", 0));
	assert_int_equal(sent_admin(1)->command->remove->kind, PB__KIND__KIND_VOLUME);
	assert_true(sent_admin(1)->command->remove->force);
	assert_string_equal(sent_admin(1)->volume, "v1");
	assert_int_equal(fake.count, 3); /* queries before and after it tell what was lost */
	text = run("device remove --device sds1-d1", 0);
	assert_string_equal(text, "device \"sds1-d1\" removed\n");
	free(text);
	assert_int_equal(sent_admin(3)->command->remove->kind, PB__KIND__KIND_DEVICE);
	assert_false(sent_admin(3)->command->remove->force);
	assert_string_equal(sent_admin(3)->device, "sds1-d1");
	fake.note = "its copies move away first";
	text = run("device remove --device sds1-d1", 0);
	assert_string_equal(text, "device \"sds1-d1\" is being removed\n"
				  "note: its copies move away first\n");
	free(text);
}

static void test_sdc_guid_is_sent_as_bytes(void **state)
{
	free(run("sdc add --name sdc1 --guid " GUID, 0));
	assert_int_equal(sent_admin(0)->command->sdc_add->guid.len, 16);
	assert_int_equal(sent_admin(0)->command->sdc_add->guid.data[0], 0x6b);
	assert_int_equal(sent_admin(0)->command->sdc_add->guid.data[15], 0xc8);
}

/* The SDS says its address in numbers and with the port, and is known by the text of it. */
static void test_sds_address_is_sent_as_the_sds_will_say_it(void **state)
{
	static const char *const addresses[][2] = {{"10.0.0.1", "10.0.0.1:7072"},
						   {"10.0.0.1:99", "10.0.0.1:99"},
						   {"[::1]", "[::1]:7072"},
						   {"[0:0:0:0:0:0:0:1]:99", "[::1]:99"},
						   {"[::ffff:10.0.0.1]:99", "10.0.0.1:99"}};
	char line[160];

	for (unsigned i = 0; i < sizeof(addresses) / sizeof(addresses[0]); i++) {
		snprintf(line, sizeof(line),
			 "sds add --name sds1 --protection-domain pd1 --address %s",
			 addresses[i][0]);
		free(run(line, 0));
		assert_string_equal(sent_admin(i)->command->sds_add->control_address,
				    addresses[i][1]);
	}
	free(run("sds add --name sds1 --protection-domain pd1 --address 10.0.0.1:0", 2));
	free(run("sds add --name sds1 --protection-domain pd1 --address 10.0.0.1:x", 2));
}

static void test_pool_set_keeps_what_is_not_given(void **state)
{
	const Pb__CmdPoolSet *c;

	free(run("pool set --pool pool1 --spare 0%", 0));
	c = sent_admin(1)->command->pool_set;
	assert_true(c->pool == 5);
	assert_true(c->has_spare && !c->spare_pct && !c->has_zero_padding);
	assert_null(c->rebuild);
	assert_null(c->rebalance);
	free(run("pool set --pool other --spare 0%", 1));
}

/* 0 would mean never. */
static void test_a_pool_without_a_budget_has_the_usual_one(void **state)
{
	const Pb__Budget *b;

	free(run("pool set --pool pool1 --max-errors 100", 0));
	b = sent_admin(1)->command->pool_set->budget;
	assert_int_equal(b->errors_per_hour, 100);
	assert_int_equal(b->slow_times, 10);
	assert_int_equal(b->slow_s, 60);
	free(run("pool set --pool pool1 --slow-times 20", 0));
	assert_int_equal(sent_admin(3)->command->pool_set->budget->errors_per_hour, 50);
}

/* One as a whole, with its own defaults, and nothing else of the pool. */
static void test_policies_are_sent_as_a_whole(void **state)
{
	const Pb__CmdPoolSet *c;
	char *text = run("pool set-rebuild-policy --pool pool1 --policy dynamic --app-iops 50", 0);

	assert_string_equal(text, "storage pool \"pool1\": rebuild policy is dynamic\n");
	free(text);
	c = sent_admin(1)->command->pool_set;
	assert_true(c->pool == 5 && !c->rebalance && !c->has_spare && !c->rebuild_grace_ms);
	assert_int_equal(c->rebuild->kind, PB__POLICY_KIND__POLICY_DYNAMIC_BW);
	assert_int_equal(c->rebuild->concurrent_per_device, 1);
	assert_int_equal(c->rebuild->bw_kib_per_s, 10240);
	assert_int_equal(c->rebuild->app_iops_threshold, 50);
	assert_int_equal(c->rebuild->app_bw_kib_per_s, 0);
	assert_int_equal(c->rebuild->quiet_ms, 10000);
	free(run("pool set-rebalance-policy --name pool1 --policy limit-concurrent --concurrent 3",
		 0));
	c = sent_admin(3)->command->pool_set;
	assert_true(!c->rebuild && c->rebalance->concurrent_per_device == 3);
	assert_int_equal(c->rebalance->bw_kib_per_s, 0);
	assert_int_equal(c->rebalance->quiet_ms, 0);
	free(run("pool set-rebalance-policy --pool pool1 --policy favor-app --bandwidth 1MiB", 0));
	assert_int_equal(sent_admin(5)->command->pool_set->rebalance->bw_kib_per_s, 1024);
	free(run("pool set-rebuild-policy --pool other --policy unlimited", 1));
}

static void test_policies_are_shown(void **state)
{
	char *text = run("pool show --pool pool1", 0);
	json_t *value, *rebuild;

	assert_non_null(strstr(text, "Rebuild policy"));
	assert_non_null(strstr(text, "favor-app"));
	free(text);
	text = run("pool list --json", 0);
	value = json_loads(text, 0, NULL);
	free(text);
	rebuild = json_object_get(json_array_get(json_object_get(value, "pools"), 0), "rebuild");
	assert_string_equal(json_string_value(json_object_get(rebuild, "policy")), "favor-app");
	assert_int_equal(json_integer_value(json_object_get(rebuild, "concurrent")), 4);
	assert_true(json_is_null(json_object_get(rebuild, "quiet_ms")));
	json_decref(value);
}

static void test_scrub_sends_only_what_was_given(void **state)
{
	const Pb__CmdScrub *c;

	free(run("scrub set --pool pool1 --days 7", 0));
	c = sent_admin(0)->command->scrub;
	assert_string_equal(sent_admin(0)->pool, "pool1");
	assert_int_equal(c->period_s, 7 * 86400);
	assert_int_equal(c->bw_kib_per_s, 0);
	assert_int_equal(c->pause, PB__SCRUB_PAUSE__SCRUB_AS_IT_IS);
	free(run("scrub pause --pool pool1", 0));
	assert_int_equal(sent_admin(1)->command->scrub->pause, PB__SCRUB_PAUSE__SCRUB_PAUSE);
	free(run("scrub resume --pool pool1", 0));
	assert_int_equal(sent_admin(2)->command->scrub->pause, PB__SCRUB_PAUSE__SCRUB_RESUME);
	free(run("scrub start --pool pool1", 0));
	assert_true(sent_admin(3)->command->scrub->start);
}

static void test_exit_codes(void **state)
{
	json_t *value;
	char *text;

	fake.refuse = ash_error_make(ASH_E_IN_USE, "volume \"v1\" is mapped");
	text = run("volume delete --volume v1 --json", 1);
	value = json_loads(text, 0, NULL);
	assert_string_equal(
		json_string_value(json_object_get(json_object_get(value, "error"), "code")),
		"in-use");
	json_decref(value);
	free(text);
	fake.refuse = ash_error_make(ASH_E_UNREACHABLE, "no MDM");
	free(run("status", 3));
	fake.refuse = ash_error_make(ASH_E_INTERNAL, "bug");
	free(run("volume list", 4));
}

/* ---------------------------------------------------------------- time */

static void test_the_timeout_is_that_of_the_whole_command(void **state)
{
	fake.takes_ms = 4000;
	free(run("device list --timeout 10", 0));
	assert_int_equal(fake.count, 2);
	assert_int_equal(fake.timeout_ms[0], 10000);
	assert_int_equal(fake.timeout_ms[1], 6000);
	fake.takes_ms = 60000;
	free(run("device list --timeout 10", 3)); /* nothing is asked when no time is left */
	assert_int_equal(fake.count, 3);
}

static void test_system_create_gives_up_in_time(void **state)
{
	uint64_t asked = 0;

	fake.no_system = true;
	fake.takes_ms = 1000;
	free(run("system create --name dev --mdm a=10.0.0.1:6611/10.0.0.1:9011 --timeout 4", 3));
	assert_int_equal(fake.now_ms, 4000);
	for (size_t i = 0; i < fake.count; i++) {
		assert_true(fake.timeout_ms[i] <= 4000 - asked);
		asked += 1000;
	}
	assert_int_equal(asked, 4000);
}

/* The last question of many was asked milliseconds before the end, and the user told that the MDM
 * did not answer, not what the command had waited for. */
static void test_no_question_comes_too_late_for_an_answer(void **state)
{
	struct cli_args a = {.deadline_ms = 5000};

	fake.now_ms = 4000;
	assert_true(cli_pause(&a));
	fake.now_ms = 4700;
	assert_false(cli_pause(&a));
}

/* Whoever opens a new shell has forgotten the variable. */
static void test_who_names_no_mdm_is_told_how(void **state)
{
	char *text;

	fake.refuse = ash_error_make(ASH_E_UNREACHABLE, "no MDM leads: refused");
	unsetenv("ASHLAR_MDM");
	text = run("volume list --json", 3);
	assert_non_null(strstr(text, "ASHLAR_MDM"));
	free(text);
	text = run("volume list --json --mdm 10.0.0.1", 3);
	assert_null(strstr(text, "ASHLAR_MDM"));
	free(text);
	setenv("ASHLAR_MDM", "10.0.0.1", 1);
	text = run("volume list --json", 3);
	assert_null(strstr(text, "ASHLAR_MDM"));
	free(text);
	unsetenv("ASHLAR_MDM");
}

static void test_status_without_a_leader(void **state)
{
	static const char *const groups[] = {"degraded_pgs", "one_copy_pgs", "failed_pgs"};
	json_t *value;
	char *text;

	fake.no_leader = true;
	text = run("status --json", 3);
	value = json_loads(text, 0, NULL);
	assert_non_null(value);
	assert_string_equal(json_string_value(json_object_get(value, "health")), "degraded");
	assert_int_equal(json_integer_value(json_object_get(value, "pgs")), 256);
	assert_non_null(json_object_get(value, "error"));
	assert_true(json_is_null(json_object_get(json_object_get(value, "capacity"), "used")));
	for (size_t i = 0; i < sizeof(groups) / sizeof(groups[0]); i++)
		assert_true(json_is_null(json_object_get(value, groups[i])));
	assert_non_null(strstr(text, "no MDM leader is reachable"));
	json_decref(value);
	free(text);
	assert_int_equal(fake.timeout_ms[0], 5000);
	text = run("status --timeout 4", 3);
	assert_int_equal(fake.timeout_ms[3], 2000);
	assert_int_equal(fake.timeout_ms[4], 2000);
	assert_non_null(strstr(text, "SDS \"sds2\" is down"));
	assert_non_null(strstr(text, "no MDM leader is reachable"));
	free(text);
	free(run("volume list", 3)); /* what may be out of date is shown by nobody else */
	assert_int_equal(fake.count, 7);
}

static size_t status_queries(void)
{
	size_t count = 0;

	for (size_t i = 0; i < fake.count; i++)
		count += fake.sent[i]->r_case == PB__REQUEST__R_QUERY &&
			 !strcmp(fake.sent[i]->query->what, "status");
	return count;
}

static void test_a_fresh_query_is_repeated_if_the_roll_call_has_changed(void **state)
{
	free(run("status --fresh", 0));
	assert_int_equal(status_queries(), 1);
	fake.new_roll_call_from = fake.count + 2;
	free(run("status --fresh", 0));
	assert_int_equal(status_queries(), 1 + 2);
}

static void test_fresh_may_precede_the_object(void **state)
{
	free(run("--fresh volume list", 0));
	assert_int_equal(fake.sent[0]->r_case, PB__REQUEST__R_ROLL_CALL);
	free(run("--fresh volume create v --size 1G", 2));
}

static void test_status_does_not_ask_twice_when_nobody_is_there(void **state)
{
	fake.refuse = ash_error_make(ASH_E_UNREACHABLE, "connection refused");
	free(run("status", 3));
	assert_int_equal(fake.count, 1);
}

/* ---------------------------------------------------------------- system create */

static void test_system_create_tells_every_member_the_same(void **state)
{
	const Pb__CmdSystemCreate *first, *last;

	free(run("system create --name dev --mdm mdm1=10.0.0.1:6611/10.0.0.1:9011 --tb "
		 "tb1=10.0.0.3:6611/10.0.0.3:9011 --mdm mdm2=10.0.0.2:6611/10.0.0.2:9011 --json",
		 0));
	assert_int_equal(fake.count,
			 7); /* three greeted, three told, one asked whether it is there */
	first = sent_admin(3)->command->system_create;
	last = sent_admin(5)->command->system_create;
	assert_string_equal(fake.to[3], "10.0.0.1:6611");
	assert_string_equal(fake.to[5], "10.0.0.3:6611");
	assert_string_equal(fake.to[6], "10.0.0.1:6611,10.0.0.2:6611,10.0.0.3:6611");
	assert_int_equal(first->n_mdms, 3);
	assert_int_equal(first->uuid.len, 16);
	assert_memory_equal(first->uuid.data, last->uuid.data, 16);
	assert_string_equal(first->mdms[2]->name, "tb1");
	assert_string_equal(first->mdms[2]->raft_address, "10.0.0.3:9011");
	assert_int_equal(first->mdms[2]->role, PB__MDM_ROLE__MDM_TIE_BREAKER);
	assert_int_equal(first->mdms[2]->id, 3);
}

static void test_interrupted_creation_keeps_its_uuid(void **state)
{
	memset(fake.member_system, 0x5a, 16);
	free(run("system create --name dev --mdm mdm1=10.0.0.1:6611/10.0.0.1:9011", 0));
	assert_memory_equal(sent_admin(1)->command->system_create->uuid.data, fake.member_system,
			    16);
}

static void test_creations_are_not_mixed(void **state)
{
	static const char line[] = "system create --name dev --mdm a=10.0.0.1:6611/10.0.0.1:9011 "
				   "--mdm b=10.0.0.2:6611/10.0.0.2:9011";

	memset(fake.took_system, 0x5a, 16);
	free(run(line, 0)); /* the first had it already: the second gets the same */
	assert_memory_equal(sent_admin(3)->command->system_create->uuid.data, fake.took_system, 16);
	fake.took_from = fake.count + 4;
	free(run(line, 1)); /* only the second had it */
}

/* ---------------------------------------------------------------- output */

static void test_volume_list(void **state)
{
	json_t *value = run_json("volume list --json");
	json_t *v = json_array_get(json_object_get(value, "volumes"), 0);
	char *text;

	assert_string_equal(json_string_value(json_object_get(v, "name")), "v1");
	assert_true(json_integer_value(json_object_get(v, "size_bytes")) == (json_int_t)GIB);
	assert_int_equal(json_integer_value(json_object_get(v, "allocated_bytes")), 5 << 20);
	json_decref(value);
	text = run("volume list", 0);
	assert_string_equal(text,
			    "NAME  POOL    SIZE  ALLOCATED  TYPE  MAPPED TO  LIMITS  STATE\n"
			    "v1    pool1  1 GiB      5 MiB  thin  sdc1       -       available\n");
	free(text);
	text = run("volume list --names", 0);
	assert_string_equal(text, "v1\n");
	free(text);
	value = run_json("volume list --names --json");
	assert_string_equal(json_string_value(json_array_get(json_object_get(value, "volumes"), 0)),
			    "v1");
	json_decref(value);
	free(run("volume show --volume v1", 0));
	free(run("volume show --volume v2", 1));
}

/* Only what is given changes; 0 is a value as others are. */
static void test_limits_are_sent_as_given(void **state)
{
	const Pb__CmdMapSet *c;
	const Pb__Limits *l;

	free(run("volume map --volume v1 --sdc sdc1 --iops-limit 500 --bandwidth-per-gib 2MiB", 0));
	l = sent_admin(0)->command->map->limits;
	assert_true(l->iops == 500 && l->bytes_per_s_per_gib == 2 << 20);
	assert_true(!l->bytes_per_s && !l->iops_per_gib);
	free(run("mapping set --volume v1 --sdc sdc1 --iops-limit 0 --bandwidth-limit 20MiB", 0));
	c = sent_admin(1)->command->map_set;
	assert_string_equal(sent_admin(1)->volume, "v1");
	assert_string_equal(sent_admin(1)->sdc, "sdc1");
	assert_true(c->has_iops && c->has_bytes_per_s);
	assert_true(!c->has_iops_per_gib && !c->has_bytes_per_s_per_gib);
	assert_true(!c->limits->iops && c->limits->bytes_per_s == 20 << 20);
	free(run("mapping set --volume v1 --sdc sdc1", 2));
	free(run("mapping set --volume v1 --sdc sdc1 --iops-limit -1", 2));
	assert_int_equal(fake.count, 2);
}

static void test_limits_are_shown_as_they_count(void **state)
{
	Pb__Limits limits = PB__LIMITS__INIT;
	const json_t *m, *given;
	json_t *value;
	char *text;

	limits.iops = 800;
	limits.iops_per_gib = 300; /* the volume has 1 GiB */
	limits.bytes_per_s = 20 << 20;
	fake.limits = &limits;
	value = run_json("mapping list --json");
	m = json_array_get(json_object_get(value, "mappings"), 0);
	given = json_object_get(m, "limits_given");
	assert_int_equal(json_integer_value(json_object_get(m, "iops_limit")), 300);
	assert_int_equal(json_integer_value(json_object_get(m, "bandwidth_limit_bytes")), 20 << 20);
	assert_int_equal(json_integer_value(json_object_get(given, "iops")), 800);
	assert_int_equal(json_integer_value(json_object_get(given, "iops_per_gib")), 300);
	assert_true(json_is_null(json_object_get(given, "bandwidth_bytes_per_gib")));
	json_decref(value);
	text = run("mapping list", 0);
	assert_string_equal(
		text, "VOLUME  SDC   READ-ONLY  SHARED  IOPS-LIMIT  BANDWIDTH-LIMIT  PROBE\n"
		      "v1      sdc1  no         no             300           20 MiB  default-on\n");
	free(text);
	text = run("volume list", 0);
	assert_non_null(strstr(text, " sdc1: 300 IOPS 20 MiB/s  available\n"));
	free(text);
	text = run("sdc list", 0);
	assert_non_null(strstr(text, " v1: 300 IOPS 20 MiB/s\n"));
	free(text);
	fake.limits = NULL;
	value = run_json("mapping list --json");
	m = json_array_get(json_object_get(value, "mappings"), 0);
	assert_true(json_is_null(json_object_get(m, "iops_limit")));
	json_decref(value);
}

static void test_device_list_cannot_steer_the_terminal(void **state)
{
	json_t *value = run_json("device list --json");
	json_t *d = json_array_get(json_object_get(value, "devices"), 0);
	char *text = run("device list", 0);

	assert_string_equal(json_string_value(json_object_get(d, "state")), "up");
	assert_string_equal(json_string_value(json_object_get(d, "name")), "sds1-d1");
	json_decref(value);
	assert_non_null(strstr(text, "/dev/a?[2J"));
	assert_null(strchr(text, 0x1b));
	free(text);
}

/* Whoever labels a disk has a say in what is told of it. */
static void test_messages_cannot_steer_the_terminal(void **state)
{
	FILE *was = stderr;
	char *text = run("status", 0), *said = NULL;
	size_t size;

	assert_non_null(strstr(text, "SDS \"sds2\" is down?[2J\n"));
	free(text);
	fake.note = "labelled \x1b]0;x\a\xc2\x9b\xc4\x80";
	text = run("device remove --device sds1-d1", 0);
	assert_non_null(strstr(text, "note: labelled ?]0;x?\xc2?\xc4\x80\n"));
	free(text);
	fake.refuse = ash_error_make(ASH_E_IN_USE, "%s", fake.note);
	stderr = open_memstream(&said, &size);
	text = run("device remove --device sds1-d1", 1);
	fclose(stderr);
	stderr = was;
	assert_string_equal(said, "ashlar: labelled ?]0;x?\xc2?\xc4\x80\n");
	free(said);
	free(text);
}

static void test_status(void **state)
{
	json_t *value = run_json("status --json");
	json_t *capacity = json_object_get(value, "capacity");
	static const char *const keys[] = {"raw", "spare", "used", "usable", "free", "provisioned"};
	char *text;

	assert_string_equal(json_string_value(json_object_get(value, "health")), "degraded");
	assert_int_equal(json_integer_value(json_object_get(value, "pgs")), 256);
	assert_int_equal(json_integer_value(json_object_get(value, "degraded_pgs")), 3);
	assert_true(json_is_integer(json_object_get(value, "failed_pgs")));
	assert_int_equal(json_array_size(json_object_get(value, "reasons")), 1);
	for (size_t i = 0; i < 6; i++)
		assert_true(json_is_integer(json_object_get(capacity, keys[i])));
	assert_true(json_integer_value(json_object_get(capacity, "raw")) == (json_int_t)(8 * GIB));
	json_decref(value);
	text = run("status", 0);
	assert_non_null(strstr(text, "degraded"));
	assert_non_null(strstr(text, "SDS \"sds2\" is down"));
	assert_null(strstr(text, "resync"));
	free(text);
}

static void assert_unknown(const char *line, const char *list, const char *key)
{
	json_t *value = run_json(line);
	json_t *one = list ? json_array_get(json_object_get(value, list), 0)
			   : json_object_get(value, "capacity");

	assert_true(json_is_null(json_object_get(one, key)));
	json_decref(value);
}

/* A new leader has to hear it first: until then 0 would be wrong. */
static void test_what_is_not_known_yet_is_not_0(void **state)
{
	char *text;

	fake.untold = true;
	assert_unknown("status --json", NULL, "used");
	assert_unknown("status --json", NULL, "free");
	assert_unknown("pool list --json", "pools", "used_bytes");
	assert_unknown("pool list --json", "pools", "free_bytes");
	assert_unknown("volume list --json", "volumes", "allocated_bytes");
	assert_unknown("device list --json", "devices", "used_bytes");
	assert_unknown("scrub list --json", "pools", "lost_blocks");
	text = run("volume list", 0);
	assert_non_null(strstr(text, "v1    pool1  1 GiB          -  thin"));
	free(text);
}

static void test_pools_tell_seconds(void **state)
{
	char *text = run("pool show --pool pool1", 0);

	assert_non_null(strstr(text, "Rebuild grace (s)        60\n"));
	free(text);
}

static void test_status_shows_how_far_a_resync_is(void **state)
{
	json_t *value, *resync;
	char *text;

	fake.resyncs = 2;
	value = run_json("status --json");
	resync = json_object_get(value, "resync");
	assert_int_equal(json_integer_value(json_object_get(resync, "pgs")), 2);
	assert_int_equal(json_integer_value(json_object_get(resync, "left")), 6 << 20);
	json_decref(value);
	text = run("status", 0);
	assert_non_null(strstr(text, "Resynchronizing   2\n"));
	assert_non_null(strstr(text, "  done            2 MiB\n"));
	assert_non_null(strstr(text, "  left            6 MiB\n"));
	free(text);
}

static void test_every_list_prints_both_ways(void **state)
{
	static const char *const lists[] = {
		"protection-domain", "fault-set", "sds",  "device", "pool", "volume", "sdc",
		"mapping",	     "mdm",	  "event"};
	char line[64];

	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		snprintf(line, sizeof(line), "%s list", lists[i]);
		free(run(line, 0));
		snprintf(line, sizeof(line), "--json %s list", lists[i]);
		json_decref(run_json(line));
	}
	json_decref(run_json("system show --json"));
	json_decref(run_json("version --json"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(test_wrong_usage_is_refused_before_anything_is_sent),
		T(test_errors_name_the_option),
		T(test_help_is_there_for_every_verb),
		T(test_help_shows_the_general_options_that_are_taken),
		T(test_choices_are_shown_and_named),
		T(test_volume_create_sends_what_was_given),
		T(test_removal_names_the_object),
		T(test_sdc_guid_is_sent_as_bytes),
		T(test_sds_address_is_sent_as_the_sds_will_say_it),
		T(test_pool_set_keeps_what_is_not_given),
		T(test_a_pool_without_a_budget_has_the_usual_one),
		T(test_scrub_sends_only_what_was_given),
		T(test_policies_are_sent_as_a_whole),
		T(test_policies_are_shown),
		T(test_exit_codes),
		T(test_the_timeout_is_that_of_the_whole_command),
		T(test_system_create_gives_up_in_time),
		T(test_no_question_comes_too_late_for_an_answer),
		T(test_who_names_no_mdm_is_told_how),
		T(test_status_without_a_leader),
		T(test_a_fresh_query_is_repeated_if_the_roll_call_has_changed),
		T(test_fresh_may_precede_the_object),
		T(test_status_does_not_ask_twice_when_nobody_is_there),
		T(test_system_create_tells_every_member_the_same),
		T(test_interrupted_creation_keeps_its_uuid),
		T(test_creations_are_not_mixed),
		T(test_volume_list),
		T(test_limits_are_sent_as_given),
		T(test_limits_are_shown_as_they_count),
		T(test_device_list_cannot_steer_the_terminal),
		T(test_messages_cannot_steer_the_terminal),
		T(test_status),
		T(test_status_shows_how_far_a_resync_is),
		T(test_what_is_not_known_yet_is_not_0),
		T(test_pools_tell_seconds),
		T(test_every_list_prints_both_ways),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
