// SPDX-License-Identifier: MIT
/* ashlar fault-set */
#include "cli/core/settings.h"
#include "cli/objects/layout.h"

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the new fault set")},
	{CLI_DOMAIN("parent domain"), .implied = true},
	{.name = "site", .verbatim = true},
	{0},
};
CLI_SETTINGS(create_settings, ash_fault_set_table, ASH_FOR_CREATE, "fault_set_add", create_opts);

static int create(const struct cli_args *a)
{
	Pb__CmdFaultSetAdd c = PB__CMD_FAULT_SET_ADD__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	return cli_command(a, PB__COMMAND__C_FAULT_SET_ADD, &c, "fault set \"%s\" created", c.name);
}

static const struct cli_opt delete_opts[] = {
	{CLI_SUBJECT("fault-set", "name to delete")},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"PROTECTION DOMAIN", "protection_domain", CLI_COL_TEXT},
	{"SITE", "site", CLI_COL_TEXT},
	{"SDS", "sds", CLI_COL_LIST},
	{"LAST DRILL", "last_drill.verdict", CLI_COL_TEXT},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Id", "id", CLI_COL_NUMBER},
	{"Protection domain", "protection_domain", CLI_COL_TEXT},
	{"Site", "site", CLI_COL_TEXT},
	{"SDSs", "sds", CLI_COL_LIST},
	{"Last drill", "last_drill.id", CLI_COL_NUMBER},
	{"  verdict", "last_drill.verdict", CLI_COL_TEXT},
	{"  ended", "last_drill.ended", CLI_COL_TEXT},
	{0},
};

static const struct cli_opt show_opts[] = {
	{CLI_SUBJECT("fault-set", "fault set to show")},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static const struct cli_opt clear_opts[] = {
	{CLI_SUBJECT("fault-set", "fault set to empty")},
	{CLI_DOMAIN("parent domain")},
	{CLI_CANCEL},
	{CLI_WAIT_REMOVED},
	{0},
};

static const struct cli_opt enter_opts[] = {
	{CLI_SUBJECT("fault-set", "fault set to take out of service")},
	{CLI_DOMAIN("parent domain")},
	CLI_ENTER_OPTS,
	{CLI_WAIT_STOPPABLE},
	{0},
};

static const struct cli_opt exit_opts[] = {
	{CLI_SUBJECT("fault-set", "fault set to return to service")},
	{CLI_DOMAIN("parent domain")},
	{CLI_WAIT_RESYNCED},
	{0},
};

static int clear(const struct cli_args *a)
{
	Pb__CmdLeave c = PB__CMD_LEAVE__INIT;

	c.kind = PB__KIND__KIND_FAULT_SET;
	c.stay = cli_given(a, "cancel");
	return cli_command(a, PB__COMMAND__C_LEAVE, &c,
			   c.stay ? "removal of the SDSs in fault set \"%s\" cancelled"
				  : "removing the SDSs of fault set \"%s\"; see `ashlar "
				    "rebuild list` for progress",
			   cli_text(a, "fault-set"));
}

static const struct cli_object object = {
	.view = &ash_fault_set_view,
	.noun = "fault set",
	.option = "fault-set",
	.kind = PB__KIND__KIND_FAULT_SET,
	.key = "fault_sets",
	.cols = cols,
	.field_cols = show_cols,
};

static const struct cli_opt site_opts[] = {
	{CLI_SUBJECT("fault-set", "fault set to change")},
	{CLI_SITE_OPT},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};
CLI_SETTINGS(site_settings, ash_fault_set_table, ASH_FOR_PATCH, "site", site_opts);

static const struct cli_opt rename_opts[] = {
	{CLI_RENAME_FROM("fault-set")},
	{CLI_RENAME_TO},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static const struct cli_opt list_opts[] = {
	{CLI_FILTER_DOMAIN},
	{CLI_NAMES_ONLY},
	{0},
};

const struct cli_verb cli_fault_set_verbs[] = {
	{"fault-set", "create", "Create a fault set",
	 "The SDSs of a fault set may fail together (a rack, a power feed). The replicas of a PG\n"
	 "are always in different fault sets.",
	 "ashlar fault-set create rack1 --protection-domain pd1", create_settings.opts, create,
	 NULL},
	{"fault-set", "enter-maintenance", "Put a fault set into maintenance mode", CLI_ENTER_MORE,
	 "ashlar fault-set enter-maintenance rack1", enter_opts, cli_enter_maintenance, &object},
	{"fault-set", "exit-maintenance", "Take a fault set out of maintenance mode", NULL,
	 "ashlar fault-set exit-maintenance rack1", exit_opts, cli_exit_maintenance, &object},
	{"fault-set", "list", "List fault sets and their SDSs", NULL, "ashlar fault-set list",
	 list_opts, cli_list, &object},
	{"fault-set", "show", "Show a fault set", NULL, "ashlar fault-set show rack1", show_opts,
	 cli_show, &object},
	{"fault-set", "clear", "Drain and remove all SDSs of a fault set",
	 "Their replicas first move to other devices, online. The empty fault set remains.",
	 "ashlar fault-set clear rack1", clear_opts, clear, &object},
	{"fault-set", "delete", "Delete an empty fault set", NULL, "ashlar fault-set delete rack1",
	 delete_opts, cli_remove, &object},
	{"fault-set", "set-site", "Set the site of a fault set",
	 "A stretched pool keeps a replica at each of its sites; see `ashlar pool create --help`.",
	 "ashlar fault-set set-site rack1 --site east", site_settings.opts, cli_fault_set_set_site,
	 NULL},
	{"fault-set", "rename", "Rename a fault set", NULL, "ashlar fault-set rename rack1 rack7",
	 rename_opts, cli_rename, &object},
	{0},
};
