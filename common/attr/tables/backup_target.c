// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/backups/backup.h"

/* clang-format off */
#define SETTING(field) \
	.stored = "" field, .input = "volume_backup." field, .patch = "volume_backup." field

static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among the backup targets", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", SETTING("name")},
	{"repository", ASH_ATTR_TEXT,
	 "Directory, or s3:https://HOST/BUCKET. A file on the hosts of ashlar-sdr must name it",
	 .flags = ASH_ATTR_REQUIRED, .min = 1, .max = ASH_BACKUP_REPOSITORY_MAX,
	 .option = "repository", .stored = "repository", .input = "volume_backup.repository"},
	{"bandwidth_limit_bytes_per_s", ASH_ATTR_NUMBER, "Limit of uploads. Null for none",
	 ASH_UNIT_BYTES_PER_S, ASH_ATTR_NULLABLE, .min = ASH_BACKUP_RATE_MIN,
	 .option = "bandwidth-limit", SETTING("bytes_per_s"), .label = "Bandwidth limit"},
	{"check_interval_seconds", ASH_ATTR_NUMBER, "Interval between checks, which each read 1/30 of the data",
	 ASH_UNIT_S, .min = 1, .max = 3650 * ASH_BACKUP_CHECK_INTERVAL_S,
	 ASH_DEFAULT(ASH_BACKUP_CHECK_INTERVAL_S), .option = "check-every", SETTING("check_interval_s"),
	 .label = "Check interval"},
	{0},
};

const struct ash_attr_table ash_backup_target_table = {
	"backup-target", "backup-targets", "A restic repository that receives volume backups",
	&pb__backup_target__descriptor, NULL, attrs};
/* clang-format on */
