/* SPDX-License-Identifier: MIT */
/*
 * Sidelining: a slow device gives up its primaries, and its replicas where two others are in sync,
 * until a trial shows that it has recovered.
 *
 * slow_devices.c gives the verdicts, ctl_sideline.c turns them into replicated stages, and
 * sideline_rows.c (see repair_int.h) derives from those what each PG does. The last step keeps no
 * state, so a PG that needs the replica again gets it back in the next round of repairs.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_SIDELINE_H
#define ASHLAR_MDM_CORE_CONTROL_SIDELINE_H

#include "mdm/core/leader/leader.h"
#include "mdm/core/state/sideline.h"

/* The cause is known to be gone: the device's trial begins once its rating can show that. */
void sideline_retry_soon(struct mdm_service *svc, const Pb__Device *dev);
/* Adds a reason for each sidelined device or SDS. */
void sideline_tell(struct mdm_service *svc, Pb__QueryReply *q);

#endif
