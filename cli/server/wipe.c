// SPDX-License-Identifier: MIT
/* ashlar disk wipe */
#include "cli/core/terminal.h"
#include "cli/server/disks.h"
#include "common/base/clean.h"
#include "common/base/gate.h"

#define WIPE_S 1800

const struct cli_opt cli_disk_wipe_opts[] = {
	{.name = "disk",
	 .type = CLI_TEXT,
	 .arg = CLI_DISK_ARG,
	 .required = true,
	 .bare = true,
	 .many = true,
	 .help = "disk to wipe"},
	{.name = "yes", .type = CLI_FLAG, .help = "do not ask"},
	{0},
};

static json_t *row_of(struct ash_facts *facts, const struct cli_disk *d)
{
	struct ash_disk_row row;
	size_t index = 0;

	while (d->server->inventory->disks[index] != d->disk)
		index++;
	ash_disk_row(d->server, index, &row);
	return ash_view_one(&ash_disk_view, facts, ASH_CLI, &row.status);
}

static struct ash_error confirm(const struct cli_args *a, const json_t *rows)
{
	static const struct cli_col cols[] = {
		{"SERVER", "server", CLI_COL_TEXT},
		{"DISK", "name", CLI_COL_TEXT},
		{"SERIAL", "serial", CLI_COL_TEXT},
		{"MODEL", "model", CLI_COL_TEXT},
		{"SIZE", "size_bytes", CLI_COL_SIZE},
		{"CONTENTS", "use", CLI_COL_TEXT},
		{0},
	};

	if (!a->json)
		cli_table(a->out, rows, cols);
	fflush(a->out);
	if (cli_given(a, "yes"))
		return ash_error_ok();
	if (!cli_is_interactive(a))
		return ash_error_make(ASH_E_USAGE, "without a terminal, give --yes");
	return cli_ask_yes("Destroy the data on these disks?")
		       ? ash_error_ok()
		       : ash_error_make(ASH_E_STATE, "no disk was wiped");
}

/* The order names the disk as it was shown, whatever the kernel calls it by now. */
static struct ash_error wipe(const struct cli_args *a, const struct cli_disk *d)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;
	struct cli_args step = cli_step(a, WIPE_S);
	struct ash_error err = ash_error_ok();

	order.verb = PB__AGENT_VERB__VERB_WIPE;
	order.path = d->disk->path;
	order.disk_tag = ash_disk_tag(d->disk);
	ash_pb_free(cli_agent_order(&step, d->server->agent->name, &order, &err));
	return err;
}

int cli_disk_wipe(const struct cli_args *a)
{
	const struct cli_value *names = cli_value(a, "disk");
	ash_auto_free struct cli_disk *disks = ash_xcalloc(names->count, sizeof(*disks));
	struct ash_error err;
	cli_auto_reply Pb__Reply *agents = cli_agents(a, true, &err);
	cli_auto_reply Pb__Reply *map = agents ? cli_query_layout(a, "map", &err) : NULL;
	ash_auto_facts struct ash_facts facts = {.map = map ? map->query->map : NULL};
	json_auto_t *rows = json_array();

	if (!map)
		return cli_fail(a, &err);
	if (facts.map->system && !ash_gate_has(ASH_GATE_OF(facts.map->system), ASH_GATE_UPKEEP)) {
		err = ash_error_make(
			ASH_E_UNSUPPORTED,
			"wiping a disk requires the feature \"upkeep\", which is not enabled; update every server, then run `ashlar system upgrade`");
		return cli_fail(a, &err);
	}
	for (size_t i = 0; i < names->count; i++) {
		err = cli_disk_find(agents->query, NULL, names->list[i], &disks[i]);
		if (!disks[i].disk)
			return cli_fail(a, &err);
		/* No question is asked about a wipe that would be refused. */
		if (!cli_given(a, "yes") && cli_is_interactive(a))
			err = cli_disk_check_wipe(facts.map, disks[i].server->agent, disks[i].disk);
		if (ash_failed(&err)) {
			ash_error_wrap(&err, "disk %.32s of server \"%s\" cannot be wiped: ",
				       disks[i].disk->name, disks[i].server->agent->name);
			return cli_fail(a, &err);
		}
		json_array_append_new(rows, row_of(&facts, &disks[i]));
	}
	err = confirm(a, rows);
	for (size_t i = 0; i < names->count && !ash_failed(&err); i++) {
		err = wipe(a, &disks[i]);
		if (ash_failed(&err) && i)
			ash_error_wrap(&err, "%zu of %zu disks were wiped; ", i, names->count);
	}
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (a->json)
		return cli_show_json(a, json_pack("{s:O}", "disks", rows));
	fprintf(a->out, "%zu wiped\n", names->count);
	return cli_written(a);
}
