// SPDX-License-Identifier: MIT
/* ashlar simulate */
#include "simulate/simulate.h"

#include <string.h>

#include "cli/cli.h"

#define SETTING(option, what, text)                                                                \
	{                                                                                          \
		.name = option, .type = CLI_TEXT, .arg = what, .help = text                        \
	}

static const struct cli_opt opts[] = {
	{.name = "description",
	 .type = CLI_TEXT,
	 .arg = "FILE",
	 .bare = true,
	 .help = "INI or JSON file; its keys are the names of these options"},
	{.name = "event",
	 .type = CLI_CHOICE,
	 .choices = "lose-device|lose-sds|lose-fault-set|add-sds",
	 .help = "default lose-sds; what holds most is lost"},
	SETTING("sds", "N", "data servers (default 4)"),
	SETTING("devices", "N", "of each (default 1)"),
	SETTING("device-size", "SIZE", "default 1TiB"),
	SETTING("device-read", "RATE", "a second (default 500MiB)"),
	SETTING("device-write", "RATE", "a second (default 400MiB)"),
	SETTING("device-iops", "N", "small I/Os a second (default 50000)"),
	SETTING("network", "RATE", "a second, of each server each way (default 1100MiB)"),
	SETTING("fault-sets", "N", "default 0: each data server is on its own"),
	{.name = "also",
	 .type = CLI_TEXT,
	 .arg = "SETTINGS",
	 .many = true,
	 .help = "other servers besides, as in \"sds=20 device-size=8TiB\""},
	{.name = "pgs",
	 .alias = "pg-count",
	 .type = CLI_TEXT,
	 .arg = "N",
	 .help = "placement groups (default 4096)"},
	SETTING("spare", "PERCENT", "default 10%"),
	SETTING("data", "SIZE", "one copy counted; or percent of the devices (default 50%)"),
	SETTING("grace", "SECONDS", "that a lost server is waited for (default 60)"),
	SETTING("rebuild", "POLICY", "default limit-concurrent"),
	SETTING("rebalance", "POLICY", "default favor-app"),
	{.name = "compare",
	 .type = CLI_TEXT,
	 .arg = "POLICY",
	 .many = true,
	 .help = "one result for each, side by side"},
	SETTING("app", "RATE", "that applications read and write a second (default 0)"),
	{.name = "method",
	 .type = CLI_CHOICE,
	 .choices = "auto|steps|flow",
	 .help = "look at every step, or at flows (default auto: by their number)"},
	{.name = "mdm", .type = CLI_ABSENT},
	{.name = "timeout", .type = CLI_ABSENT},
	{0},
};

/* ---------------------------------------------------------------- results */

static json_t *seconds(double s)
{
	return json_real((double)(int64_t)(s * 100 + 0.5) / 100);
}

static json_t *percent(double share)
{
	return json_real((double)(int64_t)(share * 1000 + 0.5) / 10);
}

static json_t *exposure(const struct simulate_result *r)
{
	json_t *list = json_array();

	for (unsigned i = 0; i < SIMULATE_POINTS && r->exposed_bytes; i++)
		if (r->exposed_s[i] > 0)
			json_array_append_new(list, json_pack("{s:i, s:o}", "percent_left",
							      (int)simulate_points[i], "seconds",
							      seconds(r->exposed_s[i])));
	return list;
}

static json_t *row(const struct simulate_result *r)
{
	json_t *o = json_pack(
		"{s:s, s:s, s:s, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:i}", "event", r->event,
		"policy", r->policy, "method", r->method, "complete", r->complete, "begins_seconds",
		r->copies ? seconds(r->begins_s) : json_null(), "ends_seconds",
		r->rebuilt_bytes ? seconds(r->ends_s) : json_null(), "one_copy_bytes",
		cli_json_number(r->exposed_bytes), "one_copy_percent", percent(r->exposed_share),
		"one_copy_until", exposure(r), "rebuilt_bytes", cli_json_number(r->rebuilt_bytes),
		"groups_left_with_one_copy", (int)r->stuck);

	json_object_update_new(
		o, json_pack("{s:o, s:o, s:i, s:o, s:o, s:o, s:o, s:o, s:o, s:b, s:o}",
			     "balanced_seconds",
			     r->balanced_bytes ? seconds(r->balanced_s) : json_null(),
			     "balanced_bytes", cli_json_number(r->balanced_bytes), "copies",
			     (int)r->copies, "busiest_device",
			     r->copies ? cli_json_text(r->busiest) : json_null(),
			     "busiest_device_percent", percent(r->busiest_share),
			     "device_time_left_percent", percent(r->copies ? r->device_left : 1),
			     "free_bytes", cli_json_number(r->free_bytes), "spare_bytes",
			     cli_json_number(r->spare_there), "largest_fault_unit_bytes",
			     cli_json_number(r->spare_needed), "spare_suffices",
			     r->spare_there >= r->spare_needed, "app",
			     r->app_asked
				     ? json_pack("{s:o, s:o, s:o}", "asked_bytes",
						 cli_json_number(r->app_asked), "got_bytes",
						 cli_json_number(r->app_got), "got_percent",
						 percent((double)r->app_got / (double)r->app_asked))
				     : json_null()));
	return o;
}

static const struct cli_col cols[] = {
	{"POLICY", "policy", CLI_COL_TEXT},
	{"COMPLETE", "complete", CLI_COL_FLAG},
	{"BEGINS AFTER", "begins_seconds", CLI_COL_SECONDS},
	{"ENDS AFTER", "ends_seconds", CLI_COL_SECONDS},
	{"ONE COPY", "one_copy_bytes", CLI_COL_SIZE},
	{"REBUILT", "rebuilt_bytes", CLI_COL_SIZE},
	{"BALANCED AFTER", "balanced_seconds", CLI_COL_SECONDS},
	{"MOVED", "balanced_bytes", CLI_COL_SIZE},
	{"BUSIEST", "busiest_device", CLI_COL_TEXT},
	{"BUSY %", "busiest_device_percent", CLI_COL_DECIMAL},
	{"DEVICES LEFT %", "device_time_left_percent", CLI_COL_DECIMAL},
	{"APP GETS %", "app.got_percent", CLI_COL_DECIMAL},
	{0},
};

static const struct cli_col field_cols[] = {
	{"Event", "event", CLI_COL_TEXT},
	{"Policy", "policy", CLI_COL_TEXT},
	{"Everything has two copies again", "complete", CLI_COL_FLAG},
	{"First copy begins after", "begins_seconds", CLI_COL_SECONDS},
	{"Last copy ends after", "ends_seconds", CLI_COL_SECONDS},
	{"Data with one copy", "one_copy_bytes", CLI_COL_SIZE},
	{"  percent of all data", "one_copy_percent", CLI_COL_DECIMAL},
	{"Groups left with one copy", "groups_left_with_one_copy", CLI_COL_NUMBER},
	{"Copied anew", "rebuilt_bytes", CLI_COL_SIZE},
	{"Balanced after", "balanced_seconds", CLI_COL_SECONDS},
	{"Moved for that", "balanced_bytes", CLI_COL_SIZE},
	{"Busiest device", "busiest_device", CLI_COL_TEXT},
	{"  percent of the time busy with copies", "busiest_device_percent", CLI_COL_DECIMAL},
	{"Time left of all devices, percent", "device_time_left_percent", CLI_COL_DECIMAL},
	{"Applications ask a second", "app.asked_bytes", CLI_COL_SIZE},
	{"  and get", "app.got_bytes", CLI_COL_SIZE},
	{"Free on the devices left", "free_bytes", CLI_COL_SIZE},
	{"Spare", "spare_bytes", CLI_COL_SIZE},
	{"Largest fault unit", "largest_fault_unit_bytes", CLI_COL_SIZE},
	{"The spare covers it", "spare_suffices", CLI_COL_FLAG},
	{0},
};

static void show_exposure(const struct cli_args *a, const json_t *result)
{
	static const struct cli_col points[] = {
		{"ONE COPY LEFT %", "percent_left", CLI_COL_NUMBER},
		{"AFTER", "seconds", CLI_COL_SECONDS},
		{0},
	};
	const json_t *list = json_object_get(result, "one_copy_until");

	if (!json_array_size(list))
		return;
	fputc('\n', a->out);
	cli_table(a->out, list, points);
}

static int show(const struct cli_args *a, const struct simulate *s, json_t *results)
{
	const json_t *first = json_array_get(results, 0);

	if (a->json)
		return cli_show_json(a, json_pack("{s:o, s:o}", "results", results, "inputs",
						  cli_simulate_inputs_json(s)));
	cli_simulate_inputs_print(a->out, s);
	if (json_array_size(results) > 1) {
		fprintf(a->out, "%s\n\n", json_string_value(json_object_get(first, "event")));
		return cli_show_list(a, "results", results, cols);
	}
	cli_fields(a->out, first, field_cols);
	show_exposure(a, first);
	json_decref(results);
	return cli_written(a);
}

/* ---------------------------------------------------------------- the verb */

static struct ash_error take(const struct cli_args *a, struct simulate *s)
{
	struct ash_error err = ash_error_ok();

	if (cli_given(a, "description"))
		err = simulate_load(s, cli_text(a, "description"));
	for (const struct cli_opt *o = opts + 1; o->name && !ash_failed(&err); o++) {
		const struct cli_value *v = o->type == CLI_ABSENT ? NULL : cli_value(a, o->name);

		if (!v || !v->text)
			continue;
		if (!o->many)
			err = simulate_set(s, o->name, v->text);
		for (size_t i = 0; i < v->count && !ash_failed(&err); i++)
			err = simulate_set(s, o->name, v->list[i]);
	}
	return err;
}

static int simulate(const struct cli_args *a)
{
	struct simulate *s = simulate_new();
	struct ash_error err = take(a, s);
	json_t *results = json_array();
	int code;

	for (size_t i = 0; i < simulate_count(s) && !ash_failed(&err); i++) {
		struct simulate_result r;

		err = simulate_run(s, i, &r);
		if (!ash_failed(&err))
			json_array_append_new(results, row(&r));
	}
	if (ash_failed(&err)) {
		json_decref(results);
		ash_error_wrap(&err, "simulate: ");
		code = cli_fail(a, &err);
	} else {
		code = show(a, s, results);
	}
	simulate_free(s);
	return code;
}

const struct cli_verb cli_simulate_verbs[] = {
	{"simulate", "", "Predicts how long a cluster takes to recover, and what it costs",
	 "The cluster is only described; no system is asked. Copies go where the MDM would put them,\n"
	 "and move as fast as the data servers would let them. A policy is written with its limits\n"
	 "behind it: favor-app,concurrent=2,bandwidth=50MiB.",
	 "ashlar simulate --sds 1000 --devices 10 --fault-sets 20 --pgs 65536 --event lose-device",
	 opts, simulate, NULL},
	{0},
};
