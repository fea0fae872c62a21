// SPDX-License-Identifier: MIT
/* ashlar volume list-deleted, undelete and purge */
#include "cli/snapshot/snapshot.h"

#define DELETED CLI_NAME_OPT("volume", "the last deleted volume of this name"), .bare = true
#define ID                                                                                         \
	.name = "id", .type = CLI_NUMBER, .arg = "ID", .min = 1,                                   \
	.help = "instead of a name: an id from `ashlar volume list-deleted`"

const struct cli_opt cli_undelete_opts[] = {
	{DELETED},
	{ID},
	{CLI_NAME_OPT("name", "restore it under another name"), .alias = "new-name"},
	{0},
};

const struct cli_opt cli_purge_opts[] = {
	{CLI_NAME_OPT("volume", "the only deleted volume of this name"), .bare = true},
	{ID},
	{0},
};

int cli_volume_undelete(const struct cli_args *a)
{
	Pb__CmdUndelete c = PB__CMD_UNDELETE__INIT;

	if (cli_given(a, "volume") == cli_given(a, "id")) {
		struct ash_error err =
			ash_error_make(ASH_E_USAGE, "give either a volume or --id; example: `%s`",
				       a->verb->example);

		return cli_fail(a, &err);
	}
	c.volume = cli_number(a, "id");
	c.purge = a->verb->opts == cli_purge_opts;
	if (!c.purge)
		c.name = cli_text(a, "name");
	return cli_command(a, PB__COMMAND__C_UNDELETE, &c, "volume \"%s\" %s",
			   *c.name ? c.name : cli_text(a, c.volume ? "id" : "volume"),
			   c.purge ? "purged" : "restored");
}

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"ID", "id", CLI_COL_NUMBER},
	{"POOL", "pool", CLI_COL_TEXT},
	{"SIZE", "size_bytes", CLI_COL_SIZE},
	{"RETAINED UNTIL", "retained_until", CLI_COL_TEXT},
	{0},
};

const struct cli_object cli_deleted_object = {.view = &ash_deleted_volume_view,
					      .volumes_by = "",
					      .noun = "deleted volume",
					      .key = "deleted_volumes",
					      .cols = cols};
