// SPDX-License-Identifier: MIT
/* ReplicationPair: one volume of a replication group. */
#include "gateway/scaleio/replication.h"

static const struct gw_table *pairs(struct gw_request *r)
{
	return api_replication_table(r, GW_PAIRS);
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__GroupStatus *g = pb;
	const Pb__ReplicationMember *m = g->members[0];
	const struct gw_object *volume = gw_view_find(r->view, GW_KIND(VOLUME), m->volume);
	bool named = *m->remote_name && !m->existing;

	gw_set_id(json, "replicationConsistencyGroupId", g->uid);
	gw_set_id(json, "localVolumeId", m->volume);
	gw_set_id(json, "remoteId", m->remote_volume);
	gw_set_id(json, "remoteVolumeId", m->remote_volume);
	gw_set(json, "remoteVolumeName", named ? gw_json_name(m->remote_name) : json_null());
	gw_set_number(json, "remoteCapacityInMB",
		      volume ? ((const Pb__Volume *)volume->pb)->size >> 20 : 0);
	gw_set(json, "peerSystemName", gw_json_name(g->peer_name));
	gw_set_text(json, "initialCopyState", g->point ? "Done" : "InProgress");
}

static void statistics(struct gw_request *r, const struct gw_object *o, json_t *json)
{
	gw_set(json, "initialCopyProgress", api_group_progress(o->pb));
}

void api_describe_replication(struct gw_request *r, const Pb__Volume *volume, json_t *json)
{
	bool paired = gw_table_find(api_cached_pairs(r), volume->id);

	gw_set_text(json, "volumeReplicationState",
		    paired ? "Replicated" : "UnmarkedForReplication");
	gw_set(json, "pairIds", paired ? json_pack("[o]", gw_json_id(volume->id)) : json_null());
}

static Pb__CmdReplication command_for(Pb__ReplicationMember **member)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;

	cmd.members = member;
	cmd.n_members = 1;
	return cmd;
}

/* Only the peer can judge the destination, so the answer waits for it. */
static bool create(struct api_call *c)
{
	Pb__ReplicationMember member = PB__REPLICATION_MEMBER__INIT, *list = &member;
	const Pb__GroupStatus *g = gw_table_find(api_replication_table(c->r, GW_GROUPS),
						 api_number(c, "replicationConsistencyGroupId"))
					   ->pb;
	Pb__CmdReplication cmd = command_for(&list);

	if (api_has(c, "destinationVolumeId") &&
	    !api_parse_id(c->r, api_text(c, "destinationVolumeId"), &member.remote_volume))
		return false;
	if (api_has(c, "destinationVolumeId") && !member.remote_volume)
		return api_fail_not_found(c->r, &api_volume);
	member.volume = api_number(c, "sourceVolumeId");
	member.remote_name = api_text(c, "destinationVolumeName");
	member.label = api_text(c, "name");
	if (!api_group_submit(c, g->id, REPLICATION_OP(ADD_VOLUMES), &cmd))
		return c->refusal == ASH_E_EXISTS &&
		       gw_fail(c->r, 500, GW_E_PARAMETERS,
			       "A Replication Pair for the specified local volume already exists");
	g = api_group_await(c, g->uid, api_group_is_answered);
	if (!g || !g->announced)
		return g && api_group_undo(c, g, REPLICATION_OP(REMOVE_VOLUMES), &cmd);
	gw_set_id(c->result, "id", member.volume);
	return true;
}

/* Clients delete the destination volume next, which the peer must have released by then. */
static bool remove_pair(struct api_call *c)
{
	Pb__ReplicationMember member = PB__REPLICATION_MEMBER__INIT, *list = &member;
	Pb__CmdReplication cmd = command_for(&list);
	const Pb__GroupStatus *g = c->object->pb;

	member.volume = c->object->id;
	if (!api_group_submit_to_source(c, g, REPLICATION_OP(REMOVE_VOLUMES), &cmd))
		return false;
	g = api_group_await(c, g->uid, api_group_is_answered);
	if (g && !g->announced)
		gw_set_text(c->result, "note", "the peer has not released its volume yet");
	return g;
}

static const struct api_param create_params[] = {
	{"replicationConsistencyGroupId", API_ID, .required = true, .of = &api_replication_group},
	{"sourceVolumeId", API_ID, .required = true, .of = &api_volume},
	{"destinationVolumeId", .type = API_TEXT},
	{"destinationVolumeName", .type = API_NAME},
	{"name", .type = API_NAME},
	{"copyType", .only = "OnlineCopy", .why = "the first recovery point copies the volume"},
	{0},
};

static const struct api_action actions[] = {
	{"removeReplicationPair", remove_pair, NULL},
	{"resumePairInitialCopy", api_already_set, NULL},
	{0},
};

const struct api_type api_replication_pair = {
	.name = "ReplicationPair",
	.noun = "Replication Pair",
	.table = pairs,
	.belongs = api_group_belongs,
	.statistics = statistics,
	.not_found = GW_E_NOT_FOUND,
	.describe = describe,
	.create = {"create", create, create_params},
	.actions = actions,
};
