/* SPDX-License-Identifier: MIT */
/* How far the long work of a replication group has come, for everything that waits for it. */
#ifndef ASHLAR_COMMON_MAP_GROUP_GOAL_H
#define ASHLAR_COMMON_MAP_GROUP_GOAL_H

#include "common/base/err.h"
#include "common/map/replication/replication.h"

enum ash_goal_kind {
	ASH_GOAL_SYNC,	    /* with the number of a point */
	ASH_GOAL_FULL_COPY, /* the same */
	ASH_GOAL_VERIFY,    /* with the number of a pass, which fails unless the copies are equal */
	ASH_GOAL_FAILOVER,
	ASH_GOAL_FAILBACK,
};

enum ash_goal_state { ASH_GOAL_PENDING, ASH_GOAL_PAUSED, ASH_GOAL_REACHED, ASH_GOAL_FAILED };

struct ash_goal {
	enum ash_goal_state state;
	struct ash_error why; /* if it is paused or has failed */
	uint64_t done_bytes, size_bytes;
	char activity[ASH_ERROR_TEXT]; /* what the group does or waits for */
};

/* @number: AdminReply.id of the command that started the work. */
struct ash_goal ash_group_goal(const Pb__GroupStatus *g, enum ash_goal_kind kind, uint64_t number);

#endif
