/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_CLI_SERVER_ROLLING_H
#define ASHLAR_CLI_SERVER_ROLLING_H

#include "cli/core/cli.h"

extern const struct cli_verb cli_upgrade_verbs[];
extern const struct cli_opt cli_server_restart_opts[];
int cli_server_restart(const struct cli_args *a);

#endif
