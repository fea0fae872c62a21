/* SPDX-License-Identifier: MIT */
/* Feature verification: snapshots and recovery points that cannot be trusted, and comparisons. */
#ifndef ASHLAR_MDM_CORE_APPLY_VERIFICATION_H
#define ASHLAR_MDM_CORE_APPLY_VERIFICATION_H

#include "common/map/replication/verification.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/state/gate.h"

/* ---------------------------------------------------------------- apply_damage.c */

/* A target keeps its newest point as snapshots, because the next may be worse. */
void mdm_group_keep_intact_point(struct mdm_state *st, Pb__ReplicationGroup *g);
/* No present point of the source remains a base. */
void mdm_group_request_full_copy(Pb__ReplicationGroup *g);
/* The delivered point is a base again, where nothing else is wrong with it. */
void mdm_group_withdraw_full_copy(Pb__ReplicationGroup *g);
/* The group's role has just changed. */
void mdm_group_reset_verification(Pb__ReplicationGroup *g);

/* ---------------------------------------------------------------- apply_verify.c */

/* 0 is accepted. */
struct ash_error mdm_check_verify_interval(const struct mdm_state *st, uint32_t seconds);
/* REPLICATION_VERIFY and REPLICATION_CANCEL_VERIFY. Returns the number of the pass. */
struct ash_error mdm_check_verify(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				  Pb__ReplicationOp op);
uint64_t mdm_apply_verify(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationOp op);
/* SDR_VERIFY, SDR_COMPARE, SDR_COMPARED and SDR_UNREADABLE. */
struct ash_error mdm_check_comparison(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__CmdSdr *c);
void mdm_apply_comparison(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c);
/* Ends the running pass, if there is one, without a result. */
void mdm_verification_stop(Pb__ReplicationGroup *g);
/* Ends the running slice, if there is one, without a result. */
void mdm_reader_drop(struct mdm_state *st, Pb__ReplicationGroup *g);
/* The source's pending point is about to become the common one. */
void mdm_group_note_repaired(struct mdm_state *st, Pb__ReplicationGroup *g);
void mdm_point_volume_drop_repairs(Pb__PointVolume *v);

#endif
