/* SPDX-License-Identifier: MIT */
/* What peer.c, replication.c, replication_failover.c and replication_pair.c share. */
#ifndef ASHLAR_GATEWAY_SCALEIO_REPLICATION_H
#define ASHLAR_GATEWAY_SCALEIO_REPLICATION_H

#include <string.h>

#include "common/map/replication/replication.h"
#include "gateway/scaleio/scaleio_int.h"

#define REPLICATION_OP(name) PB__REPLICATION_OP__REPLICATION_##name

static inline bool api_group_is_source(const Pb__GroupStatus *g)
{
	return g->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE;
}

static inline bool api_group_is_in(const Pb__GroupStatus *g, const char *state)
{
	return !strcmp(g->state, state);
}

/*
 * peer.c. Groups and pairs are both pb.GroupStatus; a pair has one member. A group has its uid as
 * its id, which is the same in both clusters, and a pair has the id of its local volume.
 */
/* NULL after setting the error response. */
const struct gw_table *api_replication_table(struct gw_request *r, enum gw_derived which);
/* Replaces the tables by current ones. */
bool api_replication_reload(struct gw_request *r);
/* The pairs of the cached status, which is recent enough for describing volumes. */
const struct gw_table *api_cached_pairs(struct gw_request *r);
/* The id that the peer's own gateway reports for its system. */
uint64_t api_peer_system(const Pb__PeerStatus *peer);
typedef bool api_group_goal(const struct api_call *c, const Pb__GroupStatus *g);
/*
 * Polls until @reached, for a few seconds at most. Replaces the tables, and with them c->object.
 * Returns the group as last seen, or NULL after setting the error response.
 */
const Pb__GroupStatus *api_group_await(struct api_call *c, uint64_t uid, api_group_goal *reached);

/* replication.c */
bool api_group_submit(struct api_call *c, uint64_t group, Pb__ReplicationOp op,
		      Pb__CmdReplication *cmd);
/* For an operation of the source. On the target, the peer carries it out. */
bool api_group_submit_to_source(struct api_call *c, const Pb__GroupStatus *g, Pb__ReplicationOp op,
				Pb__CmdReplication *cmd);
/* For the call's object, and an operation without arguments. */
bool api_group_order(struct api_call *c, Pb__ReplicationOp op, bool force);
bool api_group_is_answered(const struct api_call *c, const Pb__GroupStatus *g);
/* Fails with the reason why the peer has not done its part, after undoing ours with @op. */
bool api_group_undo(struct api_call *c, const Pb__GroupStatus *g, Pb__ReplicationOp op,
		    Pb__CmdReplication *cmd);
bool api_group_belongs(struct gw_request *r, const struct gw_object *o, uint64_t owner);
/* Of the first copy, from 0 to 1. */
json_t *api_group_progress(const Pb__GroupStatus *g);

/* replication_failover.c */
void api_describe_failover(const Pb__GroupStatus *g, json_t *json);
bool api_switch_over(struct api_call *c);
bool api_fail_over(struct api_call *c);
bool api_reverse(struct api_call *c);
bool api_restore(struct api_call *c);

#endif
