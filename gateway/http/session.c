// SPDX-License-Identifier: MIT
/* Logins of the ScaleIO API, the PowerFlex 4 API, and interactive sessions. */
#include <string.h>

#include "gateway/http/routes.h"
#include "gateway/login.h"

static const char *posted(const struct gw_request *r, const char *key)
{
	const char *text = json_string_value(json_object_get(r->body, key));

	return text && *text ? text : NULL;
}

static struct gw_login api_login(const struct gw_request *r, const char *name, const char *password)
{
	return (struct gw_login){
		.name = name, .password = password, .lifetime_s = r->gw->token_lifetime_s};
}

bool gw_check_csrf(struct gw_request *r)
{
	return r->csrf_header ||
	       gw_fail(r, 403, GW_E_DENIED, "Session requests need the header " GW_CSRF_HEADER);
}

static bool identify(struct gw_request *r, enum gw_access access)
{
	struct gw_login login = api_login(r, r->basic_user, r->basic_password);

	r->token = r->bearer ? r->bearer : r->basic_password;
	if (!r->token && r->cookie) {
		if (!gw_check_csrf(r))
			return false;
		r->token = r->cookie;
	}
	if (r->leaderless && !*r->follower && r->token &&
	    gw_recall_find(&r->gw->recall, r->token, &r->user))
		return true;
	if (gw_login_resume(r, r->token)) {
		if (r->token == r->cookie && !r->user.is_api_key)
			gw_recall_add(&r->gw->recall, r->token, &r->user);
		return true;
	}
	if (r->status == 401 && r->token)
		gw_recall_remove(&r->gw->recall, r->token);
	if (access != GW_TOKEN_OR_PASSWORD || r->status != 401 || !r->basic_user ||
	    !*r->basic_user || r->user.is_api_key)
		return false;
	gw_clear_error(r);
	return gw_login(r, &login);
}

bool gw_authenticate(struct gw_request *r, enum gw_access access)
{
	if (!identify(r, access))
		return false;
	return !r->user.temporary || access == GW_ANY_TOKEN ||
	       gw_fail(r, 403, GW_E_PASSWORD_CHANGE,
		       "The temporary password must be changed first");
}

bool gw_serve_login(struct gw_request *r)
{
	struct gw_login login = api_login(r, r->basic_user, r->basic_password);

	return gw_login(r, &login) && gw_send(r, json_string(login.token));
}

/* goscaleio needs this login at every version but 3.5. */
bool gw_serve_bearer_login(struct gw_request *r)
{
	struct gw_login login = api_login(r, posted(r, "username"), posted(r, "password"));
	json_int_t lifetime = login.lifetime_s;

	return gw_login(r, &login) &&
	       gw_send(r, json_pack("{s:s, s:s, s:s, s:I, s:I}", "access_token", login.token,
				    "refresh_token", login.token, "token_type", "Bearer",
				    "expires_in", lifetime, "refresh_expires_in", lifetime));
}

void gw_set_cookie(struct gw_request *r, const char *token, unsigned lifetime_s)
{
	snprintf(r->set_cookie, sizeof(r->set_cookie),
		 GW_COOKIE "=%s; Max-Age=%u; Path=/; HttpOnly; SameSite=Strict%s", token,
		 lifetime_s, r->https ? "; Secure" : "");
}

bool gw_serve_session_login(struct gw_request *r)
{
	struct gw_login login = {.name = posted(r, "username"),
				 .password = posted(r, "password"),
				 .lifetime_s = GW_SESSION_S,
				 .interactive = true};
	bool follower = *r->follower && json_is_true(json_object_get(r->body, "withoutLeader"));

	if (!follower)
		*r->follower = '\0';
	if (!gw_check_csrf(r) || !gw_login(r, &login) || (!follower && !gw_load_cluster(r)))
		return false;
	gw_set_cookie(r, login.token, GW_SESSION_S);
	return gw_send(r,
		       json_pack("{s:s, s:o, s:b}", "role", ash_role_name(r->user.role), "systemId",
				 gw_json_id(follower ? 0 : gw_view_system(r->view)->id),
				 "passwordChangeRequired", r->user.temporary));
}

/* The change ends all of the user's sessions; an interactive client gets a new one. */
bool gw_serve_set_password(struct gw_request *r)
{
	struct gw_user user = r->user;
	struct gw_login login = {.name = user.name,
				 .password = posted(r, "oldPassword"),
				 .new_password = posted(r, "newPassword"),
				 .lifetime_s = GW_SESSION_S,
				 .interactive = true};

	if (user.is_api_key)
		return gw_fail(r, 403, GW_E_DENIED,
			       "Permission denied: an API key has no password");
	if (!login.password || !login.new_password)
		return gw_fail(r, 400, GW_E_SYNTAX, "Missing parameter oldPassword or newPassword");
	if (!gw_login(r, &login))
		return r->status == 401 &&
		       gw_fail(r, 500, GW_E_OLD_PASSWORD, "The old password is wrong");
	if (r->csrf_header)
		gw_set_cookie(r, login.token, GW_SESSION_S);
	return gw_send(r, json_object());
}

bool gw_serve_logout(struct gw_request *r)
{
	return gw_logout(r, false) && gw_send(r, json_object());
}

bool gw_serve_bearer_logout(struct gw_request *r)
{
	r->status = 204;
	return gw_logout(r, false);
}

bool gw_end_session(struct gw_request *r)
{
	gw_set_cookie(r, "", 0);
	gw_recall_remove(&r->gw->recall, r->token);
	return gw_logout(r, !r->leaderless);
}

bool gw_serve_session_logout(struct gw_request *r)
{
	return gw_end_session(r) && gw_send(r, json_object());
}
