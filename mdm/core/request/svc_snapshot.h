/* SPDX-License-Identifier: MIT */
/* Administrative requests of the snapshots feature. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_SNAPSHOT_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_SNAPSHOT_H

#include "mdm/core/control/snapshots.h"
#include "mdm/core/request/request.h"

/* Checks the feature gate and resolves names. OK for commands of other features. */
struct ash_error svc_snapshot_resolve(const struct mdm_state *st, const Pb__Admin *r,
				      Pb__Command *cmd);
/* Return: true if the call's command is a snapshot or revert, which this function answers. */
bool svc_snapshot_start(struct svc_call *call);

#endif
