// SPDX-License-Identifier: MIT
/* ashlar volume deduplicate. */
#include <stdlib.h>

#include "cli/transfer/env.h"
#include "cli/transfer/verbs.h"
#include "common/base/real_name.h"
#include "common/base/size.h"
#include "sdc/transfer/dedup.h"

#define GROUP_DEFAULT 64

const struct cli_opt cli_deduplicate_opts[] = {
	{CLI_NAME_OPT("volume", "volumes to deduplicate"), .bare = true, .many = true},
	{CLI_NAME_OPT("pool", "all volumes of this storage pool instead")},
	{CLI_DOMAIN("domain of the pool")},
	{CLI_NAME_OPT("like", "volume or snapshot to use as the base (default: find bases)")},
	{.name = "dry-run", .type = CLI_FLAG, .help = "only show the bases and estimated savings"},
	{.name = "wait-for-unmap",
	 .type = CLI_FLAG,
	 .help = "prepare a mapped volume while it is in use, and finish once it is unmapped"},
	{.name = "keep-snapshots",
	 .type = CLI_FLAG,
	 .help = "accept volumes with snapshots, to which they can then no longer be reverted"},
	{.name = "max-group",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 2,
	 .max = 4096,
	 .help = "most volumes that share one base, including it (default: 64)"},
	{0},
};

static const struct cli_col cols[] = {
	{"VOLUME", "volume", CLI_COL_TEXT}, {"STATE", "state", CLI_COL_TEXT},
	{"BASE", "base", CLI_COL_TEXT},	    {"SAVING", "saving_bytes", CLI_COL_SIZE},
	{"NOTE", "note", CLI_COL_TEXT},	    {0},
};

static void announce(void *arg, const char *volume, const char *step)
{
	struct cli_transfer *t = arg;

	t->start_ms = 0;
	cli_progress_clear();
	fprintf(stderr, "volume \"%s\": %s\n", ash_name_display(volume).text, step);
}

static bool saves(const struct ash_dedup_volume *v)
{
	return v->state == ASH_DEDUP_PLANNED || v->state == ASH_DEDUP_DONE;
}

static json_t *row_of(const struct ash_dedup_volume *v)
{
	static const char *const states[] = {
		[ASH_DEDUP_SKIPPED] = "skipped", [ASH_DEDUP_BASE] = "base",
		[ASH_DEDUP_PLANNED] = "planned", [ASH_DEDUP_DONE] = "deduplicated",
		[ASH_DEDUP_FAILED] = "failed",
	};

	return json_pack("{s:s, s:s, s:s?, s:o, s:o}", "volume", v->name, "state", states[v->state],
			 "base", v->base ? v->base->name : NULL, "saving_bytes",
			 cli_json_known(saves(v), v->saving_bytes), "note", cli_json_text(v->note));
}

static int show(const struct cli_args *a, json_t *rows, uint64_t saving_bytes)
{
	char size[24];

	if (a->json)
		return cli_show_json(a, json_pack("{s:O, s:o}", "volumes", rows, "saving_bytes",
						  cli_json_number(saving_bytes)));
	cli_table(a->out, rows, cols);
	fprintf(a->out, "Estimated saving: %s per replica%s\n",
		ash_size_format(saving_bytes, size, sizeof(size)),
		cli_given(a, "dry-run") ? "; nothing was changed" : "");
	return cli_written(a);
}

static int report(const struct cli_args *a, const struct ash_dedup_plan *plan)
{
	json_auto_t *rows = json_array();
	uint64_t saving_bytes = 0;
	int status = 0;

	for (size_t i = 0; i < plan->count; i++) {
		const struct ash_dedup_volume *v = &plan->volumes[i];

		json_array_append_new(rows, row_of(v));
		saving_bytes += saves(v) ? v->saving_bytes : 0;
		if (v->state != ASH_DEDUP_FAILED)
			continue;
		fprintf(stderr, "ashlar: volume \"%s\": %s\n", ash_name_display(v->name).text,
			v->note);
		status = 1;
	}
	return show(a, rows, saving_bytes) ?: status;
}

int cli_volume_deduplicate(const struct cli_args *a)
{
	struct ash_dedup_request request = {
		.volumes = cli_value(a, "volume")->list,
		.count = cli_value(a, "volume")->count,
		.like = cli_given(a, "like") ? cli_text(a, "like") : NULL,
		.group_max = (unsigned)cli_number(a, "max-group") ?: GROUP_DEFAULT,
		.dry_run = cli_given(a, "dry-run"),
		.keep_snapshots = cli_given(a, "keep-snapshots"),
		.wait_for_unmap = cli_given(a, "wait-for-unmap"),
		.announce = announce};
	struct ash_dedup_plan plan = {0};
	struct cli_transfer t;
	struct ash_error err;
	int status;

	if (cli_given(a, "pool") == cli_given(a, "volume"))
		err = ash_error_make(ASH_E_USAGE, "name either volumes or --pool; example: `%s`",
				     a->verb->example);
	else if (request.count == 1 && !request.like)
		err = ash_error_make(ASH_E_USAGE, "name a second volume, or a base with --like");
	else
		err = cli_transfer_pool(a, &request.pool);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	cli_transfer_init(&t, a);
	err = ash_transfer_deduplicate(&t.env, &request, &plan);
	status = cli_transfer_end(&t, &err) ?: report(a, &plan);
	free(plan.volumes);
	return status;
}
