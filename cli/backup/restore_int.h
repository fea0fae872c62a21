/* SPDX-License-Identifier: MIT */
/* What the files of `ashlar backup restore` share. */
#ifndef ASHLAR_CLI_BACKUP_RESTORE_INT_H
#define ASHLAR_CLI_BACKUP_RESTORE_INT_H

#include "cli/backup/backup.h"
#include "common/base/real_name.h"
#include "common/base/uuid.h"

struct cli_restore {
	const struct cli_args *args;
	const struct cli_value *names; /* none with --all */
	struct cli_repository *source;
	const struct ash_backup *backup;
	const Pb__Map *map; /* from before the restore */
	char system[ASH_UUID_TEXT];
	struct ash_name as;
	json_t *results;
};

/* ---------------------------------------------------------------- restore.c */

struct ash_error cli_restore_check(const struct cli_restore *r, const struct ash_backup_member *m);
/* An earlier one of @members with which the @index-th can share blocks, or NULL. */
const struct ash_backup_member *cli_restore_relative(const struct cli_restore *r,
						     const struct ash_backup_member *const *members,
						     size_t index);
/* Restores and reports the contents. @ret_settings: as in ash_backup_restore(). */
struct ash_error cli_restore_data(const struct cli_restore *r, const struct ash_backup_member *m,
				  const struct ash_transfer_target *target, json_t **ret_settings);
/* A setting that is refused gets a note. */
void cli_restore_settings(const struct cli_restore *r, const char *volume, const json_t *settings);

/* ---------------------------------------------------------------- restore_whole.c */

struct ash_error cli_restore_whole(const struct cli_restore *r, struct ash_transfer_target target);

/* ---------------------------------------------------------------- definitions.c */

/* Creates the classes, tenants and policy whose names are unused. Tenants get their quota in @pool.
 */
struct ash_error cli_restore_definitions(const struct cli_restore *r,
					 const Pb__BackupDefinitions *d, uint64_t pool);
/* Sends a command whose body has ids. @ret_id: of what it has created; may be NULL. */
struct ash_error cli_restore_send(const struct cli_restore *r, Pb__Command__CCase c_case,
				  void *body, uint64_t *ret_id);

/* The id of the object of the map's @list that has the name @text, or 0. */
#define CLI_ID_NAMED(map, list, text)                                                              \
	({                                                                                         \
		uint64_t id_ = 0;                                                                  \
		for (size_t at_ = 0; at_ < (map)->n_##list; at_++)                                 \
			id_ = strcmp((map)->list[at_]->name, text) ? id_ : (map)->list[at_]->id;   \
		id_;                                                                               \
	})

#endif
