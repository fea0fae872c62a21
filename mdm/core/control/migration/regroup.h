/* SPDX-License-Identifier: MIT */
/* The leader's part of PG growth and migration. See docs/internals/layout.md. */
#ifndef ASHLAR_MDM_CORE_CONTROL_REGROUP_H
#define ASHLAR_MDM_CORE_CONTROL_REGROUP_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/migration/tables.h"

/* ---------------------------------------------------------------- ctl_regroup.c */

/* Proposes splits, forks and folds, one at a time. */
void ctl_regroup(struct mdm_service *svc, uint64_t now);
/* The pool's PG count, doubled until @devices have MDM_REPLICAS_GOOD replicas each. */
uint32_t regroup_good_count(const Pb__Pool *pool, uint32_t devices);
/* The PG count that the pool is to get, by request or automatically; 0 if it stays. */
uint32_t regroup_pg_goal(struct mdm_service *svc, const Pb__Pool *pool);
/* What keeps the next step from being taken. ASH_E_STALE: nothing that needs an operator. */
struct ash_error regroup_growth_blocker(struct mdm_service *svc, const Pb__Pool *pool);
struct ash_error regroup_migration_blocker(struct mdm_service *svc, const Pb__Pool *source,
					   const Pb__Migration *m);

/* ---------------------------------------------------------------- ctl_migrate.c */

/* Adds the migrations to a status, and pending growth to its pools. */
void regroup_report(struct mdm_service *svc, Pb__QueryReply *q);

#endif
