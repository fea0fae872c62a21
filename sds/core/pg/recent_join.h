/* SPDX-License-Identifier: MIT */
/*
 * A replica that fails right after it has joined may return as a disk image from before the end of
 * its resync, too recent for the MDM to refuse. No dirty flag tells what such an image lacks, so
 * the other replicas remember the join, and the next resync covers the previous one again.
 */
#ifndef ASHLAR_SDS_CORE_PG_RECENT_JOIN_H
#define ASHLAR_SDS_CORE_PG_RECENT_JOIN_H

#include "common/map/map.h"

#define RECENT_JOIN_SEVERAL UINT64_MAX

struct sds_recent_join {
	uint64_t device;   /* 0 = none; RECENT_JOIN_SEVERAL stands for every replica */
	uint64_t left_gen; /* that its resync began with */
	uint64_t ns;
};

struct sds_pg;

/* Call with each new row of @pg. */
void recent_join_follow_row(struct sds_pg *pg, const struct ash_row *old);
void recent_join_merge(struct sds_recent_join *into, const struct sds_recent_join *from);
/* The generation since which @device, which left at @left_gen, has to be compared. */
uint64_t recent_join_since(const struct sds_pg *pg, uint64_t device, uint64_t left_gen);

#endif
