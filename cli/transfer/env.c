// SPDX-License-Identifier: MIT
#include "cli/transfer/env.h"

#include <inttypes.h>

#include "cli/bench/load.h"
#include "common/base/size.h"

#define DRAW_MS 200

static Pb__Reply *call(void *arg, Pb__Request *request, struct ash_error *ret_err)
{
	const struct cli_transfer *t = arg;
	struct cli_args fresh = cli_afresh(t->args);

	return cli_ask(&fresh, NULL, request, false, ret_err);
}

static bool cancelled(void *arg)
{
	return cli_stopped;
}

static void show_progress(void *arg, const struct ash_transfer_progress *p)
{
	struct cli_progress bar = {.bytes_done = p->done_bytes, .bytes_total = p->size_bytes};
	struct cli_transfer *t = arg;
	uint64_t now = cli_now_ms();
	char size[24];

	if (!t->start_ms) {
		t->start_ms = now;
		t->next_draw_ms = now + DRAW_MS;
		t->next_line_ms = now + CLI_PROGRESS_LINE_MS;
		return;
	}
	if (now < t->next_draw_ms)
		return;
	t->next_draw_ms = now + DRAW_MS;
	bar.bytes_per_s = p->data_bytes / (now - t->start_ms) * 1000;
	snprintf(bar.pending, sizeof(bar.pending), "%s, %s of data", t->args->verb->verb,
		 ash_size_format(p->data_bytes, size, sizeof(size)));
	cli_progress_show(&bar, &t->next_line_ms);
}

static void list_unreadable(void *arg, uint64_t offset, uint64_t bytes)
{
	cli_progress_clear();
	fprintf(stderr, "ashlar: %" PRIu64 " bytes at offset %" PRIu64 " are unreadable\n", bytes,
		offset);
}

static void tell_leftover(void *arg, Pb__Kind kind, const char *name, const struct ash_error *err)
{
	bool volume = kind == PB__KIND__KIND_VOLUME;

	fprintf(stderr,
		"ashlar: the temporary %s \"%s\" was not removed: %s; run `ashlar %s %s --force`\n",
		volume ? "volume" : "SDC", name, err->message,
		volume ? "volume delete" : "sdc remove", name);
}

void cli_transfer_init(struct cli_transfer *t, const struct cli_args *a)
{
	bool skips = cli_has(a, "skip-unreadable") && cli_given(a, "skip-unreadable");

	*t = (struct cli_transfer){.env = {.mdms = a->mdms,
					   .timeout_ms = a->timeout_ms,
					   .call = call,
					   .cancelled = cancelled,
					   .progress = show_progress,
					   .unreadable = skips ? list_unreadable : NULL,
					   .leftover = tell_leftover,
					   .arg = t},
				   .args = a};
	cli_log_less();
	cli_stop_catch("\nashlar: stopping and cleaning up\n", true);
}

int cli_transfer_end(const struct cli_transfer *t, const struct ash_error *err)
{
	cli_progress_clear();
	return ash_failed(err) ? cli_fail(t->args, err) : 0;
}

const char *cli_transfer_losses(const struct ash_transfer_result *result, char *text, size_t room)
{
	char size[24];

	text[0] = '\0';
	if (result->progress.unreadable_bytes)
		snprintf(text, room, ", %s unreadable and replaced by zeros",
			 ash_size_format(result->progress.unreadable_bytes, size, sizeof(size)));
	return text;
}
