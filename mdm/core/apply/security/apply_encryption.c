// SPDX-License-Identifier: MIT
/* The encryption policy of data connections, and its exceptions. */
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/security/encryption.h"

static struct ash_error check_exceptions(const struct mdm_state *st, const Pb__CmdEncryption *c)
{
	for (size_t i = 0; i < c->n_add_exceptions; i++)
		if (!mdm_sdc(st, c->add_exceptions[i]))
			return mdm_no_such(PB__KIND__KIND_SDC, c->add_exceptions[i]);
	for (size_t i = 0; i < c->n_remove_exceptions; i++) {
		const Pb__Sdc *sdc = mdm_sdc(st, c->remove_exceptions[i]);

		if (!sdc)
			return mdm_no_such(PB__KIND__KIND_SDC, c->remove_exceptions[i]);
		if (mdm_encryption_excepts(c, sdc))
			return ash_error_make(
				ASH_E_INVALID,
				"the exception of SDC \"%s\" is both added and removed", sdc->name);
	}
	return ash_error_ok();
}

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdEncryption *c = body;

	if ((unsigned)c->policy > MDM_ENCRYPTION(REQUIRED) ||
	    (unsigned)c->trust_rdma > PB__TOGGLE__TOGGLE_ON)
		return ash_error_make(ASH_E_INVALID, "the encryption request is malformed");
	if (!c->has_policy || !c->policy ||
	    mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_ENFORCED)
		return check_exceptions(st, c);
	if (mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_OPEN)
		return ash_error_make(ASH_E_STATE,
				      "encryption needs authenticated data connections, and the "
				      "cluster is open; run `ashlar security enable`, enrol the "
				      "nodes, then run `ashlar security enforce`");
	return ash_error_make(ASH_E_STATE,
			      "encryption needs authenticated data connections, and security is "
			      "only permissive; run `ashlar security enforce` first");
}

static void touch(struct mdm_state *st)
{
	st->system->encryption_version = st->system->version = st->making;
	st->changed = true;
}

static void set_exception(struct mdm_state *st, Pb__Sdc *sdc, bool allowed)
{
	if (sdc->plaintext_allowed == allowed)
		return;
	sdc->plaintext_allowed = allowed;
	mdm_touch(st, PB__KIND__KIND_SDC, sdc);
	touch(st);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "ENCRYPTION_EXCEPTION_CHANGED", PB__KIND__KIND_SDC,
		  sdc->name, "SDC \"%s\" %s use plaintext where encryption is required", sdc->name,
		  allowed ? "may" : "may no longer");
}

static void set_policy(struct mdm_state *st, Pb__EncryptionPolicy policy, bool trust_rdma)
{
	Pb__System *system = st->system;
	bool weaker = policy < system->encryption ||
		      (system->encryption && trust_rdma && !system->trust_rdma);

	if (policy == system->encryption && trust_rdma == !!system->trust_rdma)
		return;
	system->encryption = policy;
	system->trust_rdma = trust_rdma;
	touch(st);
	mdm_event(st, weaker ? PB__SEVERITY__SEV_WARNING : PB__SEVERITY__SEV_INFO,
		  "ENCRYPTION_CHANGED", 0, system->name, "encryption in transit is now %s%s",
		  ash_encryption_name(policy), policy && trust_rdma ? ", except over RDMA" : "");
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdEncryption *c = body;

	for (size_t i = 0; i < c->n_add_exceptions; i++)
		set_exception(st, mdm_sdc(st, c->add_exceptions[i]), true);
	for (size_t i = 0; i < c->n_remove_exceptions; i++)
		set_exception(st, mdm_sdc(st, c->remove_exceptions[i]), false);
	set_policy(st, c->has_policy ? c->policy : st->system->encryption,
		   c->trust_rdma ? c->trust_rdma == PB__TOGGLE__TOGGLE_ON : st->system->trust_rdma);
}

const struct mdm_verb mdm_verb_encryption = {check, apply};
