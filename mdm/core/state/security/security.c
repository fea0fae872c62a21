// SPDX-License-Identifier: MIT
#include "mdm/core/state/security/security.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/state/gate.h"

const Pb__Security *mdm_security(const struct mdm_state *st)
{
	static const Pb__Security none = PB__SECURITY__INIT;

	return st->secrets->security ? st->secrets->security : &none;
}

const Pb__Authority *mdm_security_signer(const struct mdm_state *st, enum ash_identity_kind kind)
{
	const Pb__Security *sec = mdm_security(st);
	bool oldest = kind == ASH_ID_MDM && sec->phase == PB__TRUST_PHASE__TRUST_ACCEPT;
	const Pb__Authority *ca;

	if (!sec->n_authorities)
		return NULL;
	ca = sec->authorities[oldest ? 0 : sec->n_authorities - 1];
	return ca->private_key.len ? ca : NULL;
}

Pb__Credential *mdm_credential_by_key(const struct mdm_state *st, const uint8_t key[ASH_KEY_BYTES])
{
	const Pb__Security *sec = mdm_security(st);
	const ProtobufCBinaryData wanted = {ASH_KEY_BYTES, (uint8_t *)key};

	for (size_t i = 0; i < sec->n_credentials; i++)
		if (mdm_bytes_equal(&sec->credentials[i]->key, &wanted))
			return sec->credentials[i];
	return NULL;
}

static bool is_of(const Pb__Credential *c, enum ash_identity_kind kind, const uint8_t uuid[16])
{
	return c->kind == kind && mdm_is_uuid(&c->uuid) && !memcmp(c->uuid.data, uuid, 16);
}

/* Enrolment revokes the holder's previous credential, so only the last one can be valid. */
Pb__Credential *mdm_credential_of(const struct mdm_state *st, enum ash_identity_kind kind,
				  const uint8_t uuid[16])
{
	const Pb__Security *sec = mdm_security(st);

	for (size_t i = sec->n_credentials; i-- > 0;)
		if (is_of(sec->credentials[i], kind, uuid))
			return sec->credentials[i];
	return NULL;
}

Pb__Credential *mdm_credential_named(const struct mdm_state *st, enum ash_identity_kind kind,
				     const char *name)
{
	const Pb__Security *sec = mdm_security(st);
	Pb__Credential *found = NULL;

	for (size_t i = sec->n_credentials; i-- > 0;) {
		Pb__Credential *c = sec->credentials[i];

		if (c->kind != kind || strcmp(mdm_credential_name(st, c), name) != 0)
			continue;
		if (mdm_credential_object(st, c))
			return c;
		if (!found || (found->revoked && !c->revoked))
			found = c;
	}
	return found;
}

const void *mdm_credential_object(const struct mdm_state *st, const Pb__Credential *c)
{
	if (c->kind == ASH_ID_MDM)
		return mdm_find_name(st, PB__KIND__KIND_MDM, c->name, 0, NULL);
	if (c->kind == ASH_ID_SDS)
		return mdm_find_sds_uuid(st, &c->uuid);
	return c->kind == ASH_ID_SDC ? mdm_find_sdc_guid(st, &c->uuid) : NULL;
}

const char *mdm_credential_name(const struct mdm_state *st, const Pb__Credential *c)
{
	const void *obj = mdm_credential_object(st, c);

	if (!obj || c->kind == ASH_ID_MDM)
		return c->name;
	return mdm_obj_name(c->kind == ASH_ID_SDS ? PB__KIND__KIND_SDS : PB__KIND__KIND_SDC, obj);
}

void mdm_credential_identity(const struct mdm_state *st, const Pb__Credential *c,
			     struct ash_identity *ret_identity)
{
	*ret_identity = (struct ash_identity){.kind = c->kind};
	snprintf(ret_identity->name, sizeof(ret_identity->name), "%s", mdm_credential_name(st, c));
	memcpy(ret_identity->key, c->key.data, ASH_KEY_BYTES);
	if (mdm_is_uuid(&c->uuid))
		memcpy(ret_identity->uuid, c->uuid.data, 16);
}

bool mdm_credential_is_dropped(const struct mdm_state *st, const Pb__Credential *c)
{
	return !c->revoked && c->epoch && c->epoch < mdm_security(st)->accepted_epoch;
}

bool mdm_credential_can_recertify(const struct mdm_state *st, const Pb__Credential *c)
{
	return mdm_gate_enabled(st, ASH_GATE_CREDENTIAL_TRACKING) && !c->revoked &&
	       c->kind != ASH_ID_MDM && !mdm_credential_is_dropped(st, c);
}

unsigned mdm_holder_role(const struct mdm_state *st, enum ash_identity_kind kind, const char *name)
{
	const Pb__Credential *c = mdm_credential_named(st, kind, name);
	const Pb__Security *sec = mdm_security(st);
	unsigned role = c && !c->revoked ? c->role : 0;

	for (size_t i = 0; i < sec->n_tokens; i++) {
		const Pb__JoinToken *t = sec->tokens[i];

		if (t->uses_left && t->kind == kind && t->role > role && !strcmp(t->name, name))
			role = t->role;
	}
	return role;
}

void mdm_security_note(char ***lines, size_t *count, const char *fmt, ...)
{
	char line[ASH_ERROR_TEXT];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(line, sizeof(line), fmt, ap);
	va_end(ap);
	*lines = mdm_list_grow(*lines, *count);
	(*lines)[(*count)++] = ash_xstrdup(line);
}
