// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/verification.h"

/* clang-format off */
const struct ash_attr ash_replication_member_attrs[] = {
	{"volume_id", ASH_ATTR_ID, "The volume in this cluster", .flags = ASH_ATTR_REQUIRED,
	 .refers = "volume", .stored = "volume"},
	{"peer_volume_name", ASH_ATTR_NAME, "Its name at the peer; by default the same",
	 .flags = ASH_ATTR_NULLABLE, .stored = "remote_name"},
	{0},
};

#define BYTES(name, help) name, ASH_ATTR_NUMBER, help, ASH_UNIT_BYTES

static const struct ash_attr transfer[] = {
	{BYTES("done_bytes", "Position in the sum of the volumes' sizes"), .stored = "done_bytes"},
	{BYTES("size_bytes", "That sum"), .stored = "size_bytes"},
	{BYTES("link_bytes", "Sent over the link, after compression"), .stored = "link_bytes"},
	{0},
};

static const struct ash_attr difference[] = {
	{"volume_id", ASH_ATTR_ID, "Null if it has left the group", .flags = ASH_ATTR_NULLABLE,
	 .refers = "volume", .stored = "key"},
	{BYTES("offset_bytes", "Start of the range"), .stored = "offset"},
	{BYTES("size_bytes", "Its length"), .stored = "bytes"},
	{0},
};

static const struct ash_attr pass[] = {
	{"number", ASH_ATTR_NUMBER, "Counts the group's verifications", .stored = "number"},
	{"requested", ASH_ATTR_BOOL, "By an administrator, instead of the schedule",
	 .stored = "requested"},
	{"started_unix_ms", ASH_ATTR_NUMBER, "Start; null at the target", ASH_UNIT_UNIX_MS,
	 ASH_ATTR_NULLABLE, .stored = "started_unix_ms"},
	{"finished_unix_ms", ASH_ATTR_NUMBER, "End", ASH_UNIT_UNIX_MS, ASH_ATTR_NULLABLE,
	 .stored = "finished_unix_ms"},
	{BYTES("compared_bytes", "Data at the source that was compared"), .stored = "compared_bytes"},
	{BYTES("differing_bytes", "Data that differed"), .stored = "differing_bytes"},
	{BYTES("unreadable_bytes", "Data that the source cannot read"), .stored = "unreadable_bytes"},
	{BYTES("link_bytes", "Sent over the link, in both directions"), .stored = "link_bytes"},
	{"differences", ASH_ATTR_OBJECT, "The first ranges that differed", .flags = ASH_ATTR_LIST,
	 .max_items = ASH_DIFFERENCES_SHOWN, .members = difference, .stored = "differences"},
	{0},
};

#define VOLUMES(name, help) name, ASH_ATTR_ID, help, .flags = ASH_ATTR_LIST, .refers = "volume"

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
	{"shared_id", ASH_ATTR_ID, "The same for the group in both clusters", .stored = "uid"},
	{"role", ASH_ATTR_CHOICE, "Of this cluster", .choices = "source|target", .stored = "role"},
	{"state", ASH_ATTR_CHOICE, "What it is doing",
	 .choices = "empty|initializing|replicating|paused|stalled|failover|failback|conflict|blocked",
	 .stored = "state"},
	{"phase", ASH_ATTR_TEXT, "The step of a role change; for diagnosis",
	 .flags = ASH_ATTR_NULLABLE, .stored = "phase"},
	{"error", ASH_ATTR_TEXT, "Why it does not replicate, and what to do",
	 .flags = ASH_ATTR_NULLABLE, .stored = "error"},
	{"damage", ASH_ATTR_TEXT, "What is wrong with the newest recovery point",
	 .flags = ASH_ATTR_NULLABLE, .stored = "damage"},
	{"paused", ASH_ATTR_BOOL, "In this cluster; the state also shows a pause at the peer",
	 .flags = ASH_ATTR_FILTER, .stored = "paused"},
	{"queued", ASH_ATTR_BOOL, "Its point waits for a transfer slot", .stored = "queued"},
	{"full_copy_requested", ASH_ATTR_BOOL, "A requested full copy is not delivered yet",
	 .stored = "full_requested"},
	{"lag_ms", ASH_ATTR_NUMBER, "Age of the target's newest point; before the first, of the group",
	 ASH_UNIT_MS, .stored = "lag_ms"},
	{"rpo_violated", ASH_ATTR_BOOL, "The lag exceeds the RPO", .flags = ASH_ATTR_FILTER,
	 .stored = "rpo_violated"},
	{"point", ASH_ATTR_NUMBER, "Number of the target's newest recovery point",
	 .flags = ASH_ATTR_NULLABLE, .stored = "point"},
	{"transferring", ASH_ATTR_BOOL, "A recovery point is being sent", ASH_DEFAULT(false),
	 .stored = "progress.transferring"},
	{"transfer", ASH_ATTR_OBJECT, "The running transfer", .flags = ASH_ATTR_NULLABLE,
	 .members = transfer, .stored = "progress"},
	{BYTES("staged_bytes", "Space that an incomplete point takes at the target"),
	 .stored = "staged_bytes"},
	{"cycles", ASH_ATTR_NUMBER, "Completed transfers", .stored = "totals.cycles"},
	{BYTES("total_bytes", "Sent by them, after compression"), .stored = "totals.bytes"},
	{BYTES("last_cycle_bytes", "Sent by the last one"), .stored = "totals.last_bytes"},
	{"last_cycle_ms", ASH_ATTR_NUMBER, "Its duration", ASH_UNIT_MS, .stored = "totals.last_ms"},
	{"verification", ASH_ATTR_OBJECT, "The running verification", .flags = ASH_ATTR_NULLABLE,
	 .members = pass, .stored = "verification"},
	{BYTES("verify_done_bytes", "Its position in the sum of the volumes' sizes"),
	 .stored = "verify_done_bytes"},
	{BYTES("verify_size_bytes", "That sum"), .stored = "verify_size_bytes"},
	{"verify_error", ASH_ATTR_TEXT, "Why a verification cannot run", .flags = ASH_ATTR_NULLABLE,
	 .stored = "verify_error"},
	{"verified", ASH_ATTR_OBJECT, "The result of the last one", .flags = ASH_ATTR_NULLABLE,
	 .members = pass, .stored = "verified"},
	{VOLUMES("seeding_volume_ids", "Members that the points do not include yet")},
	{VOLUMES("oversized_volume_ids", "Target volumes that are larger than their source")},
	{VOLUMES("unprotected_volume_ids", "Volumes that left the group without being removed")},
	{VOLUMES("test_volume_ids", "The clones of a running test"), .stored = "test_volumes"},
	{VOLUMES("diverged_snapshot_ids", "The contents that the last failback replaced"),
	 .stored = "diverged_snapshots"},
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
