// SPDX-License-Identifier: MIT
#include "cli/core/progress.h"

#include <inttypes.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/base/size.h"

#define BAR "####################"
#define BAR_WIDTH (sizeof(BAR) - 1)

static void format_line(const struct cli_progress *p, char *line, size_t room)
{
	uint64_t total = p->bytes_total ? p->bytes_total : p->pgs_done + p->pgs_left;
	uint64_t done = p->bytes_total ? p->bytes_done : p->pgs_done, left = p->seconds_left;
	char rate[32] = "", eta[48] = "", count[48] = "", size[16];

	if (!total) {
		snprintf(line, room, "waiting: %s", *p->pending ? p->pending : "confirming");
		return;
	}
	if (p->bytes_per_s)
		snprintf(rate, sizeof(rate), ", %s/s",
			 ash_size_format(p->bytes_per_s, size, sizeof(size)));
	if (left)
		snprintf(eta, sizeof(eta), ", ETA %" PRIu64 ":%02" PRIu64 ":%02" PRIu64,
			 left / 3600, left / 60 % 60, left % 60);
	if (!p->bytes_total)
		snprintf(count, sizeof(count), " %" PRIu64 "/%" PRIu64 " PGs", done, total);
	snprintf(line, room, "[%-*.*s] %3" PRIu64 "%%%s%s%s; %s", (int)BAR_WIDTH,
		 (int)(done * BAR_WIDTH / total), BAR, done * 100 / total, count, rate, eta,
		 p->pending);
}

void cli_progress_show(const struct cli_progress *p, uint64_t *next_line_ms)
{
	char line[ASH_ERROR_TEXT + 200];
	struct winsize window = {0};

	format_line(p, line, sizeof(line));
	if (isatty(STDERR_FILENO)) {
		if (ioctl(STDERR_FILENO, TIOCGWINSZ, &window) || !window.ws_col)
			window.ws_col = 80;
		/* Keep it to one row, whatever an MDM's message contains. */
		for (char *c = line; *c; c++)
			if (*c < ' ' || *c > '~')
				*c = '?';
		fprintf(stderr, "\r%.*s\033[K", window.ws_col - 1, line);
	} else if (*p->pending && cli_now_ms() >= *next_line_ms) {
		cli_line(stderr, "", line);
		*next_line_ms = cli_now_ms() + CLI_PROGRESS_LINE_MS;
	}
}

void cli_progress_clear(void)
{
	if (isatty(STDERR_FILENO))
		fputs("\r\033[K", stderr);
}
