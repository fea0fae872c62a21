// SPDX-License-Identifier: MIT
/* Targets: who may log in, where they are served, and whether hosts reach their owners. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/map/targets/host_group.h"
#include "sdt/core/lu/lu.h"
#include "sdt/core/node/node_int.h"

#define AWAITED_FROM_MS 4000 /* after a redirection; both are below SDT_QUIET_MS */
#define AWAITED_UNTIL_MS 6000
#define PROOF_MS 180000 /* longer than a host takes to give up on the owner and to come back */

/* ---------------------------------------------------------------- lookup */

static bool same_name(Pb__TargetProtocol protocol, const char *a, const char *b)
{
	return (protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? strcasecmp(a, b) : strcmp(a, b)) ==
	       0;
}

const Pb__Initiator *sdt_target_initiator(const struct sdt_target *target, const char *initiator)
{
	const Pb__Publication *pub = target->pub;

	for (size_t i = 0; pub && i < pub->n_initiators; i++)
		if (same_name(pub->protocol, pub->initiators[i]->name, initiator))
			return pub->initiators[i];
	return NULL;
}

struct sdt_target *sdt_target_named(struct sdt_node *node, Pb__TargetProtocol protocol,
				    const char *target_name)
{
	ash_list_each(l, &node->targets) {
		struct sdt_target *target = ash_container_of(l, struct sdt_target, link);

		if (target->pub && target->pub->protocol == protocol &&
		    same_name(protocol, target->pub->target_name, target_name))
			return target;
	}
	return NULL;
}

struct sdt_target *sdt_target_find(struct sdt_node *node, Pb__TargetProtocol protocol,
				   const char *target_name, const char *initiator)
{
	struct sdt_target *target = sdt_target_named(node, protocol, target_name);

	return target && sdt_target_initiator(target, initiator) ? target : NULL;
}

const Pb__TargetNode *sdt_view_node(const Pb__Targets *view, uint64_t sdc)
{
	for (size_t i = 0; i < view->n_nodes; i++)
		if (view->nodes[i]->sdc == sdc)
			return view->nodes[i];
	return NULL;
}

const Pb__TargetNode *sdt_target_owner(const struct sdt_target *target)
{
	return target->pub ? sdt_view_node(target->node->view, target->pub->owner) : NULL;
}

bool sdt_target_uses(const struct sdt_target *target, const Pb__TargetNode *node,
		     const Pb__Portal *portal)
{
	return portal->protocol == target->pub->protocol &&
	       ash_host_group_uses(target->group, node->sdc, portal);
}

/* ---------------------------------------------------------------- service */

bool sdt_target_is_ours(const struct sdt_target *target)
{
	return target->pub && target->node->self && target->pub->owner == target->node->self->sdc;
}

bool sdt_target_is_here(const struct sdt_target *target)
{
	return sdt_target_is_ours(target) && !target->withdrawn;
}

struct sdt_lu *sdt_unit_lu(const struct sdt_unit *unit)
{
	return unit->pub && !unit->pub->suspended && unit->lu && sdt_lu_serving(unit->lu) ? unit->lu
											  : NULL;
}

/* A host group does not wait for its volumes, since one of them may never open. */
bool sdt_target_admits(const struct sdt_target *target)
{
	if (!sdt_target_is_here(target) || target->leaving)
		return false;
	if (target->is_group || target->pub->suspended)
		return !target->pub->next_owner;
	return target->units[0] && sdt_unit_lu(target->units[0]);
}

static void notify(struct sdt_target *target)
{
	ash_list_each(l, &target->conns)
		sdt_conn_notify(ash_container_of(l, struct sdt_conn, target_link));
}

static void notify_unit(struct sdt_unit *unit)
{
	if (!unit->target)
		return;
	ash_list_each(l, &unit->target->conns) {
		struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, target_link);

		if (sdt_conn_is_open(conn))
			conn->protocol->unit_changed(conn, unit);
	}
}

void sdt_unit_serve(struct sdt_unit *unit, struct sdt_lu *lu)
{
	unit->lu = lu;
	unit->stalled = false;
	if (unit->target)
		unit->target->heard_ms = sdt_now_ms(unit->node);
	notify_unit(unit);
}

void sdt_unit_stall(struct sdt_unit *unit, bool stalled)
{
	if (unit->stalled == stalled)
		return;
	unit->stalled = stalled;
	notify_unit(unit);
}

void sdt_target_hold(struct sdt_target *target, bool held)
{
	if (target->held == held)
		return;
	target->held = held;
	ash_list_each(l, &target->conns)
		sdt_conn_touch(ash_container_of(l, struct sdt_conn, target_link));
}

void sdt_target_leave(struct sdt_target *target)
{
	target->leaving = true;
	target->leave_ms = sdt_now_ms(target->node) + SDT_LOGOUT_MS;
	sdt_target_hold(target, false);
	notify(target);
}

void sdt_target_withdraw(struct sdt_target *target, bool withdrawn)
{
	if (target->withdrawn == withdrawn)
		return;
	target->withdrawn = withdrawn;
	target->leaving = false;
	notify(target);
}

/* ---------------------------------------------------------------- reachability */

void sdt_target_redirected(struct sdt_target *target, const char *host, bool authenticated)
{
	struct sdt_sighting *s = authenticated ? &target->redirected : &target->suspected;
	uint64_t now = sdt_now_ms(target->node);

	if (authenticated && sdt_target_wants_proof(target, host))
		target->unreached.at_ms = 0;
	if (s->at_ms && now - s->at_ms <= AWAITED_UNTIL_MS)
		return;
	s->at_ms = now;
	snprintf(s->host, sizeof(s->host), "%s", host);
}

static bool is_overdue(const struct sdt_sighting *login, uint64_t now)
{
	return login->at_ms && now - login->at_ms >= AWAITED_FROM_MS &&
	       now - login->at_ms <= AWAITED_UNTIL_MS;
}

bool sdt_target_is_awaited(const struct sdt_target *target)
{
	uint64_t now = sdt_now_ms(target->node);

	return (target->connected_ms && now - target->connected_ms >= AWAITED_FROM_MS) ||
	       is_overdue(&target->redirected, now);
}

bool sdt_target_is_suspected(const struct sdt_target *target)
{
	return is_overdue(&target->suspected, sdt_now_ms(target->node));
}

void sdt_node_unreached(struct sdt_node *node, const uint64_t *ids, size_t count)
{
	size_t at = 0;

	ash_list_each(l, &node->targets) {
		struct sdt_target *target = ash_container_of(l, struct sdt_target, link);

		while (at < count && ids[at] < target->id)
			at++;
		if (at < count && ids[at] == target->id && sdt_target_is_suspected(target))
			target->unreached = target->suspected;
	}
}

bool sdt_target_wants_proof(const struct sdt_target *target, const char *host)
{
	return target->unreached.at_ms &&
	       sdt_now_ms(target->node) - target->unreached.at_ms < PROOF_MS &&
	       strcmp(target->unreached.host, host) == 0;
}

/*
 * An NVMe connection counts while it is open, since a lost host's keep-alive expires. An idle iSCSI
 * session is pinged.
 */
void sdt_target_note_hosts(struct sdt_target *target, uint64_t now)
{
	bool connected = false;

	ash_list_each(l, &target->conns) {
		const struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, target_link);
		bool present = conn->logged_in && sdt_conn_is_open(conn) &&
			       conn->protocol->id == PB__TARGET_PROTOCOL__TARGET_NVME_TCP;

		if (present || conn->heard_ms == now)
			target->heard_ms = now;
		connected |= present;
	}
	if (!connected || !target->connected_ms)
		target->connected_ms = connected ? now : 0;
}
