/* SPDX-License-Identifier: MIT */
/* Shared by resync_lane.c and resync_damage.c. */
#ifndef ASHLAR_SDS_CORE_REPAIR_LANE_INT_H
#define ASHLAR_SDS_CORE_REPAIR_LANE_INT_H

#include "sds/core/repair/repair.h"

void lane_ask(struct sds_lane *l, uint8_t request);
void lane_kick(struct sds_lane *l);
/* The next step takes the same blocks again. */
void lane_end_step(struct sds_lane *l);
/* The step's blocks are done. */
void lane_compared(struct sds_lane *l);
void lane_send_next(struct sds_lane *l);

/* Return: the differences can be sent now. Otherwise a repair or another step follows. */
bool lane_mark_unreadable(struct sds_lane *l);
void lane_took_copy(struct sds_lane *l, const struct ash_msg *m);

/*
 * A witness that is ahead in a merge or seal has a block only in that job's target, so the primary
 * repairs its sources before it overwrites the target. An equalizer's order already ensures that.
 * Return: the piece must not be sent before lane_repair_sources() has returned false.
 */
bool lane_awaits_sources(struct sds_lane *l);
/* Starts the next step of that repair. Return: false if none is left. */
bool lane_repair_sources(struct sds_lane *l);

#endif
