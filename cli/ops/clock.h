/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_CLI_OPS_CLOCK_H
#define ASHLAR_CLI_OPS_CLOCK_H

#include "cli/core/cli.h"

extern const struct cli_verb cli_clock_verbs[];

#endif
