/* SPDX-License-Identifier: MIT */
/* What holds and operations mean for other log commands. */
#ifndef ASHLAR_MDM_CORE_APPLY_SERVERS_H
#define ASHLAR_MDM_CORE_APPLY_SERVERS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/agents/servers.h"

/* apply_server.c */
/* Refuses while any server is held. */
struct ash_error mdm_check_no_hold(const struct mdm_state *st);
/* Frees @hold. @how completes "the hold on server S". */
void mdm_hold_end(struct mdm_state *st, Pb__Hold *hold, const char *how);
void mdm_holds_recover(struct mdm_state *st);

/* apply_operation.c */
/* ASH_E_STALE unless the step may issue its command now. */
struct ash_error mdm_check_step(const struct mdm_state *st, const Pb__StepClaim *claim);
void mdm_step_issued(struct mdm_state *st, const Pb__StepClaim *claim, uint64_t result);
/* Before the provisional device @dev, which its SDS could not format, is removed. */
void mdm_operations_disk_refused(struct mdm_state *st, const Pb__Device *dev, const char *reason);
/* Cancels all operations, and undoes nothing: the state may be newer than their records. */
void mdm_operations_recover(struct mdm_state *st);

#endif
