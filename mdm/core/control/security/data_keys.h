/* SPDX-License-Identifier: MIT */
/* The leader's part in data-path authentication: rotation, revocation and key delivery. */
#ifndef ASHLAR_MDM_CORE_CONTROL_DATA_KEYS_H
#define ASHLAR_MDM_CORE_CONTROL_DATA_KEYS_H

#include "mdm/core/leader/leader.h"
#include "mdm/core/state/security/data_keys.h"

/* ctl_data_keys.c */
void ctl_data_keys(struct mdm_service *svc, uint64_t now);
/* @report: borrowed; may be NULL. */
void data_keys_heartbeat(struct svc_sds *known, const Pb__DataAuthReport *report);
/* Adds what rotations and revocations wait for, and what enforcement would cut off. */
void data_keys_status(struct mdm_service *svc, Pb__SecurityStatus *status);
void data_keys_health(struct mdm_service *svc, Pb__QueryReply *reply);

/* data_keys_push.c. A new session must get its keys before its first map: an SDS without keys
 * admits everybody. */
void data_keys_push(struct mdm_session *s);
void data_keys_push_changes(struct mdm_service *svc);

#endif
