/* SPDX-License-Identifier: MIT */
/* Questions and single keys on a terminal. */
#ifndef ASHLAR_CLI_CORE_TERMINAL_H
#define ASHLAR_CLI_CORE_TERMINAL_H

#include "cli/core/cli.h"

/*
 * Asks @question and returns whether the answer is yes. Scripts are not asked: it returns true with
 * --yes or --json, and when input or output is redirected. Restarts the time limit of @a.
 */
bool cli_confirm(struct cli_args *a, const char *question);

/* Asks in any case. */
bool cli_ask_yes(const char *question);

/* Reads keys without Enter and echo, until cli_keys_end() or a signal that ends the process. */
void cli_keys_begin(void);
void cli_keys_end(void);
/* Waits @ms; returns true at once when @key is pressed, in either case. */
bool cli_keys_wait(char key, uint32_t ms);

#endif
