// SPDX-License-Identifier: MIT
/* The snapshot actions of System and Volume. */
#include <string.h>

#include "common/base/clean.h"
#include "gateway/scaleio/scaleio_int.h"

const struct api_param api_snapshot_params[] = {
	{"snapshotDefs", API_LIST, .required = true,
	 .items = API_PARAMS({"volumeId", API_ID, .required = true, .of = &api_volume},
			     {"snapshotName", .type = API_NAME})},
	{"accessModeLimit", API_CHOICE, .choices = API_ACCESS_MODES},
	{"retentionPeriodInMin", .type = API_NUMBER},
	{0},
};

/* Cinder recognizes the snapshot limit only by details[0].rc. */
static bool translate_refusal(struct api_call *c)
{
	if (c->refusal == ASH_E_NOT_FOUND)
		return api_fail_not_found(c->r, &api_volume);
	if (c->refusal != ASH_E_CAPACITY || c->cause != ASH_CAUSE_SNAPSHOT_LIMIT)
		return false;
	gw_set_number(c->r->error, "errorCode", GW_E_TOO_MANY_SNAPSHOTS);
	gw_set(c->r->error, "details",
	       json_pack("[{s:s, s:i, s:O}]", "error", "TOO_MANY_SNAPS_IN_VTREE", "rc",
			 GW_E_TOO_MANY_SNAPSHOTS, "errorMessage",
			 json_object_get(c->r->error, "message")));
	return false;
}

static bool take(struct api_call *c, bool clone)
{
	size_t count = json_array_size(json_object_get(c->args, "snapshotDefs"));
	Pb__SnapshotDef *defs = ash_xcalloc(count + 1, sizeof(*defs));
	Pb__CmdSnapshot cmd = PB__CMD_SNAPSHOT__INIT;
	bool ok;

	cmd.defs = ash_xcalloc(count + 1, sizeof(*cmd.defs));
	for (size_t i = 0; i < count; i++) {
		struct api_call item = api_item(c, "snapshotDefs", i);

		pb__snapshot_def__init(&defs[i]);
		defs[i].volume = api_number(&item, "volumeId");
		defs[i].name = api_text(&item, "snapshotName");
		cmd.defs[cmd.n_defs++] = &defs[i];
	}
	cmd.clone = clone;
	cmd.read_only = api_number(c, "accessModeLimit") != 0;
	cmd.secure_s = 60 * api_number(c, "retentionPeriodInMin");
	c->type = &api_volume; /* errors concern the volumes */
	ok = api_command(c, PB__COMMAND__C_SNAPSHOT, &cmd);
	free(cmd.defs);
	free(defs);
	gw_set_id(c->result, "snapshotGroupId", c->created);
	return ok || translate_refusal(c);
}

bool api_snapshot(struct api_call *c)
{
	return take(c, false);
}

bool api_clone(struct api_call *c)
{
	return take(c, true);
}

bool api_remove_group(struct api_call *c)
{
	Pb__CmdVolumeDelete cmd = PB__CMD_VOLUME_DELETE__INIT;
	size_t count = 0;

	if (!api_parse_id(c->r, api_text(c, "snapGroupId"), &cmd.group))
		return false;
	GW_EACH(c->r->view, GW_KIND(VOLUME), o)
		count += cmd.group && ((const Pb__Volume *)o->pb)->group == cmd.group;
	if (!count)
		return gw_fail(c->r, 500, GW_E_EMPTY_GROUP,
			       "No volumes were found under the consistency group");
	gw_set_number(c->result, "numberOfVolumes", count);
	return api_command(c, PB__COMMAND__C_VOLUME_DELETE, &cmd) || api_volume_refusal(c);
}

bool api_revert(struct api_call *c)
{
	const Pb__Volume *source =
		gw_view_find(c->r->view, GW_KIND(VOLUME), api_number(c, "srcVolumeId"))->pb;
	const Pb__Volume *target = c->object->pb;
	Pb__CmdRevert cmd = PB__CMD_REVERT__INIT;

	if (source == target)
		return gw_fail(c->r, 500, GW_E_SAME_VOLUME,
			       "A volume cannot be overwritten with itself");
	if (source->vtree != target->vtree)
		return gw_fail(c->r, 500, GW_E_VTREE_MISMATCH,
			       "The volumes are in different VTrees");
	cmd.volume = target->id;
	cmd.source = source->id;
	return api_command(c, PB__COMMAND__C_REVERT, &cmd) || api_volume_refusal(c);
}

bool api_set_snapshot(struct api_call *c)
{
	Pb__CmdSnapshotSet cmd = PB__CMD_SNAPSHOT_SET__INIT;

	cmd.volume = c->object->id;
	cmd.read_only = api_toggle(c, "accessModeLimit");
	cmd.secure_s = 60 * api_number(c, "retentionPeriodInMin");
	if (!strcmp(c->action->name, "lockAutoSnapshot"))
		cmd.locked = PB__TOGGLE__TOGGLE_ON;
	if (!strcmp(c->action->name, "unlockAutoSnapshot"))
		cmd.locked = PB__TOGGLE__TOGGLE_OFF;
	if (api_has(c, "retentionPeriodInMin") && !cmd.secure_s)
		return ((const Pb__Volume *)c->object->pb)->secure_until_unix_s
			       ? gw_fail(c->r, 500, GW_E_RANGE,
					 "A retention period can only be extended")
			       : api_already_set(c);
	return api_command(c, PB__COMMAND__C_SNAPSHOT_SET, &cmd);
}
