// SPDX-License-Identifier: MIT
/* SnapshotPolicy. */
#include <string.h>

#include "common/map/schedule.h"
#include "gateway/scaleio/scaleio_int.h"

#define LEVELS_MAX 16
#define CADENCE "autoSnapshotCreationCadenceInMin"
#define LEVELS "numOfRetainedSnapshotsPerLevel"
#define ACTION(name) PB__SNAPSHOT_POLICY_ACTION__SNAPSHOT_POLICY_##name

ASH_RELATION(sources, map, volumes, o->source_policy);
ASH_RELATION(snapshots, map, volumes, o->policy);

static void describe_members(struct gw_request *r, uint64_t policy, json_t *json)
{
	size_t locked = 0;

	ASH_EACH(Pb__Volume, v, gw_related(r, &snapshots, policy))
		locked += v->locked != 0;
	gw_set_number(json, "numOfSourceVolumes", gw_related(r, &sources, policy).count);
	gw_set_number(json, "numOfAutoSnapshots", gw_related(r, &snapshots, policy).count);
	gw_set_number(json, "numOfLockedSnapshots", locked);
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__SnapshotPolicy *p = pb;
	const Pb__ClockStatus *clock = r->sample->status->clock;
	uint64_t kept = 0, now = clock ? clock->unix_ms / 1000 : (uint64_t)time(NULL);
	json_t *levels = json_array();

	for (size_t i = 0; i < p->n_keep; i++) {
		json_array_append_new(levels, json_integer(p->keep[i]));
		kept += p->keep[i];
	}
	gw_set_id(json, "systemId", gw_view_system(r->view)->id);
	gw_set_text(json, "snapshotPolicyState", p->paused ? "Paused" : "Active");
	gw_set_number(json, CADENCE, (p->interval_s + 59) / 60);
	gw_set_number(json, "cadenceInSec", p->interval_s);
	gw_set(json, LEVELS, levels);
	gw_set_number(json, "maxVTreeAutoSnapshots", kept);
	gw_set_text(json, "snapshotAccessMode", p->read_only ? "ReadOnly" : "ReadWrite");
	gw_set_bool(json, "secureSnapshots", p->secure);
	gw_set_number(json, "numOfCreationFailures", p->failures);
	gw_set_number(json, "timeOfLastAutoSnapshot", p->published_unix_s);
	gw_set_number(json, "nextAutoSnapshotCreationTime",
		      p->paused || !p->interval_s
			      ? 0
			      : ash_schedule_next(p->schedule, p->interval_s, now));
	gw_set_number(json, "timeOfLastAutoSnapshotCreationFailure", p->failed_unix_s);
	gw_set_text(json, "lastAutoSnapshotCreationFailureReason", *p->error ? p->error : "NR");
	describe_members(r, p->id, json);
}

/* Each action's parameter table selects which of these fields are present. */
static bool change(struct api_call *c, Pb__SnapshotPolicyAction action)
{
	Pb__CmdSnapshotPolicy cmd = PB__CMD_SNAPSHOT_POLICY__INIT;
	const json_t *levels = json_object_get(c->args, LEVELS);
	uint32_t keep[LEVELS_MAX];

	cmd.n_keep = json_array_size(levels);
	if ((levels && !cmd.n_keep) || cmd.n_keep > LEVELS_MAX ||
	    (api_has(c, CADENCE) && !api_number(c, CADENCE)))
		return gw_fail(c->r, 500, GW_E_RANGE,
			       "The cadence or the number of retention levels is out of range");
	for (size_t i = 0; i < cmd.n_keep; i++)
		keep[i] = (uint32_t)json_integer_value(json_array_get(levels, i));
	cmd.action = action;
	cmd.keep = keep;
	cmd.policy = c->object ? c->object->id : 0;
	cmd.name = c->object ? api_text(c, "newName") : api_new_name(c);
	cmd.interval_s = 60 * api_number(c, CADENCE);
	cmd.paused = api_toggle(c, "paused");
	cmd.read_only = api_toggle(c, "snapshotAccessMode");
	cmd.secure = api_toggle(c, "secureSnapshots");
	cmd.volume = api_number(c, "sourceVolumeId");
	cmd.delete_snapshots = api_number(c, "autoSnapshotRemovalAction") != 0;
	return (c->object ? api_command : api_create)(c, PB__COMMAND__C_SNAPSHOT_POLICY, &cmd);
}

static bool create(struct api_call *c)
{
	return change(c, ACTION(CREATE));
}

static bool set(struct api_call *c)
{
	return change(c, ACTION(SET));
}

static bool set_paused(struct api_call *c)
{
	gw_set_number(c->args, "paused", gw_after(c->action->name, "pause") != NULL);
	return set(c);
}

static bool remove_policy(struct api_call *c)
{
	return change(c, ACTION(DELETE));
}

static bool add_volume(struct api_call *c)
{
	return change(c, ACTION(ADD_VOLUME));
}

static bool remove_volume(struct api_call *c)
{
	return change(c, ACTION(REMOVE_VOLUME));
}

static const struct api_param level = {LEVELS, .type = API_NUMBER};

static const struct api_param create_params[] = {
	{"name", .type = API_NAME},
	{CADENCE, API_NUMBER, .required = true},
	{LEVELS, API_LIST, .required = true, .each = &level},
	{"paused", .type = API_BOOL},
	{"snapshotAccessMode", API_CHOICE, .choices = API_ACCESS_MODES},
	{"secureSnapshots", .type = API_BOOL},
	{0},
};

#define SOURCE "sourceVolumeId", API_ID, .required = true, .of = &api_volume

static const struct api_action actions[] = {
	{"renameSnapshotPolicy", set, API_NEW_NAME("newName")},
	{"modifySnapshotPolicy", set,
	 API_PARAMS({CADENCE, .type = API_NUMBER}, {LEVELS, API_LIST, .each = &level})},
	{"pauseSnapshotPolicy", set_paused, NULL},
	{"resumeSnapshotPolicy", set_paused, NULL},
	{"removeSnapshotPolicy", remove_policy, NULL},
	{"addSourceVolumeToSnapshotPolicy", add_volume, API_PARAMS({SOURCE})},
	{"removeSourceVolumeFromSnapshotPolicy", remove_volume,
	 API_PARAMS({SOURCE}, {"autoSnapshotRemovalAction", API_CHOICE, .required = true,
			       .choices = "Detach|Remove"})},
	{0},
};

const struct api_type api_snapshot_policy = {
	.name = "SnapshotPolicy",
	.noun = "Snapshot Policy",
	.kind = GW_KIND(SNAPSHOT_POLICY),
	.not_found = GW_E_NOT_FOUND,
	.describe = describe,
	.children = API_CHILDREN("SourceVolume", "AutoSnapshotVolume"),
	.create = {"create", create, create_params},
	.actions = actions,
};
