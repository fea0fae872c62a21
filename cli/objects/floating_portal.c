// SPDX-License-Identifier: MIT
#include "cli/objects/floating_portal.h"

#include "cli/snapshot/snapshot.h"

const struct cli_opt cli_portal_list_opts[] = {{0}};

static const struct cli_col cols[] = {
	{"ADDRESS", "address", CLI_COL_TEXT},
	{"NETWORK", "network", CLI_COL_TEXT},
	{"ISCSI", "iscsi_port", CLI_COL_NUMBER},
	{"NVME-TCP", "nvme_tcp_port", CLI_COL_NUMBER},
	{"NVME-TLS", "nvme_tls_port", CLI_COL_NUMBER},
	{"STATE", "state", CLI_COL_TEXT},
	{"HOLDER", "holder", CLI_COL_TEXT},
	{"CONNECTIONS", "connections", CLI_COL_NUMBER},
	{"STANDBY", "standby", CLI_COL_LIST},
	{"PROBLEMS", "problems", CLI_COL_LIST},
	{0},
};

int cli_portal_list(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "targets", &err);
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	rows = cli_view_rows(&ash_floating_portal_view, reply->query);
	pb__reply__free_unpacked(reply, NULL);
	return cli_show_list(a, "portals", rows, cols);
}

static const struct cli_opt add_opts[] = {
	{.name = "address", .arg = "IP", .bare = true},
	{0},
};

struct cli_settings cli_portal_add_settings;

__attribute__((constructor)) static void init_settings(void)
{
	cli_settings_init(&cli_portal_add_settings, ash_floating_portal_table.attrs, ASH_FOR_CREATE,
			  "floating_portal", add_opts);
}

int cli_portal_add(const struct cli_args *a)
{
	Pb__CmdFloatingPortal c = PB__CMD_FLOATING_PORTAL__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);
	Pb__Reply *reply =
		ash_failed(&err) ? NULL : cli_change(a, PB__COMMAND__C_FLOATING_PORTAL, &c, &err);

	if (reply && reply->r_case == PB__REPLY__R_ADMIN && *reply->admin->note) {
		err = ash_error_make(
			ASH_E_STATE,
			"floating portal %s was added, but no node holds it: %s; correct "
			"that, or run `ashlar target remove-portal %s`",
			c.address, reply->admin->note, c.address);
		pb__reply__free_unpacked(reply, NULL);
		reply = NULL;
	}
	return cli_show_outcome(a, reply, &err, "floating portal %s added", cli_text(a, "address"));
}

const struct cli_opt cli_portal_remove_opts[] = {
	{.name = "address",
	 .type = CLI_TEXT,
	 .arg = "IP",
	 .help = "of the floating portal",
	 .required = true,
	 .bare = true},
	{0},
};

int cli_portal_remove(const struct cli_args *a)
{
	Pb__CmdFloatingPortal c = PB__CMD_FLOATING_PORTAL__INIT;

	c.remove = true;
	c.address = cli_text(a, "address");
	return cli_command(a, PB__COMMAND__C_FLOATING_PORTAL, &c, "floating portal %s removed",
			   c.address);
}
