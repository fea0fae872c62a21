/* SPDX-License-Identifier: MIT */
/* ashlar class */
#ifndef ASHLAR_CLI_OBJECTS_CLASS_H
#define ASHLAR_CLI_OBJECTS_CLASS_H

#include "cli/core/cli.h"

extern const struct cli_verb cli_class_verbs[];

#endif
