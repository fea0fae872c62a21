// SPDX-License-Identifier: MIT
/* Tables of snapshots and merges. */

#include "cli/snapshot/snapshot.h"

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

static bool is_snapshot(const void *object)
{
	return ((const Pb__Volume *)object)->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT;
}

const struct cli_object cli_snapshot_object = {
	.view = &ash_volume_view,
	.noun = "snapshot",
	.option = "snapshot",
	.key = "snapshots",
	.with_status = true,
	.cols = cols,
	.field_cols = show_cols,
	.includes = is_snapshot,
	.volumes_by = "volume|snapshot|pool",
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

const struct cli_object cli_merge_object = {.view = &ash_merge_view,
					    .from = "status",
					    .noun = "merge",
					    .key = "merges",
					    .cols = merge_cols};
