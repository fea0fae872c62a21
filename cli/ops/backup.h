/* SPDX-License-Identifier: MIT */
/* ashlar mdm backup, ashlar mdm restore */
#ifndef ASHLAR_CLI_BACKUP_H
#define ASHLAR_CLI_BACKUP_H

#include "cli/core/cli.h"

extern const struct cli_opt cli_backup_opts[], cli_restore_opts[];
int cli_mdm_backup(const struct cli_args *a);
int cli_mdm_restore(const struct cli_args *a);

/* security/recovery_key.c */
extern const struct cli_opt cli_recovery_key_opts[];
int cli_mdm_recovery_key(const struct cli_args *a);

#endif
