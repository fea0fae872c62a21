// SPDX-License-Identifier: MIT
/*
 * ScaleIO's failover, switchover, reverse and restore. After the first two, nothing is replicated
 * until one of the others decides whose data stays: the old source is held, or both are sources.
 */
#include "gateway/scaleio/replication.h"

static bool is_held(const Pb__GroupStatus *g)
{
	return ash_pause_holds(g->pause_kind);
}

/* The target knows of it only from the source's pause kind. */
static bool is_pending(const Pb__GroupStatus *g)
{
	return api_group_is_in(g, "failover") ||
	       (is_held(g) && !api_group_is_source(g) && !g->paused);
}

static bool is_failed_over(const Pb__GroupStatus *g)
{
	return !is_pending(g) && (api_group_is_in(g, "conflict") || g->claiming || is_held(g) ||
				  (g->took_over && !g->announced));
}

void api_describe_failover(const Pb__GroupStatus *g, json_t *json)
{
	bool done = is_failed_over(g), pending = is_pending(g);
	bool switched =
		g->pause_kind == PB__PAUSE_KIND__PAUSE_SWITCHOVER || (pending && !is_held(g));
	/* Until it is reversed, the direction is that from before the failover. */
	bool outbound = done ? !g->took_over : api_group_is_source(g) || ASH_GROUP_IS_HELD(g);
	const char *recovery = done ? "Neutral" : "None";

	gw_set_text(json, "replicationDirection", outbound ? "LocalToRemote" : "RemoteToLocal");
	gw_set_text(json, "failoverType",
		    switched	      ? "Switchover"
		    : done || pending ? "Failover"
				      : "None");
	gw_set_text(json, "failoverState", pending ? "Pending" : done ? "Done" : "None");
	gw_set_text(json, "disasterRecoveryState", recovery);
	gw_set_text(json, "remoteDisasterRecoveryState", recovery);
}

static bool is_handed_over(const struct api_call *c, const Pb__GroupStatus *g)
{
	return !is_pending(g);
}

/* A long last transfer outlasts the wait; failoverState then says Pending. */
static bool hand_over(struct api_call *c, Pb__PauseKind hold)
{
	const Pb__GroupStatus *g = c->object->pb;
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;

	cmd.pause_kind = hold;
	return api_group_submit(c, g->id, REPLICATION_OP(FAILOVER), &cmd) &&
	       api_group_await(c, g->uid, is_handed_over);
}

bool api_switch_over(struct api_call *c)
{
	if (is_failed_over(c->object->pb))
		return gw_fail(c->r, 500, GW_E_STATE,
			       "The group is already failed over; reverse or restore it");
	return hand_over(c, PB__PAUSE_KIND__PAUSE_SWITCHOVER);
}

/* Repeating it must not move the volumes back. */
bool api_fail_over(struct api_call *c)
{
	const Pb__GroupStatus *g = c->object->pb;

	if (api_group_is_source(g))
		return is_failed_over(g) ? api_already_set(c)
					 : hand_over(c, PB__PAUSE_KIND__PAUSE_FAILOVER);
	if (ASH_GROUP_IS_HELD(g))
		return api_already_set(c);
	return api_group_order(c, REPLICATION_OP(PROMOTE), true);
}

static bool claim_has_ended(const struct api_call *c, const Pb__GroupStatus *g)
{
	return !g->claiming && !api_group_is_in(g, "conflict") && !is_held(g);
}

/* A claim that outlived the request would replace the peer's volumes at some later time. */
static bool keep_local_volumes(struct api_call *c)
{
	const Pb__GroupStatus *g = c->object->pb;

	if (!api_group_order(c, REPLICATION_OP(CLAIM), false))
		return false;
	g = api_group_await(c, g->uid, claim_has_ended);
	return g && (claim_has_ended(c, g) ||
		     api_group_undo(c, g, REPLICATION_OP(END_CLAIM),
				    &(Pb__CmdReplication)PB__CMD_REPLICATION__INIT));
}

static bool is_resumed(const struct api_call *c, const Pb__GroupStatus *g)
{
	return !is_pending(g) && !is_failed_over(g);
}

static bool replace_local_volumes(struct api_call *c)
{
	Pb__CmdReplication cmd = PB__CMD_REPLICATION__INIT;
	const Pb__GroupStatus *g = c->object->pb;
	Pb__ReplicationOp op = REPLICATION_OP(FAILBACK);

	if (!api_group_is_source(g)) {
		op = REPLICATION_OP(SET);
		cmd.paused = PB__TOGGLE__TOGGLE_OFF;
	} else if (is_held(g)) {
		op = REPLICATION_OP(HAND_BACK);
	}
	cmd.force = true;
	return api_group_submit(c, g->id, op, &cmd) && api_group_await(c, g->uid, is_resumed);
}

static bool end_failover(struct api_call *c, bool keep_new_source)
{
	const Pb__GroupStatus *g = c->object->pb;

	if (!is_failed_over(g))
		return gw_fail(c->r, 500, GW_E_STATE, "The group is not failed over");
	return keep_new_source == !!g->took_over ? keep_local_volumes(c) : replace_local_volumes(c);
}

bool api_reverse(struct api_call *c)
{
	return end_failover(c, true);
}

bool api_restore(struct api_call *c)
{
	return end_failover(c, false);
}
