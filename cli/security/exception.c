// SPDX-License-Identifier: MIT
/* ashlar exception */
#include "cli/core/settings.h"
#include "cli/security/access.h"

#define ADDRESS .name = "address", .arg = "IP", .bare = true, .adapted = true

static const struct cli_opt add_opts[] = {
	{ADDRESS},
	{0},
};

static const struct cli_opt remove_opts[] = {
	{ADDRESS},
	{CLI_NAME_OPT("sdc", "remove this client's exception instead of the role's"),
	 .adapted = true},
	{0},
};

CLI_SETTINGS(add_settings, ash_exception_table, ASH_FOR_CREATE, "/access.exception", add_opts);
CLI_SETTINGS(remove_settings, ash_exception_table, ASH_FOR_CREATE, "/access.exception", remove_opts,
	     .listed_only = true);

static int change_exception(const struct cli_args *a)
{
	Pb__AccessException exception = PB__ACCESS_EXCEPTION__INIT;
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	bool add = a->verb->opts == add_settings.opts;
	char ip[INET6_ADDRSTRLEN];
	struct ash_error err = cli_access_address(a, ip, &(uint32_t){1});

	if (add && cli_given(a, "role") == cli_given(a, "sdc"))
		err = ash_error_make(ASH_E_USAGE, "give either --role or --sdc");
	if (!ash_failed(&err))
		err = cli_settings_fill(a, &exception, &owner);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	exception.address = ip;
	exception.sdc_name = cli_text(a, "sdc");
	change.op =
		add ? PB__ACCESS_OP__ACCESS_EXCEPTION_ADD : PB__ACCESS_OP__ACCESS_EXCEPTION_REMOVE;
	change.exception = &exception;
	return cli_access_change(a, &change, "exception for %s %s", ip, add ? "added" : "removed");
}

static int list(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"ADDRESS", "address", CLI_COL_TEXT},
		{"ROLE", "role", CLI_COL_TEXT},
		{"SDC", "sdc", CLI_COL_TEXT},
		{0},
	};

	return cli_access_list(a, PB__ACCESS_LIST__LIST_EXCEPTIONS, "exceptions",
			       &ash_exception_view, cols);
}

const struct cli_verb cli_exception_verbs[] = {
	{"exception", "add", "Admit a caller without credentials",
	 "For programs and kernel modules that cannot be updated yet. Anyone who can use or spoof the\n"
	 "address gets the same access.",
	 "ashlar exception add 10.0.0.7 --sdc host7", add_settings.opts, change_exception, NULL},
	{"exception", "list", "List callers admitted without credentials", NULL,
	 "ashlar exception list", NULL, list, NULL},
	{"exception", "remove", "Remove an exception", NULL,
	 "ashlar exception remove 10.0.0.7 --sdc host7", remove_settings.opts, change_exception,
	 NULL},
	{0},
};
