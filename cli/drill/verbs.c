// SPDX-License-Identifier: MIT
/* ashlar drill list, ashlar drill run */
#include <string.h>

#include "cli/drill/run.h"

/* ---------------------------------------------------------------- list */

static const struct cli_opt list_opts[] = {
	{.name = "names", .type = CLI_FLAG, .help = "only the names, one a line"},
	{.name = "commands", .type = CLI_TEXT, .arg = "PATH", .help = "as of `ashlar drill run`"},
	{0},
};

static const struct cli_col cols[] = {
	{"KIND", "kind", CLI_COL_TEXT},		{"WHAT HAPPENS", "what", CLI_COL_TEXT},
	{"POSSIBLE", "possible", CLI_COL_FLAG}, {"NOTE", "note", CLI_COL_TEXT},
	{"NAMES", "names", CLI_COL_LIST},	{0},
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

static json_t *names_of(const Pb__Map *map, const struct drill_means *means, enum drill_kind kind)
{
	switch (kind) {
	case DRILL_FAULT_SET:
		return NAMES(fault_sets);
	case DRILL_DEVICE:
		return devices(map, means);
	case DRILL_MDM:
		return NAMES(mdms);
	default:
		return NAMES(sdss);
	}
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
		possible = !*note;
		if (possible && k == DRILL_DEVICE && json_array_size(names) < map->n_devices)
			snprintf(note, sizeof(note), "only on servers that device-sds names in %s",
				 means->path);
		snprintf(what, sizeof(what), "a %s %s", info->noun, info->fate);
		json_array_append_new(rows,
				      json_pack("{s:s, s:s, s:b, s:o, s:o}", "kind", info->name,
						"what", what, "possible", possible, "note",
						cli_json_text(note), "names", names));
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

static int list(const struct cli_args *a)
{
	struct drill_means means;
	struct ash_error err = drill_means_load(a, &means);
	Pb__Reply *reply = ash_failed(&err) ? NULL : cli_query(a, "map", &err);
	json_t *rows = reply ? make_rows(reply->query->map, &means) : NULL;
	bool none = !*means.path;

	drill_means_done(&means);
	if (!reply)
		return cli_fail(a, &err);
	pb__reply__free_unpacked(reply, NULL);
	if (cli_given(a, "names") && !a->json)
		return show_names(a, rows);
	if (none && !a->json)
		fputs("ashlar: no commands are known that break and mend; see `ashlar drill run "
		      "--help`\n",
		      stderr);
	return cli_show_list(a, "drills", rows, cols);
}

/* ---------------------------------------------------------------- run */

static const struct cli_opt run_opts[] = {
	{.name = "kind",
	 .type = CLI_CHOICE,
	 .choices = DRILL_KIND_NAMES,
	 .arg = "KIND",
	 .bare = true,
	 .required = true,
	 .help = "what breaks; may also stand right after `run`"},
	{CLI_NAME_OPT("name",
		      "of the server, fault set, device or MDM (default: the MDM that leads)"),
	 .bare = true, .alias = "sds|fault-set|device"},
	{.name = "workload",
	 .type = CLI_CHOICE,
	 .choices = BENCH_PROFILES,
	 .help = "load meanwhile, as of `ashlar bench` (default randrw)"},
	{CLI_NAME_OPT("pool", "where the load runs (default: the one that is hit most)")},
	{CLI_DOMAIN("of fault set and pool, when several have one of that name")},
	{.name = "size",
	 .type = CLI_SIZE,
	 .arg = "SIZE",
	 .help = "of the volume that is made for the load (default 256MiB)"},
	{.name = "before",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 1,
	 .max = 3600,
	 .help = "of load before the fault, to know what is normal (default 5)"},
	{.name = "outage",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 1,
	 .max = 86400,
	 .help = "end the outage after so long (default: when all data has two copies again)"},
	{.name = "patience",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 10,
	 .max = 604800,
	 .help = "how long each healing may take (default 900)"},
	{.name = "max-stall",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 1,
	 .max = 3600,
	 .help = "the drill has failed when an I/O takes longer (default 10)"},
	{.name = "report",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "put report.txt, report.json and chart.svg there"},
	{.name = "commands",
	 .type = CLI_TEXT,
	 .arg = "PATH",
	 .help = "file of commands (default $ASHLAR_DRILL_COMMANDS, /etc/ashlar/drill.conf)"},
	{.name = "stop-command",
	 .type = CLI_TEXT,
	 .arg = "COMMAND",
	 .help = "breaks it; run for each server; {name} {host} {address} {sds} {device} {path} are "
		 "replaced"},
	{.name = "start-command",
	 .type = CLI_TEXT,
	 .arg = "COMMAND",
	 .help = "mends it; may be run twice"},
	{.name = "dry-run", .type = CLI_FLAG, .help = "only say what would happen"},
	{CLI_FORCE("although the system is not healthy, or data could not be read meanwhile")},
	/* It takes as long as it takes; each request to an MDM has the usual 20 s. */
	{.name = "timeout", .type = CLI_ABSENT},
	{0},
};

const struct cli_verb cli_drill_verbs[] = {
	{"drill", "list", "Lists what can be drilled", NULL, "ashlar drill list", list_opts, list,
	 NULL},
	{"drill", "run", "Breaks something under verified load, mends it, and reports",
	 "It makes a volume for the load, breaks what is named, waits until the data has two copies\n"
	 "again, starts it again, waits until all is in sync, reads back everything it wrote, and\n"
	 "removes the volume. What was stopped is started again whatever happens: on Ctrl-C, on an\n"
	 "error, and also when this program is killed.\n\n"
	 "How things are broken is said by commands: on a dev cluster they are there, on other\n"
	 "systems in a file of lines like  sds-stop = ssh root@{host} systemctl stop ashlar-sds\n"
	 "or in --stop-command and --start-command. docs/drills.md has an example.",
	 "ashlar drill run fault-set --name fs1 --report /tmp/drill", run_opts, drill_run, NULL},
	{0},
};
