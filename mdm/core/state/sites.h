/* SPDX-License-Identifier: MIT */
/*
 * Sites. A fault set or an MDM may carry a site name. A stretched pool lists two or three sites and
 * keeps at least one replica of every PG at each.
 */
#ifndef ASHLAR_MDM_CORE_SITES_H
#define ASHLAR_MDM_CORE_SITES_H

#include "mdm/core/placement/placement.h"
#include "mdm/core/state/redundancy.h"

static inline bool mdm_pool_is_stretched(const Pb__Pool *pool)
{
	return pool->n_sites > 0;
}

/* The most replicas of a PG that one site may hold. */
static inline unsigned mdm_pool_per_site(const Pb__Pool *pool)
{
	return mdm_place_per_site(ash_pool_replicas(pool), (unsigned)pool->n_sites);
}

/* "" if it has none. */
const char *mdm_site_of_unit(const struct mdm_state *st, uint64_t unit);
const char *mdm_site_of_member(const struct mdm_state *st, uint64_t mdm);
/* Index in the pool's list, or -1. */
int mdm_pool_site(const Pb__Pool *pool, const char *site);
int mdm_pool_site_of(const struct mdm_state *st, const Pb__Pool *pool, uint64_t device);

/* The planner's view of a pool, and of one of its devices. */
struct mdm_place_rule mdm_pool_rule(const Pb__Pool *pool);
/* Changes with the rule, so that a plan is made again. */
uint64_t mdm_pool_rule_hash(const Pb__Pool *pool);
struct mdm_place_device mdm_place_device_of(const struct mdm_state *st, const Pb__Pool *pool,
					    const Pb__Device *dev);

/* In-sync replicas of @row at site @site of the pool. */
unsigned mdm_row_at_site(const struct mdm_state *st, const Pb__Pool *pool,
			 const struct mdm_row *row, int site);
/* Whether @device has the only in-sync replica of a stretched PG at its site. */
bool mdm_row_last_at_site(const struct mdm_state *st, const Pb__Pool *pool,
			  const struct mdm_row *row, uint64_t device);

/* Fails unless the MDMs keep a quorum and a manager after the loss of any site of @pool. */
struct ash_error mdm_check_site_quorum(const struct mdm_state *st, const Pb__Pool *pool);

#endif
