// SPDX-License-Identifier: MIT
/* Running exports, imports, diffs and copies. Each has a temporary SDC. */
#include "gateway/v1/v1.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	Pb__Reply *reply = v1_query(c, "/query.what=map /query.temporary=1");
	ash_auto_facts struct ash_facts facts = {.map = reply ? reply->query->map : NULL};
	bool ok = reply;

	for (size_t i = 0; facts.map && i < facts.map->n_sdcs; i++) {
		Pb__Volume first = ash_transfer_of(&facts, facts.map->sdcs[i]);

		if (facts.map->sdcs[i]->temporary)
			v1_insert(table, facts.map->sdcs[i]->id, &first);
	}
	ash_pb_free(reply);
	return ok;
}

/* clang-format off */
const struct v1_resource v1_transfer = {
	V1_VIEW(ash_transfer_view),
	.load = load,
	.remove = V1_ACTION(.help = "End it, and delete its temporary volumes",
			    .request = "remove.kind=KIND_SDC remove.id=$id remove.force=1"),
};
/* clang-format on */
