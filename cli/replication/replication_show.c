// SPDX-License-Identifier: MIT
/* ashlar replication list, show and daemons */
#include <string.h>

#include "cli/core/states.h"
#include "cli/replication/replication.h"
#include "cli/snapshot/snapshot.h"
#include "common/map/verification.h"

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

json_t *cli_json_texts(char *const *texts, size_t count)
{
	json_t *list = json_array();

	for (size_t i = 0; i < count; i++)
		json_array_append_new(list, cli_json_text(texts[i]));
	return list;
}

static json_t *text_or_null(const char *text)
{
	return *text ? cli_json_text(text) : json_null();
}

static json_t *transfer_json(const Pb__GroupReport *p)
{
	if (!p)
		return json_null();
	return json_pack("{s:o, s:o, s:o}", "done_bytes", cli_json_number(p->done_bytes),
			 "size_bytes", cli_json_number(p->size_bytes), "link_bytes",
			 cli_json_number(p->link_bytes));
}

static json_t *difference_rows(const Pb__GroupStatus *g, const Pb__Verification *pass)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < pass->n_differences; i++) {
		const Pb__Difference *d = pass->differences[i];
		const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, d->key);

		json_array_append_new(rows, json_pack("{s:o, s:o, s:o}", "volume",
						      text_or_null(m ? m->volume_name : ""),
						      "offset", cli_json_number(d->offset), "bytes",
						      cli_json_number(d->bytes)));
	}
	return rows;
}

static json_t *pass_json(const Pb__GroupStatus *g, const Pb__Verification *pass)
{
	json_t *r;

	if (!pass)
		return json_null();
	r = json_object();
	json_object_set_new(r, "number", cli_json_number(pass->number));
	json_object_set_new(r, "requested", json_boolean(pass->requested));
	json_object_set_new(r, "compared_bytes", cli_json_number(pass->compared_bytes));
	json_object_set_new(r, "differing_bytes", cli_json_number(pass->differing_bytes));
	json_object_set_new(r, "unreadable_bytes", cli_json_number(pass->unreadable_bytes));
	json_object_set_new(r, "link_bytes", cli_json_number(pass->link_bytes));
	json_object_set_new(r, "differences", difference_rows(g, pass));
	if (pass == g->verified) {
		json_object_set_new(r, "finished",
				    cli_json_unix_time(pass->finished_unix_ms / 1000));
		return r;
	}
	json_object_set_new(r, "started", cli_json_unix_time(pass->started_unix_ms / 1000));
	json_object_set_new(r, "done_bytes", cli_json_number(g->verify_done_bytes));
	json_object_set_new(r, "size_bytes", cli_json_number(g->verify_size_bytes));
	return r;
}

static json_t *group_row(const Pb__GroupStatus *g)
{
	static const Pb__ReplicationTotals none = PB__REPLICATION_TOTALS__INIT;
	const Pb__ReplicationTotals *totals = g->totals ? g->totals : &none;
	bool source = g->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE;
	json_t *r = json_object(), *volumes = json_array(), *seeding = json_array();
	json_t *oversized = json_array();

	for (size_t i = 0; i < g->n_members; i++) {
		json_array_append_new(volumes, cli_json_text(g->members[i]->volume_name));
		if (g->members[i]->seeding || g->members[i]->blank)
			json_array_append(seeding, json_array_get(volumes, i));
		if (g->members[i]->source_size)
			json_array_append(oversized, json_array_get(volumes, i));
	}
	json_object_set_new(r, "id", cli_json_number(g->id));
	json_object_set_new(r, "name", cli_json_text(g->name));
	json_object_set_new(r, "role", json_string(source ? "source" : "target"));
	json_object_set_new(r, "peer", cli_json_text(g->peer_name));
	json_object_set_new(r, "pool", text_or_null(g->remote_pool));
	json_object_set_new(r, "state", cli_json_text(g->state));
	json_object_set_new(r, "phase", text_or_null(g->phase));
	json_object_set_new(r, "error", text_or_null(g->error));
	json_object_set_new(r, "queued", json_boolean(g->queued));
	json_object_set_new(r, "full_copy_requested", json_boolean(g->full_requested));
	json_object_set_new(r, "damage", text_or_null(g->damage));
	json_object_set_new(r, "rpo_seconds", cli_json_number(g->rpo_s));
	json_object_set_new(r, "lag_seconds", cli_json_number(g->lag_ms / 1000));
	json_object_set_new(r, "rpo_violated", json_boolean(g->rpo_violated));
	json_object_set_new(r, "point", cli_json_known(g->point != 0, g->point));
	json_object_set_new(r, "keep", cli_json_number(g->keep));
	json_object_set_new(r, "volumes", volumes);
	json_object_set_new(r, "seeding_volumes", seeding);
	json_object_set_new(r, "oversized_volumes", oversized);
	json_object_set_new(r, "unprotected_volumes",
			    cli_json_texts(g->unprotected, g->n_unprotected));
	json_object_set_new(r, "volume_count", cli_json_number(g->n_members));
	json_object_set_new(r, "transfer", transfer_json(g->progress));
	json_object_set_new(r, "verify_interval_seconds",
			    cli_json_known(g->verify_interval_s != 0, g->verify_interval_s));
	json_object_set_new(r, "verify_error", text_or_null(g->verify_error));
	json_object_set_new(r, "verification", pass_json(g, g->verification));
	json_object_set_new(r, "verified", pass_json(g, g->verified));
	json_object_set_new(r, "cycles", cli_json_number(totals->cycles));
	json_object_set_new(r, "total_bytes", cli_json_number(totals->bytes));
	json_object_set_new(r, "last_cycle_bytes", cli_json_number(totals->last_bytes));
	json_object_set_new(r, "last_cycle_seconds", json_real((double)totals->last_ms / 1000));
	return r;
}

json_t *cli_replication_rows(const Pb__ReplicationStatus *status)
{
	json_t *rows = json_array();

	for (size_t i = 0; status && i < status->n_groups; i++)
		json_array_append_new(rows, group_row(status->groups[i]));
	return rows;
}

/* With the states that people see. */
static Pb__Reply *query_groups(const struct cli_args *a, struct ash_error *ret_err)
{
	cli_auto_states struct cli_states states = {0};
	Pb__Reply *reply = cli_replication_query(a, ret_err);

	if (!reply || !reply->query->replication->n_groups)
		return reply;
	*ret_err = cli_states_load(a, NULL, false, &states);
	if (ash_failed(ret_err)) {
		pb__reply__free_unpacked(reply, NULL);
		return NULL;
	}
	cli_set_group_states(states.index, reply->query->replication);
	return reply;
}

int cli_replication_list(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = query_groups(a, &err);
	json_t *rows = reply ? cli_replication_rows(reply->query->replication) : NULL;

	pb__reply__free_unpacked(reply, NULL);
	return rows ? cli_list_rows(a, rows) : cli_fail(a, &err);
}

static void add_volume_name(json_t *names, const Pb__Map *map, uint64_t id)
{
	if (*cli_volume_name(map, id))
		json_array_append_new(names, cli_json_text(cli_volume_name(map, id)));
}

static json_t *volume_names(const Pb__Map *map, const uint64_t *ids, size_t count)
{
	json_t *names = json_array();

	for (size_t i = 0; i < count; i++)
		add_volume_name(names, map, ids[i]);
	return names;
}

static json_t *point_rows(const Pb__GroupStatus *g, const Pb__Map *map)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < g->n_points; i++) {
		const Pb__RecoveryPoint *p = g->points[i];
		json_t *names = json_array();

		for (size_t k = 0; k < p->n_volumes; k++)
			add_volume_name(names, map, p->volumes[k]->snapshot);
		json_array_append_new(rows,
				      json_pack("{s:o, s:o, s:s, s:o}", "number",
						cli_json_number(p->number), "time",
						cli_json_unix_time(p->unix_ms / 1000), "condition",
						ash_point_condition(p), "snapshots", names));
	}
	return rows;
}

static json_t *pair_rows(const Pb__GroupStatus *g)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__ReplicationMember *m = g->members[i];
		const char *name = ash_member_peer_name(g, m);

		json_array_append_new(rows, json_pack("{s:o, s:o}", "volume",
						      cli_json_text(m->volume_name), "peer_volume",
						      text_or_null(name)));
	}
	return rows;
}

/* Those of the running pass, if it has found any. */
static void print_differences(const struct cli_args *a, const Pb__GroupStatus *g)
{
	const Pb__Verification *running = g->verification;
	const Pb__Verification *pass = running && running->n_differences ? running : g->verified;
	json_t *rows;

	if (!pass || !pass->n_differences)
		return;
	rows = difference_rows(g, pass);
	fputs(pass->n_differences < ASH_DIFFERENCES_SHOWN ? "Differences found:\n"
							  : "First differences found:\n",
	      a->out);
	cli_table(a->out, rows, difference_cols);
	json_decref(rows);
}

static int show_group(const struct cli_args *a, const Pb__GroupStatus *g, const Pb__Map *map)
{
	json_t *r = group_row(g);

	json_object_set_new(r, "test_volumes",
			    volume_names(map, g->test_volumes, g->n_test_volumes));
	json_object_set_new(r, "diverged_snapshots",
			    volume_names(map, g->diverged_snapshots, g->n_diverged_snapshots));
	json_object_set_new(r, "staged_bytes", cli_json_number(g->staged_bytes));
	json_object_set_new(r, "pairs", pair_rows(g));
	json_object_set_new(r, "points", point_rows(g, map));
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
	print_differences(a, g);
	json_decref(r);
	return cli_written(a);
}

int cli_replication_show(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = query_groups(a, &err);
	const Pb__GroupStatus *g =
		reply ? cli_replication_find(reply->query->replication, cli_text(a, "group"), &err)
		      : NULL;
	Pb__Reply *map = g ? cli_query(a, "map", &err) : NULL;
	int code = map ? show_group(a, g, map->query->map) : cli_fail(a, &err);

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
	rows = json_array();
	for (size_t i = 0; i < reply->query->replication->n_daemons; i++) {
		const Pb__SdrStatus *d = reply->query->replication->daemons[i];

		json_array_append_new(rows,
				      json_pack("{s:o, s:o, s:s}", "name", cli_json_text(d->name),
						"address", cli_json_text(d->address), "state",
						d->active ? "active" : "standby"));
	}
	pb__reply__free_unpacked(reply, NULL);
	return cli_show_list(a, "daemons", rows, daemon_cols);
}
