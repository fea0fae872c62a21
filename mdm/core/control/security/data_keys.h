/* SPDX-License-Identifier: MIT */
/* The leader's part in data-path authentication: rotation, revocation and key delivery. */
#ifndef ASHLAR_MDM_CORE_CONTROL_DATA_KEYS_H
#define ASHLAR_MDM_CORE_CONTROL_DATA_KEYS_H

#include "mdm/core/control/hooks.h"
#include "mdm/core/leader/leader.h"
#include "mdm/core/state/security/data_keys.h"

/* ctl_data_keys.c */
/* Adds what rotations and revocations wait for, and what enforcement would cut off. */
void data_keys_status(struct mdm_service *svc, Pb__SecurityStatus *status);

#endif
