// SPDX-License-Identifier: MIT
/* ashlar protection-domain */
#include "cli/core/settings.h"

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the new domain")},
	{0},
};
CLI_SETTINGS(create_settings, ash_domain_table, ASH_FOR_CREATE, "domain_add", create_opts);

static int create(const struct cli_args *a)
{
	Pb__CmdDomainAdd c = PB__CMD_DOMAIN_ADD__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	return cli_command(a, PB__COMMAND__C_DOMAIN_ADD, &c, "protection domain \"%s\" created",
			   c.name);
}

static const struct cli_opt delete_opts[] = {
	{CLI_SUBJECT("protection-domain", "name to delete")},
	{0},
};

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"SDS", "sds", CLI_COL_NUMBER},
	{"POOLS", "pools", CLI_COL_NUMBER},
	{"FAULT SETS", "fault_sets", CLI_COL_NUMBER},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Id", "id", CLI_COL_NUMBER},
	{"SDSs", "sds", CLI_COL_NUMBER},
	{"Storage pools", "pools", CLI_COL_NUMBER},
	{"Fault sets", "fault_sets", CLI_COL_NUMBER},
	{0},
};

static const struct cli_opt show_opts[] = {
	{CLI_SUBJECT("protection-domain", "protection domain to show")},
	{0},
};

static const struct cli_object object = {
	.view = &ash_domain_view,
	.noun = "protection domain",
	.option = "protection-domain",
	.kind = PB__KIND__KIND_DOMAIN,
	.key = "protection_domains",
	.cols = cols,
	.field_cols = show_cols,
};

static const struct cli_opt rename_opts[] = {
	{CLI_RENAME_FROM("protection-domain")},
	{CLI_RENAME_TO},
	{0},
};

const struct cli_verb cli_domain_verbs[] = {
	{"protection-domain", "create", "Create a protection domain",
	 "Data never leaves its protection domain; SDSs, fault sets and pools belong to one.",
	 "ashlar protection-domain create pd1", create_settings.opts, create, NULL},
	{"protection-domain", "list", "List protection domains", NULL,
	 "ashlar protection-domain list", cli_list_opts, cli_list, &object},
	{"protection-domain", "show", "Show a protection domain", NULL,
	 "ashlar protection-domain show pd1", show_opts, cli_show, &object},
	{"protection-domain", "delete", "Delete an empty protection domain", NULL,
	 "ashlar protection-domain delete pd1", delete_opts, cli_remove, &object},
	{"protection-domain", "rename", "Rename a protection domain", NULL,
	 "ashlar protection-domain rename pd1 hall-a", rename_opts, cli_rename, &object},
	{0},
};
