// SPDX-License-Identifier: MIT
/* ashlar snapshot transfers: the temporary objects that all other listings leave out. */
#include "cli/transfer/verbs.h"

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"SOURCE", "source", CLI_COL_TEXT},
	{"POOL", "pool", CLI_COL_TEXT},
	{"SIZE", "size_bytes", CLI_COL_SIZE},
	{0},
};

/* The first volume of a transfer is a snapshot of its source, or the target of an import. */
static json_t *transfer_row(const Pb__Map *map, const Pb__Sdc *sdc)
{
	const Pb__Volume *first = NULL, *source;

	for (size_t i = 0; i < map->n_volumes; i++)
		if (map->volumes[i]->owner == sdc->id &&
		    (!first || map->volumes[i]->id < first->id))
			first = map->volumes[i];
	source = first && first->read_only ? cli_find(map->volumes, map->n_volumes, first->parent)
					   : NULL;
	return json_pack("{s:o, s:o, s:o, s:o}", "name", cli_json_text(sdc->name), "source",
			 cli_json_text(source ? source->name : ""), "pool",
			 cli_json_text(first ? cli_pool_name(map, first->pool) : ""), "size_bytes",
			 cli_json_number(first ? first->size : 0));
}

int cli_snapshot_transfers(const struct cli_args *a)
{
	Pb__Request request = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	struct ash_error err;
	const Pb__Map *map;
	Pb__Reply *reply;
	json_t *rows;

	query.what = (char *)"map";
	query.temporary = true;
	request.r_case = PB__REQUEST__R_QUERY;
	request.query = &query;
	reply = cli_ask(a, NULL, &request, false, &err);
	if (!reply)
		return cli_fail(a, &err);
	map = reply->r_case == PB__REPLY__R_QUERY ? reply->query->map : NULL;
	rows = json_array();
	for (size_t i = 0; map && i < map->n_sdcs; i++)
		if (map->sdcs[i]->temporary)
			json_array_append_new(rows, transfer_row(map, map->sdcs[i]));
	pb__reply__free_unpacked(reply, NULL);
	return cli_show_list(a, "transfers", rows, cols);
}
