/* SPDX-License-Identifier: MIT */
/* ashlar volume migrate, and the list of migrations. */
#ifndef ASHLAR_CLI_OBJECTS_MIGRATE_H
#define ASHLAR_CLI_OBJECTS_MIGRATE_H

#include "cli/core/progress.h"

extern const struct cli_opt cli_migrate_opts[];
extern const struct cli_object cli_migration_object;

int cli_volume_migrate(const struct cli_args *a);

/**
 * cli_migrate_progress() - one poll of `volume migrate --wait`.
 * @map: not older than @status.
 * Return: an error if the migration is paused, or has ended in another pool than --pool.
 */
struct ash_error cli_migrate_progress(const struct cli_args *a, const Pb__QueryReply *status,
				      const Pb__Map *map, struct cli_progress *p);

#endif
