// SPDX-License-Identifier: MIT
/* ashlar user, ashlar whoami */
#include <string.h>

#include "cli/core/settings.h"
#include "cli/objects/tenant.h"
#include "cli/security/access.h"
#include "common/base/identity.h"

#define TEMPORARY .name = "temporary", .type = CLI_FLAG
#define PASSWORD_HELP "Prompts for the password, or reads one line of standard input."

static const struct cli_opt create_opts[] = {
	{CLI_SUBJECT("user", "name of the new user")},
	{TEMPORARY},
	{0},
};

static const struct cli_opt set_opts[] = {
	{CLI_SUBJECT("user", "user to change")},
	{.name = "role", .required = true},
	{0},
};

static const struct cli_opt reset_opts[] = {
	{CLI_SUBJECT("user", "user to change")},
	{TEMPORARY},
	{0},
};

CLI_SETTINGS(create_settings, ash_user_table, ASH_FOR_CREATE, "/access.user", create_opts);
CLI_SETTINGS(set_settings, ash_user_table, ASH_FOR_PATCH, "/access.user", set_opts);
CLI_SETTINGS(reset_settings, ash_user_table, ASH_FOR_ACTION, "/access.user", reset_opts,
	     .listed_only = true);

static const struct cli_opt delete_opts[] = {
	{CLI_SUBJECT("user", "user to delete")},
	{0},
};

static int change_user(const struct cli_args *a, Pb__AccessOp op, const char *done)
{
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	Pb__User user = PB__USER__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err =
		cli_settings_of(a->verb) ? cli_settings_fill(a, &user, &owner) : ash_error_ok();
	struct cli_password password;
	struct cli_args step = *a;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (cli_has(a, "temporary")) {
		err = cli_check_authenticated(a);
		if (!ash_failed(&err))
			err = cli_password_read(&password, true);
		if (ash_failed(&err))
			return cli_fail(a, &err);
		change.password = password.bytes;
		step = cli_restart_timeout(a);
	}
	user.name = cli_text(a, "user");
	change.op = op;
	change.user = &user;
	return cli_access_change(&step, &change, "user \"%s\" %s", user.name, done);
}

static int create(const struct cli_args *a)
{
	return change_user(a, PB__ACCESS_OP__ACCESS_USER_CREATE, "created");
}

static int set(const struct cli_args *a)
{
	return change_user(a, PB__ACCESS_OP__ACCESS_USER_SET, "changed");
}

static int delete_user(const struct cli_args *a)
{
	return change_user(a, PB__ACCESS_OP__ACCESS_USER_DELETE, "deleted");
}

static const struct cli_opt show_opts[] = {
	{CLI_SUBJECT("user", "name to look up")},
	{0},
};

static int show(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"Name", "name", CLI_COL_TEXT},
		{"Role", "role", CLI_COL_TEXT},
		{"Temporary password", "temporary_password", CLI_COL_FLAG},
		{0},
	};
	Pb__AccessQuery query = PB__ACCESS_QUERY__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;
	json_auto_t *rows = NULL;
	json_t *user = NULL;
	Pb__Reply *reply;

	query.list = PB__ACCESS_LIST__LIST_USERS;
	req.r_case = PB__REQUEST__R_ACCESS_QUERY;
	req.access_query = &query;
	reply = cli_access_ask(a, &req, PB__REPLY__R_ACCESS, &err);
	if (!reply)
		return cli_fail(a, &err);
	rows = cli_rows_with_tenants(a, &ash_user_view,
				     (struct ash_facts){.access = reply->access});
	for (size_t i = 0; i < reply->access->n_users && !user; i++)
		if (!strcmp(reply->access->users[i]->name, cli_text(a, "user")))
			user = json_incref(json_array_get(rows, i));
	pb__reply__free_unpacked(reply, NULL);
	if (user)
		return cli_show_object(a, user, cols);
	err = ash_error_make(ASH_E_NOT_FOUND, "there is no user \"%s\"; see `ashlar user list`",
			     cli_text(a, "user"));
	return cli_fail(a, &err);
}

static int list(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"NAME", "name", CLI_COL_TEXT},
		{"ROLE", "role", CLI_COL_TEXT},
		{"TEMPORARY PASSWORD", "temporary_password", CLI_COL_FLAG},
		{0},
	};

	return cli_access_list(a, PB__ACCESS_LIST__LIST_USERS, "users", &ash_user_view, cols);
}

const struct cli_verb cli_user_verbs[] = {
	{"user", "create", "Create a user", PASSWORD_HELP,
	 "ashlar user create alice --role Configure", create_settings.opts, create, NULL},
	{"user", "list", "List users and their roles", NULL, "ashlar user list", cli_list_opts,
	 list, NULL},
	{"user", "show", "Show a user", NULL, "ashlar user show alice", show_opts, show, NULL},
	{"user", "set", "Change a user's role", "The change applies to existing sessions too.",
	 "ashlar user set alice --role Monitor", set_settings.opts, set, NULL},
	{"user", "passwd", "Change your own password",
	 "Prompts for the old and the new password, or reads two lines of standard input. Ends your\n"
	 "other sessions.",
	 "ashlar user passwd", cli_login_opts, cli_passwd, NULL},
	{"user", "reset-password", "Set a user's password and end their sessions",
	 PASSWORD_HELP "\nRoot on an MDM host can do this without a login.",
	 "ashlar user reset-password alice --temporary", reset_settings.opts, set, NULL},
	{"user", "delete", "Delete a user and end their sessions", NULL, "ashlar user delete alice",
	 delete_opts, delete_user, NULL},
	{0},
};

int cli_show_principal(const struct cli_args *a, Pb__Reply *reply)
{
	static const struct cli_col cols[] = {
		{"Kind", "kind", CLI_COL_TEXT},
		{"Name", "name", CLI_COL_TEXT},
		{"Role", "role", CLI_COL_TEXT},
		{"Expires", "expires", CLI_COL_TEXT},
		{0},
	};
	json_t *json = ash_view_one(&ash_user_view, &(struct ash_facts){0}, ASH_CLI,
				    reply->principal->user);

	if (reply->principal->user->tenant_id)
		json_object_set_new(json, "tenant", cli_json_text(reply->principal->tenant_name));
	json_object_set_new(json, "kind",
			    json_string(ash_identity_kind_name(reply->principal->kind)));
	json_object_set_new(json, "expires", ash_json_time(reply->principal->expires_unix_s));
	pb__reply__free_unpacked(reply, NULL);
	return cli_show_object(a, json, cols);
}

static int whoami(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_who_am_i(a, &err);

	return reply ? cli_show_principal(a, reply) : cli_fail(a, &err);
}

const struct cli_verb cli_whoami_verbs[] = {
	{"whoami", "", "Show the identity and role that the MDM sees", NULL, "ashlar whoami", NULL,
	 whoami, NULL},
	{0},
};
