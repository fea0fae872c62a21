/* SPDX-License-Identifier: MIT */
/* Feature sealing in the replicated state. See docs/internals/sealing.md. */
#ifndef ASHLAR_MDM_CORE_APPLY_SEALING_H
#define ASHLAR_MDM_CORE_APPLY_SEALING_H

#include "mdm/core/apply/apply.h"

MDM_VERB(seal_step);

/* ---------------------------------------------------------------- apply_seal.c */

/* Gives a number to each device without one, while the feature is enabled and numbers remain. */
void mdm_devices_number(struct mdm_state *st);
/* Skips the numbers that the MDMs which a recovery leaves behind may have given out. */
void mdm_device_numbers_recover(struct mdm_state *st);

#endif
