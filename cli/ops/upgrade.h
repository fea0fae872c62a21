/* SPDX-License-Identifier: MIT */
/* ashlar system upgrade */
#ifndef ASHLAR_CLI_UPGRADE_H
#define ASHLAR_CLI_UPGRADE_H

#include "cli/core/cli.h"

extern const struct cli_opt cli_upgrade_opts[];
int cli_upgrade(const struct cli_args *a);

#endif
