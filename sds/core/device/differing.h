/* SPDX-License-Identifier: MIT */
/*
 * Blocks in which a primary and a witness differed after an outage, with nothing to show which was
 * right. They are collected into one range per layer, and heartbeats take that to the MDM.
 */
#ifndef ASHLAR_SDS_CORE_DEVICE_DIFFERING_H
#define ASHLAR_SDS_CORE_DEVICE_DIFFERING_H

#include <stdint.h>

#include "proto/mgmt/session.pb-c.h"

#define DIFFERING_RANGES 32U /* the last one stands for all further layers */

struct sds_dev;

struct sds_differing {
	uint64_t numbers; /* given out so far */
	struct sds_differing_range {
		uint64_t number; /* 0 while it may still grow */
		uint64_t node, first_block, end_block;
		uint64_t blocks; /* 0: unused */
		uint64_t noted_ns;
	} range[DIFFERING_RANGES];
};

/* What one heartbeat points into. */
struct sds_differing_report {
	Pb__DifferingRange range[DIFFERING_RANGES], *list[DIFFERING_RANGES];
};

void differing_note(struct sds_dev *dev, uint64_t node, uint64_t chunk, unsigned first,
		    unsigned count);
void differing_report(struct sds_dev *dev, struct sds_differing_report *room,
		      Pb__DeviceStats *stats);

#endif
