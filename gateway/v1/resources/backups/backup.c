// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/backups/backup.h"

#include "common/base/pb.h"
#include "common/map/backups/backup.h"

#define QUERY "/query.what=backups"

static bool load(struct v1_call *c, struct gw_table *table)
{
	struct ash_facts facts = {.status = c->r->sample->status};
	Pb__Reply *reply = NULL;

	if (!c->from_sample && ash_gate_has(v1_gate(c), ASH_GATE_BACKUPS)) {
		reply = v1_query(c, QUERY);
		if (!reply)
			return false;
		facts.status = reply->query;
	}
	v1_insert_all(table, &ash_backup_target_view, &facts);
	ash_pb_free(reply);
	return true;
}

static bool poll_work(struct v1_call *c, Pb__BackupWork work, uint64_t subject, uint64_t ticket,
		      struct v1_progress *p)
{
	Pb__Reply *reply = v1_query(c, QUERY);
	struct ash_backup_goal goal;

	if (!reply)
		return false;
	goal = ash_backup_goal(reply->query, work, subject, ticket);
	ash_pb_free(reply);
	if (goal.ended)
		p->state = ash_failed(&goal.detail) ? V1_FAILED : V1_SUCCEEDED;
	p->unit = "bytes";
	p->done = goal.done_bytes;
	p->total = goal.size_bytes;
	snprintf(p->detail, sizeof(p->detail), "%s", goal.detail.message);
	return true;
}

#define OPERATION(variable, name, subject, work)                                                   \
	static bool poll_##variable(struct v1_call *c, uint64_t id, uint64_t ticket,               \
				    struct v1_progress *p)                                         \
	{                                                                                          \
		return poll_work(c, ASH_WORK(work), id, ticket, p);                                \
	}                                                                                          \
	const struct v1_operation variable = {name, subject, poll_##variable, NULL}

OPERATION(v1_backup_setup, "backup-setup", "backup-target", SETUP);
OPERATION(v1_backup_run, "backup", "snapshot-policy", BACKUP);
OPERATION(v1_backup_verify, "backup-verify", "backup-target", VERIFICATION);
OPERATION(v1_backup_deletion, "backup-deletion", "backup-target", EXPIRY);
OPERATION(v1_backup_pruning, "backup-pruning", "backup-target", PRUNE);

static bool name_setup(struct v1_call *c)
{
	return v1_started(c, &v1_backup_setup, c->created, c->created);
}

static bool name_ticket(struct v1_call *c, const struct v1_operation *kind)
{
	return !c->object || v1_started(c, kind, c->object->id, c->created);
}

static bool name_verification(struct v1_call *c)
{
	return name_ticket(c, &v1_backup_verify);
}

static bool name_deletion(struct v1_call *c)
{
	return name_ticket(c, &v1_backup_deletion);
}

static bool name_pruning(struct v1_call *c)
{
	return name_ticket(c, &v1_backup_pruning);
}

bool v1_name_backup_run(struct v1_call *c)
{
	return name_ticket(c, &v1_backup_run);
}

/* clang-format off */
#define REQUEST(op) "volume_backup.op=BACKUP_" op " volume_backup.target=$id"

static const struct v1_action actions[] = {
	{"verify", "Read every backup and compare its checksums", NULL, REQUEST("VERIFY"),
	 .finish = name_verification},
	{"delete-backup", "Delete one backup, if it exists",
	 ASH_ATTRS({"backup", ASH_ATTR_TEXT, "Its ID", .flags = ASH_ATTR_REQUIRED, .min = 1,
		    .max = ASH_BACKUP_ID_BYTES - 1, .input = "volume_backup.backup"}),
	 REQUEST("DELETE"), .finish = name_deletion, .id = "deleteBackup"},
	{"prune", "Free the space of expired and deleted backups", NULL, REQUEST("PRUNE"),
	 .finish = name_pruning, .feature = ASH_GATE_BACKUP_LOGBOOK},
	{"repair", "Delete the data that cannot be read, give up the missing backups, and verify", NULL,
	 REQUEST("REPAIR"), .finish = name_verification, .feature = ASH_GATE_BACKUP_LOGBOOK},
	{0},
};

const struct v1_resource v1_backup_target = {
	V1_VIEW(ash_backup_target_view),
	.load = load,
	.create = V1_ACTION(.help = "Create a backup target, and its repository unless that exists",
			    .request = "volume_backup", .feature = ASH_GATE_BACKUPS,
			    .finish = name_setup),
	.patch = V1_ACTION(.help = "Change a backup target", .request = REQUEST("SET_TARGET")),
	.remove = V1_ACTION(.help = "Delete a target that no policy uses; its repository stays",
			    .request = REQUEST("DELETE_TARGET")),
	.actions = actions,
};
/* clang-format on */
