/* SPDX-License-Identifier: MIT */
/* ashlar server and ashlar operation. */
#ifndef ASHLAR_CLI_OBJECTS_OPERATION_H
#define ASHLAR_CLI_OBJECTS_OPERATION_H

#include "cli/core/cli.h"
#include "common/map/agents/operation.h"

extern const struct cli_verb cli_server_verbs[], cli_operation_verbs[];

#define CLI_WAIT_OPERATION                                                                         \
	.name = "wait", .type = CLI_FLAG, .help = "wait until the operation has ended or is paused"

/* cli_query() of "servers" or "operations", which an older MDM does not know. */
Pb__Reply *cli_query_recent(const struct cli_args *a, const char *what, struct ash_error *ret_err);
/* The operation's record, or NULL and *@ret_err. Free it with ash_pb_free(). */
Pb__Operation *cli_operation_get(const struct cli_args *a, uint64_t id, struct ash_error *ret_err);
/* Why @op is neither running nor has succeeded; else no error. */
struct ash_error cli_operation_error(const Pb__Operation *op);
/* Prints the outcome of a command that has started or resumed an operation, and follows --wait. */
int cli_operation_started(const struct cli_args *a, const Pb__Reply *reply, const char *text);
/* Likewise, but it follows if @wait, and then prints @outcome. */
int cli_operation_follow(const struct cli_args *a, const Pb__Reply *reply, const char *text,
			 bool wait, const char *outcome);
/* Prints the answer to a dry run, and overwrites its note. */
int cli_operation_show_plan(const struct cli_args *a, Pb__Reply *reply);

#endif
