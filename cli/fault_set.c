// SPDX-License-Identifier: MIT
/* ashlar fault-set */
#include "cli/cli.h"

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("of the new fault set")},
	{CLI_DOMAIN("it belongs to"), .implied = true},
	{0},
};

static int create(const struct cli_args *a)
{
	Pb__CmdFaultSetAdd c = PB__CMD_FAULT_SET_ADD__INIT;

	c.name = cli_text(a, "name");
	return cli_command(a, PB__COMMAND__C_FAULT_SET_ADD, &c, "fault set \"%s\" created", c.name);
}

static const struct cli_opt delete_opts[] = {
	{CLI_SUBJECT("fault-set", "what to delete")},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"PROTECTION DOMAIN", "protection_domain", CLI_COL_TEXT},
	{"SDS", "sds", CLI_COL_LIST},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Id", "id", CLI_COL_NUMBER},
	{"Protection domain", "protection_domain", CLI_COL_TEXT},
	{"SDSs", "sds", CLI_COL_LIST},
	{0},
};

static const struct cli_opt show_opts[] = {
	{CLI_SUBJECT("fault-set", "fault set to show")},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static json_t *row(const struct cli_facts *f, const void *object)
{
	const Pb__FaultSet *fs = object;

	return json_pack("{s:o, s:o, s:o, s:o}", "id", cli_json_number(fs->id), "name",
			 cli_json_text(fs->name), "protection_domain",
			 cli_json_text(cli_domain_name(f->map, fs->domain)), "sds",
			 CLI_NAMES(f->map, sdss, fault_set, fs->id, cli_sds_name, id));
}

static const struct cli_opt clear_opts[] = {
	{CLI_SUBJECT("fault-set", "whose servers go")},
	{CLI_DOMAIN("it is in")},
	{CLI_CANCEL},
	{CLI_WAIT_REMOVED},
	{0},
};

static const struct cli_opt enter_opts[] = {
	{CLI_SUBJECT("fault-set", "whose servers will be away")},
	{CLI_DOMAIN("it is in")},
	CLI_ENTER_OPTS,
	{CLI_WAIT_STOPPABLE},
	{0},
};

static const struct cli_opt exit_opts[] = {
	{CLI_SUBJECT("fault-set", "whose servers are back")},
	{CLI_DOMAIN("it is in")},
	{CLI_WAIT_RESYNCED},
	{0},
};

static int clear(const struct cli_args *a)
{
	Pb__CmdLeave c = PB__CMD_LEAVE__INIT;

	c.kind = PB__KIND__KIND_FAULT_SET;
	c.stay = cli_given(a, "cancel");
	return cli_command(a, PB__COMMAND__C_LEAVE, &c,
			   c.stay ? "the servers of fault set \"%s\" stay"
				  : "the servers of fault set \"%s\" are being removed; "
				    "`ashlar rebuild list` shows how far that is",
			   cli_text(a, "fault-set"));
}

static const struct cli_object object = {
	CLI_IN_MAP(fault_sets),		  .noun = "fault set", .option = "fault-set",
	.kind = PB__KIND__KIND_FAULT_SET, .key = "fault_sets", .cols = cols,
	.field_cols = show_cols,	  .row = row,
};

const struct cli_verb cli_fault_set_verbs[] = {
	{"fault-set", "create", "Creates a fault set",
	 "SDSs of one fault set may fail together (a rack, a power feed): the two copies of a block\n"
	 "never lie in one fault set.",
	 "ashlar fault-set create --protection-domain pd1 --name rack1", create_opts, create, NULL},
	{"fault-set", "enter-maintenance", "Makes ready for all its servers being away for a while",
	 CLI_ENTER_MORE, "ashlar fault-set enter-maintenance --fault-set rack1", enter_opts,
	 cli_enter_maintenance, &object},
	{"fault-set", "exit-maintenance", "Takes its servers back after their maintenance", NULL,
	 "ashlar fault-set exit-maintenance --fault-set rack1", exit_opts, cli_exit_maintenance,
	 &object},
	{"fault-set", "list", "Lists fault sets and their SDSs", NULL, "ashlar fault-set list",
	 cli_list_opts, cli_list, &object},
	{"fault-set", "show", "Show a fault set", NULL, "ashlar fault-set show rack1", show_opts,
	 cli_show, &object},
	{"fault-set", "clear", "Removes all data servers of a fault set",
	 "The copies on their devices move to others first, while everything goes on. The fault set\n"
	 "stays, empty.",
	 "ashlar fault-set clear --fault-set rack1", clear_opts, clear, &object},
	{"fault-set", "delete", "Deletes an empty fault set", NULL,
	 "ashlar fault-set delete --fault-set rack1", delete_opts, cli_remove, &object},
	{0},
};
