// SPDX-License-Identifier: MIT
/* The records of server agents: joining, acceptance, and the daemons of each server. */
#include <arpa/inet.h>

#include "common/base/clean.h"
#include "common/base/disk_serial.h"
#include "common/base/name.h"
#include "mdm/core/apply/agents/agents.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/apply/security/security.h"
#include "mdm/core/state/gate.h"

#define AGENTS_MAX 2048
#define EXCLUDED_MAX 256
#define SERIAL_MAX_BYTES 63

/* ---------------------------------------------------------------- checks */

static struct ash_error malformed(void)
{
	return ash_error_make(ASH_E_INVALID, "the request about a server is malformed");
}

static Pb__Agent *subject(const struct mdm_state *st, const Pb__CmdAgent *c)
{
	if (c->op != MDM_AGENT_CHANGE(DAEMON))
		return mdm_agent_named(st, c->name);
	return c->key.len == ASH_KEY_BYTES ? mdm_agent_by_key(st, c->key.data) : NULL;
}

/* A new key takes over the SDCs of its name. Its token named that client. */
static struct ash_error check_client(const struct mdm_state *st, const Pb__Credential *holder,
				     const Pb__CmdAgent *c)
{
	const Pb__Agent *old = mdm_agent_named(st, holder->name);
	Pb__Agent draft = old ? *old : (Pb__Agent)PB__AGENT__INIT;
	bool replaces = old && !mdm_bytes_equal(&old->key, &c->key);
	struct ash_error err = replaces ? mdm_host_role_check_successor(st, old, holder->tenant_id)
					: ash_error_ok();

	draft.name = holder->name;
	draft.key = c->key;
	draft.accepted = draft.client = true;
	return ash_failed(&err) ? err : mdm_host_role_check(st, &draft, c, replaces);
}

static struct ash_error check_join(const struct mdm_state *st, const Pb__CmdAgent *c)
{
	const Pb__Credential *holder = mdm_valid_credential(st, &c->key);
	const Pb__Agent *known;
	uint8_t ip[16];

	if (!holder || !ash_identity_is_agent(holder->kind))
		return ash_error_make(ASH_E_DENIED, "the server is not enrolled");
	if (inet_pton(AF_INET, c->address, ip) != 1 && inet_pton(AF_INET6, c->address, ip) != 1)
		return ash_error_invalid("address", "the server's address is no IP address");
	known = mdm_agent_by_key(st, c->key.data);
	if (known && !known->client && !strcmp(known->address, c->address))
		return ash_error_make(ASH_E_EXISTS, "the server has already joined");
	if (mdm_agents(st)->n_agents >= AGENTS_MAX && !mdm_agent_named(st, holder->name))
		return ash_error_make(ASH_E_CAPACITY, "a cluster has at most %d agents",
				      AGENTS_MAX);
	return holder->kind == ASH_ID_CLIENT ? check_client(st, holder, c) : ash_error_ok();
}

static bool needs_sds(const Pb__Agent *agent)
{
	return !agent->adopted && !ash_agent_daemon(agent, ASH_AGENT_ROLE(SDS));
}

static Pb__CmdSdsReinstall takeover(const struct mdm_state *st, const Pb__Agent *agent,
				    char address[MDM_AGENT_ADDRESS_TEXT])
{
	const Pb__Sds *sds = mdm_find_name(st, PB__KIND__KIND_SDS, agent->name, 0, NULL);
	Pb__CmdSdsReinstall c = PB__CMD_SDS_REINSTALL__INIT;

	c.sds = sds ? sds->id : 0;
	c.address = mdm_agent_address(agent, MDM_AGENT_SDS_PORT, address);
	return c;
}

static struct ash_error check_reinstalled(const struct mdm_state *st, const Pb__Agent *agent)
{
	struct ash_error err =
		mdm_gate_require(st, ASH_GATE_UPKEEP, "accepting a reinstalled server");
	char address[MDM_AGENT_ADDRESS_TEXT];
	Pb__CmdSdsReinstall c = takeover(st, agent, address);
	Pb__Command cmd = PB__COMMAND__INIT;

	if (ash_failed(&err))
		return err;
	if (!c.sds || agent->adopted)
		return ash_error_invalid(
			"reinstalled",
			"server \"%s\" has no SDS of its name to take over; to add it as a new server, run `ashlar server accept %s`",
			agent->name, agent->name);
	cmd.c_case = PB__COMMAND__C_SDS_REINSTALL;
	cmd.sds_reinstall = &c;
	return mdm_check(st, &cmd);
}

static struct ash_error check_accept(const struct mdm_state *st, const Pb__Agent *agent,
				     const Pb__CmdAgent *c)
{
	const Pb__FaultSet *set = mdm_fault_set(st, c->fault_set);
	bool at_once = mdm_gate_enabled(st, ASH_GATE_UPKEEP);

	if (!mdm_bytes_equal(&agent->key, &c->key) || !mdm_valid_credential(st, &c->key))
		return ash_error_make(ASH_E_STALE,
				      "server \"%s\" has another fingerprint; see `ashlar "
				      "server agents`",
				      agent->name);
	if (agent->accepted)
		return ash_error_make(ASH_E_EXISTS, "server \"%s\" is already accepted",
				      agent->name);
	if (c->reinstalled)
		return check_reinstalled(st, agent);
	if (!needs_sds(agent))
		return ash_error_ok();
	if (!mdm_domain(st, c->domain))
		return ash_error_invalid("domain",
					 "the SDS of server \"%s\" needs --protection-domain",
					 agent->name);
	if (c->fault_set && (!set || set->domain != c->domain))
		return ash_error_invalid("fault_set",
					 "the protection domain has no such fault set");
	if (!mdm_daemon_name_is_free(st, ASH_AGENT_ROLE(SDS), agent->name))
		return ash_error_make(
			ASH_E_EXISTS,
			"an SDS is already called \"%s\"; if this is its reinstalled server, "
			"run `ashlar %s %s%s`. Otherwise rename that SDS, or let the "
			"server join under another --name",
			agent->name, at_once ? "server accept" : "sds reinstall", agent->name,
			at_once ? " --reinstalled" : "");
	return ash_error_ok();
}

static size_t excluded_at(const Pb__Agent *agent, const char *serial)
{
	size_t i = 0;

	while (i < agent->n_excluded && strcmp(agent->excluded[i], serial) != 0)
		i++;
	return i;
}

/* An exclusion that only resembles @serial may be meant for a sibling of that disk. */
static struct ash_error check_inclusion(const struct mdm_state *st, const Pb__Agent *owner,
					const char *serial)
{
	struct ash_error err =
		owner ? ash_error_make(ASH_E_NOT_FOUND,
				       "that disk of server \"%s\" is not excluded", owner->name)
		      : ash_error_make(ASH_E_NOT_FOUND, "that disk is not excluded");

	MDM_EACH_AGENT(st, agent) {
		if (excluded_at(agent, serial) < agent->n_excluded)
			return ash_error_ok();
		for (size_t i = 0; i < agent->n_excluded; i++)
			if (ash_disk_serial_may_match(agent->excluded[i], serial))
				err = ash_error_make(ASH_E_NOT_FOUND,
						     "that disk is covered by the exclusion of %s",
						     agent->excluded[i]);
	}
	return err;
}

static struct ash_error check_exclusion(const struct mdm_state *st, const Pb__Agent *agent,
					const Pb__CmdAgent *c)
{
	bool listed = excluded_at(agent, c->serial) < agent->n_excluded;

	if (!*c->serial || strlen(c->serial) > SERIAL_MAX_BYTES)
		return ash_error_invalid("serial", "a serial number has 1 to %d characters",
					 SERIAL_MAX_BYTES);
	if (c->op == MDM_AGENT_CHANGE(INCLUDE))
		return check_inclusion(st, agent, c->serial);
	if (!listed && agent->n_excluded >= EXCLUDED_MAX)
		return ash_error_make(ASH_E_CAPACITY, "a server has at most %d excluded disks",
				      EXCLUDED_MAX);
	return ash_error_ok();
}

static struct ash_error check_daemon(const Pb__Agent *agent, const Pb__AgentDaemon *d)
{
	if (!d || !ash_agent_token_kind(d->role) || (d->key.len && d->key.len != ASH_KEY_BYTES))
		return malformed();
	if (ash_agent_role_is_optional(d->role)) {
		const Pb__AgentDaemon *old = ash_agent_daemon(agent, d->role);

		return old && old->pending && !d->pending &&
				       old->assigned_unix_ms == d->assigned_unix_ms
			       ? ash_error_ok()
			       : ash_error_make(ASH_E_STALE, "the assignment has changed");
	}
	/* Only pending daemons get tokens, and an MDM's token gives away the CA key. */
	if (agent->client || (d->pending && (!agent->accepted || (d->role == ASH_AGENT_ROLE(MDM) &&
								  !agent->mdm_eligible))))
		return ash_error_make(ASH_E_DENIED, "server \"%s\" may not get that role",
				      agent->name);
	return ash_name_check("daemon", d->name);
}

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdAgent *c = body;
	const Pb__Agent *agent = subject(st, c);

	if (c->op == MDM_AGENT_CHANGE(JOIN))
		return check_join(st, c);
	if (c->op == MDM_AGENT_CHANGE(MDM_COUNT))
		return c->mdm_count == 1 || c->mdm_count == 3 || c->mdm_count == 5
			       ? ash_error_ok()
			       : ash_error_invalid("mdm_count", "a quorum has 1, 3 or 5 MDMs");
	if (c->op == MDM_AGENT_CHANGE(REMOVE) && !agent) {
		const Pb__Credential *holder = mdm_credential_named(st, ASH_ID_SERVER, c->name);

		if (!holder || holder->revoked)
			holder = mdm_credential_named(st, ASH_ID_CLIENT, c->name);
		if (holder && !holder->revoked) /* its join was interrupted */
			return ash_error_ok();
	}
	if (c->op == MDM_AGENT_CHANGE(INCLUDE) && !*c->name &&
	    mdm_gate_enabled(st, ASH_GATE_UPKEEP))
		return check_inclusion(st, NULL, c->serial); /* its server may be forgotten */
	if (!agent)
		return ash_error_make(ASH_E_NOT_FOUND, "no server \"%.63s\" has joined", c->name);
	switch (c->op) {
	case MDM_AGENT_CHANGE(ACCEPT):
		return check_accept(st, agent, c);
	case MDM_AGENT_CHANGE(REMOVE):
		return ash_error_ok();
	case MDM_AGENT_CHANGE(EXCLUDE):
	case MDM_AGENT_CHANGE(INCLUDE):
		return check_exclusion(st, agent, c);
	case MDM_AGENT_CHANGE(DAEMON):
		return check_daemon(agent, c->daemon);
	case MDM_AGENT_CHANGE(ENABLE):
		return mdm_host_role_check(st, agent, c, true);
	case MDM_AGENT_CHANGE(CANCEL):
		return mdm_host_role_check_cancel(agent, c);
	default:
		return malformed();
	}
}

/* ---------------------------------------------------------------- changes */

static Pb__Agents *records(struct mdm_state *st)
{
	if (!st->secrets->agents)
		st->secrets->agents = ash_pb_clone(mdm_agents(st));
	return st->secrets->agents;
}

static void exclude(Pb__Agent *agent, const char *serial)
{
	if (excluded_at(agent, serial) < agent->n_excluded)
		return;
	agent->excluded = mdm_list_grow(agent->excluded, agent->n_excluded);
	agent->excluded[agent->n_excluded++] = ash_xstrdup(serial);
}

static void include(struct mdm_state *st, const char *serial)
{
	MDM_EACH_AGENT(st, agent) {
		size_t at = excluded_at(agent, serial);

		if (at == agent->n_excluded)
			continue;
		free(agent->excluded[at]);
		agent->excluded[at] = agent->excluded[--agent->n_excluded];
	}
}

/* The record without a key that keeps the exclusions of the server with @sds, which may be NULL. */
static Pb__Agent *keeper_for(struct mdm_state *st, const Pb__AgentDaemon *sds)
{
	Pb__Agent *keeper;

	MDM_EACH_AGENT(st, agent) {
		const Pb__AgentDaemon *kept = ash_agent_daemon(agent, ASH_AGENT_ROLE(SDS));

		if (!agent->key.len &&
		    (kept && sds ? mdm_bytes_equal(&kept->key, &sds->key) : kept == sds))
			return agent;
	}
	keeper = MDM_LIST_ADD(records(st), agents, &(Pb__Agent)PB__AGENT__INIT);
	if (sds) {
		Pb__AgentDaemon kept = *sds;

		kept.pending = false;
		MDM_LIST_ADD(keeper, daemons, &kept);
	}
	return keeper;
}

/* Its excluded disks must not become free when it joins again, nor be formatted by its SDS. */
static void drop_record(struct mdm_state *st, Pb__Agent *gone)
{
	bool sds_stays = mdm_gate_enabled(st, ASH_GATE_UPKEEP) &&
			 mdm_agent_object(st, gone, ASH_AGENT_ROLE(SDS));
	const Pb__AgentDaemon *sds = sds_stays ? ash_agent_daemon(gone, ASH_AGENT_ROLE(SDS)) : NULL;
	Pb__Agent *keeper = gone->n_excluded ? keeper_for(st, sds) : NULL;

	for (size_t i = 0; keeper && i < gone->n_excluded; i++)
		exclude(keeper, gone->excluded[i]);
	MDM_LIST_DROP(records(st), agents, gone);
}

static void revoke_named(struct mdm_state *st, enum ash_identity_kind kind, const char *name)
{
	Pb__Credential *c =
		kind == ASH_ID_SDS
			? (Pb__Credential *)mdm_daemon_enrolled_as(st, ASH_AGENT_ROLE(SDS), name)
			: mdm_credential_named(st, kind, name);

	if (c && !mdm_credential_object(st, c))
		mdm_credential_revoke(st, c);
}

static void revoke_assignment(struct mdm_state *st, const Pb__Agent *agent, Pb__AgentRole role)
{
	const Pb__JoinToken like = {.kind = ash_agent_role_kind(role), .name = agent->name};

	if (ash_agent_role_is_optional(role)) {
		Pb__AgentDaemon *d = ash_agent_daemon(agent, role);

		if (mdm_daemon_has_enrolled(st, d))
			mdm_credential_revoke(st, mdm_daemon_credential(st, d));
		mdm_host_role_withdraw(st, d);
		return;
	}
	mdm_token_limit_agent(st, &like, 0);
	revoke_named(st, like.kind, agent->name);
}

void mdm_agent_revoke_pending(struct mdm_state *st, const ProtobufCBinaryData *key)
{
	const Pb__Agent *agent = key->len == ASH_KEY_BYTES ? mdm_agent_by_key(st, key->data) : NULL;

	for (size_t i = 0; agent && i < agent->n_daemons; i++)
		if (agent->daemons[i]->pending)
			revoke_assignment(st, agent, agent->daemons[i]->role);
}

/* One that is neither pending nor enrolled is withdrawn. */
static void put_daemon(struct mdm_state *st, Pb__Agent *agent, const Pb__AgentDaemon *d)
{
	Pb__AgentDaemon *old = ash_agent_daemon(agent, d->role), fresh = *d;

	fresh.assigned_unix_ms = old ? old->assigned_unix_ms : st->unix_ms;
	if (d->role == ASH_AGENT_ROLE(MDM) && d->key.len)
		agent->mdm_vacant = false;
	if (old && old->pending && !d->pending && !d->key.len)
		revoke_assignment(st, agent, d->role);
	if (old)
		MDM_LIST_DROP(agent, daemons, old);
	if (d->pending || d->key.len || d->guid.len)
		MDM_LIST_ADD(agent, daemons, &fresh);
}

/* A client needs no acceptance, since it gets no more than a token of kind sdc gives. */
static void join_client(struct mdm_state *st, const Pb__CmdAgent *c)
{
	const Pb__Credential *holder = mdm_valid_credential(st, &c->key);
	Pb__Agent *agent = mdm_agent_named(st, holder->name);
	bool is_new = !agent || !mdm_bytes_equal(&agent->key, &c->key);

	if (!agent)
		agent = MDM_LIST_ADD(records(st), agents, &(Pb__Agent)PB__AGENT__INIT);
	mdm_set_string(&agent->address, c->address);
	if (is_new) {
		mdm_host_role_hand_over(st, agent, holder);
		mdm_set_string(&agent->name, holder->name);
		mdm_set_bytes(&agent->uuid, holder->uuid.data, holder->uuid.len);
		mdm_set_bytes(&agent->key, c->key.data, c->key.len);
		agent->accepted = agent->client = true;
		agent->joined_unix_ms = st->unix_ms;
		mdm_event(st, PB__SEVERITY__SEV_INFO, "CLIENT_JOINED", 0, st->system->name,
			  "client \"%s\" at %s has joined", agent->name, agent->address);
	}
	mdm_host_role_assign(st, agent, c, is_new);
}

/* They get no token until an administrator enables them again, and then have their old SDCs. */
static void inherit_optional(Pb__Agent *agent, const Pb__Agent *old)
{
	for (size_t i = 0; old && i < old->n_daemons; i++)
		if (ash_agent_role_is_optional(old->daemons[i]->role) &&
		    !ash_agent_daemon(agent, old->daemons[i]->role))
			MDM_LIST_ADD(agent, daemons, old->daemons[i]);
}

/*
 * The same machine with a new key or address must be accepted again. It keeps its daemons and its
 * `--no-mdm`: a new server starts out eligible, and an acceptance can only take that away.
 */
static void join(struct mdm_state *st, const Pb__CmdAgent *c)
{
	const Pb__Credential *holder = mdm_valid_credential(st, &c->key);
	Pb__Agent *old = mdm_agent_named(st, holder->name), fresh = PB__AGENT__INIT, *agent;
	Pb__Agents *all = records(st);

	mdm_agent_revoke_pending(st, &c->key);
	fresh.mdm_eligible = !c->adopted;
	if (old && mdm_bytes_equal(&old->uuid, &holder->uuid)) {
		fresh.mdm_eligible &= old->mdm_eligible;
		fresh.daemons = old->daemons;
		fresh.n_daemons = old->n_daemons;
		fresh.excluded = old->excluded;
		fresh.n_excluded = old->n_excluded;
	}
	fresh.uuid = holder->uuid;
	fresh.key = c->key;
	fresh.name = holder->name;
	fresh.address = c->address;
	fresh.adopted = c->adopted;
	fresh.joined_unix_ms = st->unix_ms;
	if (old && !old->accepted && mdm_bytes_equal(&old->key, &c->key))
		fresh.joined_unix_ms = old->joined_unix_ms; /* it must not put off its expiry */
	agent = MDM_LIST_ADD(all, agents, &fresh);
	inherit_optional(agent, old);
	if (old)
		drop_record(st, old);
	for (size_t i = agent->n_daemons; i-- > 0;)
		if (agent->daemons[i]->pending)
			MDM_LIST_DROP(agent, daemons, agent->daemons[i]);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "SERVER_JOINED", 0, st->system->name,
		  "server \"%s\" at %s waits for `ashlar server accept`", agent->name,
		  agent->address);
}

/* request/agents/svc_agent_quorum.c replaces its MDM. */
static void start_afresh(struct mdm_state *st, Pb__Agent *agent, const Pb__CmdAgent *c)
{
	for (size_t i = agent->n_daemons; i-- > 0;)
		if (!ash_agent_role_is_optional(agent->daemons[i]->role))
			MDM_LIST_DROP(agent, daemons, agent->daemons[i]);
	revoke_named(st, ASH_ID_GATEWAY, agent->name);
	agent->former_mdm = agent->mdm_eligible ? c->former_mdm : 0;
}

static void take_over(struct mdm_state *st, Pb__Agent *agent, const Pb__CmdAgent *c)
{
	char address[MDM_AGENT_ADDRESS_TEXT];
	Pb__CmdSdsReinstall sds = takeover(st, agent, address);

	mdm_verb_sds_reinstall.apply(st, &sds, &(struct mdm_result){0});
	start_afresh(st, agent, c);
	agent->domain = mdm_sds(st, sds.sds)->domain;
	agent->fault_set = mdm_sds(st, sds.sds)->fault_set;
}

static void accept_server(struct mdm_state *st, Pb__Agent *agent, const Pb__CmdAgent *c)
{
	Pb__AgentDaemon sds = PB__AGENT_DAEMON__INIT;

	agent->accepted = true;
	agent->mdm_eligible = agent->mdm_eligible && c->mdm_eligible;
	agent->domain = c->domain;
	agent->fault_set = c->fault_set;
	if (c->reinstalled)
		take_over(st, agent, c);
	else if (c->former_mdm)
		start_afresh(st, agent, c);
	sds.role = ASH_AGENT_ROLE(SDS);
	sds.name = agent->name;
	sds.pending = true;
	if (needs_sds(agent))
		put_daemon(st, agent, &sds);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "SERVER_ACCEPTED", 0, st->system->name,
		  "server \"%s\" was accepted", agent->name);
}

static void remove_server(struct mdm_state *st, Pb__Agent *agent, const char *name)
{
	revoke_named(st, ASH_ID_SERVER, name);
	revoke_named(st, ASH_ID_CLIENT, name);
	if (agent)
		drop_record(st, agent);
}

void mdm_agents_limit_quorum(struct mdm_state *st, size_t members)
{
	if (mdm_agents(st)->mdm_count > members)
		st->secrets->agents->mdm_count = (uint32_t)members;
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdAgent *c = body;
	Pb__Agent *agent = subject(st, c);

	if (c->op == MDM_AGENT_CHANGE(JOIN) &&
	    mdm_valid_credential(st, &c->key)->kind == ASH_ID_CLIENT)
		join_client(st, c);
	else if (c->op == MDM_AGENT_CHANGE(JOIN))
		join(st, c);
	else if (c->op == MDM_AGENT_CHANGE(ENABLE))
		mdm_host_role_assign(st, agent, c, true);
	else if (c->op == MDM_AGENT_CHANGE(CANCEL))
		mdm_host_role_cancel(st, agent, c);
	else if (c->op == MDM_AGENT_CHANGE(MDM_COUNT))
		records(st)->mdm_count = c->mdm_count;
	else if (c->op == MDM_AGENT_CHANGE(ACCEPT))
		accept_server(st, agent, c);
	else if (c->op == MDM_AGENT_CHANGE(REMOVE))
		remove_server(st, agent, c->name);
	else if (c->op == MDM_AGENT_CHANGE(DAEMON))
		put_daemon(st, agent, c->daemon);
	else if (c->op == MDM_AGENT_CHANGE(EXCLUDE))
		exclude(agent, c->serial);
	else
		include(st, c->serial);
}

const struct mdm_verb mdm_verb_agent = {check, apply};
