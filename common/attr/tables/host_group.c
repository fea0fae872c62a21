// SPDX-License-Identifier: MIT
#include "common/map/host_group.h"
#include "common/attr/tables.h"

/* clang-format off */
#define SETTING(field) .stored = "" field, .input = "host_group." field, .patch = "host_group." field

const struct ash_attr ash_initiator_attrs[] = {
	ASH_INITIATOR_NAME,
	{"has_secret", ASH_ATTR_BOOL, "It must authenticate", .stored = "has_secret"},
	{"has_target_secret", ASH_ATTR_BOOL, "The target authenticates too",
	 .stored = "has_target_secret"},
	{"tls", ASH_ATTR_BOOL, "Its secret is a TLS key, so it uses the TLS portals", .stored = "tls"},
	ASH_CHAP_NAMES,
	{0},
};

const struct ash_attr ash_refused_login_attrs[] = {
	{"initiator", ASH_ATTR_TEXT, "The name that the host gave", .stored = "initiator"},
	{"address", ASH_ATTR_TEXT, "The host's address", .stored = "address"},
	{"node", ASH_ATTR_TEXT, "The node that refused it", .stored = "node"},
	{"reason", ASH_ATTR_TEXT, "Why", .stored = "reason"},
	{"age_ms", ASH_ATTR_NUMBER, "How long ago", ASH_UNIT_MS, .stored = "age_ms"},
	{0},
};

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
	{"target_name", ASH_ATTR_TEXT, "IQN or subsystem NQN", .flags = ASH_ATTR_FILTER,
	 .stored = "target.target_name"},
	{"portals", ASH_ATTR_TEXT, "Where hosts connect; the owner's come first",
	 .flags = ASH_ATTR_LIST},
	{"tls_portals", ASH_ATTR_TEXT, "Where hosts with a TLS key connect; the owner's come first",
	 .flags = ASH_ATTR_LIST},
	{"rdma_portals", ASH_ATTR_TEXT, "Where hosts without a TLS key connect over RDMA",
	 .flags = ASH_ATTR_LIST},
	{"initiators", ASH_ATTR_OBJECT, "Its hosts", .flags = ASH_ATTR_LIST,
	 .members = ash_initiator_attrs, .stored = "target.initiators"},
	{"volumes", ASH_ATTR_NUMBER, "Volumes that are published to it"},
	{"state", ASH_ATTR_CHOICE, "Whether hosts can log in", .choices = "down|moving|served|opening"},
	{"owner_id", ASH_ATTR_ID, "The node that serves all its volumes", .flags = ASH_ATTR_NULLABLE,
	 .refers = "target-node", .stored = "target.owner"},
	{"pinned", ASH_ATTR_BOOL, "It is not moved for balance", .stored = "target.pinned"},
	{"sessions", ASH_ATTR_NUMBER, "Sessions on its owner", .stored = "target.sessions"},
	{"last_refused_login", ASH_ATTR_OBJECT, "The last login that a node refused",
	 .flags = ASH_ATTR_NULLABLE, .members = ash_refused_login_attrs, .stored = "target.refused"},
	{0},
};

const struct ash_attr_table ash_host_group_table = {
	"host-group", "host-groups",
	"Hosts that reach many volumes through one iSCSI target or NVMe subsystem",
	&pb__host_group__descriptor, NULL, attrs};
/* clang-format on */
