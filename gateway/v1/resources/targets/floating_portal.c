// SPDX-License-Identifier: MIT
/* Addresses that move between the target nodes. */
#include "gateway/v1/resources/targets/target.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	return v1_load_targets(c, table, &ash_floating_portal_view);
}

/* clang-format off */
const struct v1_resource v1_floating_portal = {
	V1_VIEW(ash_floating_portal_view),
	.load = load,
	.create = V1_ACTION(.help = "Add one. If it stays down, its nodes say why",
			    .request = "floating_portal", .feature = ASH_GATE_HOST_GROUPS),
	.remove = V1_ACTION(.help = "Remove it, and close the connections to it",
			    .request = "floating_portal.remove=1 floating_portal.id=$id"),
};
/* clang-format on */
