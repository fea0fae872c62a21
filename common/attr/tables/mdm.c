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
	{0},
};

const struct ash_attr_table ash_mdm_table = {
	"mdm", "mdms", "A member of the metadata cluster",
	&pb__mdm_member__descriptor, &pb__mdm_status__descriptor, attrs};
/* clang-format on */
