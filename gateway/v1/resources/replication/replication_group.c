// SPDX-License-Identifier: MIT
/* Replication groups and their recovery points. */
#include <string.h>

#include "common/base/clean.h"
#include "common/map/replication/verification.h"
#include "gateway/v1/resources/replication/replication.h"

/* ---------------------------------------------------------------- output */

static void insert_groups(struct gw_table *table, const Pb__ReplicationStatus *status)
{
	v1_insert_all(table, &ash_replication_group_view,
		      &(struct ash_facts){.replication = status});
}

static bool load(struct v1_call *c, struct gw_table *table)
{
	return v1_load_replication(c, table, insert_groups);
}

static bool show_points(struct v1_call *c)
{
	const Pb__GroupStatus *g = c->object->pb;
	struct ash_subject s = v1_subject(c, c->resource, c->object);
	struct ash_objects points = {(void *const *)g->points, g->n_points};

	gw_set(c->result, "items", ash_view_array(ash_recovery_point_fields, &s, points));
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

static const struct v1_action actions[] = {
	{"recovery-points", "List the recovery points in this cluster", .reads = true,
	 .run = show_points,
	 .result = ASH_ATTRS({"items", ASH_ATTR_OBJECT, "Oldest first", .flags = ASH_ATTR_LIST,
			      .members = ash_recovery_point_fields}), .id = "getRecoveryPoints"},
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
	V1_VIEW(ash_replication_group_view),
	.load = load,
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
