// SPDX-License-Identifier: MIT
/* Target nodes, and which of them owns each published volume. */
#include <string.h>

#include "common/base/clean.h"
#include "common/map/classes.h"
#include "common/map/targets/publication.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/state/gate.h"

static const char *node_name(const struct mdm_state *st, uint64_t sdc)
{
	return mdm_name(st, PB__KIND__KIND_SDC, sdc);
}

Pb__Targets *mdm_targets_edit(struct mdm_state *st)
{
	if (!st->secrets->targets)
		st->secrets->targets = ash_pb_clone(mdm_targets(st));
	st->changed = true;
	return st->secrets->targets;
}

struct ash_error mdm_no_such_target_node(const struct mdm_state *st, uint64_t sdc)
{
	if (!mdm_sdc(st, sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, sdc);
	return ash_error_for("sdc", ASH_E_NOT_FOUND,
			     "SDC \"%s\" is not a target node; see `ashlar target list-nodes`",
			     node_name(st, sdc));
}

/* ---------------------------------------------------------------- nodes */

static struct ash_error check_add(const struct mdm_state *st, uint64_t sdc)
{
	if (!mdm_sdc(st, sdc) || mdm_sdc_is_temporary(st, sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, sdc);
	if (!mdm_target_node(st, sdc) && mdm_targets(st)->n_nodes >= MDM_TARGET_NODES_MAX)
		return ash_error_make(ASH_E_CAPACITY, "a system has at most %d target nodes",
				      MDM_TARGET_NODES_MAX);
	return ash_error_ok();
}

/* A node may leave only if it owns nothing, and be drained only if its volumes can move. */
static struct ash_error check_leave(const struct mdm_state *st, const Pb__TargetNode *node,
				    bool remove)
{
	const char *name = node_name(st, node->sdc);
	const Pb__Targets *t = mdm_targets(st);
	struct mdm_target_load load = {0};

	MDM_EACH_TARGET(st, pub) {
		const Pb__HostGroup *group = mdm_host_group(st, pub->volume);
		const char *noun = mdm_target_noun(pub), *label = mdm_target_label(st, pub);

		if (pub->owner != node->sdc && pub->next_owner != node->sdc)
			continue;
		if (!mdm_target_choose(st, &load, pub, group, 1ull << node->index, false))
			return ash_error_make(
				ASH_E_IN_USE,
				"no other target node can take %s \"%s\" from "
				"\"%s\"; start or resume one with an %s portal, or %s",
				noun, label, name, mdm_protocol_name(pub->protocol),
				group ? "change or delete the group" : "unpublish the volume");
		if (remove)
			return ash_error_make(ASH_E_IN_USE,
					      "target node \"%s\" owns %s \"%s\"; run `ashlar "
					      "target drain-node %s` first",
					      name, noun, label, name);
	}
	for (size_t i = 0; remove && i < t->n_groups; i++)
		for (size_t n = 0; n < t->groups[i]->n_nodes; n++)
			if (t->groups[i]->nodes[n] == node->sdc)
				return ash_error_make(
					ASH_E_IN_USE,
					"target node \"%s\" is among the nodes of host "
					"group \"%s\"; see `ashlar host-group set --help`",
					name, t->groups[i]->name);
	return ash_error_ok();
}

static struct ash_error node_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdTargetNode *c = body;
	const Pb__TargetNode *node = mdm_target_node(st, c->sdc);

	if ((unsigned)c->op > PB__TARGET_NODE_OP__NODE_RESUME)
		return ash_error_make(ASH_E_INVALID, "unknown operation %d", c->op);
	if (c->op == PB__TARGET_NODE_OP__NODE_ADD)
		return check_add(st, c->sdc);
	if (!node)
		return mdm_no_such_target_node(st, c->sdc);
	if (c->op == PB__TARGET_NODE_OP__NODE_RESUME)
		return ash_error_ok();
	return check_leave(st, node, c->op == PB__TARGET_NODE_OP__NODE_REMOVE);
}

static void node_add(Pb__Targets *t, uint64_t sdc)
{
	Pb__TargetNode *node = ash_xcalloc(1, sizeof(*node));
	uint64_t used = 1;
	size_t at;

	for (size_t i = 0; i < t->n_nodes; i++)
		used |= 1ull << t->nodes[i]->index;
	pb__target_node__init(node);
	node->sdc = sdc;
	node->index = (uint32_t)__builtin_ctzll(~used);
	t->nodes = mdm_list_grow(t->nodes, t->n_nodes);
	for (at = t->n_nodes++; at && t->nodes[at - 1]->sdc > sdc; at--)
		t->nodes[at] = t->nodes[at - 1];
	t->nodes[at] = node;
}

static void node_remove(Pb__Targets *t, Pb__TargetNode *node)
{
	size_t kept = 0;

	for (size_t i = 0; i < t->n_nodes; i++)
		if (t->nodes[i] != node)
			t->nodes[kept++] = t->nodes[i];
	t->n_nodes = kept;
	ash_pb_free(node);
}

static void node_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdTargetNode *c = body;
	Pb__Targets *t = mdm_targets_edit(st);
	Pb__TargetNode *node = mdm_target_node(st, c->sdc);

	res->id = c->sdc;
	if (!node)
		node_add(t, c->sdc);
	else if (c->op == PB__TARGET_NODE_OP__NODE_REMOVE)
		node_remove(t, node);
	else if (c->op != PB__TARGET_NODE_OP__NODE_ADD)
		node->drained = c->op == PB__TARGET_NODE_OP__NODE_DRAIN;
	if (node && c->op == PB__TARGET_NODE_OP__NODE_RESUME)
		node->fault = PB__TARGET_FAULT__FAULT_NONE;
}

const struct mdm_verb mdm_verb_target_node = {node_check, node_apply};

/* ---------------------------------------------------------------- ownership */

/* The new mapping gets the limits of the old one, or else @kept. */
static void remap(struct mdm_state *st, uint64_t volume, uint64_t sdc, bool read_only,
		  Pb__Limits *kept)
{
	Pb__CmdMap map = PB__CMD_MAP__INIT;
	struct mdm_result mapped = {0};
	const Pb__Mapping *old;
	Pb__Limits limits;

	map.limits = kept;
	while ((old = mdm_volume_mapping(st, volume, false))) {
		if (ash_own_limits(old)) {
			limits = *ash_own_limits(old);
			map.limits = &limits;
		}
		mdm_apply_unmap(st, mdm_mapping(st, old->id), false);
	}
	map.volume = volume;
	map.sdc = sdc;
	map.read_only = read_only;
	map.probe = PB__MAPPING_PROBE__PROBE_OFF;
	mdm_verb_map.apply(st, &map, &mapped);
}

static void set_owner(struct mdm_state *st, Pb__Publication *pub, uint64_t sdc)
{
	pub->owner = sdc;
	pub->next_owner = pub->revoked = 0;
	pub->generation = st->making;
	mdm_publication_withdraw_clear(st, pub);
}

void mdm_publication_assign(struct mdm_state *st, Pb__Publication *pub, uint64_t sdc)
{
	set_owner(st, pub, sdc);
	MDM_EACH_UNIT(st, pub, unit) {
		set_owner(st, unit, sdc);
		unit->pinned = pub->pinned;
		if (unit->suspended || mdm_publication_is_stale(st, unit))
			continue;
		remap(st, unit->volume, sdc, unit->read_only, unit->limits);
		remap(st, unit->reservations, sdc, false, NULL);
	}
}

static void plan_move(struct mdm_state *st, Pb__Publication *target, uint64_t sdc, bool pinned)
{
	target->next_owner = sdc;
	target->pinned = pinned;
	MDM_EACH_UNIT(st, target, unit) {
		unit->next_owner = sdc;
		unit->pinned = pinned;
	}
}

const Pb__TargetNode *mdm_target_place(const struct mdm_state *st, const Pb__Publication *target,
				       const Pb__HostGroup *group)
{
	struct mdm_target_load load;

	mdm_target_load(st, &load);
	return mdm_target_choose(st, &load, target, group, 0, true);
}

struct ash_error mdm_check_movable(const struct mdm_state *st, const Pb__Publication *target)
{
	uint64_t pool = mdm_publication_outage(st, target);

	/* Older MDMs accept a move, so until the upgrade the leader cancels it instead. */
	if (!pool || !mdm_gate_enabled(st, ASH_GATE_TARGET_OPTIONS))
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "%s \"%s\" cannot move while pool \"%s\" has unavailable PGs, "
			      "because its owner could not be fenced; see `ashlar status`",
			      mdm_target_noun(target), mdm_target_label(st, target),
			      mdm_name(st, PB__KIND__KIND_POOL, pool));
}

static struct ash_error move_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdTargetMove *c = body;
	const Pb__Publication *pub = mdm_target_or_unit(st, c->volume);
	const Pb__TargetNode *node = mdm_target_node(st, c->sdc);

	if (!pub)
		return mdm_not_published(st, c->volume);
	if (pub->host_group)
		return ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" moves only with host group \"%s\"; see `ashlar "
			"host-group move --help`",
			mdm_target_label(st, pub), mdm_host_group(st, pub->host_group)->name);
	if (!c->sdc)
		return ash_error_ok();
	if (!node)
		return mdm_no_such_target_node(st, c->sdc);
	if (node->drained)
		return ash_error_make(
			ASH_E_STATE,
			"target node \"%s\" is drained; run `ashlar target resume-node "
			"%s` first",
			node_name(st, c->sdc), node_name(st, c->sdc));
	if (!mdm_node_can_serve(st, node, pub) || node->fault == PB__TARGET_FAULT__FAULT_STORAGE)
		return ash_error_make(ASH_E_STATE,
				      "target node \"%s\" is down, cut off from the SDSs or has no "
				      "%s portal%s; see `ashlar target list-nodes`",
				      node_name(st, c->sdc), mdm_protocol_name(pub->protocol),
				      ash_target_has_hosts(pub, true)
					      ? " for each host, with TLS where it has a key"
				      : pub->reservations ? ""
							  : " that the host group uses");
	return c->sdc == pub->owner ? ash_error_ok() : mdm_check_movable(st, pub);
}

static void move_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdTargetMove *c = body;
	Pb__Publication *pub = mdm_target_or_unit(st, c->volume);

	mdm_targets_edit(st);
	res->id = c->volume;
	if (c->sdc)
		plan_move(st, pub, c->sdc == pub->owner ? 0 : c->sdc, true);
	else
		plan_move(st, pub, pub->next_owner, false);
}

const struct mdm_verb mdm_verb_target_move = {move_check, move_apply};

/* ---------------------------------------------------------------- the leader's decisions */

/* The problem that @node has had with the address of @portal; empty if none, or if it is new. */
static const char *former_problem(const Pb__TargetNode *node, const Pb__Portal *portal)
{
	for (size_t i = 0; i < node->n_rdma_portals; i++)
		if (node->rdma_portals[i]->port == portal->port &&
		    strcmp(node->rdma_portals[i]->host, portal->host) == 0)
			return node->rdma_portals[i]->problem;
	return "";
}

static void note_portal(struct mdm_state *st, const Pb__TargetNode *node, const Pb__Portal *portal)
{
	const char *name = node_name(st, node->sdc);
	char text[ASH_PORTAL_TEXT];

	if (!*former_problem(node, portal) == ash_portal_listens(portal))
		return;
	ash_portal_format(portal, text);
	if (ash_portal_listens(portal))
		mdm_event(st, PB__SEVERITY__SEV_INFO, "TARGET_RDMA_PORTAL_UP", PB__KIND__KIND_SDC,
			  name, "RDMA portal %s of target node \"%s\" is up", text, name);
	else
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "TARGET_RDMA_PORTAL_DOWN",
			  PB__KIND__KIND_SDC, name,
			  "RDMA portal %s of target node \"%s\" is down: %s", text, name,
			  portal->problem);
}

static void update_node(struct mdm_state *st, const Pb__TargetNode *c)
{
	Pb__TargetNode *node = mdm_target_node(st, c->sdc), *copy;
	const char *name = node_name(st, c->sdc);
	Pb__TargetNode old;

	if (!node)
		return;
	if (node->up && !c->up)
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "TARGET_NODE_DOWN", PB__KIND__KIND_SDC,
			  name, "target node \"%s\" stopped sending heartbeats", name);
	if (!node->up && c->up)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "TARGET_NODE_UP", PB__KIND__KIND_SDC, name,
			  "target node \"%s\" is up", name);
	if (c->fault && c->fault != node->fault)
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "TARGET_NODE_CUT_OFF", PB__KIND__KIND_SDC,
			  name, "target node \"%s\" is cut off from the %s", name,
			  c->fault == PB__TARGET_FAULT__FAULT_HOSTS ? "hosts" : "SDSs");
	for (size_t i = 0; i < c->n_rdma_portals; i++)
		note_portal(st, node, c->rdma_portals[i]);
	copy = ash_pb_clone(c);
	old = *node;
	node->up = c->up;
	node->fault = c->fault;
	node->portals = copy->portals;
	node->n_portals = copy->n_portals;
	node->tls_portals = copy->tls_portals;
	node->n_tls_portals = copy->n_tls_portals;
	node->rdma_portals = copy->rdma_portals;
	node->n_rdma_portals = copy->n_rdma_portals;
	copy->rdma_portals = old.rdma_portals;
	copy->n_rdma_portals = old.n_rdma_portals;
	copy->tls_portals = old.tls_portals;
	copy->n_tls_portals = old.n_tls_portals;
	copy->portals = old.portals;
	copy->n_portals = old.n_portals;
	ash_pb_free(copy);
}

static void hand_over(struct mdm_state *st, Pb__Publication *pub, const Pb__OwnerChange *c)
{
	const char *noun = mdm_target_noun(pub), *label = mdm_target_label(st, pub);

	if (c->sdc == pub->next_owner) {
		MDM_TARGET_EVENT(st, INFO, "TARGET_MOVED", pub,
				 "%s \"%s\" moved from target node \"%s\" to \"%s\"", noun, label,
				 node_name(st, pub->owner), node_name(st, c->sdc));
	} else if (pub->owner && c->sdc != pub->owner) {
		pub->pinned = c->pin;
		MDM_TARGET_EVENT(st, WARNING, "TARGET_TAKEOVER", pub,
				 "target node \"%s\" took over %s \"%s\" from \"%s\"",
				 node_name(st, c->sdc), noun, label, node_name(st, pub->owner));
	}
	mdm_publication_assign(st, pub, c->sdc);
}

static void confirm_clear(struct mdm_state *st, Pb__Publication *pub)
{
	const char *name = mdm_target_label(st, pub), *initiator = pub->clear->initiator;

	mdm_event(st, PB__SEVERITY__SEV_WARNING, "RESERVATIONS_CLEARED", PB__KIND__KIND_VOLUME,
		  name, "an operator cleared the reservations of %s on volume \"%s\"",
		  *initiator ? initiator : "all hosts", name);
	pub->cleared = pub->clear->id;
	mdm_publication_withdraw_clear(st, pub);
}

static void change_owner(struct mdm_state *st, const Pb__OwnerChange *c)
{
	Pb__Publication *pub = mdm_target_or_unit(st, c->volume);

	if (!pub || pub->generation != c->generation)
		return;
	if (pub->clear && c->cleared == pub->clear->id)
		confirm_clear(st, pub);
	if (pub->host_group)
		return;
	if (c->confirmed == pub->revoked)
		pub->revoked = 0;
	if (c->announce && !c->sdc)
		plan_move(st, pub, 0, false);
	if (!mdm_target_node(st, c->sdc) || !mdm_sdc(st, c->sdc))
		return;
	if (!c->announce)
		hand_over(st, pub, c);
	else if (!pub->next_owner) /* else an operator's move came first */
		plan_move(st, pub, c->sdc, false);
}

static void state_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdTargetState *c = body;
	Pb__Targets *t = mdm_targets_edit(st);

	mdm_publications_sweep(st);
	for (size_t i = t->n_nodes; i-- > 0;)
		if (!mdm_sdc(st, t->nodes[i]->sdc))
			node_remove(t, t->nodes[i]);
	for (size_t i = 0; i < c->n_nodes; i++)
		update_node(st, c->nodes[i]);
	for (size_t i = 0; i < c->n_changes; i++)
		change_owner(st, c->changes[i]);
}

const struct mdm_verb mdm_verb_target_state = {NULL, state_apply};

/* ---------------------------------------------------------------- other commands */

static struct ash_error check_mapping(const struct mdm_state *st, const Pb__Mapping *m)
{
	return m ? mdm_check_unpublished(st, m->volume) : ash_error_ok();
}

static struct ash_error check_remove(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	if (c->kind == PB__KIND__KIND_MAPPING)
		return check_mapping(st, mdm_mapping(st, c->id));
	if (c->kind != PB__KIND__KIND_SDC || !mdm_target_node(st, c->id))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_IN_USE,
		"SDC \"%s\" is a target node; run `ashlar target remove-node %s` first",
		node_name(st, c->id), node_name(st, c->id));
}

struct ash_error mdm_check_target_use(const struct mdm_state *st, const Pb__Command *cmd)
{
	if (!st->secrets->targets)
		return ash_error_ok();
	switch (cmd->c_case) {
	case PB__COMMAND__C_MAP:
		return mdm_check_unpublished(st, cmd->map->volume);
	case PB__COMMAND__C_MAP_MOVE:
		return mdm_check_unpublished(st, cmd->map_move->volume);
	case PB__COMMAND__C_REVERT:
		return mdm_check_suspended(st, cmd->revert->volume);
	case PB__COMMAND__C_UNMAP:
		return check_mapping(st, mdm_find_mapping(st, cmd->unmap->volume, cmd->unmap->sdc));
	case PB__COMMAND__C_MAP_SET:
		if (cmd->map_set->read_only)
			return check_mapping(st, mdm_mapping(st, cmd->map_set->mapping));
		break;
	case PB__COMMAND__C_VOLUME_SET:
		if (!mdm_publication(st, cmd->volume_set->volume))
			return mdm_check_unpublished(st, cmd->volume_set->volume);
		break;
	case PB__COMMAND__C_REMOVE:
		return check_remove(st, cmd->remove);
	default:
		break;
	}
	return ash_error_ok();
}
