/* SPDX-License-Identifier: MIT */
/* The invariant of a single row, for assertions. */
#ifndef ASHLAR_MDM_CORE_STATE_ROW_SOUND_H
#define ASHLAR_MDM_CORE_STATE_ROW_SOUND_H

#include "mdm/core/state/state.h"

/*
 * No device appears twice. The row has a primary exactly if a replica is in sync. The primary and
 * the target of a handover are different in-sync replicas.
 *
 * Rows also come from snapshots and older releases, so assert only that a change preserves this.
 */
bool mdm_row_is_sound(const struct mdm_row *row);

#endif
