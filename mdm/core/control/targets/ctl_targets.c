// SPDX-License-Identifier: MIT
/*
 * Decides which target node owns each target. Safety does not depend on these decisions:
 * a new owner's open waits for the fence (tests/model/takeover.pml).
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/replicas.h"
#include "common/map/targets/nvme_tls.h"
#include "common/map/targets/publication.h"
#include "mdm/core/control/snapshots/snapshots.h"
#include "mdm/core/control/targets/targets.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/write_minimum.h"

#define LOOK_MS 100
#define OVERDUE_MS 600	      /* silence after which a node is given no volume */
#define DISCONNECTED_MS 1000  /* silence after which a node without a session has failed */
#define NODE_SILENT_MS 2500   /* the same with a session */
#define NEW_LEADER_MS 6000    /* the same for a node that has yet to find this leader */
#define RELEASE_MS 3000	      /* for the owner's I/O to drain in a planned move */
#define CONFIRM_STALL_MS 3000 /* so that I/O can resume after an outage of its pool */
#define STEADY_MS 15000	      /* before volumes move to a node for balance */
#define CHANGES_MAX 64	      /* per command */
#define NAMED_VOLUMES 20

/* ---------------------------------------------------------------- records */

struct svc_target_node *targets_record(struct mdm_service *svc, const Pb__TargetNode *node)
{
	struct svc_target_node *record = &targets_of(svc)->nodes[node->index];

	if (record->sdc != node->sdc) {
		targets_record_clear(record);
		*record = (struct svc_target_node){.sdc = node->sdc, .heard_ns = svc_now(svc)};
	}
	return record;
}

static void targets_forget(struct mdm_service *svc)
{
	struct svc_targets *t = targets_of(svc);

	for (size_t i = 0; i <= MDM_TARGET_NODES_MAX; i++)
		targets_record_clear(&t->nodes[i]);
	ash_pb_free(t->view);
	ash_pb_free(t->spaces);
	stranded_forget(&t->stranded);
	ash_htab_done(&t->moves);
}

static bool has_session(const struct mdm_service *svc, const struct svc_target_node *record)
{
	ash_list_each(l, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(l, struct mdm_session, node);

		if (s->sdc == record->sdc && memcmp(s->process, record->process, 16) == 0)
			return true;
	}
	return false;
}

bool targets_node_is_alive(struct mdm_service *svc, const struct svc_target_node *record)
{
	return record->report && svc_now(svc) - record->heard_ns < NODE_SILENT_MS * SVC_MS &&
	       has_session(svc, record);
}

/* ---------------------------------------------------------------- failure detection */

/* One command. It borrows from the state and the records. */
struct plan {
	struct mdm_service *svc;
	uint64_t now;
	Pb__CmdTargetState cmd;
	Pb__TargetNode nodes[MDM_TARGET_NODES_MAX], *node_list[MDM_TARGET_NODES_MAX];
	Pb__OwnerChange changes[CHANGES_MAX], *change_list[CHANGES_MAX];
	struct mdm_target_load load;
	uint64_t stopping, unsteady, overdue; /* bits by TargetNode.index */
	bool sweep, has_rdma, portal_down;
};

static bool is_up(struct plan *p, const Pb__TargetNode *node, const struct svc_target_node *record)
{
	uint64_t silent_ms = (p->now - record->heard_ns) / SVC_MS;

	if (!record->report)
		return node->up && silent_ms < NEW_LEADER_MS;
	return silent_ms < DISCONNECTED_MS || targets_node_is_alive(p->svc, record);
}

static uint64_t find_overdue(const struct plan *p)
{
	const Pb__Targets *t = mdm_targets(p->svc->st);
	uint64_t overdue = 0;

	for (size_t i = 0; i < t->n_nodes; i++) {
		const struct svc_target_node *record = targets_record(p->svc, t->nodes[i]);

		if (!record->report || p->now - record->heard_ns >= OVERDUE_MS * SVC_MS)
			overdue |= 1ull << t->nodes[i]->index;
	}
	return overdue;
}

static bool may_move(const struct plan *p, const Pb__Publication *pub)
{
	MDM_EACH_UNIT(p->svc->st, pub, unit)
		if (mdm_publication_is_stale(p->svc->st, unit))
			return false;
	return !mdm_publication_outage(p->svc->st, pub);
}

/* For a takeover, it is enough that the new owner could serve one of the units. */
static bool may_move_some(const struct plan *p, const Pb__Publication *pub)
{
	MDM_EACH_UNIT(p->svc->st, pub, unit)
		if (!unit->suspended && may_move(p, unit))
			return true;
	return may_move(p, pub);
}

static size_t listening_portals(const Pb__TargetNode *node)
{
	size_t count = 0;

	for (size_t i = 0; i < node->n_rdma_portals; i++)
		count += ash_portal_listens(node->rdma_portals[i]);
	return count;
}

static void survey_rdma(struct plan *p, const Pb__Targets *t)
{
	for (size_t n = 0; n < t->n_nodes; n++) {
		p->has_rdma |= t->nodes[n]->n_rdma_portals != 0;
		p->portal_down |= listening_portals(t->nodes[n]) < t->nodes[n]->n_rdma_portals;
	}
}

/* Bits by TargetNode.index. Both are 0 unless some portal is down and @pub may use RDMA. */
struct rdma_nodes {
	uint64_t listening, failed;
};

static struct rdma_nodes rdma_nodes(const struct plan *p, const Pb__Publication *pub)
{
	const Pb__HostGroup *group;
	const Pb__Targets *t = mdm_targets(p->svc->st);
	struct rdma_nodes found = {0};

	if (!p->portal_down || ash_target_requires_tls(pub))
		return found;
	group = mdm_host_group(p->svc->st, pub->volume);
	for (size_t n = 0; n < t->n_nodes; n++) {
		const Pb__TargetNode *node = t->nodes[n];

		for (size_t i = 0; i < node->n_rdma_portals; i++) {
			const Pb__Portal *portal = node->rdma_portals[i];

			if (portal->protocol == pub->protocol &&
			    ash_host_group_uses(group, node->sdc, portal))
				*(ash_portal_listens(portal) ? &found.listening : &found.failed) |=
					1ull << node->index;
		}
	}
	found.failed &= ~found.listening;
	return found;
}

/* The nodes that would cut off some of the hosts of @pub: they lack a transport of its owner. */
static uint64_t lacking_nodes(const struct plan *p, const Pb__Publication *pub)
{
	static const enum ash_portal_kind kinds[] = {ASH_PORTAL_PLAIN, ASH_PORTAL_RDMA};
	const Pb__Targets *t = mdm_targets(p->svc->st);
	const Pb__TargetNode *owner;
	const Pb__HostGroup *group;
	uint64_t lacking = 0;

	if (!p->has_rdma || ash_target_requires_tls(pub))
		return 0;
	owner = mdm_target_node(p->svc->st, pub->owner);
	group = mdm_host_group(p->svc->st, pub->volume);
	for (size_t k = 0; owner && k < sizeof(kinds) / sizeof(*kinds); k++) {
		if (!ash_node_has_portal(owner, pub->protocol, group, kinds[k]))
			continue;
		for (size_t n = 0; n < t->n_nodes; n++)
			if (!ash_node_has_portal(t->nodes[n], pub->protocol, group, kinds[k]))
				lacking |= 1ull << t->nodes[n]->index;
	}
	return lacking;
}

/* If the MDM loses all nodes at once, the last to count as down must not displace the owners. */
static const Pb__TargetNode *choose(const struct plan *p, const Pb__Publication *pub,
				    uint64_t excluded, bool last_resort)
{
	const struct mdm_state *st = p->svc->st;
	const Pb__HostGroup *group = mdm_host_group(st, pub->volume);
	uint64_t avoided = rdma_nodes(p, pub).failed | lacking_nodes(p, pub);
	const Pb__TargetNode *to = NULL;

	excluded |= p->overdue;
	if (avoided)
		to = mdm_target_choose(st, &p->load, pub, group, excluded | avoided, false);
	return to ? to : mdm_target_choose(st, &p->load, pub, group, excluded, last_resort);
}

/* A node whose RDMA portals listen, even a drained one, if those of @owner have failed; else NULL.
 */
static const Pb__TargetNode *rdma_refuge(const struct plan *p, const Pb__Publication *pub,
					 const Pb__TargetNode *owner)
{
	const struct rdma_nodes rdma = rdma_nodes(p, pub);
	const Pb__TargetNode *to;

	if (pub->pinned || !(rdma.failed >> owner->index & 1))
		return NULL;
	to = choose(p, pub, p->stopping | ~rdma.listening | lacking_nodes(p, pub), true);
	return to && !to->fault ? to : NULL;
}

/* An owner that is only drained keeps @pub rather than give it to a node whose RDMA has failed. */
static const Pb__TargetNode *successor(const struct plan *p, const Pb__Publication *pub,
				       const Pb__TargetNode *owner)
{
	const struct rdma_nodes rdma = rdma_nodes(p, pub);
	bool stopping = p->stopping >> owner->index & 1;
	uint64_t excluded = p->stopping | 1ull << owner->index;

	if (!stopping && !owner->fault && (rdma.listening >> owner->index & 1))
		excluded |= rdma.failed;
	return choose(p, pub, excluded, stopping);
}

/* The node to which hosts have come for @pub while its owner heard none of them; else NULL. */
static const Pb__TargetNode *reached_instead(struct plan *p, const Pb__Publication *pub)
{
	const Pb__UnitReport *unit = targets_unit_report(p->svc, pub);
	const Pb__Targets *t = mdm_targets(p->svc->st);
	uint64_t awaiting = 0;

	for (size_t i = 0; unit && unit->quiet && i < t->n_nodes; i++) {
		const Pb__TargetHeartbeat *r = targets_record(p->svc, t->nodes[i])->report;

		if (r && !r->stopping && t->nodes[i]->sdc != pub->owner &&
		    targets_is_awaited(r, pub->volume))
			awaiting |= 1ull << t->nodes[i]->index;
	}
	return awaiting ? choose(p, pub, ~awaiting, false) : NULL;
}

static bool writes_wait(const struct mdm_state *st, uint64_t volume)
{
	const Pb__Pool *pool = mdm_pool(st, mdm_volume(st, volume)->pool);

	return mdm_pgs_below(st, pool, ash_pool_write_minimum(pool));
}

/* In a pool that is unavailable or below its write minimum, a stall is not the node's fault. */
static bool is_stalled(struct plan *p, const Pb__Publication *pub)
{
	MDM_EACH_UNIT(p->svc->st, pub, unit) {
		const Pb__UnitReport *report = targets_unit_report(p->svc, unit);

		if (report && report->stalled && !unit->suspended && may_move(p, unit) &&
		    !writes_wait(p->svc->st, unit->volume) &&
		    !writes_wait(p->svc->st, unit->reservations))
			return true;
	}
	return false;
}

static bool stall_is_confirmed(const struct plan *p, const struct svc_target_node *record)
{
	return record->stalled_ns && p->now - record->stalled_ns >= CONFIRM_STALL_MS * SVC_MS;
}

/* A fault ends on evidence, not after a time: trying the node out would stall a healthy volume. */
static Pb__TargetFault find_fault(struct plan *p, const Pb__TargetNode *node,
				  struct svc_target_node *record)
{
	const Pb__TargetHeartbeat *report = record->report;
	bool stalled = false, unreached = false;

	for (size_t i = 0; report && i < report->n_units; i++) {
		const Pb__Publication *pub =
			mdm_target_or_unit(p->svc->st, report->units[i]->volume);

		if (!pub || pub->host_group || pub->owner != node->sdc)
			continue;
		stalled |= is_stalled(p, pub);
		unreached = unreached || (report->quiet && reached_instead(p, pub));
	}
	if (!stalled || !record->stalled_ns)
		record->stalled_ns = stalled ? p->now : 0;
	if (!report)
		return node->fault;
	if (stall_is_confirmed(p, record) || (node->fault == PB__TARGET_FAULT__FAULT_STORAGE &&
					      (stalled || !report->reaches_storage)))
		return PB__TARGET_FAULT__FAULT_STORAGE;
	if (unreached || (node->fault == PB__TARGET_FAULT__FAULT_HOSTS && report->quiet))
		return PB__TARGET_FAULT__FAULT_HOSTS;
	return PB__TARGET_FAULT__FAULT_NONE;
}

static bool same_portals(const Pb__TargetNode *node, const Pb__TargetNode *next,
			 enum ash_portal_kind kind)
{
	const struct ash_portals old = ash_node_portals(node, kind),
				 new = ash_node_portals(next, kind);

	if (old.count != new.count)
		return false;
	for (size_t i = 0; i < old.count; i++) {
		const Pb__Portal *a = old.list[i], *b = new.list[i];

		if (a->protocol != b->protocol || a->port != b->port ||
		    strcmp(a->host, b->host) != 0 || strcmp(a->problem, b->problem) != 0)
			return false;
	}
	return true;
}

static void look_at_node(struct plan *p, const Pb__TargetNode *node)
{
	struct svc_target_node *record = targets_record(p->svc, node);
	const Pb__TargetHeartbeat *report = record->report;
	Pb__TargetNode *next = &p->nodes[p->cmd.n_nodes];
	Pb__TargetFault fault = find_fault(p, node, record);
	bool up = is_up(p, node, record);

	if (report && report->stopping)
		p->stopping |= 1ull << node->index;
	p->sweep |= !mdm_sdc(p->svc->st, node->sdc);
	pb__target_node__init(next);
	next->sdc = node->sdc;
	next->up = up;
	next->fault = fault;
	next->portals = report ? report->portals : node->portals;
	next->n_portals = report ? report->n_portals : node->n_portals;
	if (mdm_gate_enabled(p->svc->st, ASH_GATE_ENCRYPTION)) {
		next->tls_portals = report ? report->tls_portals : node->tls_portals;
		next->n_tls_portals = report ? report->n_tls_portals : node->n_tls_portals;
	}
	if (mdm_gate_enabled(p->svc->st, ASH_GATE_NVME_RDMA)) {
		next->rdma_portals = report ? report->rdma_portals : node->rdma_portals;
		next->n_rdma_portals = report ? report->n_rdma_portals : node->n_rdma_portals;
	}
	/* Hosts need time to reconnect to a portal that has returned. */
	if (!up || !report || report->stopping || fault ||
	    listening_portals(next) > listening_portals(node))
		record->steady_ns = 0;
	else if (!record->steady_ns)
		record->steady_ns = p->now;
	if (!record->steady_ns || p->now - record->steady_ns < STEADY_MS * SVC_MS)
		p->unsteady |= 1ull << node->index;
	if (up != !!node->up || fault != node->fault ||
	    !same_portals(node, next, ASH_PORTAL_PLAIN) ||
	    !same_portals(node, next, ASH_PORTAL_TLS) || !same_portals(node, next, ASH_PORTAL_RDMA))
		p->node_list[p->cmd.n_nodes++] = next;
}

/* ---------------------------------------------------------------- ownership */

/* @to may be NULL. With @announce, that cancels the move. */
static Pb__OwnerChange *change(struct plan *p, const Pb__Publication *pub, const Pb__TargetNode *to,
			       bool announce)
{
	Pb__OwnerChange *c = &p->changes[p->cmd.n_changes];

	pb__owner_change__init(c);
	c->volume = pub->volume;
	c->generation = pub->generation;
	c->sdc = to ? to->sdc : 0;
	c->announce = announce;
	p->change_list[p->cmd.n_changes++] = c;
	if (to && to->sdc != pub->next_owner)
		p->load.volumes[to->index] += mdm_target_weight(p->svc->st, pub);
	return c;
}

static bool wants_to_leave(const struct plan *p, const Pb__TargetNode *node)
{
	return node->drained || node->fault == PB__TARGET_FAULT__FAULT_STORAGE ||
	       (p->stopping >> node->index & 1);
}

/* A drained node may be the only refuge from an owner whose RDMA portals have failed. */
static bool declines(const struct plan *p, const Pb__Publication *pub, const Pb__TargetNode *next)
{
	const Pb__TargetNode *owner = mdm_target_node(p->svc->st, pub->owner);

	if (!wants_to_leave(p, next))
		return false;
	return next->fault || (p->stopping >> next->index & 1) ||
	       !(rdma_nodes(p, pub).failed >> owner->index & 1);
}

static void continue_move(struct plan *p, const Pb__Publication *pub)
{
	const Pb__TargetNode *next = mdm_target_node(p->svc->st, pub->next_owner);
	const Pb__UnitReport *report = targets_unit_report(p->svc, pub);
	struct ash_htab *moves = &targets_of(p->svc)->moves;
	uintptr_t now_ms = p->now / SVC_MS + 1,
		  since_ms = (uintptr_t)ash_htab_get(moves, pub->volume);

	if (!since_ms && ash_htab_put(moves, pub->volume, (void *)now_ms))
		abort();
	if (!mdm_node_can_serve(p->svc->st, next, pub) || declines(p, pub, next) ||
	    !may_move(p, pub))
		change(p, pub, NULL, true);
	else if ((report && report->released) || (since_ms && now_ms - since_ms >= RELEASE_MS))
		change(p, pub, next, false);
	else
		return;
	ash_htab_remove(moves, pub->volume);
}

static void look_at_target(struct plan *p, const Pb__Publication *pub)
{
	const struct mdm_state *st = p->svc->st;
	const Pb__TargetNode *owner = mdm_target_node(st, pub->owner), *to;
	const Pb__UnitReport *report = targets_unit_report(p->svc, pub);

	if (!mdm_node_can_serve(st, owner, pub)) {
		to = choose(p, pub, p->stopping, true);
		/* An unreachable owner may go on serving, unless it admits the wrong hosts. */
		if (to || (owner && pub->revoked))
			change(p, pub, to ? to : owner, false);
	} else if (pub->revoked && report && report->revoked == pub->revoked) {
		change(p, pub, NULL, false)->confirmed = pub->revoked;
	} else if (pub->next_owner) {
		continue_move(p, pub);
	} else if (is_stalled(p, pub) && stall_is_confirmed(p, targets_record(p->svc, owner))) {
		to = choose(p, pub, p->stopping | 1ull << owner->index, true);
		if (to)
			change(p, pub, to, false);
	} else if ((to = reached_instead(p, pub)) && may_move_some(p, pub)) {
		change(p, pub, to, false)->pin = true; /* other hosts may reach the old owner */
	} else if (wants_to_leave(p, owner)) {
		to = successor(p, pub, owner);
		if (to && may_move(p, pub))
			change(p, pub, to, true);
	} else if ((to = rdma_refuge(p, pub, owner)) && may_move(p, pub)) {
		change(p, pub, to, true);
	}
}

/* Moves one target at a time, the last that helps, since each move pauses its initiators. */
static void balance(struct plan *p)
{
	const struct mdm_state *st = p->svc->st;
	const Pb__Publication *candidates[MDM_PUBLICATIONS_MAX + MDM_HOST_GROUPS_MAX];
	size_t count = 0;

	MDM_EACH_TARGET(st, pub)
		if (!pub->pinned && count < sizeof(candidates) / sizeof(*candidates))
			candidates[count++] = pub;
	while (count--) {
		const Pb__Publication *pub = candidates[count];
		const Pb__TargetNode *owner = mdm_target_node(st, pub->owner);
		const Pb__TargetNode *to =
			choose(p, pub, p->unsteady | lacking_nodes(p, pub), false);

		if (owner && to &&
		    p->load.volumes[owner->index] >
			    p->load.volumes[to->index] + mdm_target_weight(st, pub) &&
		    may_move(p, pub)) {
			change(p, pub, to, true);
			return;
		}
	}
}

/* A move has ended only when the new owner serves. */
static bool all_are_served(struct plan *p)
{
	const Pb__Targets *t = mdm_targets(p->svc->st);

	for (size_t i = 0; i < t->n_publications; i++) {
		const Pb__Publication *pub = t->publications[i];
		const Pb__UnitReport *report = targets_unit_report(p->svc, pub);

		if (!(report && report->served) && !pub->suspended && may_move(p, pub) &&
		    mdm_node_can_serve(p->svc->st, mdm_target_node(p->svc->st, pub->owner),
				       ash_publication_target(t, pub)))
			return false;
	}
	return true;
}

static void confirm_clears(struct plan *p)
{
	const Pb__Targets *t = mdm_targets(p->svc->st);

	for (size_t i = 0; i < t->n_publications && p->cmd.n_changes < CHANGES_MAX; i++) {
		const Pb__Publication *pub = t->publications[i];
		const Pb__UnitReport *report = pub->clear ? targets_unit_report(p->svc, pub) : NULL;

		if (report && report->cleared == pub->clear->id)
			change(p, pub, NULL, false)->cleared = report->cleared;
	}
}

static void look_at_targets(struct plan *p)
{
	bool moving = false;

	confirm_clears(p);
	MDM_EACH_TARGET(p->svc->st, pub) {
		if (p->cmd.n_changes < CHANGES_MAX)
			look_at_target(p, pub);
		moving |= pub->next_owner != 0;
	}
	if (!moving)
		ash_htab_done(&targets_of(p->svc)->moves);
	if (!moving && !p->cmd.n_changes && all_are_served(p))
		balance(p);
}

/* ---------------------------------------------------------------- after an MDM restore */

static void reconcile(struct plan *p)
{
	const struct mdm_state *st = p->svc->st;
	const Pb__Targets *t = mdm_targets(st);

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		p->sweep |= mdm_reservations_are_orphan(st, vol);
	for (size_t i = 0; i < t->n_publications && p->cmd.n_changes < CHANGES_MAX; i++) {
		const Pb__Publication *pub = t->publications[i];
		const Pb__TargetNode *owner = mdm_target_node(st, pub->owner);

		if (mdm_publication_is_stale(st, pub))
			p->sweep = true;
		else if (owner && !pub->suspended && !mdm_find_mapping(st, pub->volume, pub->owner))
			change(p, ash_publication_target(t, pub), owner, false);
	}
	if (!p->sweep && !p->cmd.n_changes)
		targets_of(p->svc)->reconciled = true;
}

/* ---------------------------------------------------------------- the tick */

static void targets_tick(struct mdm_service *svc, uint64_t now)
{
	const Pb__Targets *targets = mdm_targets(svc->st);
	struct svc_targets *t = targets_of(svc);
	Pb__Command cmd = PB__COMMAND__INIT;
	struct plan p;

	if (now - t->look_ns < LOOK_MS * SVC_MS || !mdm_gate_enabled(svc->st, ASH_GATE_TARGETS))
		return;
	t->look_ns = now;
	floating_tick(svc, now);
	if (proposer_in_flight(svc, PROPOSER_TARGETS))
		return;
	p = (struct plan){.svc = svc, .cmd = PB__CMD_TARGET_STATE__INIT};
	for (size_t i = 0; i < targets->n_nodes; i++)
		targets_record(svc, targets->nodes[i]);
	p.now = svc_now(svc); /* not before any record's time */
	p.overdue = find_overdue(&p);
	survey_rdma(&p, targets);
	mdm_target_load(svc->st, &p.load);
	for (size_t i = 0; i < targets->n_nodes; i++)
		look_at_node(&p, targets->nodes[i]);
	if (!t->reconciled)
		reconcile(&p);
	else if (!p.cmd.n_nodes)
		look_at_targets(&p);
	if (!p.cmd.n_nodes && !p.cmd.n_changes && !p.sweep)
		return;
	p.cmd.nodes = p.node_list;
	p.cmd.changes = p.change_list;
	cmd.c_case = PB__COMMAND__C_TARGET_STATE;
	cmd.target_state = &p.cmd;
	proposer_submit(svc, PROPOSER_TARGETS, &cmd, NULL, NULL);
}

/* ---------------------------------------------------------------- health */

/* NULL if it is served, or if this leader cannot know yet. */
static const char *why_unserved(struct mdm_service *svc, const Pb__Publication *pub)
{
	const Pb__Publication *target = ash_publication_target(mdm_targets(svc->st), pub);
	const Pb__TargetNode *owner = mdm_target_node(svc->st, pub->owner);
	const Pb__UnitReport *report = targets_unit_report(svc, pub);

	if (pub->suspended)
		return NULL;
	if (!mdm_node_can_serve(svc->st, owner, target)) {
		if (ash_target_has_hosts(target, true))
			return "no target node with the portals for its hosts, including a TLS portal, is up";
		return pub->host_group ? "no target node with a portal for its host group is up"
				       : "no target node with a portal for its protocol is up";
	}
	if ((report && report->served) || pub->next_owner || !targets_record(svc, owner)->report)
		return NULL;
	if (!mdm_volume_is_fenced(svc->st, pub->volume))
		return "not every SDS has fenced its former owner";
	return "its owner has not opened it yet; if that lasts, see the log of ashlar-sdt";
}

/* Nodes that are down or drained have reasons of their own. */
static void check_standby(const struct mdm_state *st, Pb__QueryReply *q, const Pb__HostGroup *group)
{
	const Pb__Targets *t = mdm_targets(st);
	size_t allowed = 0, capable = 0;

	for (size_t i = 0; i < t->n_nodes; i++) {
		allowed += ash_node_has_portals(t->nodes[i], group->target, group);
		capable += ash_node_has_portals(t->nodes[i], group->target, NULL);
	}
	if (allowed == 1 && capable > 1 && ASH_PB_FIND(t, publications, host_group, group->id))
		mdm_reason_add(q, MDM_WARNING, "TARGET_GROUP_NO_STANDBY", "host-group", group->name,
			       "host group \"%s\" is restricted to one target node, so none could "
			       "take over; allow a second one, or run `ashlar host-group set %s "
			       "--all-nodes --all-networks`",
			       group->name, group->name);
}

static void check_portals(Pb__QueryReply *q, const Pb__TargetNode *node, const char *name)
{
	char text[ASH_PORTAL_TEXT];

	for (size_t i = 0; node->up && i < node->n_rdma_portals; i++) {
		const Pb__Portal *portal = node->rdma_portals[i];

		if (ash_portal_listens(portal))
			continue;
		mdm_reason_add(
			q, MDM_WARNING, "TARGET_RDMA_PORTAL_DOWN", "sdc", name,
			"RDMA portal %s of target node \"%s\" is down: %s; on that node, run "
			"`ashlar host check --role sdt`",
			ash_portal_format(portal, text), name, portal->problem);
		return;
	}
}

static void targets_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const Pb__Targets *t = mdm_targets(svc->st);
	size_t unserved = 0;

	for (size_t i = 0; i < t->n_nodes; i++) {
		const Pb__TargetNode *node = t->nodes[i];
		const char *name = mdm_name(svc->st, PB__KIND__KIND_SDC, node->sdc);

		check_portals(q, node, name);
		if (node->drained)
			mdm_reason_add(
				q, MDM_WARNING, "TARGET_NODE_DRAINED", "sdc", name,
				"target node \"%s\" is drained; to use it again, run `ashlar "
				"target resume-node %s`",
				name, name);
		else if (!node->up)
			mdm_reason_add(q, t->n_publications ? MDM_DEGRADED : MDM_WARNING,
				       "TARGET_NODE_DOWN", "sdc", name,
				       "target node \"%s\" sends no heartbeats", name);
		else if (node->fault == PB__TARGET_FAULT__FAULT_STORAGE)
			mdm_reason_add(
				q, MDM_DEGRADED, "TARGET_NODE_CUT_OFF", "sdc", name,
				"the I/O of target node \"%s\" stalled; check its network to "
				"the SDSs",
				name);
		else if (node->fault)
			mdm_reason_add(
				q, MDM_WARNING, "TARGET_NODE_CUT_OFF", "sdc", name,
				"hosts reach other target nodes, but not \"%s\"; check its "
				"portals, or to use it anyway, run `ashlar target resume-node %s`",
				name, name);
	}
	for (size_t i = 0; i < t->n_groups; i++)
		check_standby(svc->st, q, t->groups[i]);
	for (size_t i = 0; svc_serves(svc) && i < t->n_publications; i++) {
		const char *name =
			mdm_name(svc->st, PB__KIND__KIND_VOLUME, t->publications[i]->volume);
		const char *why = why_unserved(svc, t->publications[i]);

		if (why && unserved++ < NAMED_VOLUMES)
			mdm_reason_add(q, MDM_DEGRADED, "TARGET_UNSERVED", "volume", name,
				       "published volume \"%s\" is not served: %s", name, why);
	}
	if (unserved > NAMED_VOLUMES)
		mdm_reason_add(q, MDM_DEGRADED, "TARGET_UNSERVED", NULL, NULL,
			       "%zu more published volumes are not served",
			       unserved - NAMED_VOLUMES);
}

const struct controller targets_controller = {
	.state_bytes = sizeof(struct svc_targets),
	.release = targets_forget,
	.tick = targets_tick,
	.report = targets_health,
};
