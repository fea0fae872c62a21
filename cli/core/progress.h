/* SPDX-License-Identifier: MIT */
/* Progress of a wait or transfer on stderr: a bar on a terminal, otherwise an occasional line. */
#ifndef ASHLAR_CLI_PROGRESS_H
#define ASHLAR_CLI_PROGRESS_H

#include "cli/core/cli.h"

#define CLI_PROGRESS_LINE_MS 10000

struct cli_progress {
	char pending[ASH_ERROR_TEXT]; /* what is being waited for; "" when nothing is */
	uint64_t pgs_done, pgs_left, bytes_per_s, seconds_left;
	uint64_t bytes_done, bytes_total; /* of a transfer, instead of PGs */
};

/* *@next_line_ms: when the next line is due if stderr is not a terminal; updated. */
void cli_progress_show(const struct cli_progress *p, uint64_t *next_line_ms);
/* Erases the bar. */
void cli_progress_clear(void);

#endif
