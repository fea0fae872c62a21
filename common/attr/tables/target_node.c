// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/target.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"sdc_id", ASH_ATTR_ID, "The client that runs ashlar-sdt. The node shares its id",
	 .flags = ASH_ATTR_REQUIRED, .refers = "sdc", .option = "node", .stored = "sdc",
	 .input = "target_node.sdc"},
	{"name", ASH_ATTR_NAME, "The name of that client", .stored = "name"},
	{"state", ASH_ATTR_CHOICE, "Whether it can serve", .choices = "up|down|no-hosts|no-storage"},
	{"drained", ASH_ATTR_BOOL, "It owns volumes only while no other node can", .stored = "drained"},
	{"volumes", ASH_ATTR_NUMBER, "Volumes that it owns"},
	{"sessions", ASH_ATTR_NUMBER, "Sessions that are logged in"},
	{"iscsi_portals", ASH_ATTR_TEXT, "Its iSCSI addresses", .flags = ASH_ATTR_LIST},
	{"nvme_tcp_portals", ASH_ATTR_TEXT, "Its NVMe/TCP addresses", .flags = ASH_ATTR_LIST},
	{"nvme_tls_portals", ASH_ATTR_TEXT, "Its addresses for NVMe/TCP with TLS",
	 .flags = ASH_ATTR_LIST},
	{"nvme_rdma_portals", ASH_ATTR_TEXT, "Its addresses for NVMe over RDMA", .flags = ASH_ATTR_LIST},
	{"down_portals", ASH_ATTR_TEXT, "The RDMA portals that hosts cannot use", .flags = ASH_ATTR_LIST},
	{0},
};

const struct ash_attr_table ash_target_node_table = {
	"target-node", "target-nodes", "A client that serves published volumes to other hosts",
	&pb__target_node__descriptor, NULL, attrs};
/* clang-format on */
