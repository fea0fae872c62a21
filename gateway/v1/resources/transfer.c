// SPDX-License-Identifier: MIT
/* Running exports, imports, diffs and copies. Each has a temporary SDC. */
#include "gateway/v1/v1.h"

/* An object is the transfer's first volume, which is given the name of the SDC. */
static void insert(struct gw_table *table, const Pb__Map *map, const Pb__Sdc *sdc)
{
	Pb__Volume first = PB__VOLUME__INIT;

	for (size_t i = 0; i < map->n_volumes; i++)
		if (map->volumes[i]->owner == sdc->id &&
		    (!first.id || map->volumes[i]->id < first.id))
			first = *map->volumes[i];
	first.name = sdc->name;
	if (!first.read_only) /* the target of an import, not a snapshot of the source */
		first.parent = 0;
	v1_insert(table, sdc->id, &first);
}

static bool load(struct v1_call *c, struct gw_table *table)
{
	Pb__Reply *reply = v1_query(c, "/query.what=map /query.temporary=1");
	const Pb__Map *map = reply ? reply->query->map : NULL;
	bool ok = reply;

	for (size_t i = 0; map && i < map->n_sdcs; i++)
		if (map->sdcs[i]->temporary)
			insert(table, map, map->sdcs[i]);
	ash_pb_free(reply);
	return ok;
}

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "The name of its temporary client", .stored = "name"},
	{"source_id", ASH_ATTR_ID, "The volume that it reads", .flags = ASH_ATTR_NULLABLE,
	 .refers = "volume", .stored = "parent"},
	{"pool_id", ASH_ATTR_ID, "The pool of its temporary volume", .flags = ASH_ATTR_NULLABLE,
	 .refers = "pool", .stored = "pool"},
	{"size_bytes", ASH_ATTR_NUMBER, "The size of that volume", ASH_UNIT_BYTES, .stored = "size"},
	{0},
};

static const struct ash_attr_table table = {
	"transfer", "transfers", "An export, import, diff or copy that a client host is running",
	&pb__volume__descriptor, NULL, attrs};

const struct v1_resource v1_transfer = {
	.table = &table,
	.load = load,
	.remove = V1_ACTION(.help = "End it, and delete its temporary volumes",
			    .request = "remove.kind=KIND_SDC remove.id=$id remove.force=1"),
};
/* clang-format on */
