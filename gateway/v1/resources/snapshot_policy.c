// SPDX-License-Identifier: MIT
#include "common/base/clean.h"
#include "common/io/host/zone.h"
#include "common/map/schedule.h"
#include "gateway/v1/v1.h"

static void describe(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	const Pb__SnapshotPolicy *p = o->pb;
	json_t *volumes = json_array();

	GW_EACH(c->r->view, GW_KIND(VOLUME), volume)
		if (((Pb__Volume *)volume->pb)->source_policy == p->id)
			json_array_append_new(volumes, ash_json_id(volume->id));
	if (!p->paused && p->interval_s && json_array_size(volumes))
		gw_set_number(json, "next_unix_s",
			      ash_schedule_next(p->schedule, p->interval_s, p->slot_unix_s));
	gw_set(json, "volume_ids", volumes);
}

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
	{0},
};

const struct v1_resource v1_snapshot_policy = {
	.table = &ash_snapshot_policy_table,
	.kind = GW_KIND(SNAPSHOT_POLICY),
	.describe = describe,
	.create = V1_ACTION(.help = "Create a snapshot policy", .request = "snapshot_policy",
			    .feature = ASH_GATE_SNAPSHOTS, .prepare = add_zone_rule),
	.patch = V1_ACTION(.help = "Change a snapshot policy", .request = REQUEST("SET"),
			   .prepare = add_zone_rule),
	.remove = V1_ACTION(.help = "Delete a policy that has no volumes", .request = REQUEST("DELETE")),
	.actions = actions,
};
/* clang-format on */
