/* SPDX-License-Identifier: MIT */
/* The leader's part of PG growth and migration. See docs/internals/layout.md. */
#ifndef ASHLAR_MDM_CORE_CONTROL_REGROUP_H
#define ASHLAR_MDM_CORE_CONTROL_REGROUP_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/migration/tables.h"

/* ---------------------------------------------------------------- ctl_regroup.c */

/* The pool's PG count, doubled until @devices have MDM_REPLICAS_GOOD replicas each. */
uint32_t regroup_good_count(const Pb__Pool *pool, uint32_t devices);
/* The PG count that the pool is to get, by request or automatically; 0 if it stays. */
uint32_t regroup_pg_goal(struct mdm_service *svc, const Pb__Pool *pool);
/* What keeps the next step from being taken. ASH_E_STALE: nothing that needs an operator. */
struct ash_error regroup_growth_blocker(struct mdm_service *svc, const Pb__Pool *pool);
struct ash_error regroup_migration_blocker(struct mdm_service *svc, const Pb__Pool *source,
					   const Pb__Migration *m);

/* ---------------------------------------------------------------- ctl_migrate.c */

#endif
