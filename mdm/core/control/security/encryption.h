/* SPDX-License-Identifier: MIT */
/* What the leader knows about the encryption of data connections: status and admission. */
#ifndef ASHLAR_MDM_CORE_CONTROL_ENCRYPTION_H
#define ASHLAR_MDM_CORE_CONTROL_ENCRYPTION_H

#include "mdm/core/control/hooks.h"
#include "mdm/core/leader/leader.h"
#include "mdm/core/state/security/encryption.h"

/* Refuses a CmdEncryption that would cut senders off. A check_leader of struct mdm_command. */
struct ash_error encryption_check_change(const struct svc_call *call, bool *ret_wait);
/* Sets @status->encryption, and adds to its blockers if enforcement would bring `required` back. */
void encryption_status(struct mdm_service *svc, Pb__SecurityStatus *status);

#endif
