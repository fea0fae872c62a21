// SPDX-License-Identifier: MIT
/* ashlar replication list, show and daemons */
#include <string.h>

#include "cli/core/states.h"
#include "cli/replication/replication.h"
#include "cli/snapshot/snapshot.h"
#include "common/map/replication/verification.h"

const struct cli_col cli_replication_cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"ROLE", "role", CLI_COL_TEXT},
	{"PEER", "peer", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"LAG", "lag_seconds", CLI_COL_SECONDS},
	{"RPO", "rpo_seconds", CLI_COL_SECONDS},
	{"VIOLATED", "rpo_violated", CLI_COL_FLAG},
	{"VOLUMES", "volume_count", CLI_COL_NUMBER},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Role", "role", CLI_COL_TEXT},
	{"Peer", "peer", CLI_COL_TEXT},
	{"  pool", "pool", CLI_COL_TEXT},
	{"State", "state", CLI_COL_TEXT},
	{"  error", "error", CLI_COL_TEXT},
	{"  waits for a transfer slot", "queued", CLI_COL_FLAG},
	{"  full copy requested", "full_copy_requested", CLI_COL_FLAG},
	{"  damage", "damage", CLI_COL_TEXT},
	{"RPO", "rpo_seconds", CLI_COL_SECONDS},
	{"  lag", "lag_seconds", CLI_COL_SECONDS},
	{"  violated", "rpo_violated", CLI_COL_FLAG},
	{"Volumes", "volumes", CLI_COL_LIST},
	{"  being copied", "seeding_volumes", CLI_COL_LIST},
	{"  larger than their source", "oversized_volumes", CLI_COL_LIST},
	{"  no longer replicated", "unprotected_volumes", CLI_COL_LIST},
	{"Points to keep", "keep", CLI_COL_NUMBER},
	{"Transferred", "transfer.link_bytes", CLI_COL_SIZE},
	{"  position", "transfer.done_bytes", CLI_COL_SIZE},
	{"  of", "transfer.size_bytes", CLI_COL_SIZE},
	{"Incomplete point", "staged_bytes", CLI_COL_SIZE},
	{"Cycles", "cycles", CLI_COL_NUMBER},
	{"  last size", "last_cycle_bytes", CLI_COL_SIZE},
	{"  last seconds", "last_cycle_seconds", CLI_COL_DECIMAL},
	{"Verification interval", "verify_interval_seconds", CLI_COL_SECONDS},
	{"  position", "verification.done_bytes", CLI_COL_SIZE},
	{"  of", "verification.size_bytes", CLI_COL_SIZE},
	{"  error", "verify_error", CLI_COL_TEXT},
	{"Last verified", "verified.finished", CLI_COL_TEXT},
	{"  compared", "verified.compared_bytes", CLI_COL_SIZE},
	{"  differed", "verified.differing_bytes", CLI_COL_SIZE},
	{"  unreadable", "verified.unreadable_bytes", CLI_COL_SIZE},
	{"Test clones", "test_volumes", CLI_COL_LIST},
	{"Diverged snapshots", "diverged_snapshots", CLI_COL_LIST},
	{0},
};

static const struct cli_col pair_cols[] = {
	{"VOLUME", "volume", CLI_COL_TEXT},
	{"AT THE PEER", "peer_volume", CLI_COL_TEXT},
	{0},
};

static const struct cli_col point_cols[] = {
	{"POINT", "number", CLI_COL_NUMBER},
	{"TIME", "time", CLI_COL_TEXT},
	{"CONDITION", "condition", CLI_COL_TEXT},
	{"SNAPSHOTS", "snapshots", CLI_COL_LIST},
	{0},
};

static const struct cli_col difference_cols[] = {
	{"VOLUME", "volume", CLI_COL_TEXT},
	{"OFFSET", "offset", CLI_COL_NUMBER},
	{"SIZE", "bytes", CLI_COL_SIZE},
	{0},
};

static const struct cli_col daemon_cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"ADDRESS", "address", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{0},
};

Pb__Reply *cli_replication_query(const struct cli_args *a, struct ash_error *ret_err)
{
	Pb__Reply *reply = cli_query(a, "replication", ret_err);

	if (reply && reply->query->replication)
		return reply;
	if (reply || ret_err->code == ASH_E_INVALID)
		*ret_err = ash_error_make(
			ASH_E_UNSUPPORTED,
			"the MDM does not support replication; update the MDMs first");
	pb__reply__free_unpacked(reply, NULL);
	return NULL;
}

const Pb__GroupStatus *cli_replication_find(const Pb__ReplicationStatus *status, const char *name,
					    struct ash_error *ret_err)
{
	for (size_t i = 0; i < status->n_groups; i++)
		if (!strcmp(status->groups[i]->name, name))
			return status->groups[i];
	*ret_err = ash_error_make(
		ASH_E_NOT_FOUND,
		"there is no replication group \"%s\"; see `ashlar replication list`", name);
	return NULL;
}

json_t *cli_replication_rows(const Pb__ReplicationStatus *status, const struct ash_states *states)
{
	ash_auto_facts struct ash_facts facts = {.replication = status, .states = states};

	return ash_view_list(&ash_replication_group_view, &facts, ASH_CLI);
}

static Pb__Reply *query_groups(const struct cli_args *a, struct cli_states *ret_states,
			       struct ash_error *ret_err)
{
	Pb__Reply *reply = cli_replication_query(a, ret_err);

	if (!reply || !reply->query->replication->n_groups)
		return reply;
	*ret_err = cli_states_load(a, NULL, false, ret_states);
	if (!ash_failed(ret_err))
		return reply;
	pb__reply__free_unpacked(reply, NULL);
	return NULL;
}

int cli_replication_list(const struct cli_args *a)
{
	struct ash_error err;
	cli_auto_states struct cli_states states = {0};
	Pb__Reply *reply = query_groups(a, &states, &err);
	json_t *rows = reply ? cli_replication_rows(reply->query->replication, states.index) : NULL;

	pb__reply__free_unpacked(reply, NULL);
	return rows ? cli_list_rows(a, rows) : cli_fail(a, &err);
}

/* Those of the running pass, if it has found any. */
static void print_differences(const struct cli_args *a, const json_t *group)
{
	const json_t *rows = json_object_get(json_object_get(group, "verification"), "differences");

	if (!json_array_size(rows))
		rows = json_object_get(json_object_get(group, "verified"), "differences");
	if (!json_array_size(rows))
		return;
	fputs(json_array_size(rows) < ASH_DIFFERENCES_SHOWN ? "Differences found:\n"
							    : "First differences found:\n",
	      a->out);
	cli_table(a->out, rows, difference_cols);
}

static int show_group(const struct cli_args *a, const Pb__GroupStatus *g, const Pb__Map *map,
		      const struct ash_states *states)
{
	ash_auto_facts struct ash_facts facts = {.map = map, .states = states};
	json_t *r = ash_view_one(&ash_replication_group_view, &facts, ASH_CLI, g);

	if (a->json)
		return cli_show_json(a, r);
	cli_fields(a->out, r, show_cols);
	if (g->n_members) {
		fputs("Pairs:\n", a->out);
		cli_table(a->out, json_object_get(r, "pairs"), pair_cols);
	}
	if (g->n_points) {
		fputs("Recovery points:\n", a->out);
		cli_table(a->out, json_object_get(r, "points"), point_cols);
	}
	print_differences(a, r);
	json_decref(r);
	return cli_written(a);
}

int cli_replication_show(const struct cli_args *a)
{
	struct ash_error err;
	cli_auto_states struct cli_states states = {0};
	Pb__Reply *reply = query_groups(a, &states, &err);
	const Pb__GroupStatus *g =
		reply ? cli_replication_find(reply->query->replication, cli_text(a, "group"), &err)
		      : NULL;
	Pb__Reply *map = g ? cli_query(a, "map", &err) : NULL;
	int code = map ? show_group(a, g, map->query->map, states.index) : cli_fail(a, &err);

	pb__reply__free_unpacked(map, NULL);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

int cli_replication_daemons(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_replication_query(a, &err);
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	rows = cli_view_rows(&ash_replication_daemon_view, reply->query);
	pb__reply__free_unpacked(reply, NULL);
	return cli_show_list(a, "daemons", rows, daemon_cols);
}
