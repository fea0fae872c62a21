/* SPDX-License-Identifier: MIT */
/* Feature verification: snapshots and recovery points that cannot be trusted, and comparisons. */
#ifndef ASHLAR_MDM_CORE_APPLY_VERIFICATION_H
#define ASHLAR_MDM_CORE_APPLY_VERIFICATION_H

#include "common/map/verification.h"
#include "mdm/core/apply/replication.h"
#include "mdm/core/state/gate.h"

static inline bool mdm_has_verification(const struct mdm_state *st)
{
	return mdm_gate_enabled(st, ASH_GATE_VERIFICATION);
}

/* ---------------------------------------------------------------- apply_damage.c */

/*
 * Blocks of @pool may have reverted without a write, so no list of changes shows them. Every
 * command that accepts such a loss must call this: the pool's snapshots stop being bases.
 */
void mdm_note_loss(struct mdm_state *st, uint64_t pool);
/* A target keeps its newest point as snapshots, because the next may be worse. */
void mdm_group_keep_intact_point(struct mdm_state *st, Pb__ReplicationGroup *g);
/* No present point of the source remains a base. */
void mdm_group_request_full_copy(Pb__ReplicationGroup *g);
/* The group's role has just changed. */
void mdm_group_reset_verification(Pb__ReplicationGroup *g);

#endif
