/* SPDX-License-Identifier: MIT */
/* The log commands of the feature layout, and what they share with other commands. */
#ifndef ASHLAR_MDM_CORE_APPLY_REGROUP_H
#define ASHLAR_MDM_CORE_APPLY_REGROUP_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/migration/tables.h"

MDM_VERB(migrate);
MDM_VERB(layout_step);

/* ---------------------------------------------------------------- apply_migrate.c */

/* Frees @m, which must have no table any more. */
void mdm_migration_remove(struct mdm_state *st, Pb__Pool *source, Pb__Migration *m);
/* Gives every table the replica count, sites and grace period of its goal. */
void mdm_tables_follow_goals(struct mdm_state *st);
/* Queues a migration for each reservation volume whose published volume is in another pool. */
void mdm_reservations_follow(struct mdm_state *st);
/* Refuses while a migration needs the devices of @pool as its target. */
struct ash_error mdm_check_no_migration_into(const struct mdm_state *st, uint64_t pool);

/* ---------------------------------------------------------------- apply_regroup.c */

/* The PG count and the automatic growth of a CmdPoolSet. */
struct ash_error mdm_check_pool_growth(const struct mdm_state *st, const Pb__CmdPoolSet *c);

/* ---------------------------------------------------------------- apply_old_clients.c */

/* The feature is being enabled. */
void mdm_layout_enable(struct mdm_state *st, const Pb__CmdUpgrade *upgrade);
/* Records the pools that the mapping's SDC receives in its maps. */
void mdm_mapping_note_pools(struct mdm_state *st, const Pb__Mapping *m);
/* Refuses while an older client may have a volume open and would not follow the change. */
struct ash_error mdm_check_growth_clients(const struct mdm_state *st, uint64_t pool);
struct ash_error mdm_check_migration_clients(const struct mdm_state *st, uint64_t vtree);
/* Refuses an open by an older client that would not find the volume's PGs. */
struct ash_error mdm_check_open_layout(const struct mdm_state *st, const Pb__CmdOpen *c);

#endif
