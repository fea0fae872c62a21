/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_CLI_LIMITS_H
#define ASHLAR_CLI_LIMITS_H

#include "cli/core/cli.h"

/* Adds to the mapping's @row the limits in force, and what was given for them. */
void cli_limits_add(json_t *row, const Pb__Map *map, const Pb__Mapping *m);
/* Limits in force of what cli_mapped() lists, for people. */
json_t *cli_limits_of(const struct cli_facts *f, uint64_t id);

#endif
