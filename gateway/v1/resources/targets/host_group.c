// SPDX-License-Identifier: MIT
/* Host groups. Their volumes are targets with a host_group_id. */
#include "gateway/v1/resources/targets/target.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	return v1_load_targets(c, table, &ash_host_group_view);
}

/* ---------------------------------------------------------------- operations */

/* @goal is the node that is to own it; 0 for any. */
static bool poll_group(struct v1_call *c, uint64_t id, uint64_t goal, bool suspend,
		       struct v1_progress *p)
{
	const struct gw_table *groups = v1_objects(c, &v1_host_group);
	const struct gw_table *targets = groups ? v1_objects(c, &v1_target) : NULL;
	const struct gw_object *o = targets ? gw_table_find(groups, id) : NULL;
	const Pb__Publication *t = o ? ((Pb__HostGroup *)o->pb)->target : NULL;

	if (!t || (goal && goal != (t->next_owner ? t->next_owner : t->owner))) {
		p->state = V1_FAILED;
		snprintf(p->detail, sizeof(p->detail), "%s",
			 t ? "another node owns the host group" : "the host group was deleted");
	} else if (goal && t->next_owner) {
		snprintf(p->detail, sizeof(p->detail), "waiting for the owner to release it");
	} else {
		v1_poll_units(targets, id, suspend, p);
	}
	return targets;
}

static bool poll_serve(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	return poll_group(c, id, goal, false, p);
}

static bool poll_suspend(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	return poll_group(c, id, 0, true, p);
}

const struct v1_operation v1_serve_host_group = {"serve-group", "host-group", poll_serve, NULL};
const struct v1_operation v1_suspend_host_group = {"suspend-group", "host-group", poll_suspend,
						   NULL};

/* ---------------------------------------------------------------- changes */

static bool prepare_add_hosts(struct v1_call *c, Pb__Request *req)
{
	Pb__CmdHostGroup *cmd = req->admin->command->host_group;

	v1_copy_secrets(c, cmd->initiators, cmd->n_initiators);
	return true;
}

static bool prepare_serve(struct v1_call *c, Pb__Request *req)
{
	return v1_started(c, &v1_serve_host_group, c->object->id, v1_id(c, "node_id"));
}

static bool prepare_suspend(struct v1_call *c, Pb__Request *req)
{
	return v1_started(c, &v1_suspend_host_group, c->object->id, 0);
}

/* clang-format off */
static const struct v1_action actions[] = {
	{"add-hosts", "Admit hosts, or change their secrets",
	 ASH_ATTRS({"initiators", ASH_ATTR_OBJECT, "The hosts",
		    .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .max_items = V1_INITIATORS_MAX,
		    .members = v1_new_initiator, .input = "host_group.initiators"},
		   {V1_INSECURE, .input = "host_group.insecure"}),
	 "host_group.op=HOST_GROUP_ADD_HOSTS host_group.id=$id", .prepare = prepare_add_hosts,
	 .id = "addHostGroupHosts"},
	{"remove-hosts", "Remove hosts, and close their sessions",
	 ASH_ATTRS({"initiators", ASH_ATTR_TEXT, "IQNs or host NQNs",
		    .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .min = 1, .max = 223,
		    .max_items = V1_INITIATORS_MAX, .input = "host_group.removed"}),
	 "host_group.op=HOST_GROUP_REMOVE_HOSTS host_group.id=$id", .id = "removeHostGroupHosts"},
	{"move", "Move it and its volumes to another node, and pin it there",
	 ASH_ATTRS({"node_id", ASH_ATTR_ID, "The node", .flags = ASH_ATTR_REQUIRED,
		    .refers = "target-node", .input = "target_move.sdc"}),
	 "target_move.volume=$id", .prepare = prepare_serve},
	{"unpin", "Let the MDM place it again", NULL, "target_move.volume=$id"},
	{"suspend", "Suspend all its volumes", NULL, V1_SUSPEND, .prepare = prepare_suspend},
	{"resume", "Serve its suspended volumes again", ASH_ATTRS(V1_RESUME_ACCESS), V1_RESUME,
	 .prepare = prepare_serve},
	{0},
};

const struct v1_resource v1_host_group = {
	V1_VIEW(ash_host_group_view),
	.load = load,
	.create = V1_ACTION(.help = "Create a host group, without hosts or volumes",
			    .request = "host_group", .feature = ASH_GATE_HOST_GROUPS),
	.patch = V1_ACTION(.help = "Rename it, or change its portals. Hosts lose their paths through others",
			   .request = "host_group.op=HOST_GROUP_SET host_group.id=$id"),
	.remove = V1_ACTION(.help = "Delete a host group that has no volumes",
			    .request = "host_group.op=HOST_GROUP_DELETE host_group.id=$id"),
	.actions = actions,
};
/* clang-format on */
