// SPDX-License-Identifier: MIT
/* Delivers data-path keys: to an SDS its domain's secrets, to an SDC only keys derived for it. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/map/paths/keyring.h"
#include "mdm/core/access/access.h"
#include "mdm/core/control/security/data_keys.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/security/access.h"
#include "mdm/core/state/security/encryption.h"

/* A session outlives the revocation of its certificate for a moment, even if the node re-enrols. */
static bool is_revoked(const struct mdm_session *s, uint64_t node)
{
	const Pb__Credential *credential = mdm_credential_by_key(s->svc->st, s->identity.key);

	return (credential && credential->revoked) || mdm_data_is_revoked(s->svc->st, node);
}

static bool is_certified_as(const struct mdm_session *s, enum ash_identity_kind kind,
			    const ProtobufCBinaryData *uuid)
{
	return s->tls && s->identity.kind == kind && mdm_is_uuid(uuid) &&
	       memcmp(s->identity.uuid, uuid->data, uuid->len) == 0;
}

static void send_keys(struct mdm_session *s, Pb__DataKeys *keys)
{
	Pb__Push push = PB__PUSH__INIT;

	push.p_case = PB__PUSH__P_DATA_KEYS;
	push.data_keys = keys;
	s->svc->port->push(s->svc->port, s, &push);
}

static void push_sds(struct mdm_session *s, const Pb__Sds *sds, Pb__DataKeys keys)
{
	const struct mdm_state *st = s->svc->st;
	Pb__DomainKeys *ring = mdm_data_domain(st, sds->domain);
	size_t sdcs = st->table[PB__KIND__KIND_SDC].count;

	keys.node = sds->id;
	keys.domains = &ring;
	keys.n_domains =
		ring && is_certified_as(s, ASH_ID_SDS, &sds->uuid) && !is_revoked(s, sds->id);
	keys.credentials = mdm_data_secrets(st)->credentials;
	keys.n_credentials = mdm_data_secrets(st)->n_credentials;
	keys.exempt = ash_xcalloc(sdcs + 1, sizeof(*keys.exempt));
	keys.plaintext_sdcs = ash_xcalloc(sdcs + 1, sizeof(*keys.plaintext_sdcs));
	MDM_EACH(st, PB__KIND__KIND_SDC, Pb__Sdc, sdc) {
		if (mdm_sdc_is_excepted(st, sdc->id))
			keys.exempt[keys.n_exempt++] = sdc->id;
		if (sdc->plaintext_allowed)
			keys.plaintext_sdcs[keys.n_plaintext_sdcs++] = sdc->id;
	}
	send_keys(s, &keys);
	free(keys.plaintext_sdcs);
	free(keys.exempt);
}

/* Checked at each push: the session of a deleted user must not get the key that replaces its own.
 */
static bool acts_for_sdc(struct mdm_session *s)
{
	struct mdm_principal now;

	access_identify(s, NULL, &now);
	return s->tls && now.kind != ASH_ID_ANONYMOUS && now.kind != ASH_ID_SDC &&
	       (now.rights & MDM_AS_SDC);
}

/* Keys do not expire, so any later leader must know whose access ending invalidates them. */
static void record_loan(struct mdm_session *s)
{
	Pb__CmdDataSecret step = PB__CMD_DATA_SECRET__INIT;
	Pb__DataLoan loan = PB__DATA_LOAN__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	loan.sdc = s->sdc;
	loan.kind = s->identity.kind;
	loan.key = (ProtobufCBinaryData){ASH_KEY_BYTES, s->identity.key};
	loan.uuid = (ProtobufCBinaryData){sizeof(s->identity.uuid), s->identity.uuid};
	loan.expires_unix_s = s->identity.expires_unix_s;
	if ((loan.kind != ASH_ID_USER && loan.kind != ASH_ID_SCRIPT) || !svc_serves(s->svc) ||
	    !mdm_gate_enabled(s->svc->st, ASH_GATE_CREDENTIAL_TRACKING) ||
	    mdm_data_loan(s->svc->st, &loan))
		return;
	step.lend = &loan;
	cmd.c_case = PB__COMMAND__C_DATA_SECRET;
	cmd.data_secret = &step;
	proposer_submit(s->svc, PROPOSER_CREDENTIALS, &cmd, NULL, NULL);
}

static void push_sdc(struct mdm_session *s, const Pb__Sdc *sdc, Pb__DataKeys keys)
{
	const struct mdm_state *st = s->svc->st;
	const Pb__DataCredential *record = mdm_data_credential(st, sdc->id);
	struct ash_key_owner owner = {.system = st->system->uuid.data,
				      .kind = ASH_SENDER_SDC,
				      .id = sdc->id,
				      .credential = record ? record->generation : 0};
	Pb__DataCredential own = PB__DATA_CREDENTIAL__INIT;
	Pb__DataCredential *credentials[] = {&own};
	Pb__DataKeys *derived;

	own.node = keys.node = sdc->id;
	own.generation = owner.credential;
	own.revoked = is_revoked(s, sdc->id);
	keys.credentials = credentials;
	keys.n_credentials = 1;
	if (!own.revoked && (is_certified_as(s, ASH_ID_SDC, &sdc->guid) || acts_for_sdc(s))) {
		keys.domains = mdm_data_secrets(st)->domains;
		keys.n_domains = mdm_data_secrets(st)->n_domains;
	} else if (mdm_sdc_is_excepted(st, sdc->id)) {
		keys.required = false;
	}
	if (sdc->plaintext_allowed)
		keys.encryption = MIN(keys.encryption, MDM_ENCRYPTION(PREFERRED));
	if (keys.n_domains)
		record_loan(s);
	derived = ash_pb_clone(&keys);
	for (size_t i = 0; i < derived->n_domains; i++)
		for (size_t k = 0; k < derived->domains[i]->n_keys; k++)
			ash_key_derive(derived->domains[i]->keys[k]->key.data, &owner);
	send_keys(s, derived);
	ash_pb_free(derived);
}

void data_keys_push(struct mdm_session *s)
{
	const struct mdm_state *st = s->svc->st;
	Pb__DataKeys keys = PB__DATA_KEYS__INIT;

	if (mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_OPEN ||
	    !(s->features & ASH_GATE_SECURITY))
		return;
	keys.version = s->keys_version = st->version;
	keys.required = mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_ENFORCED;
	keys.encryption = mdm_encryption_in_force(st);
	keys.trust_rdma = st->system->trust_rdma;
	if (s->role == SVC_SDS && mdm_sds(st, s->sds))
		push_sds(s, mdm_sds(st, s->sds), keys);
	else if (s->role == SVC_SDC && mdm_sdc(st, s->sdc))
		push_sdc(s, mdm_sdc(st, s->sdc), keys);
}

static void push_role(struct mdm_service *svc, enum svc_role role, uint64_t changed)
{
	ash_list_each_safe(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);
		const Pb__Sdc *sdc = mdm_sdc(svc->st, s->sdc);

		if (s->follows && s->role == role &&
		    (s->keys_version < changed || (sdc && s->keys_version < sdc->version)))
			data_keys_push(s);
	}
}

void data_keys_push_changes(struct mdm_service *svc)
{
	uint64_t exceptions = 0;
	uint64_t changed;

	if (mdm_security_mode(svc->st) == PB__SECURITY_MODE__SECURITY_OPEN)
		return;
	changed = MAX(mdm_data_secrets(svc->st)->version, svc->st->system->version);
	MDM_EACH(svc->st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		exceptions = MAX(exceptions, sdc->version);
	/* SDSs first, so that clients reconnect only once. */
	push_role(svc, SVC_SDS, MAX(changed, exceptions));
	push_role(svc, SVC_SDC, changed);
}
