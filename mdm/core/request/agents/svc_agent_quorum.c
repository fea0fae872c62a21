// SPDX-License-Identifier: MIT
/*
 * Grows the quorum by a manager and a tie-breaker at a time, up to pb.Agents.mdm_count. The two are
 * assigned to servers in unused fault units. Once both have enrolled, the leader asks itself for an
 * ordinary `mdm switch`. The MDM of a reinstalled server is replaced in the same way.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/control/agents/server_health.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/control/security/security.h"
#include "mdm/core/request/agents/svc_agent.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/members.h"
#include "mdm/core/state/security/security.h"

#define LOOK_MS 500
#define RETRY_MS 5000
#define STEP 2

static const Pb__AgentDaemon *pending_mdm(const struct mdm_state *st, const Pb__Agent *agent)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(agent, ASH_AGENT_ROLE(MDM));

	return d && d->pending && mdm_agent_is_active(st, agent) ? d : NULL;
}

static size_t find_joiners(const struct mdm_state *st, const Pb__Agent *joiners[STEP])
{
	size_t count = 0;

	MDM_EACH_AGENT(st, agent)
		if (count < STEP && pending_mdm(st, agent))
			joiners[count++] = agent;
	return count;
}

static uint64_t fault_set_of(const struct mdm_state *st, const Pb__Agent *agent)
{
	const Pb__Sds *sds = mdm_agent_object(st, agent, ASH_AGENT_ROLE(SDS));

	return sds ? sds->fault_set : 0;
}

static bool share_fault_set(const struct mdm_state *st, const Pb__Agent *a, const Pb__Agent *b)
{
	return fault_set_of(st, a) && fault_set_of(st, a) == fault_set_of(st, b);
}

static bool is_candidate(struct mdm_service *svc, const Pb__Agent *agent)
{
	const struct mdm_state *st = svc->st;
	const Pb__Sds *sds =
		agent->mdm_eligible ? mdm_agent_object(st, agent, ASH_AGENT_ROLE(SDS)) : NULL;

	if (!sds || !sds->up || sds->leaving || !agent_can_take(svc, agent, ASH_AGENT_ROLE(MDM)))
		return false;
	MDM_EACH_AGENT(st, other)
		if ((pending_mdm(st, other) || mdm_agent_object(st, other, ASH_AGENT_ROLE(MDM))) &&
		    share_fault_set(st, agent, other))
			return false;
	return true;
}

/* @joiner: the one that is already assigned, or NULL. Nobody is assigned without a partner. */
static void assign(struct mdm_service *svc, const Pb__Agent *joiner)
{
	const Pb__Agent *first = NULL;

	MDM_EACH_AGENT(svc->st, agent) {
		if (!is_candidate(svc, agent))
			continue;
		if (joiner) {
			agent_assign(svc, agent, ASH_AGENT_ROLE(MDM),
				     !pending_mdm(svc->st, joiner)->tie_breaker);
			return;
		}
		if (first && !share_fault_set(svc->st, first, agent)) {
			agent_assign(svc, first, ASH_AGENT_ROLE(MDM), false);
			return;
		}
		first = first ? first : agent;
	}
}

static void on_switched(struct mdm_session *s, const Pb__Reply *reply)
{
	const Pb__Agent *joiners[STEP];
	struct mdm_service *svc = s->svc;
	size_t count = reply->error && reply->error->code ? find_joiners(svc->st, joiners) : 0;
	const Pb__Agent *culprit = count ? joiners[0] : NULL;
	char address[MDM_AGENT_ADDRESS_TEXT];
	struct ash_error err = ash_error_ok();

	agents_of(svc)->switching = false;
	if (!count)
		return;
	agents_of(svc)->quorum_ns = svc_now(svc) + RETRY_MS * SVC_MS;
	for (size_t i = 0; i < count; i++) {
		*agent_link(svc, joiners[i])->problem = '\0';
		if (!strstr(reply->error->message,
			    mdm_agent_address(joiners[i], MDM_AGENT_CLIENT_PORT, address)))
			continue;
		culprit = joiners[i];
		if (reply->error->code == ASH_E_UNREACHABLE)
			err = server_health_blame_port(svc, culprit, MDM_AGENT_CLIENT_PORT);
	}
	snprintf(agent_link(svc, culprit)->problem, ASH_ERROR_TEXT,
		 "the quorum cannot grow: %.400s",
		 ash_failed(&err) ? err.message : reply->error->message);
}

static void request(struct mdm_service *svc, const Pb__MdmChange *change)
{
	struct svc_agents *all = agents_of(svc);

	if (!all->session) {
		all->session = ash_xcalloc(1, sizeof(*all->session));
		all->session->svc = svc;
		all->session->deliver = on_switched;
	}
	all->switching = true;
	svc_mdm_change(all->session, 0, change);
}

/* @leaver may be NULL. */
static void switch_members(struct mdm_service *svc, const Pb__Agent *const *joiners, size_t count,
			   char *leaver)
{
	char client[STEP][MDM_AGENT_ADDRESS_TEXT], raft[STEP][MDM_AGENT_ADDRESS_TEXT];
	Pb__MdmMember member[STEP] = {PB__MDM_MEMBER__INIT, PB__MDM_MEMBER__INIT};
	Pb__MdmMember *list[STEP] = {&member[0], &member[1]};
	Pb__MdmChange change = PB__MDM_CHANGE__INIT;

	for (size_t i = 0; i < count; i++) {
		const Pb__AgentDaemon *d = pending_mdm(svc->st, joiners[i]);

		if (!d->key.len || mdm_agent_object(svc->st, joiners[i], ASH_AGENT_ROLE(MDM)))
			return;
		member[i].name = d->name;
		member[i].role =
			d->tie_breaker ? PB__MDM_ROLE__MDM_TIE_BREAKER : PB__MDM_ROLE__MDM_MANAGER;
		member[i].client_address =
			mdm_agent_address(joiners[i], MDM_AGENT_CLIENT_PORT, client[i]);
		member[i].raft_address =
			mdm_agent_address(joiners[i], MDM_AGENT_RAFT_PORT, raft[i]);
	}
	change.op = (char *)"switch";
	change.add = list;
	change.n_add = count;
	change.remove = &leaver;
	change.n_remove = leaver != NULL;
	request(svc, &change);
}

/* The former member gives up its name first, so that the new one can enrol under it. */
static void succeed(struct mdm_service *svc, const Pb__Agent *agent, Pb__MdmMember *former)
{
	Pb__MdmMember renamed = PB__MDM_MEMBER__INIT;
	Pb__MdmChange change = PB__MDM_CHANGE__INIT;
	char name[32];

	if (!strcmp(former->name, agent->name)) {
		snprintf(name, sizeof(name), "replaced-%" PRIu64, former->id);
		renamed.name = name;
		change.op = (char *)"rename";
		change.member = &renamed;
		change.remove = &former->name;
		change.n_remove = 1;
		request(svc, &change);
	} else if (pending_mdm(svc->st, agent)) {
		switch_members(svc, &agent, 1, former->name);
	} else if (agent_can_take(svc, agent, ASH_AGENT_ROLE(MDM))) {
		agent_assign(svc, agent, ASH_AGENT_ROLE(MDM),
			     former->role == PB__MDM_ROLE__MDM_TIE_BREAKER);
	}
}

static bool replace_former(struct mdm_service *svc)
{
	MDM_EACH_AGENT(svc->st, agent) {
		Pb__MdmMember *former =
			agent->former_mdm ? mdm_find(svc->st, PB__KIND__KIND_MDM, agent->former_mdm)
					  : NULL;

		if (former && mdm_agent_is_active(svc->st, agent) &&
		    !census_mdm_is_up(svc, former) && !ctl_members_left(svc)) {
			succeed(svc, agent, former);
			return true;
		}
	}
	return false;
}

/* Where the members of a stretched cluster belong is for an administrator to decide. */
static bool is_stretched(const struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_FAULT_SET, Pb__FaultSet, set)
		if (*set->site)
			return true;
	return st->system->n_mdm_sites;
}

/* A rotation voids the tokens of new MDMs, but one that waits for an absent host may last for days.
 */
static bool is_settled(struct mdm_service *svc)
{
	struct mdm_peer peer[MEMBERS_PEERS_MAX];
	size_t peers = svc->port->peers ? svc->port->peers(svc->port, peer, MEMBERS_PEERS_MAX) : 0;

	return peers && !members_left(svc->st, peer, peers) &&
	       (mdm_security(svc->st)->phase == PB__TRUST_PHASE__TRUST_STABLE ||
		ctl_security_awaits_absent_holder(svc));
}

/* A new server may be meant to replace one that is down, and a held one may stop at any moment. */
static bool servers_are_changing(struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (!census_mdm_is_up(svc, m))
			return true;
	MDM_EACH_UNFINISHED(svc->st, op)
		if (op->kind != ASH_PROCEDURE(DEVICE_REPLACEMENT))
			return true;
	return mdm_server_records(svc->st)->n_holds;
}

/* True if it proposed that @joiner, which is down and has not enrolled, makes way for another. */
static bool withdraw(struct mdm_service *svc, const Pb__Agent *joiner)
{
	if (!joiner || pending_mdm(svc->st, joiner)->key.len || !agent_is_down(svc, joiner))
		return false;
	MDM_EACH_AGENT(svc->st, agent)
		if (is_candidate(svc, agent)) {
			agent_withdraw(svc, joiner, ASH_AGENT_ROLE(MDM));
			return true;
		}
	return false;
}

static void svc_agent_quorum(struct mdm_service *svc, uint64_t now)
{
	uint32_t members = (uint32_t)svc->st->table[PB__KIND__KIND_MDM].count;
	const Pb__Agent *joiners[STEP] = {NULL};
	size_t count;

	if (!mdm_agents(svc->st)->n_agents || now < agents_of(svc)->quorum_ns ||
	    agents_of(svc)->switching || !proposer_is_ready(svc, PROPOSER_AGENTS, now))
		return;
	agents_of(svc)->quorum_ns = now + LOOK_MS * SVC_MS;
	if (replace_former(svc) || members % 2 == 0 ||
	    members + STEP > mdm_agents(svc->st)->mdm_count)
		return;
	if (is_stretched(svc->st) || !is_settled(svc) || servers_are_changing(svc))
		return;
	count = find_joiners(svc->st, joiners);
	if (withdraw(svc, joiners[0]) || withdraw(svc, joiners[1]))
		return;
	if (count == STEP)
		switch_members(svc, joiners, STEP, NULL);
	else
		assign(svc, joiners[0]);
}

const struct controller quorum_controller = {
	.tick = svc_agent_quorum,
};
