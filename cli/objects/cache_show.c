// SPDX-License-Identifier: MIT
/* ashlar cache list and show */
#include <string.h>

#include "cli/objects/cache.h"

static const struct cli_col cols[] = {
	{"SDS", "sds", CLI_COL_TEXT},
	{"PATH", "path", CLI_COL_TEXT},
	{"MODE", "mode", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"SIZE", "size_bytes", CLI_COL_SIZE},
	{"USED", "used_bytes", CLI_COL_SIZE},
	{"DIRTY", "dirty_bytes", CLI_COL_SIZE},
	{"HIT %", "hit_percent", CLI_COL_DECIMAL},
	{"ID", "id", CLI_COL_NUMBER},
	{"DEVICES", "devices", CLI_COL_LIST},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Id", "id", CLI_COL_NUMBER},
	{"SDS", "sds", CLI_COL_TEXT},
	{"Path", "path", CLI_COL_TEXT},
	{"Mode", "mode", CLI_COL_TEXT},
	{"State", "state", CLI_COL_TEXT},
	{"  error", "error", CLI_COL_TEXT},
	{"Encrypted", "encrypted", CLI_COL_FLAG},
	{"Shares", "shares", CLI_COL_NUMBER},
	{"Devices", "devices", CLI_COL_LIST},
	{"Size", "size_bytes", CLI_COL_SIZE},
	{"  used", "used_bytes", CLI_COL_SIZE},
	{"  dirty", "dirty_bytes", CLI_COL_SIZE},
	{"Written back", "drained_bytes", CLI_COL_SIZE},
	{"Kept at restart", "kept_bytes", CLI_COL_SIZE},
	{"  dropped", "dropped_bytes", CLI_COL_SIZE},
	{"Read hits", "read_hits", CLI_COL_NUMBER},
	{"  misses", "read_misses", CLI_COL_NUMBER},
	{"Write hits", "write_hits", CLI_COL_NUMBER},
	{"  misses", "write_misses", CLI_COL_NUMBER},
	{"Bad blocks", "bad_blocks", CLI_COL_NUMBER},
	{0},
};

static json_t *rows_of(const Pb__Map *map, const Pb__QueryReply *status)
{
	ash_auto_facts struct ash_facts facts = {.map = map, .status = status};
	json_t *rows = json_array();

	for (size_t i = 0; i < map->n_sdss; i++) {
		const Pb__Sds *sds = map->sdss[i];

		for (size_t k = 0; k < sds->n_caches; k++)
			json_array_append_new(rows, ash_view_one(&ash_cache_view, &facts, ASH_CLI,
								 sds->caches[k]));
		if (sds->ram_cache_bytes)
			json_array_append_new(
				rows, ash_view_one(&ash_ram_cache_view, &facts, ASH_CLI, sds));
	}
	return rows;
}

/* NULL and *@ret_err on failure. */
static json_t *filtered_rows(const struct cli_args *a, struct ash_error *ret_err)
{
	struct ash_error err;
	Pb__Reply *map = cli_query_layout(a, "map", &err);
	Pb__Reply *status = map ? cli_query_layout(a, "status", &err) : NULL;
	json_t *rows = NULL;

	if (status) {
		rows = rows_of(map->query->map, status->query);
		err = cli_filter_rows(a, rows);
	}
	pb__reply__free_unpacked(map, NULL);
	pb__reply__free_unpacked(status, NULL);
	*ret_err = err;
	if (!ash_failed(&err))
		return rows;
	json_decref(rows);
	return NULL;
}

int cli_cache_list(const struct cli_args *a)
{
	struct ash_error err;
	json_t *rows = filtered_rows(a, &err);

	return rows ? cli_show_list(a, "caches", rows, cols) : cli_fail(a, &err);
}

static bool is_meant(const struct cli_args *a, const json_t *row)
{
	const char *path = json_string_value(json_object_get(row, "path"));
	uint64_t id = (uint64_t)json_integer_value(json_object_get(row, "id"));

	return (!cli_given(a, "path") || !strcmp(path, cli_text(a, "path"))) &&
	       (!cli_given(a, "id") || id == cli_number(a, "id"));
}

int cli_cache_show(const struct cli_args *a)
{
	struct ash_error err;
	json_auto_t *rows = filtered_rows(a, &err);
	json_t *row, *one = NULL;
	size_t i, found = 0;

	if (!rows)
		return cli_fail(a, &err);
	json_array_foreach(rows, i, row) if (is_meant(a, row) && !found++) one = row;
	if (found == 1)
		return cli_show_object(a, json_incref(one), show_cols);
	err = ash_error_make(found ? ASH_E_INVALID : ASH_E_NOT_FOUND,
			     "SDS \"%s\" has %s; see `ashlar cache list`", cli_text(a, "sds"),
			     found ? "several such caches, so give --path or --id"
				   : "no such cache");
	return cli_fail(a, &err);
}
