// SPDX-License-Identifier: MIT
#include "sdr/core/plan.h"

#include <string.h>
#include <sys/param.h>

#define OP(name) PB__SDR_OP__SDR_##name
#define BACKOFF_MIN_MS 250U
#define BACKOFF_MAX_MS 5000U
#define FORGET_MS 5000 /* a view may be older than the group */
#define SEEDING_MIN_MS 1000ULL
#define SEEDING_MAX_MS 600000ULL /* it holds one of the transfer slots */
#define BURST_NS 50000000ULL

static struct sdr_step step(enum sdr_action action, const Pb__ReplicationGroup *g, Pb__SdrOp op)
{
	const Pb__RecoveryPoint *newest = ash_group_newest(g);
	struct sdr_step s = {action, PB__CMD_SDR__INIT};

	s.command.op = op;
	s.command.group = g->id;
	s.command.epoch = g->epoch;
	s.command.version = g->version;
	s.command.point = newest ? newest->id : 0;
	return s;
}

static struct sdr_step idle(const Pb__ReplicationGroup *g)
{
	return step(SDR_IDLE, g, OP(ACTIVATE));
}

static bool is_source(const Pb__GroupView *view)
{
	return view && view->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE;
}

/* A point every half RPO leaves the other half for its transfer. */
static bool point_is_due(const Pb__ReplicationGroup *g, uint64_t unix_ms)
{
	const Pb__RecoveryPoint *newest = ash_group_newest(g);

	return !newest || g->failover || g->wanted_number > g->last_number ||
	       ash_repair_is_due(g) || unix_ms >= newest->unix_ms + g->rpo_s * 500ULL ||
	       unix_ms + 60000 < newest->unix_ms;
}

static struct sdr_step step_for_claim(const Pb__ReplicationGroup *g, Pb__SdrOp op, uint64_t claim)
{
	struct sdr_step s = step(SDR_COMMAND, g, op);

	s.command.version = claim;
	return s;
}

/* The peer has given way, or its group is no longer the one that was claimed. */
static bool claim_is_over(const Pb__ReplicationGroup *g, const Pb__GroupView *view)
{
	return !view || (is_source(view) ? view->version != g->claim : !ASH_GROUP_IS_HELD(view));
}

static struct sdr_step plan_source(const Pb__ReplicationGroup *g, const Pb__PeerView *peer,
				   const Pb__GroupView *view, uint64_t unix_ms)
{
	const Pb__RecoveryPoint *newest = ash_group_newest(g);

	if (is_source(view) != !!g->conflict) {
		struct sdr_step s = step(SDR_COMMAND, g, OP(CONFLICT));

		s.command.flag = is_source(view);
		return s;
	}
	if (g->claim && claim_is_over(g, view))
		return step_for_claim(g, OP(END_CLAIM), g->claim);
	if (g->conflict && !g->claim && view->claim == g->version)
		return step_for_claim(g, OP(GIVE_WAY), view->claim);
	if (g->conflict || (view ? view->diverged : g->common != 0))
		return idle(g);
	if (!view || view->version != g->version)
		return step(SDR_ANNOUNCE, g, OP(ANNOUNCE));
	/* Snapshots cost the source space, so none is taken that could not be sent. */
	if (g->paused || view->paused || !g->n_members)
		return idle(g);
	if (ash_group_pending(g))
		return step(SDR_SEND, g, OP(ATTACH));
	if (view->damaged_point && view->damaged_point == g->common)
		return step(SDR_COMMAND, g, OP(TAKE));
	/* A peer that cannot connect could not replicate back, and may never see the handover. */
	if (g->failover && newest && newest->final)
		return peer->unheard_ms < ASH_PEER_UNHEARD_MS ? step(SDR_COMMAND, g, OP(DEMOTE))
							      : idle(g);
	return point_is_due(g, unix_ms) ? step(SDR_COMMAND, g, OP(TAKE)) : idle(g);
}

static struct sdr_step plan_target(const Pb__ReplicationGroup *g, const Pb__GroupView *view,
				   uint64_t unix_ms)
{
	struct sdr_step s = step(SDR_COMMAND, g, OP(ACCEPT_HANDOVER));

	if (g->handover)
		return is_source(view) ? step(SDR_COMMAND, g, OP(END_HANDOVER)) : idle(g);
	if (!view && !g->n_members && unix_ms > g->created_unix_ms + FORGET_MS)
		return step(SDR_COMMAND, g, OP(FORGET));
	if (is_source(view) && view->claim && ASH_GROUP_IS_HELD(g))
		return step_for_claim(g, OP(GIVE_WAY), view->claim);
	if (!view || is_source(view) || !view->handover || view->handover != g->common)
		return idle(g);
	s.command.epoch = view->epoch;
	s.command.flag = ASH_GROUP_IS_HELD(view);
	return s;
}

struct sdr_step sdr_plan(const Pb__ReplicationGroup *g, const Pb__PeerView *peer, uint64_t unix_ms)
{
	const Pb__GroupView *view = peer ? ASH_PB_FIND(peer, groups, uid, g->uid) : NULL;

	if (g->diverged)
		return step(SDR_COMMAND, g, OP(SAVE));
	if (!peer)
		return idle(g);
	return ash_group_is_source(g) ? plan_source(g, peer, view, unix_ms)
				      : plan_target(g, view, unix_ms);
}

struct sdr_step sdr_plan_handover(const Pb__ReplicationGroup *g, const Pb__GroupView *view)
{
	struct sdr_step s = plan_target(g, view, 0);

	return !ash_group_is_source(g) && !g->diverged && s.command.op == OP(ACCEPT_HANDOVER)
		       ? s
		       : idle(g);
}

/* The lag peaks at two cycles, so a third of the RPO for each leaves a margin. */
uint64_t sdr_seeding_ms(const Pb__ReplicationGroup *g, uint64_t unix_ms)
{
	const Pb__RecoveryPoint *point = ash_group_newest(g);
	uint64_t end_ms = point->unix_ms + MIN(g->rpo_s * 1000ULL / 3, SEEDING_MAX_MS);

	if (point->final)
		return UINT64_MAX;
	return MIN(MAX(end_ms - MIN(end_ms, unix_ms), SEEDING_MIN_MS), SEEDING_MAX_MS);
}

Pb__GroupView sdr_group_view(const Pb__ReplicationGroup *g, const char *error)
{
	Pb__GroupView view = PB__GROUP_VIEW__INIT;

	view.uid = g->uid;
	view.role = g->role;
	view.epoch = g->epoch;
	view.handover = g->handover;
	view.paused = g->paused;
	view.diverged = g->diverged;
	view.version = g->version;
	view.pause_kind = g->pause_kind;
	view.claim = g->claim;
	if (!ash_group_is_source(g) && ash_point_is_damaged(ash_group_newest(g)))
		view.damaged_point = ash_group_newest(g)->id;
	view.error = (char *)error;
	return view;
}

bool sdr_peer_has_news(const Pb__Peer *peer, char *const *addresses, size_t count)
{
	for (size_t i = 0; i < count && !peer->pinned; i++) {
		size_t k = 0;

		while (k < peer->n_addresses && strcmp(peer->addresses[k], addresses[i]) != 0)
			k++;
		if (k == peer->n_addresses)
			return true;
	}
	return peer->secret.len > 0;
}

uint32_t sdr_backoff_ms(unsigned failures)
{
	return MIN(BACKOFF_MIN_MS << MIN(failures, 8U), BACKOFF_MAX_MS);
}

uint64_t sdr_rate_take(uint64_t *clock_ns, uint64_t now_ns, uint64_t bytes_per_s, uint32_t bytes)
{
	uint64_t start_ns = MAX(*clock_ns, now_ns - MIN(now_ns, BURST_NS));

	*clock_ns = bytes_per_s ? start_ns + bytes * 1000000000ULL / bytes_per_s : 0;
	return bytes_per_s ? start_ns : 0;
}

uint64_t sdr_intake_unreported(struct sdr_intake *intake, uint64_t now_ns)
{
	uint64_t second = now_ns / 1000000000, passed = second - intake->second, sum = 0;

	for (size_t i = SDR_INTAKE_SECONDS; i-- > 0;) {
		intake->bytes[i] = i >= passed ? intake->bytes[i - passed] : 0;
		sum += intake->bytes[i];
	}
	intake->second = second;
	return sum;
}

void sdr_intake_add(struct sdr_intake *intake, uint64_t bytes)
{
	intake->bytes[0] += bytes;
}
