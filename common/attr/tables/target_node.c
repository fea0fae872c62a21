// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/target.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"sdc_id", ASH_ATTR_ID, "The client that runs ashlar-sdt. The node shares its id",
	 .flags = ASH_ATTR_REQUIRED, .refers = "sdc", .option = "node", .stored = "sdc",
	 .input = "target_node.sdc"},
	{0},
};

const struct ash_attr_table ash_target_node_table = {
	"target-node", "target-nodes", "A client that serves published volumes to other hosts",
	&pb__target_node__descriptor, NULL, attrs};
/* clang-format on */
