// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/floating.pb-c.h"

#define ISCSI_PORT 3260
#define NVME_TCP_PORT 4420

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"address", ASH_ATTR_TEXT, "An unused IP address in a network of the nodes' portals",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_FILTER, .min = 2, .max = ASH_IP_TEXT_MAX,
	 .option = "address", .stored = "address", .input = "floating_portal.address"},
	{"iscsi_port", ASH_ATTR_NUMBER, "Its port for iSCSI", .min = 1, .max = UINT16_MAX,
	 ASH_DEFAULT(ISCSI_PORT), .label = "iSCSI port", .option = "iscsi-port",
	 .stored = "iscsi_port", .input = "floating_portal.iscsi_port"},
	{"nvme_tcp_port", ASH_ATTR_NUMBER, "Its port for NVMe/TCP", .min = 1, .max = UINT16_MAX,
	 ASH_DEFAULT(NVME_TCP_PORT), .label = "NVMe/TCP port", .option = "nvme-tcp-port",
	 .stored = "nvme_port", .input = "floating_portal.nvme_port"},
	{"nvme_tls_port", ASH_ATTR_NUMBER, "Its port for NVMe/TCP with TLS; 0 for none",
	 .max = UINT16_MAX, ASH_DEFAULT(0), .feature = ASH_GATE_ENCRYPTION,
	 .label = "NVMe/TCP port with TLS", .option = "nvme-tls-port", .stored = "nvme_tls_port",
	 .input = "floating_portal.nvme_tls_port"},
	{0},
};

const struct ash_attr_table ash_floating_portal_table = {
	"floating-portal", "floating-portals", "An address that moves to a target node that is up",
	&pb__floating_portal__descriptor, NULL, attrs};
/* clang-format on */
