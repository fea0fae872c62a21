// SPDX-License-Identifier: MIT
#include <stdio.h>

#include "common/map/schedule.h"
#include "common/view/views.h"

ASH_RELATION(sources, map, volumes, o->source_policy);
ASH_RELATION(snapshots, map, volumes, o->policy);

json_t *ash_json_schedule(const Pb__Schedule *schedule)
{
	static const char *const days[] = {"",	   "Mon ", "Tue ", "Wed ",
					   "Thu ", "Fri ", "Sat ", "Sun "};

	if (!schedule)
		return json_null();
	return json_sprintf("%s%02u:%02u", days[schedule->weekday % 8], schedule->at_s / 3600,
			    schedule->at_s / 60 % 60);
}

static json_t *levels_text(const uint32_t *keep, size_t levels)
{
	char text[100] = "";
	size_t at = 0;

	for (size_t i = 0; i < levels && at < sizeof(text); i++)
		at += (size_t)snprintf(text + at, sizeof(text) - at, "%s%u", i ? "," : "", keep[i]);
	return json_string(text);
}

ASH_GET(keep_text, Pb__SnapshotPolicy, levels_text(o->keep, o->n_keep));
ASH_GET(backup_keep_text, Pb__SnapshotPolicy, levels_text(o->backup_keep, o->n_backup_keep));
ASH_GET_TEXT(state, Pb__SnapshotPolicy, o->paused ? "paused" : *o->error ? "failing" : "active");
ASH_GET(volumes, Pb__SnapshotPolicy, ash_json_ids(ash_facts_related(s->facts, &sources, o->id)));
ASH_GET_NUMBER(count, Pb__SnapshotPolicy, ash_facts_related(s->facts, &snapshots, o->id).count);
ASH_GET(time_of_day, Pb__SnapshotPolicy, ash_json_schedule(o->schedule));
ASH_WHEN(runs, Pb__SnapshotPolicy,
	 !o->paused && o->interval_s && ash_facts_related(s->facts, &sources, o->id).count);
ASH_GET_NUMBER(next, Pb__SnapshotPolicy,
	       ash_schedule_next(o->schedule, o->interval_s, o->slot_unix_s));

/* clang-format off */
static const struct ash_attr fields[] = {
	{ASH_AMEND("schedule"), .only = ASH_API},
	{ASH_AMEND("backup_target_id"), .cli = "backup_target"},
	{"state", ASH_ATTR_CHOICE, "Failing if the last attempt failed", .choices = "active|paused|failing",
	 .get = state},
	{"volume_ids", ASH_ATTR_ID, "The volumes that it takes snapshots of", .flags = ASH_ATTR_LIST,
	 .refers = "volume", .get = volumes, .cli = "volumes"},
	{"snapshot_count", ASH_ATTR_NUMBER, "Snapshots that it has taken and will expire", .get = count,
	 .cli = "snapshots"},
	{"last_unix_s", ASH_ATTR_NUMBER, "Time of the last snapshots", ASH_UNIT_UNIX_S,
	 ASH_ATTR_NULLABLE, .stored = "published_unix_s", .cli = "last"},
	{"next_unix_s", ASH_ATTR_NUMBER, "Time of the next ones", ASH_UNIT_UNIX_S, ASH_ATTR_NULLABLE,
	 .when = runs, .get = next, .cli = "next"},
	{"rounds", ASH_ATTR_NUMBER, "How often it has taken snapshots", .stored = "published"},
	{"failures", ASH_ATTR_NUMBER, "Failed attempts so far", .stored = "failures"},
	{"last_failure_unix_s", ASH_ATTR_NUMBER, "Time of the last failure", ASH_UNIT_UNIX_S,
	 ASH_ATTR_NULLABLE, .stored = "failed_unix_s", .cli = "last_failure"},
	{"last_error", ASH_ATTR_TEXT, "Why the last attempt failed; null after a success",
	 .flags = ASH_ATTR_NULLABLE, .stored = "error", .empty = ASH_CLI},
	{ASH_CLI_ONLY("keep", TEXT), .get = keep_text},
	{ASH_CLI_ONLY("backup_keep", TEXT), .get = backup_keep_text},
	{ASH_CLI_ONLY("at", TEXT), .get = time_of_day},
	{ASH_CLI_ONLY("zone", TEXT), .stored = "schedule.zone"},
	{0},
};

ASH_VIEW(ash_snapshot_policy_view, fields, &ash_snapshot_policy_table,
	 .list = ASH_LIST(map, snapshot_policies), .id = "id");
/* clang-format on */
