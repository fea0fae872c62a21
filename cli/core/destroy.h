/* SPDX-License-Identifier: MIT */
/* Runs a verb under its row of common/attr/destructive.h: the question before, the notes after. */
#ifndef ASHLAR_CLI_CORE_DESTROY_H
#define ASHLAR_CLI_CORE_DESTROY_H

#include "cli/core/cli.h"
#include "common/attr/destructive.h"

bool cli_row_is_for(const struct ash_destructive *row, const struct cli_verb *verb);

/* Return: the exit code of @run, or of a question that was answered with no. */
int cli_run_destructive(struct cli_args *a, int (*run)(const struct cli_args *a));

#endif
