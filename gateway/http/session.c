// SPDX-License-Identifier: MIT
/* Logins of the ScaleIO API, the PowerFlex 4 API, and interactive sessions. */
#include <errno.h>

#include "gateway/http/routes.h"

#define SESSION_S (8 * 3600)

static bool check_password(struct gw_request *r, const char *name, const char *password)
{
	int err = name && password ? gw_auth_login(r->gw->auth, name, password, &r->user) : -EACCES;

	r->audit = err && name;
	if (err == -EBUSY)
		return gw_fail(r, 429, GW_E_COMMUNICATION, "Too many login attempts; retry later");
	return !err ||
	       gw_fail(r, 401, GW_E_DENIED, "Permission denied: wrong user name or password");
}

static bool check_posted_password(struct gw_request *r)
{
	return check_password(r, json_string_value(json_object_get(r->body, "username")),
			      json_string_value(json_object_get(r->body, "password")));
}

static bool check_csrf(struct gw_request *r)
{
	return r->csrf_header ||
	       gw_fail(r, 403, GW_E_DENIED, "Session requests need the header " GW_CSRF_HEADER);
}

bool gw_authenticate(struct gw_request *r, enum gw_access access)
{
	r->token = r->bearer ? r->bearer : r->basic_password;
	if (!r->token && r->cookie) {
		if (!check_csrf(r))
			return false;
		r->token = r->cookie;
	}
	if (r->token && gw_auth_verify(r->gw->auth, r->token, &r->user))
		return true;
	if (access == GW_TOKEN_OR_PASSWORD && r->basic_user)
		return check_password(r, r->basic_user, r->basic_password);
	return gw_fail(r, 401, GW_E_SESSION, "Invalid session. Please login and try again.");
}

bool gw_serve_login(struct gw_request *r)
{
	char token[GW_TOKEN_TEXT];

	if (!check_password(r, r->basic_user, r->basic_password))
		return false;
	gw_auth_issue(&r->user, r->gw->token_lifetime_s, token);
	return gw_send(r, json_string(token));
}

/* goscaleio takes success here as proof of a 4.x gateway. */
bool gw_serve_bearer_login(struct gw_request *r)
{
	json_int_t lifetime = r->gw->token_lifetime_s;
	char token[GW_TOKEN_TEXT];

	if (r->gw->api_version[0] < '4')
		return gw_fail(r, 404, GW_E_SYNTAX,
			       "This login needs --api-version 4.5; use /api/login");
	if (!check_posted_password(r))
		return false;
	gw_auth_issue(&r->user, lifetime, token);
	return gw_send(r, json_pack("{s:s, s:s, s:s, s:I, s:I}", "access_token", token,
				    "refresh_token", token, "token_type", "Bearer", "expires_in",
				    lifetime, "refresh_expires_in", lifetime));
}

static void set_cookie(struct gw_request *r, const char *token, unsigned lifetime_s)
{
	snprintf(r->set_cookie, sizeof(r->set_cookie),
		 GW_COOKIE "=%s; Max-Age=%u; Path=/; HttpOnly; SameSite=Strict%s", token,
		 lifetime_s, r->gw->tls ? "; Secure" : "");
}

bool gw_serve_session_login(struct gw_request *r)
{
	char token[GW_TOKEN_TEXT];

	if (!check_csrf(r) || !check_posted_password(r))
		return false;
	gw_auth_issue(&r->user, SESSION_S, token);
	set_cookie(r, token, SESSION_S);
	r->audit = true;
	return gw_send(r, json_pack("{s:b}", "administrator", r->user.administrator));
}

static bool revoke_token(struct gw_request *r)
{
	if (r->token == r->cookie)
		set_cookie(r, "", 0);
	return gw_auth_revoke(r->gw->auth, r->token) ||
	       gw_fail(r, 429, GW_E_COMMUNICATION, "Too many logouts; the token remains valid");
}

bool gw_serve_logout(struct gw_request *r)
{
	return revoke_token(r) && gw_send(r, json_object());
}

bool gw_serve_bearer_logout(struct gw_request *r)
{
	r->status = 204;
	return revoke_token(r);
}
