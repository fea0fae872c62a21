// SPDX-License-Identifier: MIT
/*
 * The optional daemons of servers and clients. The SDC of such a daemon is created with the
 * assignment, and its tokens admit only that GUID, so an agent never reaches another SDC.
 */
#include <arpa/inet.h>

#include "common/base/name.h"
#include "mdm/core/apply/agents/agents.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/apply/security/security.h"
#include "mdm/core/state/gate.h"

#define ROLE ASH_AGENT_ROLE
#define INHERITED 0 /* as assigned_unix_ms: it was assigned to an earlier key of the client */

/* @add: the SDC to create, if it has a GUID. The messages point into the buffers. */
struct assignment {
	Pb__AgentDaemon daemon;
	Pb__CmdSdcAdd add;
	char name[ASH_NAME_MAX + 1];
	uint8_t guid[16];
};

static const char *suffix_of(Pb__AgentRole role)
{
	if (role == ROLE(EXPORT_AUTH))
		return "-exports";
	if (role == ROLE(SDT))
		return "-target";
	return role == ROLE(SNMP) ? "-snmp" : "";
}

bool mdm_host_role_is_unclaimed(const Pb__Agent *agent, Pb__AgentRole role)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(agent, role);

	return !d || d->assigned_unix_ms == INHERITED;
}

/* `ashlar tenant assign` moves a client's SDCs, but not the key of its agent. */
static uint64_t tenant_of(const struct mdm_state *st, const Pb__Agent *agent)
{
	for (size_t i = 0; agent->client && i < agent->n_daemons; i++) {
		const Pb__Sdc *sdc = mdm_find_sdc_guid(st, &agent->daemons[i]->guid);

		if (sdc && agent->daemons[i]->assigned_unix_ms != INHERITED)
			return sdc->tenant_id;
	}
	return mdm_valid_credential(st, &agent->key)->tenant_id;
}

static bool is_wanted(const Pb__Agent *agent, const Pb__CmdAgent *c, Pb__AgentRole role, bool again)
{
	return ash_host_role_includes(c->host_role, role) &&
	       (again || mdm_host_role_is_unclaimed(agent, role));
}

static void plan(const struct mdm_state *st, const Pb__Agent *agent, const Pb__CmdAgent *c,
		 Pb__AgentRole role, struct assignment *a)
{
	const Pb__AgentDaemon *old = ash_agent_daemon(agent, role);
	const Pb__Sdc *sdc;

	*a = (struct assignment){.daemon = PB__AGENT_DAEMON__INIT, .add = PB__CMD_SDC_ADD__INIT};
	snprintf(a->name, sizeof(a->name), "%.*s%s", (int)(ASH_NAME_MAX - strlen(suffix_of(role))),
		 agent->name, suffix_of(role));
	a->daemon.role = role;
	a->daemon.name = a->name;
	a->daemon.pending = true;
	a->daemon.listen = *c->listen || !old ? c->listen : old->listen;
	/* The leader tells assignments apart by this, whatever the clock does. */
	a->daemon.assigned_unix_ms = st->unix_ms + (old && old->assigned_unix_ms == st->unix_ms);
	if (ash_agent_token_kind(role) != ASH_ID_SDC)
		return;
	memcpy(a->guid, c->guid.data, sizeof(a->guid));
	a->guid[0] ^= (uint8_t)role;
	a->daemon.guid = old ? old->guid : (ProtobufCBinaryData){sizeof(a->guid), a->guid};
	sdc = old ? mdm_find_sdc_guid(st, &old->guid) : NULL;
	if (sdc) {
		a->daemon.name = sdc->name;
		return;
	}
	a->add.name = a->name;
	a->add.guid = a->daemon.guid;
	a->add.tenant_id = tenant_of(st, agent);
}

static struct ash_error check_daemon(const struct mdm_state *st, const Pb__Agent *agent,
				     const Pb__CmdAgent *c, Pb__AgentRole role)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	const Pb__Credential *rival;
	struct assignment a;

	if (agent->client && !ash_agent_role_is_client(role))
		return ash_error_make(ASH_E_DENIED,
				      "\"%s\" joined as a client, and gets no role of a server",
				      agent->name);
	plan(st, agent, c, role, &a);
	rival = ash_agent_daemon(agent, role) ? NULL : mdm_daemon_credential(st, &a.daemon);
	if (rival && !rival->revoked)
		return ash_error_make(
			ASH_E_EXISTS,
			"%s \"%s\" is already enrolled; if it is no longer in use, run `ashlar security revoke --kind %s --name %s`",
			ash_identity_kind_name(rival->kind), a.name,
			ash_identity_kind_name(rival->kind), a.name);
	if (!a.add.guid.len)
		return ash_error_ok();
	if (role != ROLE(SDC) && !strcmp(a.name, agent->name))
		return ash_error_invalid("name", "the name \"%s\" is too long for the suffix %s",
					 agent->name, suffix_of(role));
	if (mdm_find_name(st, PB__KIND__KIND_SDC, a.name, 0, NULL))
		return ash_error_make(
			ASH_E_EXISTS,
			"an SDC is already called \"%s\"; rename or remove it, and repeat the command%s",
			a.name,
			c->op == MDM_AGENT_CHANGE(JOIN)
				? ". If this host still runs it, add --adopt instead"
				: "");
	cmd.c_case = PB__COMMAND__C_SDC_ADD;
	cmd.sdc_add = &a.add;
	return mdm_check(st, &cmd);
}

static struct ash_error check_listen(const Pb__CmdAgent *c)
{
	uint8_t ip[16];

	if (c->host_role != ASH_HOST_ROLE(TARGET) && c->host_role != ASH_HOST_ROLE(REPLICATION))
		return ash_error_invalid(
			"listen", "only a target node or replication daemon listens on an address");
	if ((inet_pton(AF_INET, c->listen, ip) != 1 && inet_pton(AF_INET6, c->listen, ip) != 1) ||
	    !c->listen[strspn(c->listen, "0.:")])
		return ash_error_invalid("listen",
					 "give one of the server's IP addresses, without a port");
	return ash_error_ok();
}

struct ash_error mdm_host_role_check(const struct mdm_state *st, const Pb__Agent *agent,
				     const Pb__CmdAgent *c, bool again)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_HOST_ROLES, "enabling a role");

	if (ash_failed(&err))
		return err;
	if ((unsigned)c->host_role > ASH_HOST_ROLE(SNMP) || !mdm_is_uuid(&c->guid) ||
	    (!c->host_role && c->op != MDM_AGENT_CHANGE(JOIN)))
		return ash_error_invalid("role", "the role is unknown");
	if (!mdm_agent_is_active(st, agent))
		return ash_error_make(ASH_E_STATE, "%s \"%s\" is not accepted, or is revoked",
				      ash_agent_noun(agent), agent->name);
	if (agent->adopted)
		return ash_error_make(
			ASH_E_STATE, "server \"%s\" was adopted, so its daemons are set up by hand",
			agent->name);
	if (*c->listen)
		err = check_listen(c);
	for (unsigned role = 0; role < ASH_AGENT_ROLES && !ash_failed(&err); role++) {
		if (!is_wanted(agent, c, role, again))
			continue;
		if (!again && ash_agent_daemon(agent, role)) /* its SDC may have changed owner */
			err = mdm_host_role_check_successor(st, agent, tenant_of(st, agent));
		if (!ash_failed(&err))
			err = check_daemon(st, agent, c, role);
	}
	return err;
}

void mdm_host_role_assign(struct mdm_state *st, Pb__Agent *agent, const Pb__CmdAgent *c, bool again)
{
	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++) {
		Pb__AgentDaemon *old = ash_agent_daemon(agent, role);
		const Pb__Credential *previous;
		struct assignment a;

		if (!is_wanted(agent, c, role, again))
			continue;
		plan(st, agent, c, role, &a);
		if (a.add.guid.len)
			mdm_verb_sdc_add.apply(st, &a.add, &(struct mdm_result){0});
		previous = mdm_daemon_credential(st, &a.daemon);
		if (previous) /* see mdm_daemon_has_enrolled() */
			a.daemon.key = previous->key;
		MDM_LIST_ADD(agent, daemons, &a.daemon);
		if (old)
			MDM_LIST_DROP(agent, daemons, old);
		mdm_event(st, PB__SEVERITY__SEV_INFO, "ROLE_ASSIGNED", 0, st->system->name,
			  "%s \"%s\" is setting up ashlar-%s as \"%s\"", ash_agent_noun(agent),
			  agent->name, ash_agent_role_name(role), a.daemon.name);
	}
}

void mdm_host_role_withdraw(struct mdm_state *st, Pb__AgentDaemon *d)
{
	const Pb__JoinToken like = {
		.kind = ash_agent_token_kind(d->role), .name = d->name, .guid = d->guid};

	mdm_token_limit_agent(st, &like, 0);
	d->pending = false;
}

static bool cancels(const Pb__CmdAgent *c, const Pb__AgentDaemon *d)
{
	return d->pending && ash_host_role_includes(c->host_role, d->role);
}

struct ash_error mdm_host_role_check_cancel(const Pb__Agent *agent, const Pb__CmdAgent *c)
{
	for (size_t i = 0; i < agent->n_daemons; i++)
		if (cancels(c, agent->daemons[i]))
			return ash_error_ok();
	return ash_error_make(ASH_E_STATE, "%s \"%s\" is not setting up that role",
			      ash_agent_noun(agent), agent->name);
}

void mdm_host_role_cancel(struct mdm_state *st, const Pb__Agent *agent, const Pb__CmdAgent *c)
{
	for (size_t i = 0; i < agent->n_daemons; i++)
		if (cancels(c, agent->daemons[i]))
			mdm_host_role_withdraw(st, agent->daemons[i]);
}

void mdm_host_role_revoked(struct mdm_state *st, const Pb__Credential *c)
{
	MDM_EACH_AGENT(st, agent) {
		for (size_t i = 0; i < agent->n_daemons; i++) {
			Pb__AgentDaemon *d = agent->daemons[i];

			if (!ash_agent_role_is_optional(d->role) ||
			    (!d->pending && d->assigned_unix_ms != INHERITED) ||
			    mdm_daemon_credential(st, d) != c)
				continue;
			if (d->pending)
				mdm_host_role_withdraw(st, d);
			else
				d->assigned_unix_ms = st->unix_ms;
		}
	}
}

/* A revocation fences I/O, so a machine that only replaces its agent's key keeps its SDCs. */
void mdm_host_role_hand_over(struct mdm_state *st, Pb__Agent *old, const Pb__Credential *successor)
{
	for (size_t i = 0; i < old->n_daemons; i++) {
		Pb__AgentDaemon *d = old->daemons[i];
		Pb__Credential *c = mdm_daemon_credential(st, d);

		if (c && !mdm_bytes_equal(&old->uuid, &successor->uuid))
			mdm_credential_revoke(st, c);
		mdm_host_role_withdraw(st, d);
		d->assigned_unix_ms = INHERITED;
	}
}

struct ash_error mdm_host_role_check_successor(const struct mdm_state *st, const Pb__Agent *old,
					       uint64_t tenant)
{
	for (size_t i = 0; i < old->n_daemons; i++) {
		const Pb__Sdc *sdc = mdm_find_sdc_guid(st, &old->daemons[i]->guid);

		if (sdc && sdc->tenant_id != tenant)
			return ash_error_make(
				ASH_E_DENIED,
				"the token's tenant is not that of SDC \"%s\"; use a token of its tenant, or move it with `ashlar tenant %s --sdc %s`",
				sdc->name, tenant ? "assign TENANT" : "release", sdc->name);
	}
	return ash_error_ok();
}
