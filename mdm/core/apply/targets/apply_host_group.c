// SPDX-License-Identifier: MIT
/* Host groups: their names, hosts and portals. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "mdm/core/apply/targets/targets.h"

struct ash_error mdm_no_such_host_group(uint64_t id)
{
	return ash_error_make(
		ASH_E_NOT_FOUND,
		"there is no host group with id %" PRIu64 "; see `ashlar host-group list`", id);
}

static struct mdm_hosts hosts_of(const Pb__HostGroup *group, const Pb__CmdHostGroup *c)
{
	return (struct mdm_hosts){group->target->protocol, c->initiators, c->n_initiators,
				  c->insecure};
}

/* @group with the settings of @c. The result borrows from both. */
static Pb__HostGroup with_settings(const Pb__HostGroup *group, const Pb__CmdHostGroup *c)
{
	bool all = c->op == PB__HOST_GROUP_OP__HOST_GROUP_CREATE;
	Pb__HostGroup next = *group;

	if (*c->name)
		next.name = c->name;
	if (all || c->has_networks) {
		next.networks = c->networks;
		next.n_networks = c->n_networks;
	}
	if (all || c->has_nodes) {
		next.nodes = c->nodes;
		next.n_nodes = c->n_nodes;
	}
	return next;
}

static bool keeps_node(const struct mdm_state *st, const Pb__HostGroup *group, uint64_t sdc)
{
	const Pb__TargetNode *node = mdm_target_node(st, sdc);

	return node && ash_node_has_portals(node, group->target, group);
}

/* ---------------------------------------------------------------- checks */

static struct ash_error check_name(const struct mdm_state *st, const Pb__CmdHostGroup *c)
{
	struct ash_error err = ash_error_in("name", ash_name_check("host group", c->name));
	const Pb__Targets *t = mdm_targets(st);

	for (size_t i = 0; i < t->n_groups && !ash_failed(&err); i++)
		if (t->groups[i]->id != c->id && !strcmp(t->groups[i]->name, c->name))
			err = ash_error_for("name", ASH_E_EXISTS,
					    "host group \"%s\" already exists; choose another name",
					    c->name);
	return err;
}

static struct ash_error check_portals(const struct mdm_state *st, const Pb__CmdHostGroup *c)
{
	if (c->n_networks > ASH_HOST_GROUP_NETWORKS || c->n_nodes > MDM_TARGET_NODES_MAX)
		return ash_error_invalid("networks|nodes",
					 "a host group has at most %d networks and %d nodes",
					 ASH_HOST_GROUP_NETWORKS, MDM_TARGET_NODES_MAX);
	for (size_t i = 0; i < c->n_networks; i++)
		if (!ash_network_is_valid(c->networks[i]))
			return ash_error_invalid(
				"networks",
				"\"%.64s\" is not a network such as 192.0.2.0/24 or 2001:db8::/64",
				c->networks[i]);
	for (size_t i = 0; i < c->n_nodes; i++)
		if (!mdm_target_node(st, c->nodes[i]))
			return ash_error_in("nodes", mdm_no_such_target_node(st, c->nodes[i]));
	return ash_error_ok();
}

static struct ash_error check_placeable(const struct mdm_state *st, const Pb__HostGroup *group)
{
	if (mdm_target_place(st, group->target, group))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"no target node with an %s portal%s is up; see `ashlar target "
		"list-nodes` and `ashlar target add-node --help`",
		mdm_protocol_name(group->target->protocol),
		group->n_networks || group->n_nodes ? " among the group's nodes and networks" : "");
}

static struct ash_error check_create(const struct mdm_state *st, const Pb__CmdHostGroup *c)
{
	Pb__Publication target = PB__PUBLICATION__INIT;
	Pb__HostGroup group = PB__HOST_GROUP__INIT;
	struct ash_error err = check_name(st, c);

	if (c->id)
		return ash_error_invalid("id", "the MDM chooses the id of a host group");
	if (c->protocol != PB__TARGET_PROTOCOL__TARGET_ISCSI &&
	    c->protocol != PB__TARGET_PROTOCOL__TARGET_NVME_TCP)
		return ash_error_invalid("protocol", "unknown protocol %d", c->protocol);
	if (mdm_targets(st)->n_groups >= MDM_HOST_GROUPS_MAX)
		return ash_error_because(ASH_CAUSE_COUNT_LIMIT,
					 ash_error_make(ASH_E_CAPACITY,
							"a system has at most %d host groups",
							MDM_HOST_GROUPS_MAX));
	if (!ash_failed(&err))
		err = check_portals(st, c);
	target.protocol = c->protocol;
	group.target = &target;
	group = with_settings(&group, c);
	return ash_failed(&err) ? err : check_placeable(st, &group);
}

static struct ash_error check_set(const struct mdm_state *st, const Pb__HostGroup *group,
				  const Pb__CmdHostGroup *c)
{
	struct ash_error err = *c->name ? check_name(st, c) : ash_error_ok();
	const Pb__HostGroup next = with_settings(group, c);

	if (!ash_failed(&err))
		err = check_portals(st, c);
	if (ash_failed(&err) || (!c->has_networks && !c->has_nodes) ||
	    keeps_node(st, &next, group->target->owner))
		return err;
	err = check_placeable(st, &next);
	return ash_failed(&err) ? err : mdm_check_movable(st, group->target);
}

static struct ash_error check_delete(const struct mdm_state *st, const Pb__HostGroup *group)
{
	const Pb__Publication *unit =
		ASH_PB_FIND(mdm_targets(st), publications, host_group, group->id);

	if (!unit)
		return ash_error_ok();
	return ash_error_make(ASH_E_IN_USE,
			      "volume \"%s\" is published to host group \"%s\"; run `ashlar target "
			      "unpublish %s` first",
			      mdm_target_label(st, unit), group->name, mdm_target_label(st, unit));
}

static struct ash_error check_remove_hosts(const Pb__HostGroup *group, const Pb__CmdHostGroup *c)
{
	const char *missing = mdm_hosts_missing(group->target, c->removed, c->n_removed);

	if (!c->n_removed)
		return ash_error_invalid("removed", "name at least one initiator with --initiator");
	if (!missing)
		return ash_error_ok();
	return ash_error_for("removed", ASH_E_NOT_FOUND,
			     "%.223s is not in host group \"%s\"; see `ashlar host-group show %s`",
			     missing, group->name, group->name);
}

static struct ash_error group_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdHostGroup *c = body;
	const Pb__HostGroup *group = mdm_host_group(st, c->id);
	struct mdm_hosts hosts;

	if (c->op == PB__HOST_GROUP_OP__HOST_GROUP_CREATE)
		return check_create(st, c);
	if (!group)
		return mdm_no_such_host_group(c->id);
	switch (c->op) {
	case PB__HOST_GROUP_OP__HOST_GROUP_SET:
		return check_set(st, group, c);
	case PB__HOST_GROUP_OP__HOST_GROUP_DELETE:
		return check_delete(st, group);
	case PB__HOST_GROUP_OP__HOST_GROUP_ADD_HOSTS:
		hosts = hosts_of(group, c);
		return mdm_check_hosts(st, group->target, &hosts);
	case PB__HOST_GROUP_OP__HOST_GROUP_REMOVE_HOSTS:
		return check_remove_hosts(group, c);
	default:
		return ash_error_make(ASH_E_INVALID, "unknown operation %d", c->op);
	}
}

/* ---------------------------------------------------------------- changes */

static uint64_t create(struct mdm_state *st, Pb__Targets *t, const Pb__CmdHostGroup *c)
{
	Pb__Publication target = PB__PUBLICATION__INIT;
	Pb__HostGroup draft = PB__HOST_GROUP__INIT, *group;

	draft.id = target.volume = mdm_new_id(st);
	draft.target = &target;
	draft.tenant_id = c->tenant_id;
	target.protocol = c->protocol;
	draft = with_settings(&draft, c);
	group = ash_pb_clone(&draft);
	mdm_publication_set_identity(st, group->target);
	mdm_publication_assign(st, group->target, mdm_target_place(st, group->target, group)->sdc);
	t->groups = mdm_list_grow(t->groups, t->n_groups);
	t->groups[t->n_groups++] = group;
	MDM_TARGET_EVENT(st, INFO, "HOST_GROUP_CREATED", group->target,
			 "host group \"%s\" was created as %s", group->name,
			 group->target->target_name);
	return group->id;
}

static void set(struct mdm_state *st, Pb__HostGroup **slot, const Pb__CmdHostGroup *c)
{
	const Pb__HostGroup next = with_settings(*slot, c);
	Pb__HostGroup *group = ash_pb_clone(&next);
	uint64_t from = group->target->owner, to;

	ash_pb_free(*slot);
	*slot = group;
	if ((!c->has_networks && !c->has_nodes) || keeps_node(st, group, from))
		return;
	/* Its hosts have just lost their paths to the owner, so there is nothing to drain. */
	to = mdm_target_place(st, group->target, group)->sdc;
	group->target->pinned = false;
	mdm_publication_assign(st, group->target, to);
	MDM_TARGET_EVENT(st, INFO, "TARGET_MOVED", group->target,
			 "host group \"%s\" moved from target node \"%s\" to \"%s\"", group->name,
			 mdm_name(st, PB__KIND__KIND_SDC, from),
			 mdm_name(st, PB__KIND__KIND_SDC, to));
}

static void remove_group(struct mdm_state *st, Pb__Targets *t, size_t at)
{
	Pb__HostGroup *group = t->groups[at];

	MDM_TARGET_EVENT(st, INFO, "HOST_GROUP_DELETED", group->target,
			 "host group \"%s\" was deleted", group->name);
	memmove(&t->groups[at], &t->groups[at + 1], (--t->n_groups - at) * sizeof(void *));
	ash_pb_free(group);
}

static void group_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdHostGroup *c = body;
	Pb__Targets *t = mdm_targets_edit(st);
	struct mdm_hosts hosts;
	size_t at = 0;

	if (c->op == PB__HOST_GROUP_OP__HOST_GROUP_CREATE) {
		res->id = create(st, t, c);
		return;
	}
	res->id = c->id;
	while (t->groups[at]->id != c->id)
		at++;
	hosts = hosts_of(t->groups[at], c);
	if (c->op == PB__HOST_GROUP_OP__HOST_GROUP_SET)
		set(st, &t->groups[at], c);
	else if (c->op == PB__HOST_GROUP_OP__HOST_GROUP_DELETE)
		remove_group(st, t, at);
	else if (c->op == PB__HOST_GROUP_OP__HOST_GROUP_ADD_HOSTS)
		mdm_hosts_add(st, t->groups[at]->target, &hosts);
	else
		mdm_hosts_remove(st, t->groups[at]->target, c->removed, c->n_removed);
}

const struct mdm_verb mdm_verb_host_group = {group_check, group_apply};
