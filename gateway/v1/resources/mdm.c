// SPDX-License-Identifier: MIT
#include <sodium.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/map_file.h"
#include "gateway/v1/resources/storage.h"

#define MEMBERS_MAX 5

/* Moving MDMs may have to pass through a layout that risks the quorum, so it is not refused. */
static bool note_consequences(struct v1_call *c)
{
	const Pb__QueryReply *status;

	if (v1_given(c, "name"))
		gw_set_text(c->result, "note", "update the MDM's --name too");
	if (!gw_load_current_sample(c->r))
		return false;
	status = c->r->sample->status;
	for (size_t i = 0; v1_given(c, "site") && i < status->n_reason_details; i++)
		if (!strcmp(status->reason_details[i]->code, "SITE_QUORUM_AT_RISK"))
			gw_set_text(c->result, "note", status->reasons[i]);
	return true;
}

/* ---------------------------------------------------------------- membership */

/* The goal of a change. */
static uint64_t hash_members(const struct v1_call *c)
{
	uint64_t pair[2] = {0};

	GW_EACH(c->r->view, GW_KIND(MDM), o) {
		pair[1] = o->id;
		pair[0] = v1_id_of(pair, sizeof(pair));
	}
	return pair[0];
}

static bool poll_change(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const Pb__QueryReply *status = c->r->sample->status;
	const Pb__MdmStatus *joining = NULL;

	if (goal != hash_members(c))
		return v1_set_state(p, V1_FAILED, "another command changed the members");
	if (!status->mdms_left) {
		p->state = V1_SUCCEEDED;
		return true;
	}
	for (size_t i = 0; i < status->n_mdms; i++) {
		if (strcmp(status->mdms[i]->state, "joining") != 0)
			p->done++;
		else
			joining = status->mdms[i];
	}
	p->total = p->done + status->mdms_left;
	p->unit = "MDMs";
	if (!joining)
		return v1_set_state(p, V1_RUNNING, "the old MDMs are leaving; keep them running");
	return v1_set_state(p, V1_RUNNING, "MDM \"%s\" is joining%s%s", joining->name,
			    *joining->why ? ": " : "", joining->why);
}

static bool list_change(struct v1_call *c)
{
	return !c->r->sample->status->mdms_left ||
	       v1_list_operation(c, &v1_mdm_change, gw_view_system(c->r->view)->id,
				 hash_members(c));
}

const struct v1_operation v1_mdm_change = {"mdm-change", "system", poll_change, list_change};

static bool name_change(struct v1_call *c)
{
	return v1_flag(c, "dry_run") ||
	       v1_started(c, &v1_mdm_change, gw_view_system(c->r->view)->id, hash_members(c));
}

static bool find_new(struct v1_call *c)
{
	GW_EACH(c->r->view, GW_KIND(MDM), o)
		if (!strcmp(o->name, v1_text(c, "name")))
			c->created = o->id;
	return name_change(c);
}

static bool keep_role(struct v1_call *c, Pb__Request *req)
{
	req->mdm_change->add[0]->role = ((Pb__MdmMember *)c->object->pb)->role;
	return true;
}

static bool name_removed(struct v1_call *c, Pb__Request *req)
{
	const json_t *ids = json_object_get(c->args, "remove_ids");

	for (size_t i = 0; i < json_array_size(ids); i++) {
		uint64_t id = ash_id_parse(json_string_value(json_array_get(ids, i)));

		ash_field_add_text(ash_field_make(req, "/mdm_change.remove"),
				   gw_view_name(c->r->view, GW_KIND(MDM), id));
	}
	return true;
}

/* ---------------------------------------------------------------- backups */

/* The MDM has checked the caller's role, and written the audit record. */
static bool show_backup(struct v1_call *c)
{
	const Pb__BackupReply *backup = c->reply->backup;
	struct ash_map_file file = {0};
	ash_auto_free char *text = NULL;
	size_t room;

	if (c->reply->r_case != PB__REPLY__R_BACKUP)
		return v1_fail(c, V1_INTERNAL, NULL, "Incomplete reply from the MDM");
	ash_map_file_add_packed(&file, backup->state.data, backup->state.len);
	room = sodium_base64_encoded_len(file.bytes, sodium_base64_VARIANT_ORIGINAL);
	text = ash_xcalloc(1, room);
	sodium_bin2base64(text, room, file.data, file.bytes, sodium_base64_VARIANT_ORIGINAL);
	free(file.data);
	gw_set_text(c->result, "data", text);
	gw_set_number(c->result, "map_version", backup->version);
	gw_set_bool(c->result, "has_keys", backup->secret);
	return true;
}

/* clang-format off */
#define DRY_RUN \
	{"dry_run", ASH_ATTR_BOOL, "Check the change without applying it", ASH_DEFAULT(false), \
	 .input = "/mdm_change.only_ask"}
#define ADDRESS(name, text) name, ASH_ATTR_TEXT, text, .min = 1, .max = 255

static const struct ash_attr new_member[] = {
	{"name", ASH_ATTR_NAME, "Its --name", .flags = ASH_ATTR_REQUIRED, .stored = "name"},
	{"role", ASH_ATTR_CHOICE, "A tie-breaker runs with --tie-breaker",
	 .choices = "manager|tie-breaker", ASH_DEFAULT(0), .stored = "role"},
	{ADDRESS("client_address", "IP:PORT of its --listen"), .flags = ASH_ATTR_REQUIRED,
	 .stored = "client_address"},
	{ADDRESS("raft_address", "IP:PORT of its --raft"), .flags = ASH_ATTR_REQUIRED,
	 .stored = "raft_address"},
	{0},
};

static const struct ash_attr removal_params[] = {DRY_RUN, {0}};

static const struct v1_action actions[] = {
	{"switch", "Add and remove several MDMs in one change",
	 ASH_ATTRS({"size", ASH_ATTR_NUMBER, "Refuse it unless this many MDMs result", .min = 1,
		    .max = MEMBERS_MAX, .input = "/mdm_change.mode"},
		   {"add", ASH_ATTR_OBJECT, "Running, uninitialized MDMs", .flags = ASH_ATTR_LIST,
		    .max_items = MEMBERS_MAX, .members = new_member, .input = "/mdm_change.add"},
		   {"remove_ids", ASH_ATTR_ID, "Members that leave once the new ones vote",
		    .flags = ASH_ATTR_LIST, .max_items = MEMBERS_MAX, .refers = "mdm"},
		   DRY_RUN),
	 "/mdm_change.op=switch", .collection = true, .prepare = name_removed, .finish = name_change},
	{"replace", "Replace an MDM, which may be down, by an uninitialized one in the same role",
	 ASH_ATTRS({"name", ASH_ATTR_NAME, "The new one's --name", .flags = ASH_ATTR_REQUIRED,
		    .input = "/mdm_change.add.name"},
		   {ADDRESS("client_address", "IP:PORT of its --listen"), .flags = ASH_ATTR_REQUIRED,
		    .input = "/mdm_change.add.client_address"},
		   {ADDRESS("raft_address", "IP:PORT of its --raft"), .flags = ASH_ATTR_REQUIRED,
		    .input = "/mdm_change.add.raft_address"},
		   DRY_RUN),
	 "/mdm_change.op=switch /mdm_change.remove=$name", .prepare = keep_role,
	 .finish = name_change},
	{"transfer-leadership", "Make it the leader", NULL,
	 "/mdm_change.op=transfer /mdm_change.member.name=$name", .id = "transferLeadershipToMdm"},
	{"transfer-leadership", "Make the most up-to-date other manager the leader", NULL,
	 "/mdm_change.op=transfer", .collection = true, .id = "transferLeadership"},
	{"add-address", "Make a running MDM listen on a redundant network too",
	 ASH_ATTRS({ADDRESS("client_address", "IP[:PORT]; without a port, its present one"),
		    .flags = ASH_ATTR_REQUIRED, .input = "/mdm_change.member.client_address"},
		   {ADDRESS("raft_address", "IP[:PORT]; if absent, that IP with its Raft port"),
		    .input = "/mdm_change.member.raft_address"}),
	 "/mdm_change.op=add-address /mdm_change.member.name=$name", ASH_GATE_MULTIPATH,
	 .id = "addMdmAddress"},
	{"remove-address", "Remove an extra address, with its Raft address",
	 ASH_ATTRS({ADDRESS("client_address", "IP[:PORT]"), .flags = ASH_ATTR_REQUIRED,
		    .input = "/mdm_change.member.client_address"}),
	 "/mdm_change.op=remove-address /mdm_change.member.name=$name", ASH_GATE_MULTIPATH,
	 .id = "removeMdmAddress"},
	{"back-up", "Get a backup of the MDM state, as `ashlar mdm backup` writes it", NULL, "/backup",
	 .collection = true, .finish = show_backup, .id = "backUpMdms",
	 .result = ASH_ATTRS({"data", ASH_ATTR_TEXT, "The file, in Base64"},
			     {"map_version", ASH_ATTR_NUMBER, "Of the state in it"},
			     {"has_keys", ASH_ATTR_BOOL, "It contains the cluster's keys, and must be kept secret"})},
	{0},
};
/* clang-format on */

const struct v1_resource v1_mdm = {
	V1_VIEW(ash_mdm_view),
	.kind = GW_KIND(MDM),
	.create = V1_ACTION(.help = "Add a running, uninitialized MDM",
			    .request = "/mdm_change.op=switch", .finish = find_new),
	.patch = V1_ACTION(.help = "Change an MDM", .finish = note_consequences,
			   .request = "/mdm_change.op=rename /mdm_change.remove=$name "
				      "site.kind=KIND_MDM site.id=$id"),
	.remove = V1_ACTION(.help = "Remove an MDM", .params = removal_params,
			    .request = "/mdm_change.op=switch /mdm_change.remove=$name",
			    .finish = name_change),
	.actions = actions,
};
