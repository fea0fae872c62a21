/* SPDX-License-Identifier: MIT */
/*
 * The invariants of the replicated state, which every command must preserve. Checking them scans
 * the state, so mdm_apply() does it only where ASH_ASSERT_SLOW() runs.
 *
 * A state may come from a snapshot, a backup or an older release. One that is unsound before a
 * command is therefore no reason to abort.
 */
#ifndef ASHLAR_MDM_CORE_STATE_INVARIANTS_H
#define ASHLAR_MDM_CORE_STATE_INVARIANTS_H

#include "mdm/core/state/state.h"

/* The text of the first invariant that does not hold, or NULL. */
const char *mdm_broken_invariant(const struct mdm_state *st);
/* Whether slow assertions are on, and the state is small enough for them and sound. */
bool mdm_invariants_apply(const struct mdm_state *st);
void mdm_assert_invariants(const struct mdm_state *st);

/* In snapshot.c: why mdm_restore() would refuse the objects, or NULL. */
const char *mdm_links_verify(const struct mdm_state *st);

#endif
