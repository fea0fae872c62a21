// SPDX-License-Identifier: MIT
/* Whether the cluster can do without a server: its devices, its MDM and its target node. */
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "common/map/replicas.h"
#include "mdm/core/control/absence_check.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/control/targets/targets.h"
#include "mdm/core/state/returned.h"

#define MDM_RECENT_MS 1100 /* an MDM counts as reachable for a second after it was heard */

struct stop {
	struct mdm_service *svc;
	const Pb__Hold *hold;
	uint64_t since_ns;
	bool wait;
};

static void append(uint64_t **ids, size_t *count, uint64_t id)
{
	*ids = ash_xrealloc(*ids, (*count + 1) * sizeof(**ids));
	(*ids)[(*count)++] = id;
}

static void cover(Pb__Hold *hold, const Pb__Server *server)
{
	SERVER_EACH(server, SDS, d)
		if (daemon_is_member(d))
			append(&hold->sdss, &hold->n_sdss, d->id);
	SERVER_EACH(server, MDM, d)
		append(&hold->mdms, &hold->n_mdms, d->id);
	SERVER_EACH(server, TARGET, d)
		append(&hold->target_nodes, &hold->n_target_nodes, d->id);
}

Pb__Hold *server_hold_for(const Pb__Server *server)
{
	Pb__Hold *hold = ash_pb_clone(&(Pb__Hold)PB__HOLD__INIT);

	/* A server's id changes when its daemons begin to report their machine. */
	hold->server = server->hold ? server->hold->server : server->id;
	mdm_set_string(&hold->server_name, server->name);
	cover(hold, server);
	return hold;
}

static bool has_sds_of(const struct mdm_state *st, const Pb__Server *server, uint64_t id)
{
	SERVER_EACH(server, SDS, d)
		if (daemon_is_member(d) && (d->id == id || mdm_sds(st, d->id)->fault_set == id))
			return true;
	return false;
}

Pb__Hold *server_hold_for_sdss(const struct mdm_state *st, const struct census *census, uint64_t id)
{
	Pb__Hold *hold = NULL;
	char names[200];

	for (size_t i = 0; i < census->count; i++) {
		const Pb__Server *server = census->servers[i];

		if (!has_sds_of(st, server, id))
			continue;
		if (!hold) {
			hold = server_hold_for(server);
			continue;
		}
		cover(hold, server);
		snprintf(names, sizeof(names), "%s\" with \"%s", hold->server_name, server->name);
		mdm_set_string(&hold->server_name, names);
	}
	return hold;
}

void server_hold_for_restart(const struct mdm_state *st, Pb__Hold *hold)
{
	if (st->table[PB__KIND__KIND_MDM].count == 1)
		hold->n_mdms = 0;
}

/* ---------------------------------------------------------------- data */

/* The seal reports count shards by SDS and by fault set. */
static void name_scope(const struct mdm_state *st, struct absence *a)
{
	const Pb__Sds *first = mdm_sds(st, a->hold->sdss[0]);
	bool one_set = first && first->fault_set;

	for (size_t i = 0; i < a->hold->n_sdss && one_set; i++)
		one_set = mdm_sds(st, a->hold->sdss[i]) &&
			  mdm_sds(st, a->hold->sdss[i])->fault_set == first->fault_set;
	if (a->hold->n_sdss == 1) {
		a->kind = PB__KIND__KIND_SDS;
		a->id = a->hold->sdss[0];
	} else if (one_set) {
		a->kind = PB__KIND__KIND_FAULT_SET;
		a->id = first->fault_set;
	}
}

static bool is_held(const struct stop *s, const Pb__Sds *sds)
{
	return mdm_hold_covers(s->hold, MDM_DAEMON(SDS), sds->id) ||
	       mdm_hold_covering(s->svc->st, MDM_DAEMON(SDS), sds->id);
}

/* Placement ignores holds, so the held fault units must be too few for all replicas of any PG. */
static struct ash_error check_units(const struct stop *s, const Pb__Pool *pool)
{
	const struct mdm_state *st = s->svc->st;
	uint64_t own = 0, others[2] = {0};
	const Pb__Hold *other = NULL;
	unsigned units = 1;

	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->domain == pool->domain &&
		    mdm_hold_covers(s->hold, MDM_DAEMON(SDS), sds->id))
			own = mdm_unit_of_sds(sds);
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		uint64_t unit = mdm_unit_of_sds(sds);

		if (!own || sds->domain != pool->domain || !is_held(s, sds) || unit == own ||
		    unit == others[0] || units > 2)
			continue;
		others[units++ - 1] = unit;
		if (!mdm_hold_covers(s->hold, MDM_DAEMON(SDS), sds->id))
			other = mdm_hold_covering(st, MDM_DAEMON(SDS), sds->id);
	}
	return other && units >= ash_pool_replicas(pool) ? mdm_hold_refusal(other) : ash_error_ok();
}

static struct ash_error check_data(struct stop *s)
{
	struct absence a = {.action = ABSENCE_HOLD, .hold = s->hold, .since_ns = s->since_ns};
	struct absence_verdict v;

	if (s->hold->n_sdss)
		name_scope(s->svc->st, &a);
	v = absence_check(s->svc, &a);
	s->wait |= v.transient;
	switch (v.hazard) {
	case HAZARD_IN_FLIGHT:
		return ash_error_make(ASH_E_IN_USE,
				      "another device or server is being taken out of service; "
				      "retry shortly");
	case HAZARD_LAST_REPLICA:
		return ash_error_make(ASH_E_IN_USE,
				      "it holds the only %s replica of %u PG%s; see `ashlar "
				      "status`",
				      mdm_last_replica_word(s->svc->st, a.kind, a.id),
				      ASH_PLURAL(v.pgs));
	case HAZARD_SILENT:
		return ash_error_make(ASH_E_IN_USE,
				      "the other replicas of %u of its PGs are on unresponsive "
				      "SDSs; retry shortly",
				      v.pgs);
	case HAZARD_MAYBE_DAMAGED:
		return ash_error_make(
			ASH_E_IN_USE,
			"the other replicas of %u of its PGs have damaged blocks; run "
			"`ashlar scrub start --pool %s --protection-domain %s`",
			v.pgs, v.pool->name,
			mdm_name(s->svc->st, PB__KIND__KIND_DOMAIN, v.pool->domain));
	default:
		return v.hazard ? ash_error_make(ASH_E_IN_USE, "%s", v.detail.message)
				: ash_error_ok();
	}
}

/* ---------------------------------------------------------------- quorum */

static struct ash_error check_quorum(struct stop *s)
{
	const struct mdm_state *st = s->svc->st;
	size_t members = st->table[PB__KIND__KIND_MDM].count, left = 0, managers = 0;
	const Pb__MdmMember *down = NULL;
	const Pb__Hold *other = NULL;

	if (!s->hold->n_mdms)
		return ash_error_ok();
	if (ctl_members_left(s->svc))
		return ash_error_make(ASH_E_IN_USE, "an MDM membership change is in progress; see "
						    "`ashlar mdm list`");
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		const Pb__Hold *held = mdm_hold_covering(st, MDM_DAEMON(MDM), m->id);

		if (mdm_hold_covers(s->hold, MDM_DAEMON(MDM), m->id))
			continue;
		if (held) {
			other = held;
		} else if (!census_mdm_is_up(s->svc, m)) {
			down = m;
		} else {
			left++;
			managers += m->role == PB__MDM_ROLE__MDM_MANAGER;
		}
	}
	/* A new leader has yet to hear the others, and one that has just died still counts. */
	s->wait |= svc_now(s->svc) < s->since_ns + MDM_RECENT_MS * SVC_MS;
	if (left > members / 2 && managers)
		return ash_error_ok();
	if (other)
		return mdm_hold_refusal(other);
	if (down)
		return ash_error_make(ASH_E_IN_USE,
				      "its MDM is needed for the quorum while MDM \"%s\" is "
				      "unreachable; start or replace that first",
				      down->name);
	return ash_error_make(ASH_E_IN_USE, "%s; see `ashlar mdm switch --help`",
			      left > members / 2 ? "no other server has an MDM manager"
						 : "the other servers have no MDM quorum");
}

/* ---------------------------------------------------------------- targets */

static struct ash_error check_target(struct stop *s, const Pb__Publication *target)
{
	const struct mdm_state *st = s->svc->st;
	const Pb__Targets *t = mdm_targets(st);
	const Pb__Hold *other = NULL;
	bool concerned = false;

	for (size_t i = 0; i < t->n_nodes; i++) {
		const Pb__TargetNode *node = t->nodes[i];
		const Pb__Hold *held = mdm_hold_covering(st, MDM_DAEMON(TARGET), node->sdc);
		const struct svc_target_node *record = targets_record(s->svc, node);

		if (!mdm_node_can_serve(st, node, target))
			continue;
		if (mdm_hold_covers(s->hold, MDM_DAEMON(TARGET), node->sdc))
			concerned = true;
		else if (held)
			other = held;
		else if (targets_node_is_alive(s->svc, record) && record->heard_ns >= s->since_ns)
			return ash_error_ok();
	}
	if (!concerned)
		return ash_error_ok();
	if (other)
		return mdm_hold_refusal(other);
	return ash_error_make(ASH_E_IN_USE,
			      "no other target node can serve %s \"%s\"; see `ashlar target "
			      "list-nodes`",
			      mdm_target_noun(target), mdm_target_label(st, target));
}

/* Whether a node that the map has in service has yet to be heard. */
static bool awaits_node(const struct stop *s)
{
	const Pb__Targets *t = mdm_targets(s->svc->st);

	for (size_t i = 0; i < t->n_nodes; i++) {
		const struct svc_target_node *record = targets_record(s->svc, t->nodes[i]);

		if (t->nodes[i]->up && (!record->report || record->heard_ns < s->since_ns))
			return true;
	}
	return false;
}

static struct ash_error check_targets(struct stop *s)
{
	struct ash_error err = ash_error_ok();

	MDM_EACH_TARGET(s->svc->st, target)
		if (s->hold->n_target_nodes && !ash_failed(&err))
			err = check_target(s, target);
	s->wait |= ash_failed(&err) && awaits_node(s);
	return err;
}

struct ash_error server_check_stop(struct mdm_service *svc, const Pb__Hold *hold, uint64_t since_ns,
				   bool *ret_wait)
{
	struct stop s = {.svc = svc, .hold = hold, .since_ns = since_ns};
	struct ash_error err = check_data(&s);

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!ash_failed(&err) && mdm_server_records(svc->st)->n_holds)
			err = check_units(&s, pool);
	if (!ash_failed(&err))
		err = check_quorum(&s);
	if (!ash_failed(&err))
		err = check_targets(&s);
	if (ash_failed(&err))
		ash_error_wrap(&err, "server \"%s\" cannot stop: ", hold->server_name);
	*ret_wait |= s.wait;
	return err;
}

/* ---------------------------------------------------------------- what else stops */

void server_describe_stop(const struct mdm_state *st, const Pb__Server *server, char *text,
			  size_t room)
{
	size_t at = 0;

	*text = '\0';
	SERVER_EACH(server, CLIENT, d) {
		unsigned mapped = 0;

		MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
			mapped += m->sdc == d->id;
		if (d->up && mapped && at < room)
			at += (size_t)snprintf(
				text + at, room - at,
				"%sclient \"%s\" runs on it, with %u mapped volume%s",
				at ? "; " : "", d->name, ASH_PLURAL(mapped));
	}
	if (server->by_address && at < room)
		snprintf(text + at, room - at,
			 "%ssome of its daemons are known only by their address, so check the list "
			 "in `ashlar server show %s`",
			 at ? "; " : "", server->name);
}
