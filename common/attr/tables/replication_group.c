// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/replication/verification.h"

/* clang-format off */
const struct ash_attr ash_replication_member_attrs[] = {
	{"volume_id", ASH_ATTR_ID, "The volume in this cluster", .flags = ASH_ATTR_REQUIRED,
	 .refers = "volume", .stored = "volume"},
	{"peer_volume_name", ASH_ATTR_NAME, "Its name at the peer; by default the same",
	 .flags = ASH_ATTR_NULLABLE, .stored = "remote_name"},
	{0},
};

static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "A new group has it in both clusters; a rename is local",
	 .flags = ASH_ATTR_REQUIRED, .option = "name", .stored = "name",
	 .input = "replication.name", .patch = "replication.name"},
	{"peer_id", ASH_ATTR_ID, "The other cluster", .flags = ASH_ATTR_REQUIRED, .refers = "peer",
	 .stored = "peer", .input = "replication.peer"},
	{"members", ASH_ATTR_OBJECT, "The volumes. At the target they appear with their first point",
	 .flags = ASH_ATTR_LIST, .members = ash_replication_member_attrs, .stored = "members",
	 .input = "replication.members"},
	{"rpo_seconds", ASH_ATTR_NUMBER, "Greatest acceptable lag; set at the source", ASH_UNIT_S,
	 ASH_ATTR_REQUIRED, .min = ASH_RPO_MIN_S, .max = ASH_RPO_MAX_S, .option = "rpo",
	 .stored = "rpo_s", .input = "replication.rpo_s", .patch = "replication.rpo_s",
	 .label = "Recovery point objective"},
	{"keep", ASH_ATTR_NUMBER, "Recovery points that the target keeps", .min = 1,
	 .max = ASH_REPLICATION_KEEP_MAX, ASH_DEFAULT(1), .option = "keep", .stored = "keep",
	 .input = "replication.keep", .patch = "replication.keep", .label = "Recovery points to keep"},
	{"peer_pool_name", ASH_ATTR_NAME, "The peer's storage pool for new volumes, if it has several",
	 .flags = ASH_ATTR_NULLABLE, .option = "pool", .stored = "remote_pool",
	 .input = "replication.pool", .patch = "replication.pool", .label = "Pool at the peer"},
	{"verify_interval_seconds", ASH_ATTR_NUMBER, "Time between verifications. Null for none",
	 ASH_UNIT_S, ASH_ATTR_NULLABLE, .min = ASH_VERIFY_MIN_S, .max = ASH_VERIFY_MAX_S,
	 ASH_DEFAULT(ASH_VERIFY_DEFAULT_S), .feature = ASH_GATE_VERIFICATION,
	 .null_number = ASH_VERIFY_NEVER,
	 .option = "verify-interval", .stored = "verify_interval_s",
	 .input = "replication.verify_interval_s", .patch = "replication.verify_interval_s",
	 .label = "Verification interval"},
	{0},
};
/* clang-format on */

const struct ash_attr_table ash_replication_group_table = {
	"replication-group",
	"replication-groups",
	"Volumes that are replicated together to or from a peer",
	&pb__group_status__descriptor,
	NULL,
	attrs};
