/* SPDX-License-Identifier: MIT */
/* The leader's checks of commands that bear on sealed data, for struct mdm_command. */
#ifndef ASHLAR_MDM_CORE_REQUEST_ADMIN_SEAL_H
#define ASHLAR_MDM_CORE_REQUEST_ADMIN_SEAL_H

#include "mdm/core/request/admin.h"

/* For commands whose need for space follows from the seal reports. */
struct ash_error admin_seal_check_reported(const struct svc_call *call, bool *ret_wait);
/* What a change of the pool means for its protection; "" if it does not seal. */
void admin_seal_note(const struct svc_call *call, char *note, size_t room);

#endif
