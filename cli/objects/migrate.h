/* SPDX-License-Identifier: MIT */
/* ashlar volume migrate, and the list of migrations. */
#ifndef ASHLAR_CLI_OBJECTS_MIGRATE_H
#define ASHLAR_CLI_OBJECTS_MIGRATE_H

#include "cli/core/progress.h"

extern const struct cli_opt cli_migrate_opts[];
extern const struct cli_object cli_migration_object;

int cli_volume_migrate(const struct cli_args *a);

/* The ids of --volume and --pool. Leaves one unchanged that is not given or not found. */
void cli_migrate_subject(const struct cli_args *a, const Pb__Map *map, uint64_t *ret_volume,
			 uint64_t *ret_pool);

/**
 * cli_migrate_progress() - one poll of `volume migrate --wait`.
 * @map: not older than @status.
 * Return: an error if the migration is paused, or has ended in another pool than @pool (0: any).
 */
struct ash_error cli_migrate_progress(uint64_t volume, uint64_t pool, const Pb__QueryReply *status,
				      const Pb__Map *map, struct cli_progress *p);

#endif
