// SPDX-License-Identifier: MIT
/* The caller: who it is, logging in and out, and its own password. */
#include <string.h>

#include "gateway/http/routes.h"
#include "gateway/login.h"
#include "gateway/v1/resources/security/access.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	Pb__User user = PB__USER__INIT;

	user.name = c->r->user.name;
	user.role = c->r->user.role;
	user.tenant_id = c->r->user.tenant;
	user.temporary = c->r->user.temporary;
	v1_insert(table, c->r->user.id, &user);
	return true;
}

static void describe(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	const struct gw_user *user = &c->r->user;
	const char *kind = user->has_ticket ? "user" : "gateway-user";

	gw_set_text(json, "kind", user->is_api_key ? "api-key" : kind);
	gw_set_bool(json, "from_directory", user->from_directory);
	gw_set(json, "expires_unix_s",
	       user->expires_unix_s ? json_integer((json_int_t)user->expires_unix_s) : json_null());
}

static bool uses_cookie(const struct gw_request *r)
{
	return r->cookie && r->token == r->cookie;
}

static bool start_session(struct v1_call *c, struct gw_login *login, bool cookie)
{
	login->lifetime_s = v1_number(c, "lifetime_seconds");
	if (!login->lifetime_s)
		login->lifetime_s = cookie ? GW_SESSION_S : c->r->gw->token_lifetime_s;
	if (!gw_login(c->r, login))
		return false;
	if (cookie)
		gw_set_cookie(c->r, login->token, login->lifetime_s);
	gw_set_text(c->result, "token", login->token);
	gw_set_number(c->result, "lifetime_seconds", login->lifetime_s);
	gw_set_text(c->result, "role", ash_role_name(c->r->user.role));
	gw_set(c->result, "tenant_id", ash_json_id(c->r->user.tenant));
	gw_set_bool(c->result, "temporary_password", c->r->user.temporary);
	return true;
}

static bool log_in(struct v1_call *c)
{
	bool cookie = v1_flag(c, "cookie");
	struct gw_login login = {.name = v1_text(c, "name"),
				 .password = v1_text(c, "password"),
				 .interactive = cookie};

	return (!cookie || gw_check_csrf(c->r)) && start_session(c, &login, cookie);
}

static bool log_out(struct v1_call *c)
{
	if (c->r->user.is_api_key)
		gw_set_text(c->result, "note", "an API key stays valid until it is deleted");
	else if (c->r->leaderless)
		gw_set_text(c->result, "note", "no MDM leads, so it ended only on this gateway");
	return uses_cookie(c->r) ? gw_end_session(c->r) : gw_logout(c->r, !c->r->leaderless);
}

static bool change_password(struct v1_call *c)
{
	struct gw_user user = c->r->user;
	struct gw_login login = {.name = user.name,
				 .password = v1_text(c, "old_password"),
				 .new_password = v1_text(c, "new_password"),
				 .interactive = true};

	if (user.is_api_key)
		return v1_fail(c, V1_FORBIDDEN, NULL,
			       "Permission denied: an API key has no password");
	if (!strcmp(login.password, login.new_password))
		return v1_fail(c, V1_INVALID, "new_password",
			       "new_password must differ from old_password");
	if (start_session(c, &login, uses_cookie(c->r)))
		return true;
	c->r->user = user; /* for the log */
	return c->r->status == 401 &&
	       v1_fail(c, V1_INVALID, "old_password", "old_password is wrong");
}

/* clang-format off */
#define ROLE "role", ASH_ATTR_CHOICE, "What the caller may do", .choices = ASH_ROLE_CHOICES
#define TENANT \
	"tenant_id", ASH_ATTR_ID, "The caller's tenant; null for the operator", .flags = ASH_ATTR_NULLABLE, \
	.refers = "tenant"
#define TEMPORARY "temporary_password", ASH_ATTR_BOOL, "The password allows nothing but changing it"
#define SECRET(name, help, shortest) \
	{name, ASH_ATTR_TEXT, help, .flags = ASH_ATTR_REQUIRED | ASH_ATTR_WRITE_ONLY, \
	 .min = (shortest), .max = ASH_PASSWORD_MAX_BYTES}
#define LIFETIME \
	{"lifetime_seconds", ASH_ATTR_NUMBER, "Of the token; the gateway's setting if absent", \
	 ASH_UNIT_S, .min = 1, .max = ASH_SESSION_MAX_S}

static const struct ash_attr attrs[] = {
	{"kind", ASH_ATTR_CHOICE, "A gateway's own users count until security is enforced",
	 .choices = "user|api-key|gateway-user"},
	{"name", ASH_ATTR_NAME, "Of the user or API key", .stored = "name"},
	{ROLE, .stored = "role"},
	{TENANT, .stored = "tenant_id"},
	{TEMPORARY, .stored = "temporary"},
	{"from_directory", ASH_ATTR_BOOL, "An LDAP directory has the user and their password"},
	{"expires_unix_s", ASH_ATTR_NUMBER, "When the token expires", ASH_UNIT_UNIX_S,
	 ASH_ATTR_NULLABLE},
	{0},
};

static const struct ash_attr new_session[] = {
	{"token", ASH_ATTR_TEXT, "The bearer token"},
	{"lifetime_seconds", ASH_ATTR_NUMBER, "Until it expires", ASH_UNIT_S},
	{ROLE},
	{TENANT},
	{TEMPORARY},
	{0},
};

static const struct v1_action actions[] = {
	{"login", "Exchange a name and a password for a token",
	 ASH_ATTRS({"name", ASH_ATTR_NAME, "The user", .flags = ASH_ATTR_REQUIRED | ASH_ATTR_USER_NAME},
		   SECRET("password", "Their password", 1), LIFETIME,
		   {"cookie", ASH_ATTR_BOOL,
		    "For a browser: also set a session cookie, by default for 8 hours. This request, and "
		    "each that uses the cookie, needs the header " GW_CSRF_HEADER, ASH_DEFAULT(false)}),
	 .personal = true, .anonymous = true, .run = log_in, .result = new_session, .id = "logIn"},
	{"logout", "End the session on every gateway; a gateway's own user's only on this one",
	 .personal = true, .run = log_out, .id = "logOut"},
	{"change-password", "Change your own password. This ends all your sessions and starts a new one",
	 ASH_ATTRS(SECRET("old_password", "The current password", 1),
		   SECRET("new_password", "The new password", ASH_PASSWORD_MIN_BYTES), LIFETIME),
	 .personal = true, .run = change_password, .result = new_session, .id = "changePassword"},
	{0},
};

static const struct ash_attr_table table = {
	"session", "sessions", "The caller; its id is that of the user or API key",
	&pb__user__descriptor, NULL, attrs};

const struct v1_resource v1_session = {
	.table = &table,
	.load = load,
	.singleton = true,
	.describe = describe,
	.actions = actions,
};
/* clang-format on */
