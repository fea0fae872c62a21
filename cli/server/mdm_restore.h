/* SPDX-License-Identifier: MIT */
/* What `ashlar mdm restore` does with an automatic backup, before and after its plan. */
#ifndef ASHLAR_CLI_SERVER_MDM_RESTORE_H
#define ASHLAR_CLI_SERVER_MDM_RESTORE_H

#include "cli/core/cli.h"

#define CLI_RESTORE_ADDRESS_TEXT 64

/*
 * Has this server's MDM import the backup, and directs all later calls to it. Nothing is changed
 * unless the backup can be read and no MDM leads. Safe to repeat.
 */
struct ash_error cli_restore_import(const struct cli_args *a,
				    char ret_address[CLI_RESTORE_ADDRESS_TEXT]);
/* Until the CA is rotated, the quorum has up to @mdms members again, and the cluster is healthy. */
struct ash_error cli_restore_await_agents(const struct cli_args *a, uint32_t mdms);

#endif
