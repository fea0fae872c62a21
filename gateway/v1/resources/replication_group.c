// SPDX-License-Identifier: MIT
/* Replication groups and their recovery points. */
#include <string.h>

#include "common/base/clean.h"
#include "common/map/verification.h"
#include "gateway/v1/resources/replication.h"

/* ---------------------------------------------------------------- output */

/* The API names a member by its volume, so that replaces the key. */
static void name_differences(const Pb__GroupStatus *g, const Pb__Verification *pass)
{
	for (size_t i = 0; pass && i < pass->n_differences; i++) {
		const Pb__ReplicationMember *m =
			ASH_PB_FIND(g, members, key, pass->differences[i]->key);

		pass->differences[i]->key = m ? m->volume : 0;
	}
}

static void insert_groups(struct gw_table *table, Pb__ReplicationStatus *status)
{
	for (size_t i = 0; i < status->n_groups; i++) {
		Pb__GroupStatus *g = status->groups[i];

		if (!g->totals)
			g->totals = ash_message_new(&pb__replication_totals__descriptor);
		name_differences(g, g->verification);
		name_differences(g, g->verified);
		v1_insert(table, g->id, g);
	}
}

static bool load(struct v1_call *c, struct gw_table *table)
{
	return v1_load_replication(c, table, insert_groups);
}

static void describe_members(const Pb__GroupStatus *g, json_t *json)
{
	json_t *seeding = json_array(), *oversized = json_array();

	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__ReplicationMember *m = g->members[i];
		const char *name = ash_member_peer_name(g, m);

		gw_set(json_array_get(json_object_get(json, "members"), i), "peer_volume_name",
		       *name ? gw_json_text(name) : json_null());
		if (m->seeding || m->blank)
			json_array_append_new(seeding, ash_json_id(m->volume));
		if (m->source_size)
			json_array_append_new(oversized, ash_json_id(m->volume));
	}
	gw_set(json, "seeding_volume_ids", seeding);
	gw_set(json, "oversized_volume_ids", oversized);
}

/* The status has only their names. */
static json_t *unprotected_ids(const struct v1_call *c, const Pb__GroupStatus *g)
{
	json_t *ids = json_array();

	for (size_t i = 0; i < g->n_unprotected; i++)
		GW_EACH(c->r->view, GW_KIND(VOLUME), o)
			if (!strcmp(((const Pb__Volume *)o->pb)->name, g->unprotected[i]))
				json_array_append_new(ids, ash_json_id(o->id));
	return ids;
}

static void describe(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	const Pb__GroupStatus *g = o->pb;

	describe_members(g, json);
	gw_set_text(json, "state", ash_group_state(c->r->sample->states, g));
	gw_set(json, "unprotected_volume_ids", unprotected_ids(c, g));
	if (!g->verify_interval_s)
		gw_set(json, "verify_interval_seconds", json_null());
}

static json_t *describe_point(const Pb__GroupStatus *g, const Pb__RecoveryPoint *point)
{
	json_t *snapshots = json_array();

	for (size_t i = 0; i < point->n_volumes; i++) {
		const Pb__ReplicationMember *m =
			ASH_PB_FIND(g, members, key, point->volumes[i]->key);

		if (m)
			json_array_append_new(snapshots,
					      json_pack("{s:o, s:o}", "volume_id",
							ash_json_id(m->volume), "snapshot_id",
							ash_json_id(point->volumes[i]->snapshot)));
	}
	return json_pack("{s:I, s:I, s:s, s:o}", "number", (json_int_t)point->number,
			 "taken_unix_ms", (json_int_t)point->unix_ms, "condition",
			 ash_point_condition(point), "snapshots", snapshots);
}

static bool show_points(struct v1_call *c)
{
	const Pb__GroupStatus *g = c->object->pb;
	json_t *items = json_array();

	for (size_t i = 0; i < g->n_points; i++)
		json_array_append_new(items, describe_point(g, g->points[i]));
	gw_set(c->result, "items", items);
	return true;
}

/* ---------------------------------------------------------------- changes */

/* In the command, "" means that the pool stays. */
static bool check_pool_name(struct v1_call *c, Pb__Request *req)
{
	if (c->object && json_is_null(json_object_get(c->args, "peer_pool_name")))
		return v1_fail(c, V1_INVALID, "peer_pool_name",
			       "peer_pool_name can be changed, but not removed");
	return true;
}

static bool check_creation(struct v1_call *c, Pb__Request *req)
{
	const struct gw_table *peers = v1_objects(c, &v1_peer);

	if (peers && !gw_table_find(peers, v1_id(c, "peer_id")))
		return v1_fail(c, V1_NOT_FOUND, "peer_id",
			       "peer_id is %s, but there is no peer with that id",
			       v1_text(c, "peer_id"));
	return peers && check_pool_name(c, req);
}

static bool name_first_copy(struct v1_call *c)
{
	return !json_array_size(json_object_get(c->args, "members")) ||
	       v1_started(c, &v1_replication_sync, c->created, 1);
}

/* The group may have been deleted since the command. */
static bool started(struct v1_call *c, const struct v1_operation *kind, uint64_t goal)
{
	return !c->object || v1_started(c, kind, c->object->id, goal);
}

static bool name_sync(struct v1_call *c)
{
	return started(c, v1_flag(c, "full") ? &v1_replication_full_copy : &v1_replication_sync,
		       c->created);
}

static bool name_verification(struct v1_call *c)
{
	return started(c, &v1_replication_verify, c->created);
}

static bool name_failover(struct v1_call *c)
{
	return started(c, &v1_replication_failover, 0);
}

static bool name_failback(struct v1_call *c)
{
	return started(c, &v1_replication_failback, 0);
}

static bool show_clones(struct v1_call *c)
{
	const Pb__GroupStatus *g = c->object ? c->object->pb : NULL;
	json_t *ids = json_array();

	for (size_t i = 0; g && i < g->n_test_volumes; i++)
		json_array_append_new(ids, ash_json_id(g->test_volumes[i]));
	gw_set(c->result, "volume_ids", ids);
	return true;
}

/* clang-format off */
#define OP(name) "replication.op=REPLICATION_" #name " replication.group=$id"
#define FORCE(name, help) name, ASH_ATTR_BOOL, help, ASH_DEFAULT(false), .input = "replication.force"
#define POINT \
	"point", ASH_ATTR_NUMBER, "Number of the recovery point; by default the newest", .min = 1, \
	.input = "replication.point"
#define MEMBERS(table) \
	ASH_ATTRS({"members", ASH_ATTR_OBJECT, "The volumes", .members = (table), \
		   .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .input = "replication.members"})

static const struct ash_attr leaving_member[] = {
	{"volume_id", ASH_ATTR_ID, "A member, or an unprotected volume", .flags = ASH_ATTR_REQUIRED,
	 .refers = "volume", .stored = "volume"},
	{0},
};

static const struct ash_attr point_snapshot[] = {
	{"volume_id", ASH_ATTR_ID, "The member", .refers = "volume"},
	{"snapshot_id", ASH_ATTR_ID, "Its snapshot in this point", .refers = "volume"},
	{0},
};

static const struct ash_attr point_attrs[] = {
	{"number", ASH_ATTR_NUMBER, "Counts the group's points"},
	{"taken_unix_ms", ASH_ATTR_NUMBER, "It has every write acknowledged before this time",
	 ASH_UNIT_UNIX_MS},
	{"condition", ASH_ATTR_CHOICE, "Whether a data loss or a verification has put it in doubt",
	 .choices = "ok|damaged|differs"},
	{"snapshots", ASH_ATTR_OBJECT, "One for each volume", .flags = ASH_ATTR_LIST,
	 .members = point_snapshot},
	{0},
};

static const struct v1_action actions[] = {
	{"recovery-points", "List the recovery points in this cluster", .reads = true,
	 .run = show_points,
	 .result = ASH_ATTRS({"items", ASH_ATTR_OBJECT, "Oldest first", .flags = ASH_ATTR_LIST,
			      .members = point_attrs}), .id = "getRecoveryPoints"},
	{"add-volumes", "At the source: add volumes, which join the points once they are copied",
	 MEMBERS(ash_replication_member_attrs), OP(ADD_VOLUMES),
	 .id = "addVolumesToReplicationGroup"},
	{"remove-volumes", "At the source: take volumes out; the target keeps its copies",
	 MEMBERS(leaving_member), OP(REMOVE_VOLUMES), .id = "removeVolumesFromReplicationGroup"},
	{"sync", "At the source: send a recovery point with every write acknowledged so far",
	 ASH_ATTRS({FORCE("restart", "Abandon the point that is being sent")},
		   {"full", ASH_ATTR_BOOL, "Send all data again, instead of the changes",
		    ASH_DEFAULT(false), .feature = ASH_GATE_VERIFICATION, .input = "replication.full"}),
	 OP(SYNC), .finish = name_sync},
	{"cancel-full-copy", "At the source: withdraw a requested full copy, and send the changes",
	 NULL, OP(CANCEL_FULL), ASH_GATE_VERIFICATION, .finish = name_sync,
	 .id = "cancelReplicationFullCopy"},
	{"verify", "At the source: compare both copies. The operation fails unless they are equal",
	 NULL, OP(VERIFY), ASH_GATE_VERIFICATION, .finish = name_verification},
	{"cancel-verify", "End the running verification", NULL, OP(CANCEL_VERIFY),
	 ASH_GATE_VERIFICATION, .id = "cancelReplicationVerification"},
	{"pause", "Stop sending or accepting recovery points",
	 ASH_ATTRS({FORCE("discard", "Free the target's incomplete point, or all of the source's")}),
	 OP(SET) " replication.paused=TOGGLE_ON"},
	{"resume", "Resume a group that was paused in this cluster", NULL,
	 OP(SET) " replication.paused=TOGGLE_OFF"},
	{"failover", "At the source: hand the unmapped volumes over to the peer without data loss",
	 NULL, OP(FAILOVER), .finish = name_failover, .id = "failOverReplicationGroup"},
	{"cancel-failover", "Keep the volumes here after all", NULL, OP(CANCEL_FAILOVER),
	 .id = "cancelReplicationFailover"},
	{"promote", "At the target: become the source, after a disaster",
	 ASH_ATTRS({FORCE("force", "Accept the loss of the writes since the point; needed")}, {POINT}),
	 OP(PROMOTE)},
	{"failback", "At the old source: become a target of the promoted peer",
	 ASH_ATTRS({FORCE("force", "Confirm that this cluster's volumes are replaced; needed")}),
	 OP(FAILBACK), .finish = name_failback, .id = "failBackReplicationGroup"},
	{"test", "At the target: clone a recovery point while replication continues",
	 ASH_ATTRS({POINT},
		   {"suffix", ASH_ATTR_NAME, "The clones' names end in it; by default test",
		    .input = "replication.suffix"}),
	 OP(TEST), .finish = show_clones,
	 .result = ASH_ATTRS({"volume_ids", ASH_ATTR_ID, "The clones", .flags = ASH_ATTR_LIST,
			      .refers = "volume"})},
	{"end-test", "Delete the clones of a test", ASH_ATTRS({FORCE("force", "Unmap them first")}),
	 OP(END_TEST), .id = "endReplicationTest"},
	{0},
};

static const struct ash_attr delete_params[] = {
	{"keep_points", ASH_ATTR_BOOL, "Keep the recovery points as ordinary snapshots",
	 ASH_DEFAULT(false), .feature = ASH_GATE_REPLICATION_RECOVERY,
	 .input = "replication.keep_points"},
	{0},
};

const struct v1_resource v1_replication_group = {
	.table = &ash_replication_group_table,
	.load = load,
	.describe = describe,
	.create = V1_ACTION(.help = "Replicate volumes to a peer", .feature = ASH_GATE_REPLICATION,
			    .request = "replication.op=REPLICATION_CREATE",
			    .prepare = check_creation, .finish = name_first_copy),
	.patch = V1_ACTION(.help = "Change a replication group", .request = OP(SET),
			   .prepare = check_pool_name),
	.remove = V1_ACTION(.help = "Delete a replication group in this cluster; its volumes remain",
			    .params = delete_params, .request = OP(DELETE)),
	.actions = actions,
};
/* clang-format on */
