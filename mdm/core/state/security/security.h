/* SPDX-License-Identifier: MIT */
/* Lookups in the replicated security state (proto/mgmt/security.proto). Results are borrowed. */
#ifndef ASHLAR_MDM_CORE_STATE_SECURITY_H
#define ASHLAR_MDM_CORE_STATE_SECURITY_H

#include "common/base/identity.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/state.h"

/* The CA that certifies holders of @kind in the current phase; NULL if there is none yet. */
const Pb__Authority *mdm_security_signer(const struct mdm_state *st, enum ash_identity_kind kind);

Pb__Credential *mdm_credential_by_key(const struct mdm_state *st, const uint8_t key[ASH_KEY_BYTES]);
/* The holder's MDM, SDS or SDC in the map, or NULL; and its name there or at enrolment. */
const void *mdm_credential_object(const struct mdm_state *st, const Pb__Credential *c);
const char *mdm_credential_name(const struct mdm_state *st, const Pb__Credential *c);

void mdm_credential_identity(const struct mdm_state *st, const Pb__Credential *c,
			     struct ash_identity *ret_identity);
/* A forced rotation went ahead without its holder. */
bool mdm_credential_is_dropped(const struct mdm_state *st, const Pb__Credential *c);
/* After a restore, may its key stand in for a certificate from a CA that the backup lacks? */
bool mdm_credential_can_recertify(const struct mdm_state *st, const Pb__Credential *c);
/* The highest role among the valid credential and the unused tokens of that name. */
unsigned mdm_holder_role(const struct mdm_state *st, enum ash_identity_kind kind, const char *name);

/* Appends a line to pb.SecurityStatus.pending or .blockers. */
void mdm_security_note(char ***lines, size_t *count, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

#endif
