/* SPDX-License-Identifier: MIT */
/* What the leader knows about the encryption of data connections: status and admission. */
#ifndef ASHLAR_MDM_CORE_CONTROL_ENCRYPTION_H
#define ASHLAR_MDM_CORE_CONTROL_ENCRYPTION_H

#include "mdm/core/leader/leader.h"
#include "mdm/core/state/security/encryption.h"

/* Whether the client of @s can encrypt its data connections. */
bool encryption_is_supported(const struct mdm_session *s);
/* Refuses the open of a client whose I/O every SDS would refuse. */
struct ash_error encryption_check_open(const struct mdm_session *s);
/* Refuses a CmdEncryption that would cut senders off. A check_leader of struct mdm_command. */
struct ash_error encryption_check_change(const struct svc_call *call, bool *ret_wait);
/* Sets @status->encryption, and adds to its blockers if enforcement would bring `required` back. */
void encryption_status(struct mdm_service *svc, Pb__SecurityStatus *status);
/* Whether @sds has lost its peers because encryption is required. */
bool encryption_refuses_sds(const struct mdm_service *svc, uint64_t sds);
void encryption_health(struct mdm_service *svc, Pb__QueryReply *reply);

#endif
