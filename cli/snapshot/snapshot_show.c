// SPDX-License-Identifier: MIT
/* Rows and tables of snapshots and merges. */
#include <time.h>

#include "cli/objects/labels.h"
#include "cli/snapshot/snapshot.h"

json_t *cli_json_unix_time(uint64_t unix_s)
{
	time_t seconds = (time_t)unix_s;
	char text[40];
	struct tm tm;

	if (!unix_s || !gmtime_r(&seconds, &tm) || !strftime(text, sizeof(text), "%FT%TZ", &tm))
		return json_null();
	return json_string(text);
}

static json_t *policy_name(const Pb__Map *map, uint64_t id)
{
	const Pb__SnapshotPolicy *p =
		cli_find(map->snapshot_policies, map->n_snapshot_policies, id);

	return p ? cli_json_text(p->name) : json_null();
}

static json_t *flags(const Pb__Volume *v)
{
	json_t *list = json_array();

	if (v->read_only)
		json_array_append_new(list, json_string("read-only"));
	if (v->secure_until_unix_s)
		json_array_append_new(list, json_string("secure"));
	if (v->locked)
		json_array_append_new(list, json_string("locked"));
	if (v->modified)
		json_array_append_new(list, json_string("modified"));
	if (v->damaged_version)
		json_array_append_new(list, json_string("damaged"));
	return list;
}

json_t *cli_add_vtree_fields(json_t *row, const struct cli_facts *f, const Pb__Volume *v)
{
	static const Pb__VolumeUse none = PB__VOLUME_USE__INIT;
	const Pb__VolumeUse *found = cli_find(f->status->volumes, f->status->n_volumes, v->id);
	const Pb__VolumeUse *use = found ? found : &none;
	bool told = cli_told(f->status, v->pool);
	bool clone = v->type == PB__VOLUME_TYPE__VOLUME_CLONE;

	if (v->type != PB__VOLUME_TYPE__VOLUME_BASE)
		json_object_set_new(row, "type", json_string(clone ? "clone" : "snapshot"));
	json_object_set_new(row, "protection_domain",
			    cli_json_text(cli_pool_domain_name(f->map, v->pool)));
	json_object_set_new(row, "vtree", cli_json_number(v->vtree));
	json_object_set_new(row, "parent",
			    v->parent ? cli_json_text(cli_volume_name(f->map, v->parent))
				      : json_null());
	json_object_set_new(row, "labels", cli_labels_json(v));
	json_object_set_new(row, "flags", flags(v));
	json_object_set_new(row, "snapshot_policy",
			    policy_name(f->map, v->policy ? v->policy : v->source_policy));
	json_object_set_new(row, "exclusive_bytes", cli_json_known(told, use->exclusive));
	json_object_set_new(row, "shared_bytes", cli_json_known(told, use->shared));
	json_object_set_new(row, "reclaimable_bytes", cli_json_known(told, use->reclaimable));
	return row;
}

/* ---------------------------------------------------------------- snapshots */

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"PARENT", "parent", CLI_COL_TEXT},
	{"CREATED", "created", CLI_COL_TEXT},
	{"SIZE", "size_bytes", CLI_COL_SIZE},
	{"RECLAIMABLE", "reclaimable_bytes", CLI_COL_SIZE},
	{"GROUP", "group", CLI_COL_NUMBER},
	{"FLAGS", "flags", CLI_COL_LIST},
	{"MAPPED TO", "mapped_to", CLI_COL_LIST},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Id", "id", CLI_COL_NUMBER},
	{"State", "state", CLI_COL_TEXT},
	{"Parent", "parent", CLI_COL_TEXT},
	{"Children", "children", CLI_COL_LIST},
	{"Storage pool", "pool", CLI_COL_TEXT},
	{"Created", "created", CLI_COL_TEXT},
	{"Consistency group", "group", CLI_COL_NUMBER},
	{"Size", "size_bytes", CLI_COL_SIZE},
	{"  exclusive", "exclusive_bytes", CLI_COL_SIZE},
	{"  shared", "shared_bytes", CLI_COL_SIZE},
	{"  reclaimable", "reclaimable_bytes", CLI_COL_SIZE},
	{"Flags", "flags", CLI_COL_LIST},
	{"Secure until", "secure_until", CLI_COL_TEXT},
	{"Policy", "snapshot_policy", CLI_COL_TEXT},
	{"Origin", "origin", CLI_COL_TEXT},
	{"Mapped to", "mapped_to", CLI_COL_LIST},
	{"Published over", "publication.protocol", CLI_COL_TEXT},
	{"Labels", "labels", CLI_COL_PAIRS},
	{0},
};

static json_t *snapshot_row(const struct cli_facts *f, const void *object)
{
	const Pb__Volume *v = object;
	json_t *row;

	if (v->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
		return NULL; /* no row */
	row = json_object();
	json_object_set_new(row, "id", cli_json_number(v->id));
	json_object_set_new(row, "name", cli_json_text(v->name));
	json_object_set_new(row, "pool", cli_json_text(cli_pool_name(f->map, v->pool)));
	json_object_set_new(row, "size_bytes", cli_json_number(v->size));
	json_object_set_new(row, "created", cli_json_unix_time(v->created_unix_s));
	json_object_set_new(row, "created_unix_s", cli_json_number(v->created_unix_s));
	json_object_set_new(row, "group", cli_json_known(v->group, v->group));
	json_object_set_new(row, "secure_until", cli_json_unix_time(v->secure_until_unix_s));
	json_object_set_new(row, "origin", cli_json_text(v->origin));
	json_object_set_new(row, "mapped_to", cli_mapped(f, v->id));
	json_object_set_new(row, "children",
			    CLI_NAMES(f->map, volumes, parent, v->id, cli_volume_name, id));
	return cli_add_vtree_fields(row, f, v);
}

const struct cli_object cli_snapshot_object = {
	CLI_IN_MAP(volumes), .noun = "snapshot", .option = "snapshot",	  .key = "snapshots",
	.with_status = true, .cols = cols,	 .field_cols = show_cols, .row = snapshot_row,
};

/* ---------------------------------------------------------------- merges */

static const struct cli_col merge_cols[] = {
	{"VOLUME", "volume", CLI_COL_TEXT},
	{"LAYERS", "layers", CLI_COL_NUMBER},
	{"DONE", "bytes_done", CLI_COL_SIZE},
	{"LEFT", "bytes_left", CLI_COL_SIZE},
	{"STATE", "state", CLI_COL_TEXT},
	{"REASON", "reason", CLI_COL_TEXT},
	{0},
};

static json_t *merge_row(const struct cli_facts *f, const void *object)
{
	const Pb__MergeStatus *m = object;

	return json_pack("{s:o, s:o, s:o, s:o, s:o, s:s, s:o}", "volume", cli_json_text(m->volume),
			 "vtree", cli_json_number(m->vtree), "layers", cli_json_number(m->layers),
			 "bytes_done", cli_json_number(m->bytes_total - m->bytes_left),
			 "bytes_left", cli_json_number(m->bytes_left), "state",
			 m->waiting ? "waiting" : "merging", "reason", cli_json_text(m->reason));
}

const struct cli_object cli_merge_object = {CLI_IN_REPLY("status", merges), .noun = "merge",
					    .key = "merges", .cols = merge_cols, .row = merge_row};
