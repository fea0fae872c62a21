// SPDX-License-Identifier: MIT
/* ashlar drill list, ashlar drill run, ashlar drill tune */
#include <string.h>

#include "cli/drill/stored.h"
#include "cli/drill/tune.h"
#include "common/base/gate.h"

/* ---------------------------------------------------------------- list */

static const struct cli_opt list_opts[] = {
	{.name = "names", .type = CLI_FLAG, .help = "print only the names, one per line"},
	{.name = "commands",
	 .type = CLI_TEXT,
	 .arg = "PATH",
	 .help = "command file, as for `ashlar drill run`"},
	{0},
};

static const struct cli_col cols[] = {
	{"KIND", "kind", CLI_COL_TEXT},
	{"FAULT", "what", CLI_COL_TEXT},
	{"POSSIBLE", "possible", CLI_COL_FLAG},
	{"BUILT-IN", "builtin", CLI_COL_FLAG},
	{"NOTE", "note", CLI_COL_TEXT},
	{"NAMES", "names", CLI_COL_LIST},
	{0},
};

#define NAMES(list)                                                                                \
	({                                                                                         \
		json_t *all_ = json_array();                                                       \
		for (size_t i_ = 0; i_ < map->n_##list; i_++)                                      \
			json_array_append_new(all_, cli_json_text(map->list[i_]->name));           \
		all_;                                                                              \
	})

/* Those that the commands reach. */
static json_t *devices(const Pb__Map *map, const struct drill_means *means)
{
	json_t *all = json_array();

	for (size_t i = 0; i < map->n_devices; i++)
		if (drill_means_reach(means, cli_sds_name(map, map->devices[i]->sds)))
			json_array_append_new(all, cli_json_text(map->devices[i]->name));
	return all;
}

static json_t *sites(const Pb__Map *map)
{
	json_t *all = json_array();

	for (size_t i = 0; i < map->n_fault_sets; i++) {
		const char *site = map->fault_sets[i]->site;
		bool is_new = *site;

		for (size_t k = 0; k < i; k++)
			is_new &= strcmp(map->fault_sets[k]->site, site) != 0;
		if (is_new)
			json_array_append_new(all, cli_json_text(site));
	}
	return all;
}

static json_t *names_of(const Pb__Map *map, const struct drill_means *means, enum drill_kind kind)
{
	switch (kind) {
	case DRILL_FAULT_SET:
		return NAMES(fault_sets);
	case DRILL_DEVICE:
		return devices(map, means);
	case DRILL_SITE:
		return sites(map);
	case DRILL_MDM:
		return NAMES(mdms);
	default:
		return NAMES(sdss);
	}
}

static bool has_builtin(const Pb__Map *map, enum drill_kind kind, const json_t *names)
{
	return map->system && map->system->features & ASH_GATE_DRILLS && drill_has_builtin(kind) &&
	       (kind == DRILL_DEVICE ? map->n_devices : json_array_size(names));
}

static json_t *make_rows(const Pb__Map *map, const struct drill_means *means)
{
	json_t *rows = json_array();

	for (int k = 0; k < DRILL_KINDS; k++) {
		const struct drill_kind_info *info = &drill_kinds[k];
		json_t *names = names_of(map, means, (enum drill_kind)k);
		char what[80], note[400];
		bool possible;

		drill_means_lack(means, (enum drill_kind)k, note, sizeof(note));
		if (!json_array_size(names) && (k == DRILL_SITE || k == DRILL_FAULT_SET))
			snprintf(
				note, sizeof(note), "%s",
				k == DRILL_SITE
					? "no fault set has a site; see `ashlar fault-set set-site --help`"
					: "there is no fault set; see `ashlar fault-set create --help`");
		else if (!json_array_size(names) && !*note)
			snprintf(note, sizeof(note), "there is no %s that the commands reach",
				 info->noun);
		possible = !*note;
		if (possible && k == DRILL_DEVICE && json_array_size(names) < map->n_devices)
			snprintf(note, sizeof(note), "only on SDSs listed in device-sds in %s",
				 means->path);
		snprintf(what, sizeof(what), "a %s %s", info->noun, info->fate);
		json_array_append_new(rows, json_pack("{s:s, s:s, s:b, s:b, s:o, s:o}", "kind",
						      info->name, "what", what, "possible",
						      possible, "builtin",
						      has_builtin(map, (enum drill_kind)k, names),
						      "note", cli_json_text(note), "names", names));
	}
	return rows;
}

static int show_names(const struct cli_args *a, json_t *rows)
{
	const json_t *row, *name;
	size_t i, k;

	json_array_foreach(rows, i, row) if (i != DRILL_STUCK && i != DRILL_NETWORK)
		json_array_foreach(json_object_get(row, "names"), k, name)
			fprintf(a->out, "%s\n", json_string_value(name));
	json_decref(rows);
	return cli_written(a);
}

static void advise_without_commands(const Pb__System *system)
{
	if (system && ash_gate_has(ASH_GATE_OF(system), ASH_GATE_DRILLS))
		fputs("ashlar: note: BUILT-IN drills need no setup: add --builtin to `ashlar drill run`\n",
		      stderr);
	if (system && ash_gate_has(ASH_GATE_OF(system), ASH_GATE_REHEARSALS))
		fputs("ashlar: note: with --rehearse, the data of a device, SDS or fault set is rebuilt without an outage\n",
		      stderr);
	fputs("ashlar: note: POSSIBLE and NOTE are about drills with external stop and start commands, and none are configured; see `ashlar drill run --help`\n",
	      stderr);
}

static int list(const struct cli_args *a)
{
	struct drill_means means;
	struct ash_error err = drill_means_load(a, &means);
	Pb__Reply *reply = ash_failed(&err) ? NULL : cli_query(a, "map", &err);
	json_t *rows = reply ? make_rows(reply->query->map, &means) : NULL;
	bool none = !*means.path, names = cli_given(a, "names") && !a->json;
	int code;

	drill_means_done(&means);
	if (!reply)
		return cli_fail(a, &err);
	code = names ? show_names(a, rows) : cli_show_list(a, "drills", rows, cols);
	if (none && !names && !a->json && !code)
		advise_without_commands(reply->query->map->system);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

/* ---------------------------------------------------------------- run */

/* clang-format off */
#define DRILL_OPTS \
	{.name = "workload", \
	 .type = CLI_CHOICE, \
	 .choices = BENCH_PROFILES, \
	 .help = "`ashlar bench` profile to run (default randrw)"}, \
	{.name = "queue-depth", .type = CLI_NUMBER, .arg = "COUNT", .min = 1, .max = 1024, \
	 .help = "I/Os in flight (default: per profile)"}, \
	{CLI_NAME_OPT("pool", "pool for the workload (default: the most affected)")}, \
	{CLI_DOMAIN("needed if a name exists in several domains")}, \
	{.name = "size", \
	 .type = CLI_SIZE, \
	 .arg = "SIZE", \
	 .help = "temporary volume size (default 256MiB)"}, \
	{.name = "before", \
	 .type = CLI_NUMBER, \
	 .arg = "SECONDS", \
	 .min = 1, \
	 .max = 3600, \
	 .help = "baseline period before the fault (default 5)"}, \
	{.name = "patience", \
	 .type = CLI_NUMBER, \
	 .arg = "SECONDS", \
	 .min = 10, \
	 .max = 604800, \
	 .help = "timeout for each recovery phase (default 900)"}, \
	{.name = "max-stall", \
	 .type = CLI_NUMBER, \
	 .arg = "SECONDS", \
	 .min = 1, \
	 .max = 3600, \
	 .help = "fail the drill if an I/O takes longer (default 10)"}, \
	{.name = "builtin", .type = CLI_FLAG, \
	 .help = "let the MDM silence the target, without commands"}, \
	{.name = "rehearse", .type = CLI_FLAG, \
	 .help = "rebuild as after the loss, while the target keeps its replicas in sync"}, \
	{.name = "commands", \
	 .type = CLI_TEXT, \
	 .arg = "PATH", \
	 .help = "file of commands (default $ASHLAR_DRILL_COMMANDS, /etc/ashlar/drill.conf)"}, \
	{.name = "stop-command", \
	 .type = CLI_TEXT, \
	 .arg = "COMMAND", \
	 .help = "injects the fault on each target; expands {name} {host} {address} {sds} " \
		 "{device} {path}"}, \
	{.name = "start-command", \
	 .type = CLI_TEXT, \
	 .arg = "COMMAND", \
	 .help = "restores each target; must be idempotent"}, \
	{.name = "no-start-check", .type = CLI_FLAG, \
	 .help = "do not try the start command before the fault"}, \
	{.name = "dry-run", .type = CLI_FLAG, .help = "print the plan and exit"}, \
	{CLI_FORCE("run even if the system is unhealthy or data would be unavailable")}
/* clang-format on */

static const struct cli_opt run_opts[] = {
	{.name = "kind",
	 .type = CLI_CHOICE,
	 .choices = DRILL_KIND_NAMES,
	 .arg = "KIND",
	 .bare = true,
	 .required = true,
	 .help = "fault to inject"},
	{CLI_NAME_OPT("name", "target SDS, fault set, device, site or MDM (default: the leader)"),
	 .bare = true, .alias = "sds|fault-set|device|site"},
	{.name = "outage",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 1,
	 .max = 86400,
	 .help = "outage duration (default: until the rebuild completes)"},
	{.name = "report",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "directory for report.txt, report.json and chart.svg"},
	DRILL_OPTS,
	{.name = "deadline",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 1,
	 .max = ASH_DRILL_DEADLINE_MAX_S,
	 .help = "with --builtin: the fault ends by then (default: from the prediction and --patience)"},
	{.name = "no-load",
	 .type = CLI_FLAG,
	 .help = "with --builtin or --rehearse: measure only the applications"},
	{.name = "detach",
	 .type = CLI_FLAG,
	 .help = "like --no-load, but return once the drill has started"},
	/* It takes as long as it takes; each request to an MDM has the usual 20 s. */
	{.name = "timeout", .type = CLI_ABSENT},
	{0},
};

static const struct cli_opt tune_opts[] = {
	{.name = "kind",
	 .type = CLI_CHOICE,
	 .choices = "sds|sds-stuck|fault-set|device",
	 .arg = "KIND",
	 .bare = true,
	 .help = "fault to inject (default sds)"},
	{CLI_NAME_OPT("name", "target (default for sds: the first SDS of the pool)"), .bare = true,
	 .alias = "sds|fault-set|device"},
	{.name = "max-p99",
	 .type = CLI_TEXT,
	 .arg = "MS",
	 .required = true,
	 .help = "application p99 latency to stay within, such as 10ms or 500us"},
	{.name = "compare",
	 .type = CLI_TEXT,
	 .arg = "POLICY",
	 .many = true,
	 .help = "policy to try, such as favor-app,bandwidth=50MiB (default: six policies)"},
	{.name = "rebalance",
	 .type = CLI_FLAG,
	 .help = "tune the rebalance policy, using protected maintenance instead of a fault"},
	{.name = "apply", .type = CLI_FLAG, .help = "set the best policy after the last trial"},
	{.name = "report",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "directory for tune.txt, tune.json and tune.svg (default ashlar-tune)"},
	DRILL_OPTS,
	{.name = "slice",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = ASH_DRILL_SLICE_MIN_S,
	 .max = ASH_DRILL_SLICE_MAX_S,
	 .help = "with --rehearse: length of each of a policy's two slices (default 60)"},
	{.name = "no-load",
	 .type = CLI_FLAG,
	 .help = "with --rehearse: judge the applications' own latency"},
	{.name = "outage", .type = CLI_ABSENT},
	{.name = "timeout", .type = CLI_ABSENT},
	{0},
};

#define DRILL_ID(text)                                                                             \
	.name = "id", .type = CLI_NUMBER, .arg = "ID", .min = 1, .max = INT64_MAX, .bare = true,   \
	.help = text

static const struct cli_opt show_opts[] = {
	{DRILL_ID("drill to show (default: the newest)")},
	{.name = "report",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "directory for report.txt and report.json"},
	{0},
};

static const struct cli_opt abort_opts[] = {
	{DRILL_ID("drill to abort (default: the running one)")},
	{.name = "reason", .type = CLI_TEXT, .arg = "TEXT", .help = "stored in its report"},
	{0},
};

const struct cli_verb cli_drill_verbs[] = {
	{"drill", "list", "List the available drills and targets", NULL, "ashlar drill list",
	 list_opts, list, NULL},
	{"drill", "run", "Inject a fault under verified load and report the impact",
	 "Creates a temporary volume, injects the fault, waits for the rebuild, restores the target,\n"
	 "waits for the resync, verifies all written data and deletes the volume. The start command\n"
	 "also runs on Ctrl-C, on errors and if this program is killed. If it fails, the "
	 "target stays down.\n\n"
	 "With --builtin, the MDM silences a device, SDS, fault set or site, and needs no commands.\n"
	 "With --rehearse, the others rebuild its data while it stays in sync, so no redundancy is lost.\n"
	 "A dev cluster supplies its own commands. Elsewhere, use --stop-command and --start-command,\n"
	 "or a file with lines like  sds-stop = ssh root@{host} systemctl stop ashlar-sds\n"
	 "See docs/failures/drills.md.",
	 "ashlar drill run fault-set rack1 --report /tmp/drill", run_opts, drill_run, NULL},
	{"drill", "tune", "Find the fastest rebuild or rebalance policy within a latency bound",
	 "Runs one drill per policy, plots the time to redundancy against application IOPS and p99,\n"
	 "and prints the command that selects the best policy; --apply also runs it. Otherwise the\n"
	 "pool keeps its settings, also on Ctrl-C and if this program is killed.\n\n"
	 "With --rehearse, it compares the policies in slices of one copy, which takes minutes and keeps\n"
	 "all redundancy. See docs/failures/drills.md.",
	 "ashlar drill tune --rehearse --max-p99 10ms", tune_opts, drill_tune, NULL},
	{"drill", "history", "List the stored drills", NULL, "ashlar drill history", NULL,
	 drill_list_stored, NULL},
	{"drill", "show", "Show the report of a stored or running drill", NULL,
	 "ashlar drill show 7", show_opts, drill_show, NULL},
	{"drill", "abort", "End the fault of the running drill now",
	 "The drill goes on to watch the recovery; a second abort ends that too. A drill with external\n"
	 "commands needs its CLI, or that CLI's watchdog, to restore the target.",
	 "ashlar drill abort", abort_opts, drill_abort, NULL},
	{"drill", "schedule", "Create or change a weekly or monthly drill of the fault sets",
	 "Each window drills or rehearses the loss of the next fault set. It is skipped, with an event, if\n"
	 "the cluster is not healthy. Options that are not given keep their values.",
	 "ashlar drill schedule weekly --at sun,02:00 --window 4h", drill_schedule_opts,
	 drill_schedule, NULL},
	{"drill", "schedules", "List the drill schedules", NULL, "ashlar drill schedules", NULL,
	 drill_schedules, NULL},
	{"drill", "unschedule", "Delete a drill schedule", NULL, "ashlar drill unschedule weekly",
	 drill_unschedule_opts, drill_unschedule, NULL},
	{0},
};
