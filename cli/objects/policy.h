/* SPDX-License-Identifier: MIT */
/* Policies of a pool as options. */
#ifndef ASHLAR_CLI_POLICY_H
#define ASHLAR_CLI_POLICY_H

#include "cli/core/cli.h"

/* Reads --max-p99; a bare number means milliseconds. */
struct ash_error cli_policy_max_p99(const struct cli_args *a, uint32_t *ret_us);

#define CLI_POLICY_TEXT 160
/* "favor-app,concurrent=1,bandwidth=10MiB", as --compare takes it. Both return @buf. */
const char *cli_policy_text(const Pb__Policy *p, char buf[CLI_POLICY_TEXT]);
/* "--policy favor-app --concurrent 1 --bandwidth 10MiB" */
const char *cli_policy_options(const Pb__Policy *p, char buf[CLI_POLICY_TEXT]);

#endif
