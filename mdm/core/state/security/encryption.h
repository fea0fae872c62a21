/* SPDX-License-Identifier: MIT */
/* The encryption policy of data connections in the replicated state. */
#ifndef ASHLAR_MDM_CORE_STATE_ENCRYPTION_H
#define ASHLAR_MDM_CORE_STATE_ENCRYPTION_H

#include "common/map/paths/keyring.h"
#include "mdm/core/state/security/security.h"

#define MDM_ENCRYPTION(name) PB__ENCRYPTION_POLICY__ENCRYPTION_##name

/*
 * The policy that nodes are given. A restore without keys keeps the configured one, which returns
 * in full once security is enforced again; until then, nodes that have yet to enrol must work.
 */
static inline Pb__EncryptionPolicy mdm_encryption_in_force(const struct mdm_state *st)
{
	if (mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_OPEN || !st->system->encryption)
		return MDM_ENCRYPTION(OFF);
	return mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_ENFORCED
		       ? st->system->encryption
		       : MDM_ENCRYPTION(PREFERRED);
}

/* Whether @sdc has an exception once @change is applied. */
static inline bool mdm_encryption_excepts(const Pb__CmdEncryption *change, const Pb__Sdc *sdc)
{
	for (size_t i = 0; i < change->n_add_exceptions; i++)
		if (change->add_exceptions[i] == sdc->id)
			return true;
	for (size_t i = 0; i < change->n_remove_exceptions; i++)
		if (change->remove_exceptions[i] == sdc->id)
			return false;
	return sdc->plaintext_allowed;
}

#endif
