/* SPDX-License-Identifier: MIT */
/*
 * Decides which blocks a lane reports as differing (differing.h) before it replaces the target's
 * version, and records what it changes on a witness (op/read_layers.h). Each function is called
 * within the lane's step.
 */
#ifndef ASHLAR_SDS_CORE_REPAIR_OVERRULED_H
#define ASHLAR_SDS_CORE_REPAIR_OVERRULED_H

#include "sds/core/repair/repair.h"

bool overruled_target_is_witness(const struct sds_lane *l);
/* For the run of blocks that is about to be sent. */
void overruled_note_run(const struct sds_lane *l);
/* For a stub that is about to be sent or dropped. @reply: to its HASH. */
void overruled_note_stub(const struct sds_lane *l, const struct ash_msg *reply);
/* For a chunk that only the target has. */
void overruled_note_drop(const struct sds_lane *l);
/* A transfer has failed, after which the target may have freed the whole chunk. */
void overruled_note_failure(const struct sds_lane *l);
/* Reports a bitmap of the chunk's blocks. */
void overruled_note_blocks(const struct sds_lane *l, const uint64_t *blocks);

#endif
