// SPDX-License-Identifier: MIT
/* The commands that a peer with remote control may give for a group that it shares. */
#include "common/base/clean.h"
#include "mdm/core/apply/replication/group_recovery.h"

#define OP(name) PB__REPLICATION_OP__REPLICATION_##name

bool mdm_group_op_can_be_ordered(Pb__ReplicationOp op)
{
	return op == OP(SET) || op == OP(REMOVE_VOLUMES) || op == OP(SYNC) || op == OP(SNAPSHOT) ||
	       op == OP(DELETE);
}

/* For ash_pb_free(). A member that has already left is skipped, so an order can be repeated. */
static Pb__CmdReplication *command_of(const Pb__ReplicationGroup *g, const Pb__PeerOrder *order)
{
	Pb__CmdReplication *c = ash_pb_clone(&(Pb__CmdReplication)PB__CMD_REPLICATION__INIT);

	c->op = order->op;
	c->group = g->id;
	c->rpo_s = order->rpo_s;
	for (size_t i = 0; i < order->n_keys; i++) {
		const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, order->keys[i]);
		Pb__ReplicationMember named = PB__REPLICATION_MEMBER__INIT;

		if (!m)
			continue;
		named.volume = m->volume;
		MDM_LIST_ADD(c, members, &named);
	}
	return c;
}

struct ash_error mdm_check_order(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				 const Pb__CmdSdr *c)
{
	struct ash_error err =
		mdm_gate_require(st, ASH_GATE_REPLICATION_RECOVERY, "a command from a peer");
	const Pb__Peer *peer = c->remote ? mdm_remote(st, c->remote->id) : NULL;
	Pb__CmdReplication *command;

	if (ash_failed(&err))
		return err;
	if (!g || !peer || g->peer != peer->id)
		return ash_error_make(ASH_E_NOT_FOUND, "the replication group was deleted");
	if (!peer->remote_control)
		return ash_error_make(ASH_E_DENIED, "it has not granted remote control");
	if (!mdm_group_op_can_be_ordered(c->order->op) || c->order->n_keys > MDM_GROUP_MAX)
		return ash_error_make(ASH_E_INVALID, "a peer cannot give that command");
	if (c->order->op == OP(DELETE) && (g->n_members || g->transfer))
		return ash_error_make(ASH_E_IN_USE, "replication group \"%s\" still has volumes",
				      g->name);
	command = command_of(g, c->order);
	err = mdm_verb_replication.check(st, command);
	ash_pb_free(command);
	return err;
}

static const char *deed_of(Pb__ReplicationOp op)
{
	if (op == OP(SET))
		return "changed the RPO of";
	if (op == OP(REMOVE_VOLUMES))
		return "removed volumes from";
	return op == OP(SNAPSHOT) ? "taken snapshots of" : "deleted";
}

void mdm_apply_order(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c,
		     struct mdm_result *res)
{
	Pb__CmdReplication *command = command_of(g, c->order);

	if (command->op != OP(SYNC))
		MDM_GROUP_EVENT(st, INFO, "REPLICATION_REMOTE_CHANGE", g,
				"peer \"%s\" has %s replication group \"%s\"",
				mdm_group_peer_name(st, g), deed_of(command->op), g->name);
	mdm_verb_replication.apply(st, command, res);
	ash_pb_free(command);
}
