/* SPDX-License-Identifier: MIT */
/* The sites of fault sets and MDMs. */
#ifndef ASHLAR_CLI_OBJECTS_LAYOUT_H
#define ASHLAR_CLI_OBJECTS_LAYOUT_H

#include "cli/core/cli.h"

/* clang-format off */
#define CLI_SITE_OPT {CLI_NAME_OPT("site", "its site, or none"), .required = true, .bare = true}
/* clang-format on */

int cli_fault_set_set_site(const struct cli_args *a);
int cli_mdm_set_site(const struct cli_args *a);

#endif
