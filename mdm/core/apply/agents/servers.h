/* SPDX-License-Identifier: MIT */
/* What holds and operations mean for other log commands. */
#ifndef ASHLAR_MDM_CORE_APPLY_SERVERS_H
#define ASHLAR_MDM_CORE_APPLY_SERVERS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/agents/servers.h"

/* apply_server.c */
/* Refuses while any server is held. */
struct ash_error mdm_check_no_hold(const struct mdm_state *st);
/* Frees @hold. @how completes "the hold on server S". */
void mdm_hold_end(struct mdm_state *st, Pb__Hold *hold, const char *how);

/* apply_operation.c */
/*
 * Refuses if an unfinished operation has the subject or a claim of @plan. A planner asks this
 * first, since it would blame that operation's work on another cause.
 */
struct ash_error mdm_check_no_overlap(const struct mdm_state *st, const Pb__Operation *plan);

#endif
