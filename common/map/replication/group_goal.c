// SPDX-License-Identifier: MIT
#include "common/map/replication/group_goal.h"

#include <stdio.h>
#include <string.h>

#include "common/base/size.h"

static bool is_source(const Pb__GroupStatus *g)
{
	return g->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE;
}

static bool is_in(const Pb__GroupStatus *g, const char *state)
{
	return !strcmp(g->state, state);
}

static enum ash_goal_state judge_sync(const Pb__GroupStatus *g, uint64_t point,
				      struct ash_error *why)
{
	if (g->point >= point && is_source(g) && !ASH_PB_FIND(g, members, seeding, true))
		return ASH_GOAL_REACHED;
	if (is_source(g) && !is_in(g, "paused") && !is_in(g, "conflict"))
		return ASH_GOAL_PENDING;
	*why = ash_error_make(ASH_E_STATE, "replication group \"%s\" no longer sends: %s", g->name,
			      *g->error ? g->error : g->state);
	return is_source(g) && is_in(g, "paused") ? ASH_GOAL_PAUSED : ASH_GOAL_FAILED;
}

static enum ash_goal_state judge_full_copy(const Pb__GroupStatus *g, uint64_t point,
					   struct ash_error *why)
{
	if (!g->full_withdrawn)
		return judge_sync(g, point, why);
	*why = ash_error_make(ASH_E_STATE,
			      "the full copy of replication group \"%s\" was withdrawn, on request "
			      "or because of unreadable blocks; see `ashlar event list`",
			      g->name);
	return ASH_GOAL_FAILED;
}

static struct ash_error verdict(const Pb__GroupStatus *g)
{
	const Pb__ReplicationMember *seeding = ASH_PB_FIND(g, members, seeding, true);
	const Pb__Verification *pass = g->verified;
	char size[24];

	if (pass->differing_bytes)
		return ash_error_make(
			ASH_E_STATE,
			"replication group \"%s\" differs at the peer in %s, which the "
			"next recovery point repairs; see `ashlar replication show %s`",
			g->name, ash_size_format(pass->differing_bytes, size, sizeof(size)),
			g->name);
	if (pass->unreadable_bytes)
		return ash_error_make(
			ASH_E_STATE,
			"this cluster cannot read %s of replication group \"%s\"; the "
			"rest is equal at the peer. See `ashlar status`",
			ash_size_format(pass->unreadable_bytes, size, sizeof(size)), g->name);
	if (seeding)
		return ash_error_make(
			ASH_E_STATE,
			"volume \"%s\" is still being copied and was not compared; the rest is "
			"equal at the peer. To wait for the copy, run `ashlar replication sync %s "
			"--wait`",
			seeding->volume_name, g->name);
	return ash_error_ok();
}

static enum ash_goal_state judge_verify(const Pb__GroupStatus *g, uint64_t pass,
					struct ash_error *why)
{
	if (g->verified && g->verified->number >= pass) {
		*why = verdict(g);
		return ash_failed(why) ? ASH_GOAL_FAILED : ASH_GOAL_REACHED;
	}
	if (!g->verification || g->verification->number != pass) {
		*why = ash_error_make(ASH_E_STATE,
				      "the verification was cancelled, or the group has changed");
		return ASH_GOAL_FAILED;
	}
	if (!is_in(g, "paused") && !is_in(g, "conflict"))
		return ASH_GOAL_PENDING;
	*why = ash_error_make(ASH_E_STATE,
			      "the verification waits until the group replicates again: %s",
			      *g->error ? g->error : g->state);
	return ASH_GOAL_PAUSED;
}

static enum ash_goal_state judge_failover(const Pb__GroupStatus *g, uint64_t unused,
					  struct ash_error *why)
{
	if (is_in(g, "failover"))
		return ASH_GOAL_PENDING;
	if (!is_source(g))
		return ASH_GOAL_REACHED;
	*why = ash_error_make(ASH_E_STATE, "the failover did not complete: %s",
			      *g->error ? g->error : "it was cancelled");
	return ASH_GOAL_FAILED;
}

static enum ash_goal_state judge_failback(const Pb__GroupStatus *g, uint64_t unused,
					  struct ash_error *why)
{
	if (is_source(g)) {
		*why = ash_error_make(ASH_E_STATE, "the group was promoted again meanwhile");
		return ASH_GOAL_FAILED;
	}
	if (!is_in(g, "paused"))
		return is_in(g, "failback") ? ASH_GOAL_PENDING : ASH_GOAL_REACHED;
	*why = ash_error_make(ASH_E_STATE,
			      "the failback continues once the group is resumed; on the "
			      "cluster that paused it, run `ashlar replication resume %s`",
			      g->name);
	return ASH_GOAL_PAUSED;
}

static void describe_transfer(const Pb__GroupStatus *g, struct ash_goal *goal)
{
	const char *queued = g->queued ? ", queued behind other groups" : "";

	goal->done_bytes = g->progress ? g->progress->done_bytes : 0;
	goal->size_bytes = g->progress ? g->progress->size_bytes : 0;
	snprintf(goal->activity, sizeof(goal->activity), "%s%s%.400s", g->state,
		 *g->error ? ": " : queued, g->error);
}

static void describe_pass(const Pb__GroupStatus *g, struct ash_goal *goal)
{
	goal->done_bytes = g->verify_done_bytes;
	goal->size_bytes = g->verify_size_bytes;
	if (is_in(g, "replicating"))
		snprintf(goal->activity, sizeof(goal->activity), "verifying%s%.400s",
			 *g->verify_error ? ": " : "", g->verify_error);
}

struct ash_goal ash_group_goal(const Pb__GroupStatus *g, enum ash_goal_kind kind, uint64_t number)
{
	static __typeof__(judge_sync) *const judges[] = {
		[ASH_GOAL_SYNC] = judge_sync,	      [ASH_GOAL_FULL_COPY] = judge_full_copy,
		[ASH_GOAL_VERIFY] = judge_verify,     [ASH_GOAL_FAILOVER] = judge_failover,
		[ASH_GOAL_FAILBACK] = judge_failback,
	};
	struct ash_goal goal = {0};

	goal.state = judges[kind](g, number, &goal.why);
	describe_transfer(g, &goal);
	if (kind == ASH_GOAL_VERIFY)
		describe_pass(g, &goal);
	return goal;
}
