// SPDX-License-Identifier: MIT
#include "common/attr/tables/drill.h"
#include "common/view/views.h"

ASH_GET(time_of_day, Pb__DrillSchedule, ash_json_schedule(o->when));
ASH_GET(week, Pb__DrillSchedule, o->week ? json_sprintf("%u", o->week) : json_string("every"));
ASH_GET(domain, Pb__DrillSchedule,
	ash_json_nonempty(ash_facts_name(s->facts, "protection-domain", o->domain)));

/* clang-format off */
#define AS_STORED(field, flag) .flags = ASH_ATTR_PATCH_BY_CODE | (flag), .stored = (field)

static const struct ash_attr fields[] = {
	{"name", ASH_ATTR_NAME, "Unique among the schedules", .stored = "name"},
	ASH_DRILL_SCHEDULE_SETTINGS(AS_STORED),
	{"created_by", ASH_ATTR_TEXT, "Such as user:alice", .stored = "created_by"},
	{"next_unix_s", ASH_ATTR_NUMBER, "Start of the next window", ASH_UNIT_UNIX_S, ASH_ATTR_NULLABLE,
	 .stored = "next_unix_s", .cli = "next"},
	{"next_fault_set_id", ASH_ATTR_ID, "The fault set whose turn it is", .flags = ASH_ATTR_NULLABLE,
	 .refers = "fault-set", .stored = "next_fault_set", .cli = "next_fault_set"},
	{"last_drill_id", ASH_ATTR_ID, "The last drill that it started", .flags = ASH_ATTR_NULLABLE,
	 .stored = "last_drill", .cli = "last_drill"},
	{"skipped", ASH_ATTR_TEXT, "Why the last window had no drill", .flags = ASH_ATTR_NULLABLE,
	 .stored = "skipped"},
	{ASH_CLI_ONLY("at", TEXT), .get = time_of_day},
	{ASH_CLI_ONLY("week", TEXT), .get = week},
	{ASH_CLI_ONLY("protection_domain", TEXT), .get = domain},
	{0},
};

ASH_VIEW(ash_drill_schedule_view, fields, .list = ASH_LIST(drills, schedules),
	 .table = {"drill-schedule", "drill-schedules",
		   "Drills one fault set in each weekly or monthly window, in rotation, while the cluster is healthy",
		   &pb__drill_schedule__descriptor});
/* clang-format on */
