/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_CLI_OBJECTS_POOL_ESTIMATE_H
#define ASHLAR_CLI_OBJECTS_POOL_ESTIMATE_H

#include "cli/core/cli.h"

extern const struct cli_opt cli_pool_estimate_opts[];
int cli_pool_estimate(const struct cli_args *a);

#endif
