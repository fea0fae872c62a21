// SPDX-License-Identifier: MIT
#include "common/base/clean.h"
#include "common/io/host/zone.h"
#include "common/map/schedule.h"
#include "gateway/v1/resources/backups/backup.h"

bool v1_add_zone_rule(struct v1_call *c, Pb__Schedule *schedule, const char *field)
{
	char rule[ASH_ZONE_RULE_BYTES];

	if (!schedule || !*schedule->zone)
		return true;
	if (!ash_zone_rule_read(schedule->zone, rule) ||
	    !ash_zone_rule_trim(rule, !(v1_features(c) & ASH_GATE_ZONE_CHANGES)))
		return v1_fail(c, V1_INVALID, field,
			       "%s is not in the gateway's time zone database (package "
			       "tzdata); examples: UTC, Europe/Berlin",
			       field);
	schedule->zone_rule = ash_xstrdup(rule);
	return true;
}

static bool add_zone_rule(struct v1_call *c, Pb__Request *req)
{
	return v1_add_zone_rule(c, req->admin->command->snapshot_policy->schedule, "schedule.zone");
}

/* clang-format off */
#define REQUEST(action) "snapshot_policy.action=SNAPSHOT_POLICY_" action " snapshot_policy.policy=$id"
#define VOLUME \
	{"volume_id", ASH_ATTR_ID, "The volume", .flags = ASH_ATTR_REQUIRED, .refers = "volume", \
	 .input = "snapshot_policy.volume"}

static const struct v1_action actions[] = {
	{"add-volume", "Take snapshots of a further volume", ASH_ATTRS(VOLUME), REQUEST("ADD_VOLUME"),
	 .id = "addVolumeToSnapshotPolicy"},
	{"remove-volume", "Stop taking snapshots of a volume",
	 ASH_ATTRS(VOLUME,
		   {"delete_snapshots", ASH_ATTR_BOOL,
		    "Delete its snapshots, except mapped, locked and secure ones", ASH_DEFAULT(false),
		    .input = "snapshot_policy.delete_snapshots"}),
	 REQUEST("REMOVE_VOLUME"), .id = "removeVolumeFromSnapshotPolicy"},
	{"back-up", "Snapshot its volumes and back them up now",
	 ASH_ATTRS({"full", ASH_ATTR_BOOL, "Read all data, and start new chains", ASH_DEFAULT(false),
		    .input = "volume_backup.full"}),
	 "volume_backup.op=BACKUP_RUN volume_backup.policy=$id", ASH_GATE_BACKUPS,
	 .finish = v1_name_backup_run, .id = "backUpSnapshotPolicy"},
	{"cancel-backup", "Cancel its running or queued backup", NULL,
	 "volume_backup.op=BACKUP_CANCEL volume_backup.policy=$id", ASH_GATE_BACKUP_LOGBOOK,
	 .id = "cancelBackup"},
	{0},
};

const struct v1_resource v1_snapshot_policy = {
	V1_VIEW(ash_snapshot_policy_view),
	.kind = GW_KIND(SNAPSHOT_POLICY),
	.create = V1_ACTION(.help = "Create a snapshot policy", .request = "snapshot_policy",
			    .feature = ASH_GATE_SNAPSHOTS, .prepare = add_zone_rule),
	.patch = V1_ACTION(.help = "Change a snapshot policy", .request = REQUEST("SET"),
			   .prepare = add_zone_rule),
	.remove = V1_ACTION(.help = "Delete a policy that has no volumes", .request = REQUEST("DELETE")),
	.actions = actions,
};
/* clang-format on */
