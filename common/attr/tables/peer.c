// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/replication/replication.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "What this cluster calls it", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", .stored = "name", .input = "peer.name", .patch = "peer.name"},
	{"token", ASH_ATTR_TEXT, "From the action create-token of the other cluster",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_WRITE_ONLY | ASH_ATTR_BY_CODE, .min = 1},
	{"bandwidth_limit_bytes_per_s", ASH_ATTR_NUMBER, "Limit of what is sent to it. Null for none",
	 ASH_UNIT_BYTES_PER_S, ASH_ATTR_NULLABLE, .min = ASH_PEER_RATE_MIN,
	 .option = "bandwidth-limit", .stored = "bytes_per_s", .input = "peer.bytes_per_s",
	 .patch = "peer.bytes_per_s", .present = "peer.has_limit", .label = "Bandwidth limit"},
	{"addresses", ASH_ATTR_TEXT,
	 "HOST:PORT of its daemons. After a patch with an empty list, they are learned from the peer",
	 .flags = ASH_ATTR_LIST, .min = 1, .max = 100, .max_items = ASH_PEER_ADDRESSES_MAX,
	 .option = "address", .stored = "addresses", .patch = "peer.addresses"},
	{"remote_control", ASH_ATTR_BOOL,
	 "It may choose unused volumes as targets, change shared groups, and order a failback",
	 ASH_DEFAULT(false), .option = "remote-control", .stored = "remote_control",
	 .patch = "peer.remote_control"},
	{0},
};
/* clang-format on */

const struct ash_attr_table ash_peer_table = {
	"peer",
	"peers",
	"Another cluster that is paired with this one for replication",
	&pb__peer_status__descriptor,
	NULL,
	attrs};
