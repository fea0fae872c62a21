// SPDX-License-Identifier: MIT
/* ashlar snapshot transfers: the temporary objects that all other listings leave out. */
#include "cli/transfer/verbs.h"
#include "common/map/pages.h"

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"SOURCE", "source", CLI_COL_TEXT},
	{"POOL", "pool", CLI_COL_TEXT},
	{"SIZE", "size_bytes", CLI_COL_SIZE},
	{0},
};

static json_t *rows_of(const Pb__Map *map)
{
	ash_auto_facts struct ash_facts facts = {.map = map};
	json_t *rows = json_array();

	for (size_t i = 0; i < map->n_sdcs; i++) {
		Pb__Volume first = ash_transfer_of(&facts, map->sdcs[i]);

		if (map->sdcs[i]->temporary)
			json_array_append_new(
				rows, ash_view_one(&ash_transfer_view, &facts, ASH_CLI, &first));
	}
	return rows;
}

static Pb__Reply *ask(void *args, Pb__Request *request, struct ash_error *ret_err)
{
	return cli_ask(args, NULL, request, false, ret_err);
}

int cli_snapshot_transfers(const struct cli_args *a)
{
	Pb__Selection select = PB__SELECTION__INIT;
	Pb__Query query = PB__QUERY__INIT;
	struct ash_error err;
	Pb__Reply *reply;
	json_t *rows;

	select.transfers = true;
	query.what = (char *)"map";
	query.temporary = true;
	query.select = &select;
	reply = ash_query_pages(ask, (void *)a, &query, &err);
	if (!reply)
		return cli_fail(a, &err);
	rows = rows_of(reply->query->map);
	pb__reply__free_unpacked(reply, NULL);
	return cli_show_list(a, "transfers", rows, cols);
}
