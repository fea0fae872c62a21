/* SPDX-License-Identifier: MIT */
/* ashlar snapshot diff, export and import; ashlar volume copy, export, import and deduplicate. */
#ifndef ASHLAR_CLI_TRANSFER_VERBS_H
#define ASHLAR_CLI_TRANSFER_VERBS_H

#include "cli/core/cli.h"

extern const struct cli_opt cli_diff_opts[], cli_export_opts[], cli_import_opts[], cli_copy_opts[];
extern const struct cli_opt cli_image_import_opts[], cli_image_export_opts[],
	cli_deduplicate_opts[];
extern const struct cli_opt cli_chain_verify_opts[], cli_chain_restore_opts[];

int cli_snapshot_transfers(const struct cli_args *a);
int cli_snapshot_diff(const struct cli_args *a);
int cli_snapshot_export(const struct cli_args *a);
int cli_snapshot_import(const struct cli_args *a);
int cli_snapshot_verify(const struct cli_args *a);
int cli_snapshot_restore(const struct cli_args *a);
int cli_volume_copy(const struct cli_args *a);
int cli_volume_import(const struct cli_args *a);
int cli_volume_export(const struct cli_args *a);
int cli_volume_deduplicate(const struct cli_args *a);

#endif
