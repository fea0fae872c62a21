/* SPDX-License-Identifier: MIT */
/* What the verbs of `ashlar target` share. */
#ifndef ASHLAR_CLI_OBJECTS_TARGET_H
#define ASHLAR_CLI_OBJECTS_TARGET_H

#include "cli/core/cli.h"

extern const struct cli_verb cli_target_verbs[];

/* target_show.c */
int cli_target_list(const struct cli_args *a);
int cli_target_list_nodes(const struct cli_args *a);
int cli_target_show(const struct cli_args *a);
/* Shows the verb's volume after a change. @note may be empty. */
int cli_target_show_published(const struct cli_args *a, const char *note);

#endif
