// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/snapshot.pb-c.h"

#define DAY_S 86400ull

/* clang-format off */
#define SETTING(field) \
	.stored = "" field, .input = "snapshot_policy." field, .patch = "snapshot_policy." field

static const struct ash_attr schedule[] = {
	{"at_seconds", ASH_ATTR_NUMBER, "Time after local midnight", ASH_UNIT_S, ASH_ATTR_REQUIRED,
	 .max = DAY_S - 60, .step = 60, .stored = "at_s"},
	{"weekday", ASH_ATTR_CHOICE, "For an interval of whole weeks", .flags = ASH_ATTR_NULLABLE,
	 .choices = "|mon|tue|wed|thu|fri|sat|sun", .stored = "weekday"},
	{"zone", ASH_ATTR_TEXT, "Time zone, such as UTC or Europe/Berlin", .flags = ASH_ATTR_REQUIRED,
	 .min = 1, .max = 64, .stored = "zone"},
	{0},
};

static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among the policies", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", SETTING("name")},
	{"every_seconds", ASH_ATTR_NUMBER, "Interval between snapshots", ASH_UNIT_S, ASH_ATTR_REQUIRED,
	 .min = 1, .max = 3650 * DAY_S, .option = "every", SETTING("interval_s"),
	 .label = "Interval"},
	{"keep", ASH_ATTR_NUMBER, "Snapshots to retain, per level; lowering it deletes snapshots",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .min = 1, .max = 200, .max_items = 6,
	 .option = "keep", SETTING("keep"), .label = "Snapshots to keep per level"},
	{"schedule", ASH_ATTR_OBJECT, "Aligns the snapshots with local time",
	 .flags = ASH_ATTR_NULLABLE, .members = schedule, .feature = ASH_GATE_SCHEDULES,
	 SETTING("schedule")},
	{"paused", ASH_ATTR_BOOL, "Take no snapshots", ASH_DEFAULT(false),
	 .option = "paused", SETTING("paused")},
	{"read_only", ASH_ATTR_BOOL, "Its snapshots allow only read-only mappings", ASH_DEFAULT(false),
	 .option = "read-only", SETTING("read_only")},
	{"secure", ASH_ATTR_BOOL, "Its snapshots cannot be deleted or changed before they expire",
	 ASH_DEFAULT(false), .option = "secure", SETTING("secure")},
	{"backup_target_id", ASH_ATTR_ID, "Where its snapshots are backed up", .flags = ASH_ATTR_NULLABLE,
	 .refers = "backup-target", .feature = ASH_GATE_BACKUPS, .option = "backup-to",
	 SETTING("backup_target"), .label = "Backup target"},
	{"backup_keep", ASH_ATTR_NUMBER, "Backups to retain, per level; by default as many as snapshots",
	 .flags = ASH_ATTR_LIST, .min = 1, .max = 200, .max_items = 6, .feature = ASH_GATE_BACKUPS,
	 .option = "backup-keep", SETTING("backup_keep"), .label = "Backups to keep per level"},
	{"backup_max_age_seconds", ASH_ATTR_NUMBER,
	 "Age at which a backup is overdue; by default two intervals, and at least an hour", ASH_UNIT_S,
	 ASH_ATTR_NULLABLE, .min = 1, .max = 3650 * DAY_S, .feature = ASH_GATE_BACKUPS,
	 .option = "backup-max-age", SETTING("backup_max_age_s"), .label = "Backups overdue after"},
	ASH_TENANT_ID("snapshot_policy"),
	{0},
};

const struct ash_attr_table ash_snapshot_policy_table = {
	"snapshot-policy", "snapshot-policies",
	"Takes periodic snapshots of its volumes, as a consistency group, and expires them",
	&pb__snapshot_policy__descriptor, NULL, attrs};
/* clang-format on */
