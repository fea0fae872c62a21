// SPDX-License-Identifier: MIT
/* Join tokens, and which identities they admit. */
#include "common/base/name.h"
#include "common/base/role.h"
#include "common/base/uuid.h"
#include "mdm/core/apply/agents/agents.h"
#include "mdm/core/apply/security/security.h"
#include "mdm/core/state/agents/agents.h"
#include "mdm/core/state/clock.h"
#include "mdm/core/state/gate.h"

#define TOKENS_MAX 10000
#define AGENT_TOKENS_MAX 4 /* per daemon: a slow one may yet use that of an earlier order */

static bool has_uuid(unsigned kind)
{
	return kind == ASH_ID_SDS || kind == ASH_ID_SDC;
}

Pb__JoinToken *mdm_token_find(const struct mdm_state *st, const ProtobufCBinaryData *hash)
{
	const Pb__Security *sec = mdm_security(st);

	for (size_t i = 0; i < sec->n_tokens && hash->len >= MDM_TOKEN_ID_BYTES; i++)
		if (sec->tokens[i]->hash.len >= hash->len &&
		    !memcmp(sec->tokens[i]->hash.data, hash->data, hash->len))
			return sec->tokens[i];
	return NULL;
}

bool mdm_token_is_current(const Pb__JoinToken *token, uint64_t unix_ms)
{
	return token->expires_unix_ms > unix_ms &&
	       token->expires_unix_ms - unix_ms <= MDM_TOKEN_TTL_MAX_MS + MDM_CLOCK_TOLERANCE_MS;
}

struct ash_error mdm_token_check_new(const struct mdm_state *st, const Pb__JoinToken *token)
{
	if (!token || token->hash.len != ASH_DIGEST_BYTES || !token->kind ||
	    (token->kind > ASH_ID_SCRIPT && token->kind != ASH_ID_SDR &&
	     !ash_identity_is_agent(token->kind)) ||
	    !token->uses_left || token->role >= ASH_USER_ROLES || mdm_token_find(st, &token->hash))
		return ash_error_make(ASH_E_INVALID, "the token is malformed");
	if (token->kind == ASH_ID_SDR && !mdm_gate_enabled(st, ASH_GATE_REPLICATION))
		return mdm_gate_require(st, ASH_GATE_REPLICATION, "a replication daemon");
	if (token->kind == ASH_ID_SERVER && !mdm_gate_enabled(st, ASH_GATE_AGENTS))
		return mdm_gate_require(st, ASH_GATE_AGENTS, "a server agent");
	if (token->kind == ASH_ID_CLIENT && !mdm_gate_enabled(st, ASH_GATE_HOST_ROLES))
		return mdm_gate_require(st, ASH_GATE_HOST_ROLES, "a client token");
	if (token->replace && !mdm_gate_enabled(st, ASH_GATE_OPERATORS))
		return mdm_gate_require(st, ASH_GATE_OPERATORS, "a token with --replace");
	if (token->replace && !*token->name)
		return ash_error_invalid("name", "a token with --replace needs --name");
	/* Otherwise the tenant could probe and occupy the names of other hosts. */
	if (token->kind == ASH_ID_CLIENT && token->tenant_id && !*token->name)
		return ash_error_invalid("name", "the token of a tenant's client needs --name");
	if ((token->kind == ASH_ID_SCRIPT) != (token->role != 0))
		return ash_error_invalid("role",
					 "a script token needs --role, and other kinds take none");
	if (!*token->name && !has_uuid(token->kind) && !ash_identity_is_agent(token->kind))
		return ash_error_invalid("name", "a token of kind %s needs --name",
					 ash_identity_kind_name(token->kind));
	if (*token->name && (token->adopt || token->uses_left > 1))
		return ash_error_invalid(
			"name", "a token with --name enrols one holder; omit --uses and --adopt");
	if (token->adopt && mdm_security_mode(st) != PB__SECURITY_MODE__SECURITY_PERMISSIVE)
		return ash_error_make(ASH_E_STATE,
				      "--adopt works in permissive mode only; use --name");
	/* SDSs are told apart by their UUID, so a second enrolment would not revoke the first. */
	if (token->kind == ASH_ID_SDS && mdm_agent_awaits(st, token->kind, token->name) &&
	    !mdm_daemon_name_is_free(st, ASH_AGENT_ROLE(SDS), token->name))
		return ash_error_make(ASH_E_EXISTS,
				      "the SDS of server \"%s\" has enrolled, and is being added; "
				      "see `ashlar server agents`",
				      token->name);
	return *token->name ? ash_name_check("holder", token->name) : ash_error_ok();
}

void mdm_token_delete(struct mdm_state *st, Pb__JoinToken *token)
{
	Pb__Security *sec = st->secrets->security;
	size_t kept = 0;

	for (size_t i = 0; i < sec->n_tokens; i++)
		if (sec->tokens[i] != token)
			sec->tokens[kept++] = sec->tokens[i];
	sec->n_tokens = kept;
	ash_pb_free(token);
}

void mdm_token_limit_agent(struct mdm_state *st, const Pb__JoinToken *like, unsigned kept)
{
	Pb__Security *sec = st->secrets->security;
	unsigned seen = 0;

	if (!like->guid.len && !mdm_agent_awaits(st, like->kind, like->name))
		return;
	for (size_t i = sec->n_tokens; i-- > 0;)
		if (sec->tokens[i] != like && sec->tokens[i]->uses_left &&
		    sec->tokens[i]->kind == like->kind &&
		    (like->guid.len ? mdm_bytes_equal(&sec->tokens[i]->guid, &like->guid)
				    : !strcmp(sec->tokens[i]->name, like->name)) &&
		    ++seen > kept)
			mdm_token_delete(st, sec->tokens[i]);
}

void mdm_token_add(struct mdm_state *st, const Pb__JoinToken *token)
{
	Pb__Security *sec = st->secrets->security;

	mdm_token_limit_agent(st, token, AGENT_TOKENS_MAX - 1);
	for (size_t i = sec->n_tokens; i-- > 0;)
		if (sec->tokens[i]->expires_unix_ms <= st->unix_ms ||
		    (!i && sec->n_tokens >= TOKENS_MAX))
			mdm_token_delete(st, sec->tokens[i]);
	sec->tokens = mdm_list_grow(sec->tokens, sec->n_tokens);
	sec->tokens[sec->n_tokens++] = ash_pb_clone(token);
}

Pb__Credential *mdm_credential_previous(const struct mdm_state *st, const Pb__Credential *c)
{
	return has_uuid(c->kind) ? mdm_credential_of(st, c->kind, c->uuid.data)
				 : mdm_credential_named(st, c->kind, c->name);
}

static struct ash_error check_claim(const struct mdm_state *st, const Pb__JoinToken *token,
				    const Pb__Credential *c)
{
	const Pb__Sdc *named = c->kind == ASH_ID_SDC
				       ? mdm_find_name(st, PB__KIND__KIND_SDC, token->name, 0, NULL)
				       : NULL;
	const Pb__Credential *previous = mdm_credential_previous(st, c);
	const char *name = mdm_credential_name(st, previous ? previous : c);
	const char *kind = ash_identity_kind_name(c->kind);
	bool adopts =
		token->adopt && mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_PERMISSIVE;
	char guid[ASH_UUID_TEXT];

	if (token->guid.len)
		return mdm_bytes_equal(&token->guid, &c->uuid)
			       ? ash_error_ok()
			       : ash_error_make(ASH_E_DENIED, "the token is for another SDC");
	if (named && !mdm_bytes_equal(&named->guid, &c->uuid))
		return ash_error_make(
			ASH_E_DENIED,
			"the token is for SDC \"%s\", whose GUID is not %s; see `ashlar sdc list`",
			token->name, ash_uuid_format(c->uuid.data, guid));
	if (*token->name ? !strcmp(token->name, name)
			 : !previous && (adopts || !mdm_credential_object(st, c)))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_DENIED,
		"%s \"%s\" needs a token that names it: `ashlar token create --kind %s --name %s`",
		kind, name, kind, name);
}

static struct ash_error name_is_taken(const char *noun, const char *name)
{
	return ash_error_make(
		ASH_E_DENIED,
		"a %s \"%s\" has already joined; choose another --name, or first run `ashlar server forget %s`",
		noun, name, name);
}

/* The record of a revoked agent stays, and a client's leads to its SDCs without an acceptance. */
static struct ash_error check_record(const struct mdm_state *st, const Pb__JoinToken *token,
				     const Pb__Credential *c)
{
	const Pb__Agent *old = mdm_agent_named(st, c->name);

	if (!old || (!old->client && c->kind == ASH_ID_SERVER))
		return ash_error_ok();
	if (!old->client || c->kind != ASH_ID_CLIENT)
		return name_is_taken(ash_agent_noun(old), old->name);
	if (!*token->name)
		return ash_error_make(
			ASH_E_DENIED,
			"a client \"%s\" has already joined; choose another --name, or to replace that host, get a token with `ashlar token create --kind client --name %s`",
			old->name, old->name);
	return mdm_host_role_check_successor(st, old, token->tenant_id);
}

/* Agents are known by name. The UUID comes from the machine id, which a clone has too. */
static struct ash_error check_server(const struct mdm_state *st, const Pb__JoinToken *token,
				     const Pb__Credential *c)
{
	const Pb__Security *sec = mdm_security(st);
	struct ash_error err = check_record(st, token, c);

	for (size_t i = 0; i < sec->n_credentials && !ash_failed(&err); i++) {
		const Pb__Credential *other = sec->credentials[i];

		if (!ash_identity_is_agent(other->kind) || other->revoked ||
		    (other->kind == c->kind && !strcmp(other->name, token->name)))
			continue;
		if (!strcmp(other->name, c->name))
			return name_is_taken(ash_identity_kind_name(other->kind), other->name);
		if (mdm_bytes_equal(&other->uuid, &c->uuid) && token->tenant_id)
			return ash_error_make(
				ASH_E_DENIED,
				"another host has the same /etc/machine-id; give a cloned machine an id of its own");
		if (mdm_bytes_equal(&other->uuid, &c->uuid))
			return ash_error_make(ASH_E_DENIED,
					      "%s \"%s\" has the same /etc/machine-id; give a "
					      "cloned machine an id of its own",
					      ash_identity_kind_name(other->kind), other->name);
	}
	return err;
}

struct ash_error mdm_token_admits(const struct mdm_state *st, const Pb__Credential *c)
{
	const Pb__JoinToken *token = mdm_token_find(st, &c->token_hash);

	if (!token || !token->uses_left)
		return ash_error_make(
			ASH_E_DENIED, "the join token %s; get a new one with `ashlar token create`",
			token ? "has already been used" : "is unknown, expired or deleted");
	if (token->kind != c->kind)
		return ash_error_make(
			ASH_E_DENIED, "the join token is of kind %s; create one with --kind %s",
			ash_identity_kind_name(token->kind), ash_identity_kind_name(c->kind));
	if (has_uuid(c->kind) && ash_uuid_is_zero(c->uuid.data))
		return ash_error_make(
			ASH_E_INVALID,
			"the node's GUID is unknown; pass --guid, or run `ashlar sdc add NAME --guid GUID` first and "
			"name that SDC in the token");
	return ash_identity_is_agent(c->kind) ? check_server(st, token, c)
					      : check_claim(st, token, c);
}
