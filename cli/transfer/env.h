/* SPDX-License-Identifier: MIT */
/* Connects sdc/transfer to the CLI's MDM requests, signals and terminal. */
#ifndef ASHLAR_CLI_TRANSFER_ENV_H
#define ASHLAR_CLI_TRANSFER_ENV_H

#include "cli/core/progress.h"
#include "sdc/transfer/transfer.h"

#define CLI_SKIP_UNREADABLE                                                                        \
	.name = "skip-unreadable", .type = CLI_FLAG,                                               \
	.help = "list blocks that no replica has, and continue with zeros in their place"

struct cli_transfer {
	struct ash_transfer_env env;
	const struct cli_args *args;
	uint64_t start_ms, next_draw_ms, next_line_ms;
};

/* From here on SIGINT, SIGTERM and SIGHUP cancel the transfer. */
void cli_transfer_init(struct cli_transfer *t, const struct cli_args *a);
/* Erases the progress bar. Returns 0, or prints @err and returns its exit code. */
int cli_transfer_end(const struct cli_transfer *t, const struct ash_error *err);
/* Writes ", 4 KiB unreadable and replaced by zeros" or "". Returns @text. */
const char *cli_transfer_losses(const struct ash_transfer_result *result, char *text, size_t room);

#endif
