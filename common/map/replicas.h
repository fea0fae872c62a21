/* SPDX-License-Identifier: MIT */
/*
 * A pool's replica count, and the redundancy of a PG with a given number of in-sync replicas.
 * Compare replica counts only through these predicates.
 */
#ifndef ASHLAR_COMMON_MAP_REPLICAS_H
#define ASHLAR_COMMON_MAP_REPLICAS_H

#include <stdbool.h>

#include "proto/mgmt/ashlar.pb-c.h"

#define ASH_REPLICAS_DEFAULT 2U
#define ASH_REPLICAS_MAX 2U

static inline unsigned ash_pool_replicas(const Pb__Pool *pool)
{
	return ASH_REPLICAS_DEFAULT;
}

/* The PG has only one current replica, whatever the pool's count. */
static inline bool ash_is_last_replica(unsigned in_sync)
{
	return in_sync == 1;
}

/* The PG survives the loss of one more replica, whatever the pool's count. */
static inline bool ash_is_redundant(unsigned in_sync)
{
	return in_sync > 1;
}

#endif
