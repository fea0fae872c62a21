// SPDX-License-Identifier: MIT
/* What agents and `ashlar join` ask for. An agent acts only on the record of its own key. */
#include "mdm/core/request/agents/svc_agent.h"

#include "common/base/uuid.h"
#include "mdm/core/access/access.h"
#include "mdm/core/apply/agents/agents.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/control/restore/mdm_backups.h"
#include "mdm/core/request/security/security.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/security/security.h"

#define OP(name) PB__AGENT_OP__AGENT_##name
#define TOKEN_TTL_MS 600000
#define MEMBERS_LISTED 16

static void refuse(struct mdm_session *s, uint64_t id, const char *why)
{
	struct ash_error err = ash_error_make(ASH_E_DENIED, "%s", why);

	audit_local(s->svc, &s->principal, "agent", true, why);
	svc_reply_error(s, id, &err);
}

static const Pb__Agent *caller(const struct mdm_session *s)
{
	return s ? mdm_agent_by_key(s->svc->st, s->identity.key) : NULL;
}

static void reply_to(struct svc_call *call, Pb__AgentReply *body)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__Authority *ca = mdm_security_signer(st, ASH_ID_MDM);
	Pb__Reply reply = PB__REPLY__INIT;
	char *addresses[MEMBERS_LISTED];

	body->accepted = mdm_agent_is_active(st, caller(call->session));
	body->mdm_addresses = addresses;
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (body->n_mdm_addresses < MEMBERS_LISTED)
			addresses[body->n_mdm_addresses++] = m->client_address;
	if (ca)
		body->ca_certificate = ca->certificate;
	reply.r_case = PB__REPLY__R_AGENT;
	reply.agent = body;
	svc_call_reply(call, &reply);
	body->mdm_addresses = NULL;
}

static void reply_plain(struct svc_call *call)
{
	Pb__AgentReply body = PB__AGENT_REPLY__INIT;

	reply_to(call, &body);
}

static void on_applied(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	if (svc_call_passed(arg, result, res))
		reply_plain(arg);
}

static void propose(struct mdm_session *s, uint64_t id, Pb__CmdAgent *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	struct svc_call *call;
	struct ash_error err;

	cmd.c_case = PB__COMMAND__C_AGENT;
	cmd.agent = c;
	err = mdm_check(s->svc->st, &cmd);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->deadline_ns = svc_now(s->svc) + SVC_ADMIN_MS * SVC_MS;
	call->give_up = svc_give_up;
	svc_call_propose(call, &cmd, on_applied);
}

/* ---------------------------------------------------------------- polls */

static void answer_when_due(struct svc_call *call)
{
	const Pb__Agent *agent = caller(call->session);
	Pb__AgentReply body = PB__AGENT_REPLY__INIT;
	Pb__MdmBackupPart offer;

	if (agent && agent->accepted) {
		body.wants_inventory = !agent_inventory(call->svc, agent);
		body.order = agent_next_order(call->svc, agent);
	}
	if (body.order && !mdm_agent_is_active(call->svc->st, agent))
		body.order = NULL;
	if (!body.order && mdm_agent_is_active(call->svc->st, agent) &&
	    mdm_backups_offer(call->svc, agent, &offer))
		body.backup_part = &offer;
	if (!agent || body.wants_inventory || body.order || body.backup_part ||
	    call->asked_ns < agent_link(call->svc, agent)->prompted_ns)
		reply_to(call, &body);
}

/* Most ticks bring no order, acceptance or backup. */
static void look_again(struct svc_call *call)
{
	uint64_t changes = agents_of(call->svc)->last_order + call->svc->st->applied +
			   mdm_backups_latest(call->svc);

	if (call->epoch == changes)
		return;
	call->epoch = changes;
	answer_when_due(call);
}

static void take_poll(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	const Pb__Agent *agent = caller(s);
	struct svc_call *call = svc_call_new(s, id);

	if (agent->accepted)
		agent_heard(s->svc, agent, r);
	else
		agent_link(s->svc, agent)->heard_ns = svc_now(s->svc);
	call->asked_ns = svc_now(s->svc);
	call->deadline_ns = svc_now(s->svc) + AGENT_POLL_MS * SVC_MS;
	call->poll = look_again;
	call->give_up = reply_plain;
	answer_when_due(call);
}

static void send_backup(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	Pb__AgentReply body = PB__AGENT_REPLY__INIT;
	Pb__MdmBackupPart part;
	struct ash_error err;

	if (caller(s)->client || !caller(s)->accepted) {
		refuse(s, id, "only an accepted server keeps a backup of the MDM state");
		return;
	}
	err = mdm_backups_read(s->svc, r->backup_part, &part);
	body.backup_part = &part;
	if (ash_failed(&err))
		svc_reply_error(s, id, &err);
	else
		reply_to(svc_call_new(s, id), &body);
}

/* ---------------------------------------------------------------- joining */

static void join(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	const Pb__Agent *known = caller(s);
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;

	c.op = MDM_AGENT_CHANGE(JOIN);
	c.key = (ProtobufCBinaryData){ASH_KEY_BYTES, s->identity.key};
	c.address = r->address;
	c.adopted = r->adopted;
	if (!known || (known->adopted == r->adopted && strcmp(known->address, r->address) != 0))
		propose(s, id, &c);
	else if (known->adopted == r->adopted)
		reply_plain(svc_call_new(s, id));
	else
		refuse(s, id,
		       "this server has joined with other options; repeat those, or first run "
		       "`ashlar server forget SERVER`");
}

static void random_guid(struct mdm_service *svc, uint8_t guid[16])
{
	uint64_t second_half = svc->port->rand64(svc->port);

	ash_uuid_from_random(svc->port->rand64(svc->port), second_half, guid);
}

/* A client may query nothing, so a repeat that changes nothing returns its own status. */
static void join_client(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	const Pb__Agent *known = caller(s);
	bool changes = !known || strcmp(known->address, r->address) != 0;
	Pb__AgentReply body = PB__AGENT_REPLY__INIT;
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;
	uint8_t guid[16];

	for (unsigned role = 0; known && role < ASH_AGENT_ROLES; role++) {
		if (!ash_host_role_includes(r->host_role, role))
			continue;
		changes |= mdm_host_role_is_unclaimed(known, role);
		host_role_retry(s->svc, known, role);
	}
	if (!changes) {
		body.own = agent_status(s->svc, known);
		reply_to(svc_call_new(s, id), &body);
		ash_pb_free(body.own);
		return;
	}
	random_guid(s->svc, guid);
	c.op = MDM_AGENT_CHANGE(JOIN);
	c.key = (ProtobufCBinaryData){ASH_KEY_BYTES, s->identity.key};
	c.guid = (ProtobufCBinaryData){sizeof(guid), guid};
	c.address = r->address;
	c.host_role = r->host_role;
	propose(s, id, &c);
}

static void claim(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	const struct mdm_state *st = s->svc->st;
	const Pb__Agent *agent =
		r->key.len == ASH_KEY_BYTES ? mdm_agent_by_key(st, r->key.data) : NULL;
	Pb__AgentDaemon d = PB__AGENT_DAEMON__INIT;
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;
	const Pb__Credential *holder;
	const Pb__AgentDaemon *rival;
	const Pb__Agent *owner;

	d.role = ash_agent_role_parse(ash_identity_kind_name(s->identity.kind));
	d.key = (ProtobufCBinaryData){ASH_KEY_BYTES, s->identity.key};
	holder = mdm_valid_credential(st, &d.key);
	if (!holder || !ash_agent_role_kind(d.role) || !agent) {
		refuse(s, id, "only an SDS, MDM or gateway can name a server that has joined");
		return;
	}
	d.name = (char *)mdm_credential_name(st, holder);
	owner = mdm_agent_of_daemon(st, d.role, d.name);
	rival = ash_agent_daemon(agent, d.role);
	c.op = MDM_AGENT_CHANGE(DAEMON);
	c.key = agent->key;
	c.daemon = &d;
	if (owner == agent)
		reply_plain(svc_call_new(s, id));
	else if (agent->accepted || owner)
		refuse(s, id,
		       "the server is already accepted, or the daemon belongs to another one; first "
		       "run `ashlar server forget SERVER`");
	else if (rival && mdm_valid_credential(st, &rival->key))
		refuse(s, id,
		       "another daemon of this kind has claimed the server; if that is wrong, run "
		       "`ashlar server forget SERVER`");
	else
		propose(s, id, &c);
}

static bool may_enrol(const struct mdm_state *st, const Pb__AgentDaemon *d)
{
	if (!ash_agent_role_is_optional(d->role))
		return !d->key.len && mdm_daemon_name_is_free(st, d->role, d->name);
	return !mdm_daemon_has_enrolled(st, d) && (!d->guid.len || mdm_find_sdc_guid(st, &d->guid));
}

static void create_token(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(caller(s), r->role);
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	Pb__JoinToken token = PB__JOIN_TOKEN__INIT;

	if (!d || !d->pending || !may_enrol(s->svc->st, d)) {
		refuse(s, id, "that role is not assigned to this server, or has already enrolled");
		return;
	}
	token.hash = r->token_hash;
	token.kind = ash_agent_token_kind(d->role);
	token.guid = d->guid;
	token.name = d->guid.len ? mdm_find_sdc_guid(s->svc->st, &d->guid)->name : d->name;
	token.uses_left = 1;
	token.expires_unix_ms = svc_unix_ms(s->svc) + TOKEN_TTL_MS;
	change.op = PB__SECURITY_OP__SECURITY_TOKEN_CREATE;
	change.token = &token;
	svc_security_propose(s, id, &change, on_applied);
}

void svc_agent(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	struct ash_error err = mdm_gate_require(s->svc->st, ASH_GATE_AGENTS, "a server agent");
	const ProtobufCBinaryData key = {ASH_KEY_BYTES, s->identity.key};

	if (ash_failed(&err))
		svc_reply_error(s, id, &err);
	else if (r->op == OP(RELAY))
		svc_agent_relay(s, id, r);
	else if (r->op == OP(CLAIM))
		claim(s, id, r);
	else if (!ash_identity_is_agent(s->identity.kind) ||
		 !mdm_valid_credential(s->svc->st, &key))
		refuse(s, id, "the request needs a server's credentials; run `ashlar join TOKEN`");
	else if (r->op == OP(JOIN) && s->identity.kind == ASH_ID_CLIENT)
		join_client(s, id, r);
	else if (r->op == OP(JOIN))
		join(s, id, r);
	else if (!caller(s))
		refuse(s, id, "this server has not finished joining; repeat `ashlar join TOKEN`");
	else if (r->op == OP(TOKEN))
		create_token(s, id, r);
	else if (r->op == OP(MDM_BACKUP))
		send_backup(s, id, r);
	else
		take_poll(s, id, r);
}

/* ---------------------------------------------------------------- administrators */

unsigned admin_agent_rights(const Pb__Command *cmd)
{
	switch (cmd->agent->op) {
	case MDM_AGENT_CHANGE(ACCEPT): /* an MDM holds the CA key */
		return cmd->agent->mdm_eligible || cmd->agent->reinstalled ? MDM_SUPERUSER
									   : MDM_SECURE;
	case MDM_AGENT_CHANGE(REMOVE):
	case MDM_AGENT_CHANGE(ENABLE): /* it issues credentials */
	case MDM_AGENT_CHANGE(CANCEL):
		return MDM_SECURE;
	case MDM_AGENT_CHANGE(EXCLUDE):
	case MDM_AGENT_CHANGE(INCLUDE):
		return MDM_BACKEND;
	case MDM_AGENT_CHANGE(MDM_COUNT):
		return MDM_ADMINISTER;
	default:
		return 0;
	}
}

static struct ash_error resolve_host_role(struct mdm_service *svc, Pb__CmdAgent *c)
{
	struct ash_error err = mdm_gate_require(svc->st, ASH_GATE_HOST_ROLES, "enabling a role");
	const Pb__Agent *agent = mdm_agent_named(svc->st, c->name);
	uint8_t guid[16];

	if (ash_failed(&err) || c->op != MDM_AGENT_CHANGE(ENABLE))
		return err;
	random_guid(svc, guid);
	mdm_set_bytes(&c->guid, guid, sizeof(guid));
	return agent ? host_role_check_installed(svc, agent, c->host_role) : err;
}

/*
 * The SDS of a lost server was removed, and its MDM is still a member. The server returns as a new
 * one that replaces that MDM: if the administrator says so, or it has the MDM's name and address.
 */
static bool returns_for_mdm(struct mdm_service *svc, const Pb__CmdAgent *c, const Pb__MdmMember *m)
{
	const Pb__Agent *agent = mdm_agent_named(svc->st, c->name);
	char host[ASH_ADDRESS_TEXT];

	if (c->op != MDM_AGENT_CHANGE(ACCEPT) || !m || !agent || agent->adopted ||
	    ash_agent_daemon(agent, ASH_AGENT_ROLE(SDS)) ||
	    mdm_find_name(svc->st, PB__KIND__KIND_SDS, c->name, 0, NULL) ||
	    !mdm_gate_enabled(svc->st, ASH_GATE_OPERATORS) || census_mdm_is_up(svc, m))
		return false;
	return c->reinstalled ||
	       (!strcmp(census_host_of(m->client_address, host), agent->address) &&
		!mdm_agent_object(svc->st, agent, ASH_AGENT_ROLE(MDM)));
}

struct ash_error admin_agent_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	const struct mdm_table *domains = &svc->st->table[PB__KIND__KIND_DOMAIN];
	const Pb__MdmMember *m =
		mdm_find_name(svc->st, PB__KIND__KIND_MDM, cmd->agent->name, 0, NULL);

	if (cmd->agent->op == MDM_AGENT_CHANGE(ENABLE) ||
	    cmd->agent->op == MDM_AGENT_CHANGE(CANCEL))
		return resolve_host_role(svc, cmd->agent);
	if (cmd->agent->host_role || *cmd->agent->listen || cmd->agent->guid.len ||
	    cmd->agent->daemon)
		return ash_error_make(ASH_E_INVALID, "the request about a server is malformed");
	if (!cmd->agent->domain && domains->count == 1)
		cmd->agent->domain = ((const Pb__Domain *)domains->obj[0])->id;
	if (returns_for_mdm(svc, cmd->agent, m)) {
		cmd->agent->former_mdm = m->id;
		cmd->agent->reinstalled = false;
		return ash_error_ok();
	}
	cmd->agent->former_mdm = cmd->agent->reinstalled && m ? m->id : 0;
	if (cmd->agent->former_mdm && census_mdm_is_up(svc, m))
		return ash_error_make(ASH_E_STATE,
				      "MDM \"%s\" is up, so its server was not reinstalled",
				      m->name);
	return cmd->agent->reinstalled ? mdm_gate_require(svc->st, ASH_GATE_UPKEEP,
							  "accepting a reinstalled server")
				       : ash_error_ok();
}
