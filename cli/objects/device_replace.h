/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_CLI_OBJECTS_DEVICE_REPLACE_H
#define ASHLAR_CLI_OBJECTS_DEVICE_REPLACE_H

#include "cli/core/cli.h"

extern const struct cli_opt cli_device_replace_opts[];
int cli_device_replace(const struct cli_args *a);

#endif
