// SPDX-License-Identifier: MIT
#include "cli/core/destroy.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/core/terminal.h"
#include "cli/server/agents.h"
#include "cli/snapshot/losses.h"
#include "common/base/clean.h"
#include "common/map/classes.h"

#define OPTION_BYTES 40
#define QUERY_MS 3000 /* a note is not worth more of the command's time */

bool cli_row_is_for(const struct ash_destructive *row, const struct cli_verb *verb)
{
	char words[80];

	snprintf(words, sizeof(words), "%s%s%s", verb->noun, *verb->verb ? " " : "", verb->verb);
	return row->command && !strcmp(row->command, words);
}

static bool is_given(const struct cli_args *a, const char *option)
{
	return cli_has(a, option) && cli_given(a, option);
}

/* NULL if the command line has none. */
static const struct cli_value *subject_of(const struct cli_args *a,
					  const struct ash_destructive *row)
{
	for (const char *at = row->subject; at; at = strchr(at, '|')) {
		char option[OPTION_BYTES];

		at += *at == '|';
		snprintf(option, sizeof(option), "%.*s", (int)strcspn(at, "|"), at);
		if (is_given(a, option))
			return cli_value(a, option);
	}
	return NULL;
}

static bool is_file(const struct cli_value *path)
{
	struct stat st;

	return path && strcmp(path->text, "-") != 0 && !stat(path->text, &st) &&
	       S_ISREG(st.st_mode);
}

static const struct ash_destructive *find_row(const struct cli_args *a)
{
	if (is_given(a, "dry-run") || is_given(a, "cancel"))
		return NULL;
	for (const struct ash_destructive *row = ash_destructive_table; row->loses; row++)
		if (cli_row_is_for(row, a->verb) && (!row->with || is_given(a, row->with)) &&
		    (row->kind != ASH_DESTROYS_FILE || is_file(subject_of(a, row))))
			return row;
	return NULL;
}

/* ---------------------------------------------------------------- the question */

/* A script that is started from a terminal looks like its user, so nobody is asked by default. */
static struct ash_error wants_questions(bool *ret_wants)
{
	const char *setting = getenv("ASHLAR_CONFIRM");
	int value = setting && *setting ? cli_word_index("0|1", setting, strlen(setting)) : 0;

	if (value < 0)
		value = cli_switch_value(setting);
	if (value < 0)
		return ash_error_make(ASH_E_USAGE, "ASHLAR_CONFIRM is \"%.40s\"; use on or off",
				      setting);
	*ret_wants = value;
	return ash_error_ok();
}

static struct ash_error ask(struct cli_args *a, const struct ash_destructive *row,
			    const struct cli_losses *losses)
{
	const struct cli_value *subject = subject_of(a, row);
	bool retains = row->kind == ASH_DESTROYS_VOLUMES || row->kind == ASH_DESTROYS_CONTENTS;
	ash_auto_free char *doomed = cli_losses_foresee(losses);
	const char *undo = retains && !cli_losses_are_retained(losses) ? NULL : row->undo;
	char question[80];

	cli_line(stderr, "", row->loses);
	if (doomed)
		cli_line(stderr, "  ", doomed);
	else if (subject)
		cli_line(stderr, "  ", subject->text);
	cli_line(stderr, undo ? "To undo: " : "", undo ?: "This cannot be undone.");
	snprintf(question, sizeof(question), "Continue with %s?", row->command);
	return cli_confirm(a, question) ? ash_error_ok()
					: ash_error_make(ASH_E_STATE, "nothing was changed");
}

/* ---------------------------------------------------------------- the notes */

static void put_rate(FILE *out, const char *option, uint64_t bytes_per_s)
{
	if (bytes_per_s % 1024)
		fprintf(out, " --%s %" PRIu64 "B/s", option, bytes_per_s);
	else if (bytes_per_s)
		fprintf(out, " --%s %" PRIu64 "KiB/s", option, bytes_per_s / 1024);
}

/* The options that make the mapping again as it is now. NULL if the MDM does not show it. */
static char *mapping_options(const struct cli_args *a)
{
	struct cli_args step = *a;
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = NULL;
	const Pb__Mapping *m = NULL;
	const Pb__Volume *vol;
	const Pb__Map *map;
	char *text = NULL;
	Pb__Limits limits;
	size_t bytes;
	FILE *out;

	step.deadline_ms = cli_now_ms() + MIN(a->timeout_ms / 2, QUERY_MS);
	reply = cli_query_volume(&step, "map", cli_text(a, "volume"), &err);
	map = reply ? reply->query->map : NULL;
	vol = map ? cli_volume_named(map, cli_text(a, "volume")) : NULL;
	for (size_t i = 0; vol && i < map->n_mappings; i++)
		if (map->mappings[i]->volume == vol->id &&
		    !strcmp(cli_sdc_name(map, map->mappings[i]->sdc), cli_text(a, "sdc")))
			m = map->mappings[i];
	if (!m)
		return NULL;
	out = open_memstream(&text, &bytes);
	if (!out)
		abort();
	fprintf(out, "%s%s", m->read_only ? " --read-only" : "", m->shared ? " --shared" : "");
	if (m->probe)
		fprintf(out, " --probe %s", m->probe == PB__MAPPING_PROBE__PROBE_ON ? "on" : "off");
	limits = ash_limits_or_none(ash_own_limits(m));
	/* Without any limit option, a shared mapping would inherit those of the others. */
	if (limits.iops || m->shared)
		fprintf(out, " --iops-limit %" PRIu64, limits.iops);
	put_rate(out, "bandwidth-limit", limits.bytes_per_s);
	if (limits.iops_per_gib)
		fprintf(out, " --iops-per-gib %" PRIu64, limits.iops_per_gib);
	put_rate(out, "bandwidth-per-gib", limits.bytes_per_s_per_gib);
	fclose(out);
	return text;
}

/* What the undo command needs beyond the command line. NULL if that is unknown. */
static char *undo_options(const struct cli_args *a, const struct ash_destructive *row)
{
	return strcmp(row->command, "volume unmap") != 0 ? ash_xstrdup("") : mapping_options(a);
}

static void put_undo_command(FILE *out, const struct cli_args *a, const char *command,
			     const char *options)
{
	fputs(" `ashlar ", out);
	for (const char *at = command; *at; at++) {
		char option[OPTION_BYTES];
		size_t length = strcspn(at, "}");

		if (*at != '{') {
			fputc(*at, out);
			continue;
		}
		snprintf(option, sizeof(option), "%.*s", (int)length - 1, at + 1);
		fputs(cli_text(a, option), out);
		at += length;
	}
	fprintf(out, "%s`", options);
}

static void note(const struct cli_args *a, const struct ash_destructive *row, const char *options)
{
	if (row->kind == ASH_DESTROYS_FILE) {
		cli_line(stderr, "ashlar: note: overwrote the file ", subject_of(a, row)->text);
		return;
	}
	fprintf(stderr, "ashlar: note: %s %s%s", row->loses, row->undo ? "To undo: " : "",
		row->undo ?: "This cannot be undone.");
	if (options)
		put_undo_command(stderr, a, row->undo_command, options);
	fputc('\n', stderr);
}

int cli_run_destructive(struct cli_args *a, int (*run)(const struct cli_args *a))
{
	const struct ash_destructive *row = a->json ? NULL : find_row(a);
	struct ash_error err = ash_error_ok();
	struct cli_losses losses = {0};
	ash_auto_free char *options = NULL;
	bool asks = false;
	int code;

	if (!row)
		return run(a);
	if (!row->asks && cli_may_ask(a))
		err = wants_questions(&asks);
	if (row->kind == ASH_DESTROYS_VOLUMES || row->kind == ASH_DESTROYS_CONTENTS)
		cli_losses_begin(a, row, subject_of(a, row), &losses);
	if (asks)
		err = ask(a, row, &losses);
	else if (row->undo_command && isatty(STDERR_FILENO))
		options = undo_options(a, row);
	code = ash_failed(&err) ? cli_fail(a, &err) : run(a);
	/* A command that fails may have changed some of its volumes. */
	if (losses.before && !ash_failed(&err))
		cli_losses_report(a, &losses, !code);
	else if (!code && !row->asks && !asks && isatty(STDERR_FILENO))
		note(a, row, options);
	cli_losses_done(&losses);
	return code;
}
