// SPDX-License-Identifier: MIT
#include "cli/objects/layout.h"

#include <string.h>

#include "cli/core/settings.h"

static int set_site(const struct cli_args *a, Pb__Kind kind, uint64_t id, const char *noun,
		    const char *name)
{
	Pb__CmdSite c = PB__CMD_SITE__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.kind = kind;
	c.id = id;
	if (!*c.site)
		return cli_command(a, PB__COMMAND__C_SITE, &c, "%s \"%s\" has no site", noun, name);
	return cli_command(a, PB__COMMAND__C_SITE, &c, "%s \"%s\" is at site \"%s\"", noun, name,
			   c.site);
}

int cli_fault_set_set_site(const struct cli_args *a)
{
	return set_site(a, PB__KIND__KIND_FAULT_SET, 0, "fault set", cli_text(a, "fault-set"));
}

int cli_sdc_set_site(const struct cli_args *a)
{
	return set_site(a, PB__KIND__KIND_SDC, 0, "SDC", cli_text(a, "sdc"));
}

/* Moving MDMs may have to pass through such a layout, so it is not refused. */
static void warn_about_quorum(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(a, "status", &err);

	for (size_t i = 0; reply && i < reply->query->n_reason_details; i++)
		if (!strcmp(reply->query->reason_details[i]->code, "SITE_QUORUM_AT_RISK"))
			fprintf(stderr, "ashlar: warning: %s\n", reply->query->reasons[i]);
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
}

int cli_mdm_set_site(const struct cli_args *a)
{
	const char *name = cli_text(a, "name");
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "mdm", &err);
	uint64_t id = 0;

	if (!reply)
		return cli_fail(a, &err);
	for (size_t i = 0; i < reply->query->n_mdms; i++)
		if (!strcmp(reply->query->mdms[i]->name, name))
			id = reply->query->mdms[i]->id;
	pb__reply__free_unpacked(reply, NULL);
	if (id) {
		int code = set_site(a, PB__KIND__KIND_MDM, id, "MDM", name);

		if (!code)
			warn_about_quorum(a);
		return code;
	}
	err = ash_error_make(ASH_E_NOT_FOUND, "there is no MDM \"%s\"; see `ashlar mdm list`",
			     name);
	return cli_fail(a, &err);
}
