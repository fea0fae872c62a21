// SPDX-License-Identifier: MIT
/* ashlar audit, ashlar syslog */
#include "cli/core/settings.h"
#include "cli/security/access.h"

static const struct cli_opt audit_opts[] = {
	{.name = "after",
	 .type = CLI_NUMBER,
	 .arg = "NUMBER",
	 .help = "only changes after this sequence number"},
	{.name = "limit",
	 .type = CLI_NUMBER,
	 .arg = "COUNT",
	 .help = "maximum number of records (default 100)",
	 .min = 1,
	 .max = 100000},
	{0},
};

static int list_records(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"NUMBER", "seq", CLI_COL_NUMBER},
		{"TIME", "time", CLI_COL_TEXT},
		{"ACTOR", "actor", CLI_COL_TEXT},
		{"SOURCE", "source", CLI_COL_TEXT},
		{"VIA", "via", CLI_COL_TEXT},
		{"ACTION", "action", CLI_COL_TEXT},
		{"RESULT", "result", CLI_COL_TEXT},
		{"DETAIL", "detail", CLI_COL_TEXT},
		{0},
	};

	return cli_access_list(a, PB__ACCESS_LIST__LIST_AUDIT, "audit", &ash_audit_record_view,
			       cols);
}

const struct cli_verb cli_audit_verbs[] = {
	{"audit", "list", "List changes, logins and denials, oldest first",
	 "Changes are numbered and replicated. Logins and denials are those that the leader has seen\n"
	 "since it started; forward them with `ashlar syslog add` to keep them.",
	 "ashlar audit list --limit 20", audit_opts, list_records, NULL},
	{0},
};

static char server_help[CLI_HELP_BYTES];

__attribute__((constructor)) static void write_server_help(void)
{
	char port[ASH_QUANTITY_TEXT];

	snprintf(server_help, sizeof(server_help), "syslog server (default port %s)",
		 cli_settings_default(ash_setting_row(&ash_syslog_server_table, "port"), port));
}

static const struct cli_opt server_opts[] = {
	{.name = "address",
	 .type = CLI_TEXT,
	 .arg = "HOST[:PORT]",
	 .required = true,
	 .bare = true,
	 .adapted = true,
	 .help = server_help},
	{0},
};

CLI_SETTINGS(add_settings, ash_syslog_server_table, ASH_FOR_CREATE, "/access.syslog", server_opts);

static int change_server(const struct cli_args *a)
{
	Pb__SyslogTarget target = PB__SYSLOG_TARGET__INIT;
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	bool add = a->verb->opts == add_settings.opts;
	struct ash_error err = add ? cli_settings_fill(a, &target, &owner) : ash_error_ok();
	char ip[INET6_ADDRSTRLEN];

	target.address = ip;
	target.port = (uint32_t)ash_setting_default(&ash_syslog_server_table, "port");
	if (!ash_failed(&err))
		err = cli_access_address(a, ip, &target.port);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	change.op = add ? PB__ACCESS_OP__ACCESS_SYSLOG_ADD : PB__ACCESS_OP__ACCESS_SYSLOG_REMOVE;
	change.syslog = &target;
	return cli_access_change(a, &change, "syslog server %s port %u %s", ip, target.port,
				 add ? "added" : "removed");
}

static int list_servers(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"ADDRESS", "address", CLI_COL_TEXT},	{"PORT", "port", CLI_COL_NUMBER},
		{"PROTOCOL", "protocol", CLI_COL_TEXT}, {"FACILITY", "facility", CLI_COL_NUMBER},
		{"ERROR", "error", CLI_COL_TEXT},	{0},
	};

	return cli_access_list(a, PB__ACCESS_LIST__LIST_SYSLOG, "servers", &ash_syslog_server_view,
			       cols);
}

const struct cli_verb cli_syslog_verbs[] = {
	{"syslog", "add", "Forward events and audit records to a syslog server",
	 "The format is RFC 5424, unencrypted. A host name is resolved once, by this command.",
	 "ashlar syslog add 10.0.0.9:514", add_settings.opts, change_server, NULL},
	{"syslog", "list", "List syslog servers", NULL, "ashlar syslog list", NULL, list_servers,
	 NULL},
	{"syslog", "remove", "Stop forwarding to a syslog server", NULL,
	 "ashlar syslog remove 10.0.0.9:514", server_opts, change_server, NULL},
	{0},
};
