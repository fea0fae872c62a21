// SPDX-License-Identifier: MIT
/* The long work of replication groups. */
#include <string.h>

#include "common/map/replication/group_goal.h"
#include "gateway/v1/resources/replication/replication.h"

static bool poll_goal(struct v1_call *c, uint64_t id, enum ash_goal_kind kind, uint64_t number,
		      struct v1_progress *p)
{
	static const enum v1_state states[] = {[ASH_GOAL_PENDING] = V1_RUNNING,
					       [ASH_GOAL_PAUSED] = V1_PAUSED,
					       [ASH_GOAL_REACHED] = V1_SUCCEEDED,
					       [ASH_GOAL_FAILED] = V1_FAILED};
	const struct gw_table *groups = v1_objects(c, &v1_replication_group);
	const struct gw_object *o = groups ? gw_table_find(groups, id) : NULL;
	struct ash_goal goal;

	if (!o) {
		*p = (struct v1_progress){.state = V1_FAILED,
					  .detail = "the replication group was deleted"};
		return groups;
	}
	goal = ash_group_goal(o->pb, kind, number);
	p->state = states[goal.state];
	snprintf(p->detail, sizeof(p->detail), "%s",
		 goal.state == ASH_GOAL_PENDING ? goal.activity : goal.why.message);
	if (goal.state == ASH_GOAL_PENDING || goal.state == ASH_GOAL_PAUSED) {
		p->done = goal.done_bytes;
		p->total = goal.size_bytes;
		p->unit = "bytes";
	}
	return true;
}

/* The point that a source has taken and not delivered, or 0. */
static uint64_t pending_point(const Pb__GroupStatus *g)
{
	uint64_t newest = g->n_points ? g->points[g->n_points - 1]->number : 0;

	return g->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE && newest > g->point ? newest
											: 0;
}

/* Whether @g has such work, and with which number. */
static bool is_in_progress(const Pb__GroupStatus *g, enum ash_goal_kind kind, uint64_t *ret_number)
{
	*ret_number = 0;
	switch (kind) {
	case ASH_GOAL_SYNC:
		*ret_number = pending_point(g);
		return *ret_number && !g->full_requested;
	case ASH_GOAL_FULL_COPY:
		*ret_number = pending_point(g) ?: g->point + 1;
		return g->full_requested;
	case ASH_GOAL_VERIFY:
		*ret_number = g->verification ? g->verification->number : 0;
		return g->verification;
	case ASH_GOAL_FAILOVER:
		return !strcmp(g->state, "failover");
	default:
		return !strcmp(g->state, "failback");
	}
}

static bool list_goals(struct v1_call *c, const struct v1_operation *operation,
		       enum ash_goal_kind kind)
{
	const struct gw_table *groups = v1_objects(c, &v1_replication_group);
	uint64_t number;

	if (!groups)
		return false;
	GW_EACH_IN(groups, o)
		if (is_in_progress(o->pb, kind, &number) &&
		    !v1_list_operation(c, operation, o->id, number))
			return false;
	return true;
}

#define OPERATION(symbol, name, kind)                                                              \
	static bool poll_##symbol(struct v1_call *c, uint64_t id, uint64_t number,                 \
				  struct v1_progress *p)                                           \
	{                                                                                          \
		return poll_goal(c, id, kind, number, p);                                          \
	}                                                                                          \
	static bool list_##symbol(struct v1_call *c)                                               \
	{                                                                                          \
		return list_goals(c, &v1_replication_##symbol, kind);                              \
	}                                                                                          \
	const struct v1_operation v1_replication_##symbol = {name, "replication-group",            \
							     poll_##symbol, list_##symbol}

OPERATION(sync, "replication-sync", ASH_GOAL_SYNC);
OPERATION(full_copy, "replication-full-copy", ASH_GOAL_FULL_COPY);
OPERATION(verify, "replication-verify", ASH_GOAL_VERIFY);
OPERATION(failover, "replication-failover", ASH_GOAL_FAILOVER);
OPERATION(failback, "replication-failback", ASH_GOAL_FAILBACK);
