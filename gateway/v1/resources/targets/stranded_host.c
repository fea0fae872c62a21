// SPDX-License-Identifier: MIT
/* Hosts that reach a target node, but not the one that owns their volume. */
#include <string.h>

#include "gateway/v1/v1.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"initiator", ASH_ATTR_TEXT, "Its IQN or host NQN", .flags = ASH_ATTR_FILTER, .stored = "initiator"},
	{"address", ASH_ATTR_TEXT, "From which it connects", .stored = "address"},
	{"target_id", ASH_ATTR_ID, "The published volume or the host group", .stored = "volume"},
	{"name", ASH_ATTR_TEXT, "The name of that", .stored = "volume_name"},
	{"node", ASH_ATTR_TEXT, "The target node that it reaches", .stored = "node"},
	{"owner", ASH_ATTR_TEXT, "The target node that it does not reach", .stored = "owner"},
	{"age_ms", ASH_ATTR_NUMBER, "Since its first attempt", ASH_UNIT_MS, .stored = "age_ms"},
	{0},
};

static const struct ash_attr_table host_table = {
	"stranded-host", "stranded-hosts", "A host without a path to the target node that owns its volume",
	&pb__waiting_host__descriptor, NULL, attrs};
/* clang-format on */

static bool load(struct v1_call *c, struct gw_table *table)
{
	const Pb__Targets *t = c->r->sample->targets;

	for (size_t i = 0; t && i < t->n_stranded; i++) {
		const Pb__WaitingHost *host = t->stranded[i];
		uint64_t identity[] = {host->volume,
				       v1_id_of(host->initiator, strlen(host->initiator))};
		uint64_t id = v1_id_of(identity, sizeof(identity));

		if (!gw_table_find(table, id)) /* several nodes may report it */
			v1_insert(table, id, host);
	}
	return true;
}

const struct v1_resource v1_stranded_host = {.table = &host_table, .load = load};
