/* SPDX-License-Identifier: MIT */
/* Feature sealing in the replicated state. See docs/internals/sealing-mdm.md. */
#ifndef ASHLAR_MDM_CORE_APPLY_SEALING_H
#define ASHLAR_MDM_CORE_APPLY_SEALING_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/sealing/sealing.h"

MDM_VERB(seal_step);

/* ---------------------------------------------------------------- apply_seal.c */

/* Gives a number to each device without one, while the feature is enabled and numbers remain. */
void mdm_devices_number(struct mdm_state *st);
/* Skips the numbers that the MDMs which a recovery leaves behind may have given out. */
void mdm_device_numbers_recover(struct mdm_state *st);
/* Stubs may name shards that @dev lacks. */
void mdm_device_recheck(struct mdm_state *st, Pb__Device *dev);
/* Stale replicas serve in @pool, and their stubs may name shards that were freed. */
void mdm_pool_recheck(struct mdm_state *st, uint64_t pool);
/* Records the loss that the leader foresaw for a removal. */
void mdm_note_shard_loss(struct mdm_state *st, const Pb__CmdRemove *c);

/* ---------------------------------------------------------------- apply_seal_settings.c */

/* A pool's layout and sealing after a command. It borrows from both, and must not be copied. */
struct mdm_pool_preview {
	Pb__Pool pool;
	Pb__Sealing sealing;
};

void mdm_pool_preview(const Pb__Pool *pool, const Pb__CmdPoolSet *c, struct mdm_pool_preview *ret);
/* 0 stands for no change, and needs no feature. */
struct ash_error mdm_check_compression_level(const struct mdm_state *st, uint32_t level);
/* Whether the erasure code is supported, and suits the replicas. @then has sealing settings. */
struct ash_error mdm_check_code(const Pb__Pool *then);
struct ash_error mdm_check_pool_sealing(const struct mdm_state *st, const Pb__CmdPoolSet *c);
/* Completes ash_settings_store(). Like the next three, it leaves mdm_touch() to the caller. */
void mdm_apply_pool_sealing(struct mdm_state *st, Pb__Pool *pool, const Pb__CmdPoolSet *c);
void mdm_pool_add_holder(Pb__Pool *pool, uint64_t holder);
void mdm_pool_inherit_holders(Pb__Pool *pool, const Pb__Pool *from);
void mdm_table_follow_sealing(const struct mdm_state *st, Pb__Pool *table, const Pb__Pool *goal);
struct ash_error mdm_check_not_cold_pool(const struct mdm_state *st, uint64_t id);
/* Fails if the change takes a place that some pool's code needs. */
struct ash_error mdm_check_seal_change(const struct mdm_state *st, struct mdm_seal_change change);

bool mdm_vtree_is_thick(const struct mdm_state *st, const Pb__Volume *vol);
struct ash_error mdm_check_volume_sealing(const struct mdm_state *st, const Pb__CmdVolumeSet *c);
/* The caller touches @vol and settles its vtree. */
void mdm_apply_volume_sealing(struct mdm_state *st, Pb__Volume *vol, const Pb__CmdVolumeSet *c);

#endif
