/* SPDX-License-Identifier: MIT */
/*
 * A vtree that has only purgeable volumes left keeps migrating, so that they can be undeleted. It
 * gives way to a command that the migration would make fail.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_PURGEABLE_MIGRATIONS_H
#define ASHLAR_MDM_CORE_CONTROL_PURGEABLE_MIGRATIONS_H

#include "mdm/core/control/control.h"

/* Whether the vtree has no volume, and retains none that was promised. */
bool migration_is_purgeable(const struct mdm_state *st, const Pb__Migration *m);
/*
 * Purges the vtrees whose migrations are in the way of @cmd, if that is enough.
 * Return: they are ending; check @cmd again.
 */
bool migrations_give_way(struct mdm_service *svc, const Pb__Command *cmd);

#endif
