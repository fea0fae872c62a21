// SPDX-License-Identifier: MIT
/* Moves floating portals. A move resets the connections to the address, so it needs a reason. */
#include <stdio.h>

#include "common/base/gate.h"
#include "common/base/pb.h"
#include "common/map/replication/replication.h"
#include "mdm/core/control/targets/targets.h"
#include "mdm/core/state/reasons.h"

#define OVERDUE_MS 600	/* silence after which a node is given no portal */
#define SOUGHT_MS 2000	/* longer than a holder takes to announce itself to a new leader */
#define STEADY_MS 15000 /* before a portal moves to a node for balance */
#define LAST_RESORT (ASH_FLOATING_MAX + 1u)

/* NULL if @node, which may be NULL, is down or has not reported on @f. */
static Pb__FloatingReport *report_of(struct mdm_service *svc, const Pb__TargetNode *node,
				     const Pb__FloatingPortal *f)
{
	const Pb__TargetHeartbeat *r = node && node->up ? targets_record(svc, node)->report : NULL;

	return r ? ASH_PB_FIND(r, floating, portal, f->id) : NULL;
}

static bool is_outdated(struct mdm_service *svc, const Pb__TargetNode *node)
{
	const struct svc_target_node *record = targets_record(svc, node);

	return record->report && !(record->features & ASH_GATE_HOST_GROUPS);
}

/* NULL if @node has none, or has not reported yet. */
static const char *problem_of(struct mdm_service *svc, const Pb__TargetNode *node,
			      const Pb__FloatingPortal *f)
{
	const Pb__FloatingReport *r = report_of(svc, node, f);

	if (is_outdated(svc, node))
		return "its ashlar-sdt needs an upgrade";
	return r && *r->problem ? r->problem : NULL;
}

bool floating_is_held(struct mdm_service *svc, const Pb__FloatingPortal *f)
{
	const Pb__FloatingReport *r = report_of(svc, mdm_target_node(svc->st, f->holder), f);

	return r && r->held;
}

/* ---------------------------------------------------------------- the choice */

enum demand { ANY, WILLING, SOUGHT, STEADY };

/* The floating portals that @node has in the network of @mine. */
static unsigned count_held(struct mdm_service *svc, const Pb__TargetNode *node,
			   const Pb__FloatingReport *mine)
{
	const Pb__Targets *t = mdm_targets(svc->st);
	unsigned count = 0;

	for (size_t i = 0; i < t->n_floating; i++) {
		const Pb__FloatingReport *r = t->floating[i]->holder == node->sdc
						      ? report_of(svc, node, t->floating[i])
						      : NULL;

		count += r && strcmp(r->network, mine->network) == 0;
	}
	return count;
}

static bool is_willing(const Pb__TargetNode *node)
{
	return !node->drained && node->fault != PB__TARGET_FAULT__FAULT_HOSTS;
}

static bool meets(struct mdm_service *svc, const Pb__TargetNode *node, const Pb__FloatingReport *r,
		  enum demand demand)
{
	const struct svc_target_node *record = targets_record(svc, node);
	uint64_t now = svc_now(svc);

	if (*r->problem || record->report->stopping ||
	    now - record->heard_ns >= OVERDUE_MS * SVC_MS)
		return false;
	if (demand == ANY || demand == SOUGHT)
		return demand == ANY || r->sought;
	/* A node that does not hear the holder may not reach the hosts either. */
	return is_willing(node) && r->hears_holder &&
	       (demand == WILLING ||
		(record->steady_ns && now - record->steady_ns >= STEADY_MS * SVC_MS));
}

/* Another node than the holder, with the fewest floating portals in the network; or NULL. */
static const Pb__TargetNode *choose(struct mdm_service *svc, const Pb__FloatingPortal *f,
				    enum demand demand)
{
	const Pb__Targets *t = mdm_targets(svc->st);
	const Pb__TargetNode *best = NULL;
	unsigned best_cost = UINT32_MAX;

	for (size_t i = 0; i < t->n_nodes; i++) {
		const Pb__TargetNode *node = t->nodes[i];
		const Pb__FloatingReport *r = report_of(svc, node, f);
		unsigned cost;

		if (node->sdc == f->holder || !r || !meets(svc, node, r, demand))
			continue;
		cost = count_held(svc, node, r) + (is_willing(node) ? 0 : LAST_RESORT);
		if (cost < best_cost) {
			best = node;
			best_cost = cost;
		}
	}
	return best;
}

/* ---------------------------------------------------------------- decisions */

/* @to may be NULL. */
static void move(struct mdm_service *svc, const Pb__FloatingPortal *f, const Pb__TargetNode *to,
		 Pb__FloatingCause cause)
{
	Pb__CmdFloatingState c = PB__CMD_FLOATING_STATE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	c.portal = f->id;
	c.holder = to ? to->sdc : 0;
	c.cause = cause;
	cmd.c_case = PB__COMMAND__C_FLOATING_STATE;
	cmd.floating_state = &c;
	proposer_submit(svc, PROPOSER_FLOATING, &cmd, NULL, NULL);
}

/* The node at which hosts have kept asking for the portal at @position; else NULL. */
static const Pb__TargetNode *sought_at(struct mdm_service *svc, size_t position, uint64_t now)
{
	const Pb__FloatingPortal *f = mdm_targets(svc->st)->floating[position];
	const Pb__TargetNode *node = choose(svc, f, SOUGHT);
	__typeof__(*targets_of(svc)->floating.sought) *s =
		&targets_of(svc)->floating.sought[position];

	if (!node || s->portal != f->id)
		s->since_ns = now;
	s->portal = node ? f->id : 0;
	return now - s->since_ns >= SOUGHT_MS * SVC_MS ? node : NULL;
}

/* Until then, its sessions end in order, as their volumes move. */
static bool may_leave(struct mdm_service *svc, const Pb__TargetNode *holder,
		      const Pb__FloatingReport *r)
{
	return !r->connections || !targets_record(svc, holder)->report->n_units;
}

static void look_at_holder(struct mdm_service *svc, const Pb__FloatingPortal *f,
			   const Pb__TargetNode *holder, const Pb__FloatingReport *r)
{
	const Pb__TargetNode *to;

	if (targets_record(svc, holder)->report->stopping) {
		if (may_leave(svc, holder, r))
			move(svc, f, choose(svc, f, ANY), PB__FLOATING_CAUSE__FLOATING_PLANNED);
	} else if (holder->drained) {
		to = choose(svc, f, WILLING);
		if (to && may_leave(svc, holder, r))
			move(svc, f, to, PB__FLOATING_CAUSE__FLOATING_PLANNED);
	} else if (r->held && !r->connections && (to = choose(svc, f, STEADY)) &&
		   count_held(svc, holder, r) > count_held(svc, to, r) + 1) {
		move(svc, f, to, PB__FLOATING_CAUSE__FLOATING_PLANNED);
	}
}

/* The first holder is chosen among all nodes, not by which one finishes its probes first. */
static bool awaits_probes(struct mdm_service *svc, const Pb__FloatingPortal *f)
{
	const Pb__Targets *t = mdm_targets(svc->st);

	for (size_t i = 0; !f->proven && i < t->n_nodes; i++)
		if (t->nodes[i]->up && !report_of(svc, t->nodes[i], f) &&
		    !is_outdated(svc, t->nodes[i]))
			return true;
	return false;
}

static void look_at(struct mdm_service *svc, size_t position, uint64_t now)
{
	const Pb__FloatingPortal *f = mdm_targets(svc->st)->floating[position];
	const Pb__TargetNode *holder = mdm_target_node(svc->st, f->holder);
	const Pb__TargetNode *seeker = sought_at(svc, position, now), *to;
	const Pb__FloatingReport *r = report_of(svc, holder, f);

	if (!holder || !holder->up || problem_of(svc, holder, f)) {
		/* Without a successor, a holder that only the MDM has lost keeps the address. */
		to = awaits_probes(svc, f) ? NULL : choose(svc, f, ANY);
		if (to || (f->holder && !holder))
			move(svc, f, to,
			     holder && holder->up ? PB__FLOATING_CAUSE__FLOATING_UNFIT
						  : PB__FLOATING_CAUSE__FLOATING_NODE_DOWN);
	} else if (r && r->quiet && seeker) {
		move(svc, f, seeker, PB__FLOATING_CAUSE__FLOATING_UNREACHED);
	} else if (r) {
		look_at_holder(svc, f, holder, r);
	}
}

void floating_tick(struct mdm_service *svc, uint64_t now)
{
	for (size_t i = 0; i < mdm_targets(svc->st)->n_floating && i < ASH_FLOATING_MAX; i++)
		if (!proposer_in_flight(svc, PROPOSER_FLOATING))
			look_at(svc, i, now);
}

/* ---------------------------------------------------------------- queries and health */

void floating_describe(struct mdm_service *svc, Pb__Targets *t)
{
	for (size_t i = 0; i < t->n_floating; i++) {
		Pb__FloatingPortal *f = t->floating[i];

		if (f->holder)
			mdm_set_string(&f->holder_name,
				       mdm_name(svc->st, PB__KIND__KIND_SDC, f->holder));
		f->held = floating_is_held(svc, f);
		for (size_t n = 0; n < t->n_nodes; n++) {
			const Pb__FloatingReport *r = report_of(svc, t->nodes[n], f);

			if (!r)
				continue;
			f->reports = mdm_list_grow(f->reports, f->n_reports);
			f->reports[f->n_reports] = ash_pb_clone(r);
			mdm_set_string(&f->reports[f->n_reports++]->node, t->nodes[n]->name);
		}
	}
}

/* Whether all nodes that are up, except @other_than, have a problem. @why names the first. */
static bool all_are_unfit(struct mdm_service *svc, const Pb__FloatingPortal *f, uint64_t other_than,
			  char why[FLOATING_WHY_BYTES])
{
	const Pb__Targets *t = mdm_targets(svc->st);

	*why = '\0';
	for (size_t i = 0; i < t->n_nodes; i++) {
		const char *problem = problem_of(svc, t->nodes[i], f);

		if (!t->nodes[i]->up || t->nodes[i]->sdc == other_than)
			continue;
		if (!problem)
			return false;
		if (!*why)
			snprintf(why, FLOATING_WHY_BYTES, "on target node \"%s\", %s",
				 mdm_name(svc->st, PB__KIND__KIND_SDC, t->nodes[i]->sdc), problem);
	}
	return true;
}

bool floating_explain(struct mdm_service *svc, const Pb__FloatingPortal *f,
		      char why[FLOATING_WHY_BYTES])
{
	bool final = all_are_unfit(svc, f, 0, why);

	if (!final || !*why)
		snprintf(why, FLOATING_WHY_BYTES, "%s",
			 final ? "no target node is up" : "no target node has taken it yet");
	return final;
}

static void check_portal(struct mdm_service *svc, Pb__QueryReply *q, const Pb__FloatingPortal *f)
{
	const Pb__FloatingReport *r = report_of(svc, mdm_target_node(svc->st, f->holder), f);
	char why[FLOATING_WHY_BYTES];

	if (!r || !r->held) {
		if (floating_explain(svc, f, why))
			mdm_reason_add(q, f->proven ? MDM_DEGRADED : MDM_WARNING,
				       "TARGET_PORTAL_DOWN", "floating-portal", f->address,
				       "no node holds floating portal %s: %s", f->address, why);
	} else if (*r->rival) {
		mdm_reason_add(q, MDM_DEGRADED, "TARGET_PORTAL_CONFLICT", "floating-portal",
			       f->address,
			       "the machine %s also uses the address of floating portal %s",
			       r->rival, f->address);
	} else if (all_are_unfit(svc, f, f->holder, why) && *why) {
		mdm_reason_add(q, MDM_WARNING, "TARGET_PORTAL_NO_STANDBY", "floating-portal",
			       f->address, "no other node could take over floating portal %s: %s",
			       f->address, why);
	}
}

static void floating_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const Pb__Targets *t = mdm_targets(svc->st);

	for (size_t i = 0; svc_serves(svc) && i < t->n_floating; i++)
		check_portal(svc, q, t->floating[i]);
}

const struct controller floating_controller = {
	.report = floating_health,
};
