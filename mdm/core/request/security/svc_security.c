// SPDX-License-Identifier: MIT
/* `ashlar security`: status and administrative changes. */
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/access/access.h"
#include "mdm/core/control/security/data_keys.h"
#include "mdm/core/control/security/encryption.h"
#include "mdm/core/request/security/security.h"
#include "mdm/core/state/gate.h"

#define BLOCKERS_NAMED 4

static bool is_enrolled(const struct mdm_state *st, enum ash_identity_kind kind,
			const ProtobufCBinaryData *uuid)
{
	const Pb__Credential *c =
		mdm_is_uuid(uuid) ? mdm_credential_of(st, kind, uuid->data) : NULL;

	return c && (c->epoch || c->revoked);
}

static bool is_mapped(const struct mdm_state *st, uint64_t sdc)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (m->sdc == sdc)
			return true;
	return false;
}

static void list_unenrolled(const struct mdm_state *st, Pb__SecurityStatus *status)
{
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (!is_enrolled(st, ASH_ID_SDS, &sds->uuid))
			mdm_security_note(&status->blockers, &status->n_blockers,
					  "sds \"%s\" is not enrolled", sds->name);
	MDM_EACH(st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		if (!is_enrolled(st, ASH_ID_SDC, &sdc->guid) && is_mapped(st, sdc->id) &&
		    !mdm_sdc_is_excepted(st, sdc->id))
			mdm_security_note(&status->blockers, &status->n_blockers,
					  "sdc \"%s\" has mapped volumes and is not enrolled",
					  sdc->name);
}

static void list_holders(struct mdm_service *svc, Pb__SecurityStatus *status)
{
	const Pb__Security *sec = mdm_security(svc->st);

	status->credentials = ash_xcalloc(sec->n_credentials + 1, sizeof(void *));
	status->tokens = ash_xcalloc(sec->n_tokens + 1, sizeof(void *));
	for (size_t i = 0; i < sec->n_credentials; i++) {
		Pb__Credential *c = ash_pb_clone(sec->credentials[i]);

		mdm_set_string(&c->name, mdm_credential_name(svc->st, sec->credentials[i]));
		mdm_set_bytes(&c->token_hash, NULL, 0);
		status->credentials[status->n_credentials++] = c;
	}
	for (size_t i = 0; i < sec->n_tokens; i++) {
		Pb__JoinToken token = *sec->tokens[i];

		if (!token.uses_left || token.hash.len != ASH_DIGEST_BYTES ||
		    !mdm_token_is_current(&token, svc_unix_ms(svc)))
			continue;
		token.hash.len = MDM_TOKEN_ID_BYTES;
		status->tokens[status->n_tokens++] = ash_pb_clone(&token);
	}
}

/* Free the result with ash_pb_free(). */
static Pb__SecurityStatus *collect_status(struct mdm_service *svc)
{
	const Pb__Authority *ca = mdm_security_signer(svc->st, ASH_ID_MDM);
	const Pb__Security *sec = mdm_security(svc->st);
	Pb__SecurityStatus *status = ash_xcalloc(1, sizeof(*status));

	pb__security_status__init(status);
	status->mode = mdm_security_mode(svc->st);
	status->phase = sec->rotate_again ? PB__TRUST_PHASE__TRUST_ACCEPT : sec->phase;
	status->epoch = sec->epoch;
	if (ca)
		mdm_set_bytes(&status->ca_certificate, ca->certificate.data, ca->certificate.len);
	MDM_EACH(svc->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		mdm_security_note(&status->mdm_addresses, &status->n_mdm_addresses, "%s",
				  m->client_address);
	list_holders(svc, status);
	if (!ctl_security_stragglers(svc, status) && (sec->phase || sec->rotate_again))
		mdm_security_note(&status->pending, &status->n_pending,
				  "the new CA is being distributed");
	if (status->mode == PB__SECURITY_MODE__SECURITY_PERMISSIVE)
		list_unenrolled(svc->st, status);
	access_security_status(svc, status);
	data_keys_status(svc, status);
	encryption_status(svc, status);
	return status;
}

void svc_security_status(struct mdm_session *s, uint64_t id)
{
	Pb__Reply reply = PB__REPLY__INIT;

	reply.r_case = PB__REPLY__R_SECURITY;
	reply.security = collect_status(s->svc);
	svc_reply(s, id, &reply);
	ash_pb_free(reply.security);
}

static struct ash_error check_blockers(struct mdm_service *svc)
{
	Pb__SecurityStatus *status = collect_status(svc);
	size_t count =
		status->mode == PB__SECURITY_MODE__SECURITY_PERMISSIVE ? status->n_blockers : 0;
	char list[380] = "";

	for (size_t i = 0; i < count && i < BLOCKERS_NAMED; i++)
		snprintf(list + strlen(list), sizeof(list) - strlen(list), "%s; ",
			 status->blockers[i]);
	ash_pb_free(status);
	if (!count)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "cannot enforce security: %s`ashlar security status` lists all %zu."
			      " Enrol them, or lock them out with --force",
			      list, count);
}

void svc_security_propose(struct mdm_session *s, uint64_t id, Pb__SecurityChange *change,
			  svc_done done)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	struct svc_call *call;
	struct ash_error err;

	cmd.c_case = PB__COMMAND__C_SECURITY;
	cmd.security = change;
	err = mdm_check(s->svc->st, &cmd);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->cmd = ash_pb_clone(&cmd);
	call->deadline_ns = svc_now(s->svc) + SVC_ADMIN_MS * SVC_MS;
	call->give_up = svc_give_up;
	svc_call_propose(call, &cmd, done);
}

/* They are gated, and only the leader sets them. */
static bool has_leader_fields(const Pb__SecurityChange *r)
{
	for (size_t i = 0; i < r->n_credentials; i++)
		if (r->credentials[i]->recertify || r->credentials[i]->tenant_id)
			return true;
	if (r->token && r->token->replace && r->op != PB__SECURITY_OP__SECURITY_TOKEN_CREATE)
		return true;
	return (r->token && (r->token->replaces_role || r->token->guid.len)) ||
	       (r->credential && (r->credential->recertify || r->credential->tenant_id));
}

static struct ash_error check_request(struct mdm_session *s, const Pb__SecurityChange *r)
{
	if (r->op > PB__SECURITY_OP__SECURITY_ROTATE)
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "security operation %d cannot be requested", r->op);
	if (mdm_security_mode(s->svc->st) && !s->identity.kind)
		return ash_error_make(
			ASH_E_DENIED,
			"changing security needs credentials; run `ashlar login`, or run "
			"this as root on an MDM host");
	if (has_leader_fields(r))
		return ash_error_make(ASH_E_INVALID, "the security request is malformed");
	if (r->ttl_ms > MDM_TOKEN_TTL_MAX_MS)
		return ash_error_invalid("lifetime_seconds",
					 "a token is valid for at most 366 days");
	if (r->mode == PB__SECURITY_MODE__SECURITY_ENFORCED && !r->force)
		return check_blockers(s->svc);
	return ash_error_ok();
}

void svc_security(struct mdm_session *s, uint64_t id, const Pb__SecurityChange *r)
{
	struct ash_error err = check_request(s, r);
	Pb__SecurityChange change = *r;
	Pb__JoinToken token;

	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	if (r->token && r->op == PB__SECURITY_OP__SECURITY_TOKEN_CREATE) {
		token = *r->token;
		token.expires_unix_ms = svc_unix_ms(s->svc) + r->ttl_ms;
		if (mdm_gate_enabled(s->svc->st, ASH_GATE_CREDENTIAL_TRACKING))
			token.replaces_role = mdm_holder_role(s->svc->st, token.kind, token.name);
		change.token = &token;
	}
	svc_security_propose(s, id, &change, svc_call_done);
}
