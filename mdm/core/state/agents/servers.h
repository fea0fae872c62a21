/* SPDX-License-Identifier: MIT */
/* Look-ups in the replicated daemon records and holds. Results are borrowed. */
#ifndef ASHLAR_MDM_CORE_STATE_SERVERS_H
#define ASHLAR_MDM_CORE_STATE_SERVERS_H

#include "mdm/core/state/hooks.h"
#include "mdm/core/state/state.h"

#define MDM_HOLD_MAX_S (7 * 86400)

/* The index at which that record is, or belongs. */
size_t mdm_daemon_place(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id);

/* Cluster time @unix_ms on the scale of pb.Hold.until_ms. */
int64_t mdm_hold_time(const struct mdm_state *st, uint64_t unix_ms);
/* The number of the operation that has taken @hold, as text; NULL for an administrator's. */
const char *mdm_hold_operation(const Pb__Hold *hold);

#endif
