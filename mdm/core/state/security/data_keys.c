// SPDX-License-Identifier: MIT
#include "mdm/core/state/security/data_keys.h"

#include "common/base/role.h"
#include "common/map/paths/keyring.h"

const Pb__DataSecrets *mdm_data_secrets(const struct mdm_state *st)
{
	static const Pb__DataSecrets none = PB__DATA_SECRETS__INIT;

	return st->secrets->data ? st->secrets->data : &none;
}

Pb__DomainKeys *mdm_data_domain(const struct mdm_state *st, uint64_t domain)
{
	const Pb__DataSecrets *data = mdm_data_secrets(st);

	for (size_t i = 0; i < data->n_domains; i++)
		if (data->domains[i]->domain == domain)
			return data->domains[i];
	return NULL;
}

Pb__DataCredential *mdm_data_credential(const struct mdm_state *st, uint64_t node)
{
	const Pb__DataSecrets *data = mdm_data_secrets(st);

	for (size_t i = 0; i < data->n_credentials; i++)
		if (data->credentials[i]->node == node)
			return data->credentials[i];
	return NULL;
}

bool mdm_data_is_revoked(const struct mdm_state *st, uint64_t node)
{
	const Pb__DataCredential *credential = mdm_data_credential(st, node);

	return credential && credential->revoked;
}

bool mdm_data_secrets_valid(const struct mdm_state *st)
{
	const Pb__DataSecrets *data = mdm_data_secrets(st);

	for (size_t i = 0; i < data->n_domains; i++)
		if (!ash_domain_keys_valid(data->domains[i]))
			return false;
	return true;
}

Pb__DataSecrets *mdm_data_touch(struct mdm_state *st)
{
	if (!st->secrets->data)
		st->secrets->data = ash_pb_clone(mdm_data_secrets(st));
	st->secrets->data->version = st->making;
	st->changed = true;
	return st->secrets->data;
}

void mdm_data_rotate(struct mdm_state *st, uint64_t domain, bool force)
{
	const Pb__DataSecrets *data = mdm_data_secrets(st);

	for (size_t i = 0; i < data->n_domains; i++) {
		if (domain && data->domains[i]->domain != domain)
			continue;
		data->domains[i]->rotation_due = true;
		data->domains[i]->forced |= force;
		mdm_data_touch(st);
	}
}

static bool may_act_as_sdc(unsigned role)
{
	return role != ASH_USER_NO_ROLE && role != ASH_USER_MONITOR &&
	       role != ASH_USER_BACKEND_CONFIG && role != ASH_USER_SECURITY;
}

void mdm_data_change_role(struct mdm_state *st, unsigned from, unsigned to)
{
	if (may_act_as_sdc(from) && !may_act_as_sdc(to))
		mdm_data_rotate(st, 0, false);
}

static uint64_t holder_of(const struct mdm_state *st, const Pb__Credential *credential)
{
	const void *obj = mdm_credential_object(st, credential);

	return obj && credential->kind != ASH_ID_MDM ? mdm_obj_id(obj) : 0;
}

/* A request that an SDS has already queued must not run after the revocation. */
static void fence_opens(struct mdm_state *st, uint64_t sdc)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m) {
		if (m->sdc != sdc)
			continue;
		m->epoch = st->making;
		m->renewed = 0;
		mdm_touch(st, PB__KIND__KIND_MAPPING, m);
	}
}

Pb__DataLoan *mdm_data_loan(const struct mdm_state *st, const Pb__DataLoan *like)
{
	const Pb__DataSecrets *data = mdm_data_secrets(st);

	for (size_t i = 0; i < data->n_loans; i++)
		if (data->loans[i]->sdc == like->sdc &&
		    mdm_bytes_equal(&data->loans[i]->key, &like->key))
			return data->loans[i];
	return NULL;
}

Pb__DataCredential *mdm_data_rekey(struct mdm_state *st, uint64_t node)
{
	Pb__DataCredential *record = mdm_data_credential(st, node);
	Pb__DataSecrets *data = mdm_data_touch(st);

	if (!record) {
		record = ash_pb_clone(&(Pb__DataCredential)PB__DATA_CREDENTIAL__INIT);
		data->credentials = mdm_list_grow(data->credentials, data->n_credentials);
		data->credentials[data->n_credentials++] = record;
	}
	record->node = node;
	record->generation = st->making;
	record->confirmed = false;
	return record;
}

void mdm_data_revoke(struct mdm_state *st, const Pb__Credential *credential)
{
	uint64_t node = holder_of(st, credential);

	if (credential->kind == ASH_ID_SDR) /* it holds the keys of a temporary SDC */
		mdm_data_rotate(st, 0, false);
	if (credential->kind == ASH_ID_SCRIPT)
		mdm_data_change_role(st, credential->role, ASH_USER_NO_ROLE);
	if (!node)
		return;
	mdm_data_rekey(st, node)->revoked = true;
	if (credential->kind == ASH_ID_SDS) /* it can derive the key of every other sender */
		mdm_data_rotate(st, mdm_sds(st, node)->domain, false);
	else
		fence_opens(st, node);
}

void mdm_data_readmit(struct mdm_state *st, const Pb__Credential *credential)
{
	Pb__DataCredential *record = mdm_data_credential(st, holder_of(st, credential));

	if (!record || !record->revoked)
		return;
	record->revoked = false;
	mdm_data_touch(st);
}

void mdm_data_forget(struct mdm_state *st, int kind, const void *obj)
{
	Pb__DataSecrets *data = st->secrets->data;

	if (kind == PB__KIND__KIND_SDS)
		mdm_data_rotate(st, ((const Pb__Sds *)obj)->domain, false);
	for (size_t i = 0; kind == PB__KIND__KIND_DOMAIN && data && i < data->n_domains; i++) {
		if (data->domains[i]->domain != mdm_obj_id(obj))
			continue;
		ash_pb_free(data->domains[i]);
		data->domains[i] = data->domains[--data->n_domains];
		return;
	}
}
