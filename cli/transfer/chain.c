// SPDX-License-Identifier: MIT
/* The commands for a chain of streams: snapshot verify and snapshot restore. */
#include "sdc/transfer/chain.h"

#include "cli/transfer/env.h"
#include "cli/transfer/verbs.h"
#include "common/base/plural.h"
#include "common/base/real_name.h"

#define INPUT                                                                                      \
	.name = "input", .type = CLI_TEXT, .arg = "FILE", .bare = true, .many = true,              \
	.required = true, .help = "a full stream and its increments, in any order"

const struct cli_opt cli_chain_verify_opts[] = {{INPUT}, {0}};

const struct cli_opt cli_chain_restore_opts[] = {
	{CLI_NAME_OPT("volume", "volume to create or replace"), .required = true, .bare = true},
	{INPUT},
	{CLI_NAME_OPT("name", "also create this snapshot, to which further increments apply")},
	{CLI_NAME_OPT("pool", "storage pool of a new volume (default: the only one)")},
	{CLI_DOMAIN("domain of the pool")},
	{CLI_REPLACE},
	{.name = "skip-unreadable",
	 .type = CLI_FLAG,
	 .help = "accept an incomplete chain for --replace"},
	{0},
};

int cli_snapshot_verify(const struct cli_args *a)
{
	const struct cli_value *files = cli_value(a, "input");
	struct ash_transfer_result result = {0};
	struct cli_transfer t;
	struct ash_error err;
	int status;

	cli_transfer_init(&t, a);
	t.env.unreadable = cli_transfer_list_unreadable;
	err = ash_chain_verify(&t.env, files->list, files->count, &result);
	if (result.incomplete)
		err = ash_error_make(
			ASH_E_STATE,
			"the files are intact, but the chain is incomplete: its export lacked data");
	status = cli_transfer_end(&t, &err);
	if (status)
		return status;
	if (a->json)
		return cli_show_json(a, json_pack("{s:s, s:o}", "snapshot", result.snapshot,
						  "data_bytes",
						  cli_json_number(result.progress.data_bytes)));
	fprintf(a->out, "%zu stream%s verified, up to snapshot \"%s\"\n", ASH_PLURAL(files->count),
		ash_name_display(result.snapshot).text);
	return cli_written(a);
}

int cli_snapshot_restore(const struct cli_args *a)
{
	struct ash_transfer_target target = {.volume = cli_text(a, "volume"),
					     .snapshot = cli_value(a, "name")->text};
	const struct cli_value *files = cli_value(a, "input");
	struct ash_error err = cli_transfer_target(a, &target);
	struct ash_transfer_result result = {0};
	struct cli_transfer t;

	cli_transfer_init(&t, a);
	t.env.unreadable = cli_transfer_list_unreadable;
	if (!ash_failed(&err))
		err = ash_chain_restore(&t.env, files->list, files->count, &target, &result);
	return cli_transfer_end(&t, &err)
		       ?: cli_transfer_report(a, &result, result.snapshot, "restored to",
					      target.volume);
}
