// SPDX-License-Identifier: MIT
/* Maintenance of a data server, or of all in a fault set. */
#include "cli/core/cli.h"

int cli_enter_maintenance(const struct cli_args *a)
{
	const struct cli_object *o = a->verb->object;
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	c.kind = o->kind;
	c.mode = cli_given(a, "protected") ? PB__MAINTENANCE__MAINTENANCE_PROTECTED
					   : PB__MAINTENANCE__MAINTENANCE_INSTANT;
	c.force = cli_given(a, "force");
	return cli_command(a, PB__COMMAND__C_MAINTAIN, &c, "%s \"%s\" is in maintenance", o->noun,
			   cli_text(a, o->option));
}

int cli_exit_maintenance(const struct cli_args *a)
{
	const struct cli_object *o = a->verb->object;
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	c.kind = o->kind;
	return cli_command(a, PB__COMMAND__C_MAINTAIN, &c,
			   "%s \"%s\" is leaving maintenance; its replicas are resynchronizing",
			   o->noun, cli_text(a, o->option));
}
