// SPDX-License-Identifier: MIT
/* Keys, enrolments and users exist only in the backup. This fits them to the reconciled state. */
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "mdm/core/apply/security/security.h"
#include "mdm/core/request/restore/restore.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/restore/automatic.h"
#include "mdm/core/state/security/data_keys.h"
#include "mdm/core/state/security/encryption.h"

#define NEWCOMERS_MAX 16384
#define REFUSED_MAX 4096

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
	r->newcomers[r->newcomer_count++] = ash_pb_clone(&c);
}

bool restore_was_refused(const struct mdm_restoration *r, enum ash_identity_kind kind,
			 const ProtobufCBinaryData *uuid)
{
	for (size_t i = 0; i < r->refused_count && mdm_is_uuid(uuid); i++)
		if (r->refused[i].kind == kind && !memcmp(r->refused[i].uuid, uuid->data, 16))
			return true;
	return false;
}

void restore_note_refused(struct mdm_restoration *r, const struct ash_identity *claim)
{
	const ProtobufCBinaryData uuid = {sizeof(claim->uuid), (uint8_t *)claim->uuid};

	if (r->refused_count == REFUSED_MAX || restore_was_refused(r, claim->kind, &uuid))
		return;
	r->refused = ash_xrealloc(r->refused, (r->refused_count + 1) * sizeof(*claim));
	r->refused[r->refused_count++] = *claim;
}

size_t restore_count_unenrolled(const struct mdm_service *svc)
{
	size_t count = 0;

	if (mdm_security_mode(svc->st) != PB__SECURITY_MODE__SECURITY_ENFORCED)
		return 0;
	ash_list_each(l, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(l, struct mdm_session, node);

		count += s->role == SVC_SDS && !s->identity.kind;
	}
	return count;
}

static void plan_unheard(const struct mdm_restoration *r, Pb__RestorePlan *plan)
{
	if (r->refused_count || (!r->witness_count && !r->unenrolled_count))
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"if the CA was rotated after the backup, SDSs do not trust this MDM; import a newer backup, or see --without-keys in `ashlar-mdm --help`");
	if (r->unenrolled_count)
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"%zu SDS%s cannot report for lack of credentials, as after a reinstallation; %s",
			ASH_PLURAL(r->unenrolled_count),
			r->witness_count
				? "name each with --lost-sds, and after the restore give it a token and run `ashlar sds reinstall NAME`"
				: "if no SDS has kept its state directory, import the backup again with --without-keys");
}

/* The policy comes from the newest map, so an old backup does not lower it. */
static void plan_encryption(const struct mdm_state *backup, const struct mdm_state *st,
			    Pb__RestorePlan *plan)
{
	const char *policy = ash_encryption_name(st->system->encryption);

	if (st->system->encryption && !mdm_security_mode(backup))
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"encryption in transit is %s, but needs the keys: volume data travels in plaintext until security is enabled again",
			policy);
	else if (st->system->encryption != backup->system->encryption)
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"encryption in transit was set to %s after the backup, and stays so",
			policy);
}

void restore_security_plan(const struct mdm_restoration *r, const struct mdm_state *backup,
			   const struct mdm_state *st, Pb__RestorePlan *plan)
{
	MDM_EACH(st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		if (restore_was_refused(r, ASH_ID_SDC, &sdc->guid))
			mdm_security_note(
				&plan->warnings, &plan->n_warnings,
				"sdc \"%s\" has a certificate from a CA that the backup lacks; enrol it again afterwards",
				sdc->name);
	if (mdm_security_mode(backup) && !mdm_new_ca(backup))
		plan_unheard(r, plan);
	if (mdm_new_ca(backup))
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"without the recovery key, users, API keys, scripts, directories, publications, replication peers, backup targets and the audit log are lost, and each host must trust the new CA");
	else if (mdm_security_mode(backup))
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"users, API keys and revocations return to the state of the backup; repeat later changes%s",
			mdm_automatic_backups(backup)->lock
				? ""
				: ", and take a new backup once the CA has been rotated");
	else if (mdm_security_mode(st))
		mdm_security_note(
			&plan->warnings, &plan->n_warnings,
			"without its keys, the cluster is restored with security off; run `ashlar security enable` afterwards");
	plan_encryption(backup, st, plan);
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
	cmd.clock_shift_ms = mdm_clock(st)->shift_ms;
	cmd.c_case = PB__COMMAND__C_SECURITY;
	cmd.security = &change;
	mdm_apply(st, &cmd, 0, &result);
}

/* A rotation began after the backup. The keys are the same, but the new CA is lost. */
static void recertify_holders(struct mdm_state *st)
{
	const Pb__Security *sec = mdm_security(st);

	for (size_t i = 0; i < sec->n_credentials; i++)
		sec->credentials[i]->recertify =
			mdm_credential_can_recertify(st, sec->credentials[i]);
}

void restore_security_apply(const struct mdm_restoration *r, const struct mdm_state *backup,
			    struct mdm_state *st)
{
	const Pb__Authority *ca = mdm_security_signer(st, ASH_ID_MDM);
	Pb__Security *sec = st->secrets->security;

	if (!sec || !mdm_security_mode(backup)) {
		mdm_drop_keys(st);
		return;
	}
	if (!mdm_security_mode(st))
		st->system->security_mode = mdm_security_mode(backup);
	/* Nodes ignore a trust epoch below the one that they have. */
	if (st->system->trust_epoch != sec->epoch) {
		st->system->trust_epoch = sec->epoch = sec->revision = st->version;
		recertify_holders(st);
	}
	if (ca && !mdm_new_ca(backup) && mdm_gate_enabled(st, ASH_GATE_CREDENTIAL_TRACKING))
		mdm_set_bytes(&sec->backup_ca, ca->certificate.data, ca->certificate.len);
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
