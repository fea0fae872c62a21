// SPDX-License-Identifier: MIT
#include <string.h>

#include "common/base/clean.h"
#include "gateway/v1/resources/drill.h"

#define DAY_S 86400ull

/* clang-format off */
/* All but the name. The MDM replaces them together, so a patch is completed by code. */
#define SETTINGS(AT) \
	{"weekday", ASH_ATTR_CHOICE, "The day on which the window begins", \
	 .choices = "|mon|tue|wed|thu|fri|sat|sun", AT("when.weekday", ASH_ATTR_REQUIRED)}, \
	{"at_seconds", ASH_ATTR_NUMBER, "Start of the window, after local midnight", ASH_UNIT_S, \
	 .max = DAY_S - 60, .step = 60, AT("when.at_s", ASH_ATTR_REQUIRED)}, \
	{"zone", ASH_ATTR_TEXT, "Time zone, such as UTC or Europe/Berlin", .min = 1, .max = 64, \
	 AT("when.zone", ASH_ATTR_REQUIRED)}, \
	{"week_of_month", ASH_ATTR_NUMBER, "Monthly, on this occurrence of the weekday. Null: weekly", \
	 .min = 1, .max = 4, AT("week", ASH_ATTR_NULLABLE)}, \
	{"window_seconds", ASH_ATTR_NUMBER, "The fault begins and ends within it", ASH_UNIT_S, \
	 .min = ASH_DRILL_WINDOW_MIN_S, .max = ASH_DRILL_WINDOW_MAX_S, ASH_DEFAULT(ASH_DRILL_WINDOW_S), \
	 .label = "Length of the window", AT("window_s", 0)}, \
	{"protection_domain_id", ASH_ATTR_ID, "Only the fault sets of this domain. Null: all", \
	 .refers = "protection-domain", AT("domain", ASH_ATTR_NULLABLE)}, \
	{V1_DRILL_OUTAGE, AT("outage_s", ASH_ATTR_NULLABLE)}, \
	{V1_DRILL_MAX_STALL, AT("max_stall_ms", 0)}, \
	{"accept_no_redundancy", ASH_ATTR_BOOL, \
	 "Needed if a drill leaves data without redundancy, as with two replicas", ASH_DEFAULT(false), \
	 .label = "Accept that data has no redundancy during a drill", AT("accept_no_redundancy", 0)}, \
	{"paused", ASH_ATTR_BOOL, "Start no drills", ASH_DEFAULT(false), AT("paused", 0)}
#define AS_INPUT(field, flag) .flags = (flag), .input = "drill.schedule." field
#define AS_STORED(field, flag) .flags = ASH_ATTR_PATCH_BY_CODE | (flag), .stored = (field)

static const struct ash_attr params[] = {
	{"name", ASH_ATTR_NAME, "Unique among the schedules", AS_INPUT("name", ASH_ATTR_REQUIRED)},
	SETTINGS(AS_INPUT),
	{0},
};

static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among the schedules", .stored = "name"},
	SETTINGS(AS_STORED),
	{"created_by", ASH_ATTR_TEXT, "Such as user:alice", .stored = "created_by"},
	{"next_unix_s", ASH_ATTR_NUMBER, "Start of the next window", ASH_UNIT_UNIX_S, ASH_ATTR_NULLABLE,
	 .stored = "next_unix_s"},
	{"next_fault_set_id", ASH_ATTR_ID, "The fault set whose turn it is", .flags = ASH_ATTR_NULLABLE,
	 .refers = "fault-set", .stored = "next_fault_set"},
	{"last_drill_id", ASH_ATTR_ID, "The last drill that it started", .flags = ASH_ATTR_NULLABLE,
	 .stored = "last_drill"},
	{"skipped", ASH_ATTR_TEXT, "Why the last window had no drill", .flags = ASH_ATTR_NULLABLE,
	 .stored = "skipped"},
	{0},
};

static const struct ash_attr_table schedule_table = {
	"drill-schedule", "drill-schedules",
	"Drills one fault set in each weekly or monthly window, in rotation, while the cluster is healthy",
	&pb__drill_schedule__descriptor, NULL, attrs};
/* clang-format on */

static uint64_t id_of(const char *name)
{
	return v1_id_of(name, strlen(name));
}

static bool load(struct v1_call *c, struct gw_table *table)
{
	const Pb__Drills *all = v1_load_drills(c);

	for (size_t i = 0; all && i < all->n_schedules; i++)
		v1_insert(table, id_of(all->schedules[i]->name), all->schedules[i]);
	return all;
}

static bool add_zone_rule(struct v1_call *c, Pb__Request *req)
{
	return v1_add_zone_rule(c, req->admin->command->drill->schedule->when, "zone");
}

static bool name_schedule(struct v1_call *c)
{
	c->created = id_of(v1_text(c, "name"));
	return true;
}

static bool run_patch(struct v1_call *c)
{
	json_auto_t *values = ash_attrs_read(attrs, c->object->pb, NULL);
	Pb__Request *req = v1_request(c, "drill.op=DRILL_SCHEDULE_SET");
	const Pb__DrillSchedule *stored = c->object->pb;
	struct ash_attr_refusal refusal;
	bool ok;

	json_object_update(values, c->args);
	ok = ash_attrs_write(params, ASH_FOR_ACTION, values, NULL, req, &refusal) ||
	     v1_fail_input(c, &refusal);
	/* The gateway need not know a zone that was set elsewhere. */
	if (ok && !v1_given(c, "zone"))
		req->admin->command->drill->schedule->when->zone_rule =
			ash_xstrdup(stored->when->zone_rule);
	else if (ok)
		ok = add_zone_rule(c, req);
	ok = ok && v1_send(c, req);
	ash_pb_free(req);
	return ok;
}

/* clang-format off */
const struct v1_resource v1_drill_schedule = {
	.table = &schedule_table,
	.load = load,
	.create = V1_ACTION(.help = "Create a drill schedule", .params = params,
			    .request = "drill.op=DRILL_SCHEDULE_CREATE", .feature = ASH_GATE_DRILLS,
			    .prepare = add_zone_rule, .finish = name_schedule),
	.patch = V1_ACTION(.help = "Change a drill schedule", .run = run_patch, .rewrites = true),
	.remove = V1_ACTION(.help = "Delete a drill schedule; a drill that it has started continues",
			    .request = "drill.op=DRILL_SCHEDULE_DELETE drill.schedule.name=$name"),
};
/* clang-format on */
