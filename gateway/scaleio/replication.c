// SPDX-License-Identifier: MIT
/* ReplicationConsistencyGroup */
#include "gateway/scaleio/replication.h"

#include <inttypes.h>

#include "common/base/gate.h"

#define GROUP "ReplicationConsistencyGroup"
#define KIND(name) PB__PAUSE_KIND__PAUSE_##name

static const struct gw_table *groups(struct gw_request *r)
{
	return api_replication_table(r, GW_GROUPS);
}

/* A group is not confined to a domain. Unless it was given one, it is in its first volume's. */
static uint64_t domain_of(const struct gw_view *view, const Pb__GroupStatus *g)
{
	const struct gw_object *volume =
		gw_view_find(view, GW_KIND(VOLUME), g->n_members ? g->members[0]->volume : 0);
	const struct gw_object *pool =
		volume ? gw_view_find(view, GW_KIND(POOL), ((const Pb__Volume *)volume->pb)->pool)
		       : view->table[GW_KIND(POOL)].objects[0];

	if (gw_view_find(view, GW_KIND(DOMAIN), g->domain))
		return g->domain;
	return pool ? ((const Pb__Pool *)pool->pb)->domain : 0;
}

bool api_group_belongs(struct gw_request *r, const struct gw_object *o, uint64_t owner)
{
	const Pb__GroupStatus *g = o->pb;

	return owner == g->uid || owner == domain_of(r->view, g);
}

/* ---------------------------------------------------------------- commands */

bool api_group_submit(struct api_call *c, uint64_t group, Pb__ReplicationOp op,
		      Pb__CmdReplication *cmd)
{
	cmd->op = op;
	cmd->group = group;
	return api_command(c, PB__COMMAND__C_REPLICATION, cmd);
}

static bool can_forward(struct api_call *c)
{
	return api_has_feature(c->r, ASH_GATE_REPLICATION_RECOVERY);
}

bool api_group_submit_to_source(struct api_call *c, const Pb__GroupStatus *g, Pb__ReplicationOp op,
				Pb__CmdReplication *cmd)
{
	cmd->forward = !api_group_is_source(g) && can_forward(c);
	return api_group_submit(c, g->id, op, cmd);
}

bool api_group_order(struct api_call *c, Pb__ReplicationOp op, bool force)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;

	cmd.force = force;
	return api_group_submit(c, ((const Pb__GroupStatus *)c->object->pb)->id, op, &cmd);
}

bool api_group_is_answered(const struct api_call *c, const Pb__GroupStatus *g)
{
	return g->announced || g->refused;
}

bool api_group_undo(struct api_call *c, const Pb__GroupStatus *g, Pb__ReplicationOp op,
		    Pb__CmdReplication *cmd)
{
	bool undone = api_group_submit(c, g->id, op, cmd);

	return gw_fail(c->r, 500, g->refused ? GW_E_PARAMETERS : GW_E_STATE, "%s%s",
		       *g->error ? g->error : "The peer has not answered",
		       undone ? "" : "; the request could not be withdrawn");
}

/* ---------------------------------------------------------------- description */

static bool is_paused_as(const Pb__GroupStatus *g, Pb__PauseKind kind)
{
	return api_group_is_in(g, "paused") && g->pause_kind == kind;
}

static void describe_states(const Pb__GroupStatus *g, json_t *json)
{
	const char *pause = is_paused_as(g, KIND(PLAIN)) ? "StopDataTransfer" : "None";
	bool active = !is_paused_as(g, KIND(INACTIVE));
	bool peer_active = active && !api_group_is_in(g, "stalled");
	bool consistent = g->point || !g->n_members;

	gw_set_text(json, "currConsistMode", consistent ? "Consistent" : "ConsistentPending");
	gw_set_text(json, "pauseMode",
		    is_paused_as(g, KIND(TRACKING)) ? "OnlyTrackChanges" : pause);
	gw_set_text(json, "freezeState", is_paused_as(g, KIND(FROZEN)) ? "Frozen" : "Unfrozen");
	gw_set_text(json, "localActivityState", active ? "Active" : "Inactive");
	gw_set_text(json, "remoteActivityState", peer_active ? "Active" : "Inactive");
	gw_set_bool(json, "activeLocal", active);
	gw_set_bool(json, "activeRemote", peer_active);
	gw_set_text(json, "abstractState", *g->error || g->rpo_violated ? "Error" : "Ok");
	gw_set_text(json, "ashlarState", g->state);
	gw_set(json, "errorMessage", *g->error ? gw_json_text(g->error) : json_null());
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__GroupStatus *g = pb;
	const struct gw_object *peer = gw_table_find(api_replication_table(r, GW_PEERS), g->peer);
	uint64_t system = peer ? api_peer_system(peer->pb) : 0;

	gw_set_number(json, "rpoInSeconds", g->rpo_s);
	gw_set_id(json, "protectionDomainId", domain_of(r->view, g));
	gw_set_id(json, "remoteProtectionDomainId", g->remote_domain);
	gw_set_id(json, "peerMdmId", g->peer);
	gw_set_id(json, "remoteId", g->uid);
	gw_set_id(json, "remoteMdmId", system);
	gw_set_id(json, "destinationSystemId", system);
	describe_states(g, json);
	api_describe_failover(g, json);
}

json_t *api_group_progress(const Pb__GroupStatus *g)
{
	if (g->point || !g->progress || !g->progress->size_bytes)
		return json_real(g->point ? 1 : 0);
	/* All the data may have arrived before the point is committed. */
	return json_real(0.99 * (double)g->progress->done_bytes / (double)g->progress->size_bytes);
}

static void statistics(struct gw_request *r, const struct gw_object *o, json_t *json)
{
	const Pb__GroupStatus *g = o->pb;
	json_t *pairs = json_array();

	for (size_t i = 0; i < g->n_members; i++)
		json_array_append_new(pairs, gw_json_id(g->members[i]->volume));
	gw_set(json, "rplPairIds", pairs);
	gw_set_number(json, "numOfRplPairs", g->n_members);
	gw_set(json, "initialCopyProgress", api_group_progress(g));
	gw_set_number(json, "lagPersistentInMillis", g->lag_ms);
	gw_set_number(json, "lagAppliedInMillis", g->lag_ms);
	gw_set_number(json, "lagReceivedInMillis", g->lag_ms);
	gw_set_bool(json, "rplCgRpoCompliance", (g->point || !g->n_members) && !g->rpo_violated);
}

/* ---------------------------------------------------------------- actions */

static bool find_peer(struct api_call *c, uint64_t *ret_peer)
{
	const struct gw_table *peers = api_replication_table(c->r, GW_PEERS);
	uint64_t system = 0;

	*ret_peer = api_number(c, "peerMdmId");
	if (!peers || *ret_peer)
		return peers;
	if (!api_has(c, "destinationSystemId"))
		return gw_fail(c->r, 400, GW_E_SYNTAX,
			       "Missing parameter peerMdmId or destinationSystemId");
	if (!api_parse_id(c->r, api_text(c, "destinationSystemId"), &system))
		return false;
	GW_EACH_IN(peers, o)
		if (api_peer_system(o->pb) == system)
			*ret_peer = o->id;
	return *ret_peer || api_fail_not_found(c->r, &api_peer);
}

static bool await_creation(struct api_call *c, uint64_t id)
{
	const struct gw_table *all = api_replication_reload(c->r) ? groups(c->r) : NULL;
	const Pb__GroupStatus *g = NULL;

	if (!all)
		return false;
	GW_EACH_IN(all, o)
		if (((const Pb__GroupStatus *)o->pb)->id == id)
			g = o->pb;
	g = api_group_await(c, g ? g->uid : 0, api_group_is_answered);
	if (!g || !g->announced)
		return g && api_group_undo(c, g, REPLICATION_OP(DELETE),
					   &(Pb__CmdReplication)PB__CMD_REPLICATION__INIT);
	gw_set_id(c->result, "id", g->uid);
	return true;
}

static bool create(struct api_call *c)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;

	if (!find_peer(c, &cmd.peer))
		return false;
	if (api_has(c, "remoteProtectionDomainId") &&
	    !api_parse_id(c->r, api_text(c, "remoteProtectionDomainId"), &cmd.remote_domain))
		return false;
	cmd.name = api_new_name(c);
	cmd.rpo_s = api_number(c, "rpoInSeconds");
	cmd.domain = api_number(c, "protectionDomainId");
	cmd.pool = api_text(c, "destinationStoragePoolName");
	if (api_number(c, "activityMode")) {
		cmd.paused = PB__TOGGLE__TOGGLE_ON;
		cmd.pause_kind = KIND(INACTIVE);
	}
	if (api_group_submit(c, 0, REPLICATION_OP(CREATE), &cmd))
		return await_creation(c, c->created);
	return c->refusal == ASH_E_EXISTS &&
	       gw_fail(c->r, 500, GW_E_PARAMETERS,
		       "The Replication Consistency Group already exists");
}

static bool rename_group(struct api_call *c)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;

	cmd.name = api_text(c, "newName");
	return api_group_submit(c, ((const Pb__GroupStatus *)c->object->pb)->id,
				REPLICATION_OP(SET), &cmd);
}

/* A target shows the new RPO once the source has announced it. */
static bool set_rpo(struct api_call *c)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;
	const Pb__GroupStatus *g = c->object->pb;

	cmd.rpo_s = api_number(c, "rpoInSeconds");
	if (!cmd.rpo_s)
		return gw_fail(c->r, 500, GW_E_RANGE, "rpoInSeconds must be positive");
	return api_group_submit_to_source(c, g, REPLICATION_OP(SET), &cmd) &&
	       (!cmd.forward || api_group_await(c, g->uid, api_group_is_answered));
}

/* Resuming a group that is failed over would be a reverse. */
static bool set_pause(struct api_call *c, bool on, Pb__PauseKind kind)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;
	const Pb__GroupStatus *g = c->object->pb;
	bool by_mode = kind <= KIND(TRACKING) && g->pause_kind <= KIND(TRACKING);

	if (ash_pause_holds(g->pause_kind))
		return gw_fail(c->r, 500, GW_E_STATE,
			       "The group is failed over; reverse or restore it");
	if (!on && (!api_group_is_in(g, "paused") || (g->pause_kind != kind && !by_mode)))
		return api_already_set(c);
	if (!on && !g->paused)
		return gw_fail(c->r, 500, GW_E_STATE,
			       "The group was stopped on the peer; send this action there");
	cmd.paused = on ? PB__TOGGLE__TOGGLE_ON : PB__TOGGLE__TOGGLE_OFF;
	cmd.pause_kind = kind;
	return api_group_submit(c, g->id, REPLICATION_OP(SET), &cmd);
}

static bool pause_group(struct api_call *c)
{
	return set_pause(c, api_number(c, "on"),
			 api_number(c, "pauseMode") ? KIND(TRACKING) : KIND(PLAIN));
}

static bool freeze(struct api_call *c)
{
	return set_pause(c, api_number(c, "on"), KIND(FROZEN));
}

static bool terminate(struct api_call *c)
{
	return set_pause(c, api_number(c, "on"), KIND(INACTIVE));
}

/* For a step that the action can do without. A refusal of the role is repeated by the next. */
static bool try_at_source(struct api_call *c, const Pb__GroupStatus *g, Pb__ReplicationOp op)
{
	bool done = api_group_submit_to_source(c, g, op,
					       &(Pb__CmdReplication)PB__CMD_REPLICATION__INIT);

	if (!done)
		gw_clear_error(c->r);
	return done;
}

static bool remove_group(struct api_call *c)
{
	const Pb__GroupStatus *g = c->object->pb;
	bool follows = !g->n_members;

	/* A source would announce its empty group again. */
	if (follows && !api_group_is_source(g))
		follows = can_forward(c) && try_at_source(c, g, REPLICATION_OP(DELETE));
	if (!follows)
		gw_set_text(c->result, "note",
			    "the peer keeps its group until it is removed there too");
	if (api_group_order(c, REPLICATION_OP(DELETE), false))
		return true;
	/* A target may already have followed its source. */
	if (c->refusal == ASH_E_NOT_FOUND)
		gw_clear_error(c->r);
	return c->refusal == ASH_E_NOT_FOUND;
}

static bool sync_now(struct api_call *c)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;
	const Pb__GroupStatus *g = c->object->pb;

	if (!(g->n_members ? api_group_submit_to_source(c, g, REPLICATION_OP(SYNC), &cmd)
			   : api_already_set(c)))
		return false;
	gw_set(c->result, "syncNowKey", json_sprintf("%" PRIu64, c->created));
	return true;
}

static bool query_sync(struct api_call *c)
{
	const Pb__GroupStatus *g = c->object->pb;

	gw_set_text(c->result, "syncNowState",
		    g->point >= api_number(c, "syncNowKey") &&
				    !ASH_PB_FIND(g, members, seeding, true)
			    ? "Done"
			    : "InProgress");
	return true;
}

static bool has_requested_point(const struct api_call *c, const Pb__GroupStatus *g)
{
	return g->point >= c->created && !ASH_PB_FIND(g, members, seeding, true);
}

/* As in ScaleIO, they are at the target. A point that takes too long is not waited for. */
static bool create_snapshots(struct api_call *c)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;
	const Pb__GroupStatus *g = c->object->pb;
	bool current;

	if (!can_forward(c))
		return gw_fail(c->r, 500, GW_E_STATE,
			       "Snapshots of a group need the feature replication-recovery; run "
			       "`ashlar system upgrade`");
	current = try_at_source(c, g, REPLICATION_OP(SYNC));
	if (current && !(g = api_group_await(c, g->uid, has_requested_point)))
		return false;
	current = current && has_requested_point(c, g);
	cmd.forward = api_group_is_source(g);
	if (!api_group_submit(c, g->id, REPLICATION_OP(SNAPSHOT), &cmd))
		return false;
	gw_set_id(c->result, "snapshotGroupId", c->created);
	if (!current && !json_object_get(c->result, "note"))
		gw_set(c->result, "note",
		       json_sprintf("no new recovery point has arrived; the snapshots are of "
				    "point %" PRIu64 ", which is %" PRIu64 " s old",
				    g->point, g->lag_ms / 1000));
	return true;
}

static bool test(struct api_call *c)
{
	return api_group_order(
		c, api_number(c, "on") ? REPLICATION_OP(TEST) : REPLICATION_OP(END_TEST), false);
}

static const struct api_param on[] = {{"on", API_BOOL, .implied = "true"}, {0}};

static const struct api_param pause_params[] = {
	{"on", API_BOOL, .implied = "true"},
	{"pauseMode", API_CHOICE, .choices = "StopDataTransfer|OnlyTrackChanges"},
	{0},
};

static const struct api_param create_params[] = {
	{"name", .type = API_NAME},
	{"rpoInSeconds", API_NUMBER, .required = true},
	{"protectionDomainId", API_ID, .of = &api_domain},
	{"remoteProtectionDomainId", .type = API_TEXT},
	{"peerMdmId", API_ID, .of = &api_peer},
	{"destinationSystemId", .type = API_TEXT},
	{"destinationStoragePoolName", .type = API_NAME},
	{"activityMode", API_CHOICE, .choices = "Active|Inactive"},
	{0},
};

static const struct api_action actions[] = {
	{"remove" GROUP, remove_group, NULL},
	{"rename" GROUP, rename_group, API_NEW_NAME("newName")},
	{"Modify" GROUP "Rpo", set_rpo, API_PARAMS({"rpoInSeconds", API_NUMBER, .required = true})},
	{"pause" GROUP, pause_group, pause_params},
	{"resume" GROUP, pause_group, NULL},
	{"freezeApply" GROUP, freeze, on},
	{"unfreezeApply" GROUP, freeze, NULL},
	{"terminate" GROUP, terminate, on},
	{"activate" GROUP, terminate, NULL},
	{"syncNow" GROUP, sync_now, NULL},
	{"querySyncNow" GROUP, query_sync,
	 API_PARAMS({"syncNowKey", API_NUMBER, .required = true})},
	{"create" GROUP "Snapshots", create_snapshots, API_PARAMS({"force", .type = API_BOOL})},
	{"switchover" GROUP, api_switch_over, NULL},
	{"failover" GROUP, api_fail_over, NULL},
	{"reverse" GROUP, api_reverse, NULL},
	{"restore" GROUP, api_restore, NULL},
	{"testFailover" GROUP, test, on},
	{"testFailoverStop" GROUP, test, NULL},
	{"set" GROUP "Consistent", api_already_set, NULL},
	{"modify" GROUP "TargetVolumeAccessMode", api_already_set,
	 API_PARAMS({"targetVolumeAccessMode", .required = true, .only = "ReadOnly",
		     .why = "to deny all access, do not map the volumes"})},
	{0},
};

const struct api_type api_replication_group = {
	.name = GROUP,
	.noun = "Replication Consistency Group",
	.table = groups,
	.belongs = api_group_belongs,
	.statistics = statistics,
	.not_found = GW_E_NOT_FOUND,
	.describe = describe,
	.children = API_CHILDREN("ReplicationPair"),
	.create = {"create", create, create_params},
	.actions = actions,
};
