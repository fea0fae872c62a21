// SPDX-License-Identifier: MIT
/* ashlar class */
#include "cli/objects/class.h"

#include "cli/core/resolve.h"
#include "cli/core/settings.h"

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the new class")},
	{0},
};
CLI_SETTINGS(create_settings, ash_class_table, ASH_FOR_CREATE, "service_class", create_opts,
	     .lenient = true);

static int create(const struct cli_args *a)
{
	Pb__CmdClass c = PB__CMD_CLASS__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	return cli_command(a, PB__COMMAND__C_SERVICE_CLASS, &c, "class \"%s\" created", c.name);
}

static int change(const struct cli_args *a, Pb__CmdClass *c, Pb__ClassOp op, const char *done)
{
	struct ash_error err = cli_resolve_ids(a, "class", &c->id);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c->op = op;
	return cli_command(a, PB__COMMAND__C_SERVICE_CLASS, c, "class \"%s\" %s",
			   cli_text(a, "class"), done);
}

static const struct cli_opt set_opts[] = {
	{CLI_NAME_OPT("class", "class to change"), .required = true, .bare = true},
	{0},
};
CLI_SETTINGS(set_settings, ash_class_table, ASH_FOR_PATCH, "service_class", set_opts,
	     .lenient = true);

static int set(const struct cli_args *a)
{
	Pb__CmdClass c = PB__CMD_CLASS__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (!cli_settings_given(a, &set_settings))
		err = ash_error_make(ASH_E_USAGE,
				     "class set: nothing to change; see `ashlar class set --help`");
	return ash_failed(&err) ? cli_fail(a, &err)
				: change(a, &c, PB__CLASS_OP__CLASS_SET, "changed");
}

static const struct cli_opt subject_opts[] = {
	{CLI_SUBJECT("class", "the class")},
	{0},
};

static int delete_class(const struct cli_args *a)
{
	return change(a, &(Pb__CmdClass)PB__CMD_CLASS__INIT, PB__CLASS_OP__CLASS_DELETE, "deleted");
}

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"MIN-IOPS", "min_iops", CLI_COL_NUMBER},
	{"WEIGHT", "weight", CLI_COL_NUMBER},
	{"IOPS-LIMIT", "iops_limit", CLI_COL_NUMBER},
	{"PER-GIB", "iops_per_gib", CLI_COL_NUMBER},
	{"BURST", "burst_iops", CLI_COL_NUMBER},
	{"BANDWIDTH-LIMIT", "bandwidth_limit_bytes", CLI_COL_SIZE},
	{"PER-GIB", "bandwidth_per_gib_bytes", CLI_COL_SIZE},
	{"BURST", "burst_bandwidth_bytes", CLI_COL_SIZE},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Id", "id", CLI_COL_NUMBER},
	{"Minimum IOPS", "min_iops", CLI_COL_NUMBER},
	{"Weight", "weight", CLI_COL_NUMBER},
	{"IOPS limit", "iops_limit", CLI_COL_NUMBER},
	{"  per GiB", "iops_per_gib", CLI_COL_NUMBER},
	{"  in a burst", "burst_iops", CLI_COL_NUMBER},
	{"Bandwidth limit (/s)", "bandwidth_limit_bytes", CLI_COL_SIZE},
	{"  per GiB", "bandwidth_per_gib_bytes", CLI_COL_SIZE},
	{"  in a burst", "burst_bandwidth_bytes", CLI_COL_SIZE},
	{"Burst length", "burst_seconds", CLI_COL_SECONDS},
	{0},
};

static const struct cli_object object = {
	.view = &ash_class_view,
	.noun = "class",
	.option = "class",
	.kind = PB__KIND__KIND_CLASS,
	.key = "classes",
	.cols = cols,
	.field_cols = show_cols,
};

const struct cli_verb cli_class_verbs[] = {
	{"class", "create", "Create a service class",
	 "Weights range from 1 to 100. A minimum needs a budget in the volume's pool, and a queue depth\n"
	 "of one per 500 IOPS.",
	 "ashlar class create standard --iops-limit 500 --burst-iops 2000", create_settings.opts,
	 create, NULL},
	{"class", "list", "List service classes", NULL, "ashlar class list", cli_list_opts,
	 cli_list, &object},
	{"class", "show", "Show a service class", NULL, "ashlar class show gold", subject_opts,
	 cli_show, &object},
	{"class", "set", "Change a service class", "The change applies to all its volumes at once.",
	 "ashlar class set gold --min-iops 5000", set_settings.opts, set, NULL},
	{"class", "delete", "Delete a service class that no volume or pool uses", NULL,
	 "ashlar class delete gold", subject_opts, delete_class, NULL},
	{0},
};
