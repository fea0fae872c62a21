/* SPDX-License-Identifier: MIT */
/* The predicates of common/map/replicas.h for the MDM's PG map entries. */
#ifndef ASHLAR_MDM_CORE_REDUNDANCY_H
#define ASHLAR_MDM_CORE_REDUNDANCY_H

#include "common/map/replicas.h"
#include "mdm/core/state/state.h"

/* The number of in-sync replicas below which the PG is degraded. */
static inline unsigned mdm_row_required(const Pb__Pool *pool, const struct mdm_row *row)
{
	return ash_replicas_required(ash_pool_replicas(pool), pool->replicas_since,
				     mdm_row_in_sync(row), row->shrunk_at);
}

static inline bool mdm_row_is_protected(const Pb__Pool *pool, const struct mdm_row *row)
{
	return mdm_row_in_sync(row) >= mdm_row_required(pool, row);
}

/* More replicas are in sync than the pool keeps, as at the end of a move. */
static inline bool mdm_row_has_surplus(const Pb__Pool *pool, const struct mdm_row *row)
{
	return mdm_row_in_sync(row) > ash_pool_replicas(pool);
}

static inline bool mdm_row_is_last_replica(const struct mdm_row *row)
{
	return ash_is_last_replica(mdm_row_in_sync(row));
}

static inline bool mdm_row_is_redundant(const struct mdm_row *row)
{
	return ash_is_redundant(mdm_row_in_sync(row));
}

/* The pool's replica count as a word, for messages. */
static inline const char *mdm_replicas_word(const Pb__Pool *pool)
{
	return ash_pool_replicas(pool) == ASH_REPLICAS_DEFAULT ? "two" : "three";
}

#endif
