// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/target.pb-c.h"

/* clang-format off */
static const struct ash_attr listener[] = {
	{"host", ASH_ATTR_TEXT, "An IP address", .stored = "host"},
	{"port", ASH_ATTR_NUMBER, "Its port", .stored = "port"},
	{"problem", ASH_ATTR_TEXT, "Why it does not listen", .flags = ASH_ATTR_NULLABLE,
	 .stored = "problem"},
	{0},
};

static const struct ash_attr attrs[] = {
	{"sdc_id", ASH_ATTR_ID, "The client that runs ashlar-sdt. The node shares its id",
	 .flags = ASH_ATTR_REQUIRED, .refers = "sdc", .option = "node", .stored = "sdc",
	 .input = "target_node.sdc"},
	{"name", ASH_ATTR_NAME, "The name of that client", .stored = "name"},
	{"state", ASH_ATTR_CHOICE, "Whether it can serve", .choices = "up|down|no-hosts|no-storage"},
	{"drained", ASH_ATTR_BOOL, "It owns volumes only while no other node can", .stored = "drained"},
	{"volumes", ASH_ATTR_NUMBER, "Volumes that it owns"},
	{"sessions", ASH_ATTR_NUMBER, "Sessions that are logged in"},
	{"tls_sessions", ASH_ATTR_NUMBER, "Of those, the encrypted ones"},
	{"rdma_sessions", ASH_ATTR_NUMBER, "Of those, the ones over RDMA"},
	{"iscsi_portals", ASH_ATTR_TEXT, "Its iSCSI addresses", .flags = ASH_ATTR_LIST},
	{"nvme_tcp_portals", ASH_ATTR_TEXT, "Its NVMe/TCP addresses", .flags = ASH_ATTR_LIST},
	{"nvme_tls_portals", ASH_ATTR_TEXT, "Its addresses for NVMe/TCP with TLS",
	 .flags = ASH_ATTR_LIST},
	{"nvme_rdma_portals", ASH_ATTR_TEXT, "Its addresses for NVMe over RDMA", .flags = ASH_ATTR_LIST},
	{"rdma_listeners", ASH_ATTR_OBJECT, "Its RDMA portals, with their problems",
	 .flags = ASH_ATTR_LIST, .members = listener, .stored = "rdma_portals"},
	{"down_portals", ASH_ATTR_TEXT, "The RDMA portals that hosts cannot use", .flags = ASH_ATTR_LIST},
	{0},
};

const struct ash_attr_table ash_target_node_table = {
	"target-node", "target-nodes", "A client that serves published volumes to other hosts",
	&pb__target_node__descriptor, NULL, attrs};
/* clang-format on */
