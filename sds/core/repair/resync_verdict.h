/* SPDX-License-Identifier: MIT */
/* Puts the blocks of a lane's step to block_decide(), once both replicas have read them. */
#ifndef ASHLAR_SDS_CORE_REPAIR_RESYNC_VERDICT_H
#define ASHLAR_SDS_CORE_REPAIR_RESYNC_VERDICT_H

#include "sds/core/base/verdict.h"
#include "sds/core/repair/repair.h"

/* Of an entry in the reply to a HASH, which calls a block bad whatever its damage. */
enum block_condition hashed_condition(uint8_t state, bool unverified);
/* Whether block @i is sent. Blocks that the primary cannot read must have been set to bad. */
bool resync_sends(const struct sds_lane *l, unsigned i);
/*
 * Whether the target keeps the step's single block, which the primary cannot read. @copy: the
 * target's data, or NULL to ask whether any data could have that result.
 */
bool resync_spares(const struct sds_lane *l, const struct ash_msg *copy);

#endif
