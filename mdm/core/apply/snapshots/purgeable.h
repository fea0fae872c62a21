/* SPDX-License-Identifier: MIT */
/*
 * Deleted volumes that give way (Volume.purgeable). No check may refuse a command because of one:
 * it ignores them, and the command purges those that it would leave behind.
 */
#ifndef ASHLAR_MDM_CORE_APPLY_PURGEABLE_H
#define ASHLAR_MDM_CORE_APPLY_PURGEABLE_H

#include "common/base/htab.h"
#include "mdm/core/state/index.h"

#define MDM_PURGEABLE_DEFAULT_S 86400 /* part of the log's meaning */

/* @asked: the command has a field of this feature. */
struct ash_error mdm_check_purgeable(const struct mdm_state *st, bool asked);
/*
 * After the settings of @pool were stored. A period is a promise, unless the same command has
 * @asked for a purgeable one.
 */
void mdm_purgeable_stored(Pb__Pool *pool, bool has_period, bool asked);

/* These purge only what is purgeable, and raise one event that ends with @why. */
void mdm_purge_listed(struct mdm_state *st, const uint64_t *ids, size_t count, const char *why);
void mdm_purge_pool(struct mdm_state *st, uint64_t pool, const char *why);
/* @index: MDM_DELETED_BY_VTREE or MDM_DELETED_BY_TENANT. */
void mdm_purge_by(struct mdm_state *st, enum mdm_index index, uint64_t key, const char *why);

/*
 * For settled @vtrees: purges what keeps a volume at the depth limit, or a migration from ending.
 * Return: they must be settled and examined again.
 */
bool mdm_purge_obstacles(struct mdm_state *st, struct ash_htab *vtrees);

#endif
