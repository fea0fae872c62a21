// SPDX-License-Identifier: MIT
#include "common/map/targets/host_group.h"
#include "common/attr/tables.h"

/* clang-format off */
#define SETTING(field) .stored = "" field, .input = "host_group." field, .patch = "host_group." field

static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among the host groups", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", SETTING("name")},
	{"protocol", ASH_ATTR_CHOICE, "The protocol of all its hosts", .flags = ASH_ATTR_REQUIRED,
	 .choices = ASH_TARGET_PROTOCOLS, .option = "protocol", .stored = "target.protocol",
	 .input = "host_group.protocol"},
	{"networks", ASH_ATTR_TEXT, "Use only the portals in these networks, such as 192.0.2.0/24. Empty for all",
	 .flags = ASH_ATTR_LIST, .min = 4, .max = ASH_IP_TEXT_MAX + 4, .max_items = 16,
	 .option = "network", SETTING("networks")},
	{"node_ids", ASH_ATTR_ID, "Use only these target nodes. Empty for all", .flags = ASH_ATTR_LIST,
	 .max_items = 63, .refers = "target-node", .option = "node", .label = "Nodes", SETTING("nodes")},
	ASH_TENANT_ID("host_group"),
	{0},
};

const struct ash_attr_table ash_host_group_table = {
	"host-group", "host-groups",
	"Hosts that reach many volumes through one iSCSI target or NVMe subsystem",
	&pb__host_group__descriptor, NULL, attrs};
/* clang-format on */
