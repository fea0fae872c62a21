/* SPDX-License-Identifier: MIT */
/* The data path's secrets in the replicated state (proto/mgmt/data_auth.proto). */
#ifndef ASHLAR_MDM_CORE_STATE_DATA_KEYS_H
#define ASHLAR_MDM_CORE_STATE_DATA_KEYS_H

#include "mdm/core/state/hooks.h"
#include "mdm/core/state/security/security.h"

/* Never NULL. */
const Pb__DataSecrets *mdm_data_secrets(const struct mdm_state *st);
Pb__DomainKeys *mdm_data_domain(const struct mdm_state *st, uint64_t domain);
Pb__DataCredential *mdm_data_credential(const struct mdm_state *st, uint64_t node);
bool mdm_data_is_revoked(const struct mdm_state *st, uint64_t node);

/* For apply only. */
Pb__DataSecrets *mdm_data_touch(struct mdm_state *st);
/* Invalidates the data keys of the holder of @credential, if it is an SDS or SDC in the map. */
void mdm_data_revoke(struct mdm_state *st, const Pb__Credential *credential);
/* A user or script changes its role, or loses it (@to is 0). It may hold the keys of SDCs. */
void mdm_data_change_role(struct mdm_state *st, unsigned from, unsigned to);
/* The recorded loan with the same SDC and key, or NULL. */
Pb__DataLoan *mdm_data_loan(const struct mdm_state *st, const Pb__DataLoan *like);
/* For apply only. Invalidates the node's keys; sessions that are still entitled get new ones. */
Pb__DataCredential *mdm_data_rekey(struct mdm_state *st, uint64_t node);

#endif
