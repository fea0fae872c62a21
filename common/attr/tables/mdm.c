// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/admin.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "The --name of its ashlar-mdm", .flags = ASH_ATTR_REQUIRED, .option = "name",
	 .stored = "name", .input = "/mdm_change.add.name", .patch = "/mdm_change.member.name"},
	{"role", ASH_ATTR_CHOICE, "A tie-breaker runs with --tie-breaker, and only votes",
	 .choices = "manager|tie-breaker", ASH_DEFAULT(0),
	 .stored = "role", .input = "/mdm_change.add.role"},
	{"client_address", ASH_ATTR_TEXT, "IP:PORT of its --listen", .flags = ASH_ATTR_REQUIRED,
	 .min = 1, .max = 255, .option = "address", .stored = "client_address",
	 .input = "/mdm_change.add.client_address"},
	{"raft_address", ASH_ATTR_TEXT, "IP:PORT of its --raft", .flags = ASH_ATTR_REQUIRED,
	 .min = 1, .max = 255, .option = "raft", .stored = "raft_address",
	 .input = "/mdm_change.add.raft_address"},
	{"site", ASH_ATTR_NAME, "Its site, for stretched pools", .flags = ASH_ATTR_NULLABLE,
	 .feature = ASH_GATE_REPLICAS, .option = "site", .patch = "site.site"},
	{"extra_client_addresses", ASH_ATTR_TEXT, "On redundant networks", .flags = ASH_ATTR_LIST,
	 .stored = "extra_client_addresses"},
	{"extra_raft_addresses", ASH_ATTR_TEXT, "On redundant networks", .flags = ASH_ATTR_LIST,
	 .stored = "extra_raft_addresses"},
	{"state", ASH_ATTR_CHOICE, "As the leader sees it",
	 .choices = "leader|follower|tie-breaker|joining|unreachable|unknown", .reported = "state"},
	{"reachable", ASH_ATTR_BOOL, "The leader has heard from it recently",
	 .flags = ASH_ATTR_FILTER, .reported = "reachable"},
	{"down_raft_addresses", ASH_ATTR_TEXT, "Those that the leader cannot reach",
	 .flags = ASH_ATTR_LIST, .reported = "down_raft_addresses"},
	{"join_blocked_by", ASH_ATTR_TEXT, "Why it has not joined yet", .flags = ASH_ATTR_NULLABLE,
	 .reported = "why"},
	{ASH_FIGURE("applied", ASH_UNIT_NONE, "applied", "The index of the Raft log that it has")},
	{0},
};

const struct ash_attr_table ash_mdm_table = {
	"mdm", "mdms", "A member of the metadata cluster",
	&pb__mdm_member__descriptor, &pb__mdm_status__descriptor, attrs};
/* clang-format on */
