// SPDX-License-Identifier: MIT
/* Keys, enrolments and users exist only in the backup. This fits them to the reconciled state. */
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/apply/security.h"
#include "mdm/core/request/restore.h"
#include "mdm/core/state/data_keys.h"

#define NEWCOMERS_MAX 16384

void restore_note_identity(struct mdm_session *s)
{
	struct mdm_restoration *r = s->svc->restoration;
	Pb__Credential c = PB__CREDENTIAL__INIT;

	if ((s->identity.kind != ASH_ID_SDS && s->identity.kind != ASH_ID_SDC) ||
	    mdm_credential_by_key(s->svc->st, s->identity.key) ||
	    r->newcomer_count == NEWCOMERS_MAX)
		return;
	c.kind = s->identity.kind;
	c.name = s->identity.name;
	c.key = (ProtobufCBinaryData){ASH_KEY_BYTES, s->identity.key};
	c.uuid = (ProtobufCBinaryData){16, s->identity.uuid};
	for (size_t i = 0; i < r->newcomer_count; i++)
		if (mdm_bytes_equal(&r->newcomers[i]->key, &c.key))
			return;
	r->newcomers = mdm_list_grow(r->newcomers, r->newcomer_count);
	r->newcomers[r->newcomer_count++] = mdm_pb_clone(&c);
}

void restore_security_plan(const struct mdm_restoration *r, const struct mdm_state *backup,
			   const struct mdm_state *st, Pb__RestorePlan *plan)
{
	if (mdm_security_mode(backup) && !r->witness_count)
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"if the CA was rotated after the backup, SDSs do not trust this MDM; import a newer backup, or see --without-keys in `ashlar-mdm --help`");
	if (mdm_security_mode(backup))
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"users and revocations return to the state of the backup; repeat later changes, and take a new backup once the CA has been rotated");
	else if (mdm_security_mode(st))
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"without its keys, the cluster is restored with security off; run `ashlar security enable` afterwards");
	for (size_t i = 0; i < r->newcomer_count; i++)
		if (mdm_credential_object(st, r->newcomers[i]))
			mdm_security_note(
				&plan->warnings, &plan->n_warnings,
				"%s \"%s\" enrolled after the backup; its certificate is accepted",
				ash_identity_kind_name(r->newcomers[i]->kind),
				mdm_credential_name(st, r->newcomers[i]));
}

static void enrol(struct mdm_state *st, Pb__Credential *credential)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct mdm_result result;

	change.op = PB__SECURITY_OP__SECURITY_ENROL;
	change.credential = credential;
	cmd.unix_ms = st->unix_ms;
	cmd.c_case = PB__COMMAND__C_SECURITY;
	cmd.security = &change;
	mdm_apply(st, &cmd, 0, &result);
}

void restore_security_apply(const struct mdm_restoration *r, const struct mdm_state *backup,
			    struct mdm_state *st)
{
	Pb__Security *sec = st->secrets->security;

	if (!sec || !mdm_security_mode(backup)) {
		mdm_drop_keys(st);
		return;
	}
	if (!mdm_security_mode(st))
		st->system->security_mode = mdm_security_mode(backup);
	/* Nodes ignore a trust epoch below the one that they have. */
	if (st->system->trust_epoch != sec->epoch)
		st->system->trust_epoch = sec->epoch = sec->revision = st->version;
	MDM_EACH(backup, PB__KIND__KIND_DOMAIN, Pb__Domain, domain)
		if (!mdm_domain(st, domain->id))
			mdm_data_forget(st, PB__KIND__KIND_DOMAIN, domain);
	mdm_data_rotate(st, 0, false); /* the backup's secrets may have been retired */
	while (sec->n_tokens)	       /* they may have been used */
		mdm_token_delete(st, sec->tokens[0]);
	for (size_t i = 0; i < r->newcomer_count; i++)
		if (mdm_credential_object(st, r->newcomers[i]))
			enrol(st, r->newcomers[i]);
}
