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

/* Whether cli_confirm() would ask. */
bool cli_may_ask(const struct cli_args *a);

/* Questions name the cluster that @a reaches, until the next call. Return: the previous value. */
const struct cli_args *cli_questions_about(const struct cli_args *a);

#define CLI_CLUSTER_TEXT (ASH_NAME_MAX + 16)
/* "prod (3f2a9c1b)". The start of the id tells clusters with the default name apart. */
const char *cli_cluster_text(const Pb__System *system, char text[CLI_CLUSTER_TEXT]);

/* Asks in any case. */
bool cli_ask_yes(const char *question);

/* Reads keys without Enter and echo, until cli_keys_end() or a signal that ends the process. */
void cli_keys_begin(void);
void cli_keys_end(void);
/* Waits @ms; returns true at once when @key is pressed, in either case. */
bool cli_keys_wait(char key, uint32_t ms);

#endif
