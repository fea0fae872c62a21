// SPDX-License-Identifier: MIT
#include "common/map/backups/backup.h"
#include "common/view/views.h"

ASH_GET_NUMBER(failing, Pb__BackupTarget, *o->error != '\0');
ASH_GET_NUMBER(used_bytes, Pb__BackupTarget, o->needed_bytes + o->garbage_bytes);

/* clang-format off */
#define LAST(name, work, help) \
	name "_unix_s", ASH_ATTR_NUMBER, help, ASH_UNIT_UNIX_S, ASH_ATTR_NULLABLE, \
	.stored = work ".done_unix_s", .cli = "" name

static const struct ash_attr progress[] = {
	{"work", ASH_ATTR_CHOICE, "Its kind", .stored = "work",
	 .choices = "setup|expiry|verification|check|pruning|backup"},
	{"done_bytes", ASH_ATTR_NUMBER, "Position in the volumes or files", ASH_UNIT_BYTES,
	 .stored = "done_bytes"},
	{"size_bytes", ASH_ATTR_NUMBER, "Their total size; 0 if unknown", ASH_UNIT_BYTES,
	 .stored = "size_bytes"},
	{0},
};

static const struct ash_attr fields[] = {
	{"state", ASH_ATTR_CHOICE, "Pending until the repository is set up",
	 .choices = "pending|ready|damaged|failing", .stored = "state"},
	{"error", ASH_ATTR_TEXT, "Why it is failing", .flags = ASH_ATTR_NULLABLE, .stored = "error"},
	{"progress", ASH_ATTR_OBJECT, "The running work", .flags = ASH_ATTR_NULLABLE,
	 .members = progress, .stored = "progress"},
	{"backup_count", ASH_ATTR_NUMBER, "Backups in the repository", .stored = "backup_count",
	 ASH_GAUGE("backups", NULL)},
	{"damaged_count", ASH_ATTR_NUMBER, "Backups of which a volume cannot be restored",
	 .stored = "damaged_count", ASH_GAUGE("damaged_backups", NULL)},
	{"damaged_backups", ASH_ATTR_TEXT, "IDs of the newest of those", .flags = ASH_ATTR_LIST,
	 .max_items = ASH_BACKUP_DAMAGED_MAX, .stored = "damaged"},
	{"missing_count", ASH_ATTR_NUMBER, "Backups that have disappeared without an expiry or a deletion",
	 .stored = "missing_count", ASH_GAUGE("missing_backups", NULL)},
	{"missing_backups", ASH_ATTR_TEXT, "IDs of the first of those", .flags = ASH_ATTR_LIST,
	 .max_items = ASH_BACKUP_DAMAGED_MAX, .stored = "missing"},
	{"used_bytes", ASH_ATTR_NUMBER, "Space of the backups, and of expired ones that are not pruned yet",
	 ASH_UNIT_BYTES, .get = used_bytes, ASH_GAUGE("used_bytes", NULL)},
	{"reclaimable_bytes", ASH_ATTR_NUMBER, "The part that a pruning would free", ASH_UNIT_BYTES,
	 .stored = "garbage_bytes"},
	{LAST("checked", "check", "End of the last scheduled check")},
	{LAST("verified", "verification", "End of the last requested verification")},
	{LAST("pruned", "prune", "When the space of expired backups was last freed")},
	{ASH_GAUGE_ONLY("failing", "1 if work in the target fails or is stalled"), .get = failing},
	{0},
};

ASH_VIEW(ash_backup_target_view, fields, &ash_backup_target_table,
	 .list = ASH_LIST(status, backup_targets), .id = "id", .metric = "backup_target",
	 .labels = "target=$name");
/* clang-format on */
