/* SPDX-License-Identifier: MIT */
/* What purging the purgeable volumes of a pool would free, from the reports of use by layer. */
#ifndef ASHLAR_MDM_CORE_CONTROL_PURGE_PLAN_H
#define ASHLAR_MDM_CORE_CONTROL_PURGE_PLAN_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/index.h"

/**
 * struct purge_plan - sizes are bytes of one replica.
 * @volumes: Pb__Volume, in the order of their deletion. Valid until the state changes.
 * @most: [n] is the most that purging the first n frees. Merges may free less.
 * @certain: what purging all of them frees without a merge.
 * @thick: what merges would then move into the reservations of thick volumes.
 * @reserved: what migrations have reserved for the layers of @certain.
 */
struct purge_plan {
	struct mdm_objects volumes;
	uint64_t *most;
	uint64_t certain, thick, reserved;
};

/* Members may be 0. */
struct purge_scope {
	uint64_t spared;   /* a deleted volume that stays */
	uint64_t arriving; /* a vtree of another pool, which counts as if it were here */
};

/* In the order of their deletion; of all pools if @pool is NULL. The caller frees .obj. */
struct mdm_objects purge_plan_volumes(const struct mdm_state *st, const Pb__Pool *pool,
				      struct purge_scope scope);
struct purge_plan purge_plan_make(struct mdm_service *svc, const Pb__Pool *pool,
				  struct purge_scope scope);
/* The least that the merges of thin vtrees would free, as the devices have counted it. */
uint64_t purge_plan_overlap(struct mdm_service *svc, const Pb__Pool *pool);
void purge_plan_done(struct purge_plan *plan);

#endif
