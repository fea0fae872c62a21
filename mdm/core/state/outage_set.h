/* SPDX-License-Identifier: MIT */
/* The replicas of an unavailable PG that went down in the same outage. */
#ifndef ASHLAR_MDM_CORE_STATE_OUTAGE_SET_H
#define ASHLAR_MDM_CORE_STATE_OUTAGE_SET_H

#include "mdm/core/state/state.h"

struct mdm_outage_set {
	unsigned count;
	uint64_t device[ASH_ROW_REPLICAS_MAX];
};

/*
 * The last in-sync replicas. If that is one disk without a volatile cache, and it crashed before it
 * had recorded the checksums of earlier writes, also the volatile replicas that left just before.
 */
struct mdm_outage_set mdm_outage_set(const struct mdm_state *st, const struct mdm_row *row);

#endif
