// SPDX-License-Identifier: MIT
#include "gateway/login.h"

#include <errno.h>
#include <sodium.h>

#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/base/identity.h"
#include "common/tls/api_key.h"

#define TICKET_PREFIX 'T' /* not a hexadecimal digit, so no local token starts with it */
#define STANDING_NS 1000000000ull

_Static_assert(2 * ASH_TICKET_BYTES + 2 == GW_LOGIN_TEXT, "a prefix and the ticket in hexadecimal");

static bool invalid_session(struct gw_request *r)
{
	return gw_fail(r, 401, GW_E_SESSION, "Invalid session. Please login and try again.");
}

static bool wrong_password(struct gw_request *r)
{
	return gw_fail(r, 401, GW_E_DENIED, "Permission denied: wrong user name or password");
}

static Pb__Reply *ask_principal(struct gw_request *r, Pb__Request *req, struct ash_error *ret_err)
{
	Pb__Reply *reply = gw_call(r, req, ret_err);

	if (!reply || (reply->r_case == PB__REPLY__R_PRINCIPAL && reply->principal->user))
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "Incomplete reply from the MDM");
	return NULL;
}

static Pb__Reply *who_am_i(struct gw_request *r, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__WhoAmI body = PB__WHO_AM_I__INIT;

	req.r_case = PB__REQUEST__R_WHO_AM_I;
	req.who_am_i = &body;
	return ask_principal(r, &req, ret_err);
}

/* Refreshes the cluster's security mode and whether this gateway is enrolled. */
static bool load_standing(struct gw_request *r)
{
	struct gateway *gw = r->gw;
	struct ash_error err;
	Pb__Reply *reply;

	r->user = (struct gw_user){0};
	if (ash_clock_ns() < gw->standing_due_ns)
		return true;
	reply = who_am_i(r, &err);
	if (!reply && err.code != ASH_E_UNSUPPORTED)
		return gw_fail_mdm(r, &err);
	gw->mode = reply ? reply->principal->mode : PB__SECURITY_MODE__SECURITY_OPEN;
	gw->enrolled = reply && reply->principal->kind == ASH_ID_GATEWAY;
	gw->standing_due_ns = ash_clock_ns() + STANDING_NS;
	ash_pb_free(reply);
	return true;
}

/* Only an enrolled gateway has TLS to the MDM; no secret may be sent without it. */
static bool require_enrolment(struct gw_request *r)
{
	return r->gw->enrolled ||
	       gw_fail(r, 503, GW_E_COMMUNICATION,
		       "This gateway is not enrolled; put the output of `ashlar token create --kind "
		       "gateway --name NAME` in the file join-token of its --state-dir");
}

static void set_user(struct gw_user *user, const Pb__Principal *principal)
{
	snprintf(user->name, sizeof(user->name), "%s", principal->user->name);
	user->id = principal->user->id;
	user->role = principal->user->role;
	user->from_directory = principal->user->shadow != NULL;
	user->tenant = principal->user->tenant_id;
	user->temporary = principal->user->temporary;
	user->expires_unix_s = principal->expires_unix_s;
	user->session = ash_hash64(user->ticket, sizeof(user->ticket));
	user->has_ticket = true;
}

static ProtobufCBinaryData bytes_of(const char *text)
{
	return (ProtobufCBinaryData){text ? strlen(text) : 0, (uint8_t *)text};
}

static bool cluster_login(struct gw_request *r, struct gw_login *login)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Login body = PB__LOGIN__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	body.name = (char *)login->name;
	body.password = bytes_of(login->password);
	body.new_password = bytes_of(login->new_password);
	body.lifetime_s = login->lifetime_s;
	body.quiet = !login->interactive;
	req.r_case = PB__REQUEST__R_LOGIN;
	req.login = &body;
	reply = ask_principal(r, &req, &err);
	if (!reply && err.code == ASH_E_IN_USE)
		return gw_fail(r, 429, GW_E_COMMUNICATION, "Login refused: %s", err.message);
	if (!reply && err.code == ASH_E_INVALID)
		return gw_fail(r, 400, GW_E_SYNTAX, "Login refused: %s", err.message);
	if (!reply && err.code == ASH_E_DENIED && !strcmp(err.field, "directory"))
		return gw_fail(r, 401, GW_E_DENIED, "Permission denied: %s", err.message);
	if (!reply)
		return err.code == ASH_E_DENIED ? wrong_password(r) : gw_fail_mdm(r, &err);
	if (reply->principal->ticket.len == ASH_TICKET_BYTES)
		memcpy(r->user.ticket, reply->principal->ticket.data, ASH_TICKET_BYTES);
	set_user(&r->user, reply->principal);
	ash_pb_free(reply);
	login->token[0] = TICKET_PREFIX;
	sodium_bin2hex(login->token + 1, sizeof(login->token) - 1, r->user.ticket,
		       ASH_TICKET_BYTES);
	return true;
}

static bool local_login(struct gw_request *r, struct gw_login *login)
{
	struct gw_user any;
	int err;

	if (!gw_auth_user_at(r->gw->auth, 0, &any))
		return gw_fail(r, 401, GW_E_DENIED,
			       "Permission denied: the cluster is open and this "
			       "gateway has no users; run `ashlar-gateway --set-user NAME`");
	err = gw_auth_login(r->gw->auth, login->name, login->password, &r->user);
	if (err == -EBUSY)
		return gw_fail(r, 429, GW_E_COMMUNICATION, "Too many login attempts; retry later");
	if (err)
		return wrong_password(r);
	if (login->new_password)
		return gw_fail(r, 500, GW_E_UNSUPPORTED,
			       "Change a gateway-local password with `ashlar-gateway --set-user`");
	gw_auth_issue(r->gw->auth, &r->user, login->lifetime_s, login->token);
	return true;
}

static bool is_local(const struct gateway *gw, const char *name)
{
	struct gw_user user;

	if (gw->mode != PB__SECURITY_MODE__SECURITY_PERMISSIVE)
		return gw->mode == PB__SECURITY_MODE__SECURITY_OPEN;
	for (size_t i = 0; gw_auth_user_at(gw->auth, i, &user); i++)
		if (!strcmp(user.name, name))
			return true;
	return false;
}

bool gw_login(struct gw_request *r, struct gw_login *login)
{
	bool ok;

	if (!login->name || !login->password)
		return wrong_password(r);
	if (!load_standing(r))
		return false;
	ok = is_local(r->gw, login->name) ? local_login(r, login)
					  : require_enrolment(r) && cluster_login(r, login);
	r->audit = !ok || login->interactive;
	return ok;
}

static bool resume_ticket(struct gw_request *r, const char *hex)
{
	struct ash_error err;
	Pb__Reply *reply;

	if (strlen(hex) != 2 * sizeof(r->user.ticket) ||
	    sodium_hex2bin(r->user.ticket, ASH_TICKET_BYTES, hex, strlen(hex), NULL, NULL, NULL) ||
	    r->gw->mode == PB__SECURITY_MODE__SECURITY_OPEN)
		return invalid_session(r);
	if (!require_enrolment(r))
		return false;
	r->user.has_ticket = true;
	reply = who_am_i(r, &err);
	if (!reply)
		return err.code == ASH_E_DENIED ? invalid_session(r) : gw_fail_mdm(r, &err);
	set_user(&r->user, reply->principal);
	ash_pb_free(reply);
	return true;
}

static bool resume_api_key(struct gw_request *r, const char *text)
{
	struct ash_error err;
	Pb__Reply *reply;

	if (ash_api_key_parse(text, r->user.ticket))
		return gw_fail(r, 401, GW_E_SESSION, "Permission denied: the API key is malformed");
	if (r->gw->mode == PB__SECURITY_MODE__SECURITY_OPEN)
		return gw_fail(r, 401, GW_E_SESSION,
			       "Permission denied: the cluster is open, and accepts no API keys");
	if (!require_enrolment(r))
		return false;
	r->user.has_ticket = r->user.is_api_key = true;
	reply = who_am_i(r, &err);
	if (!reply && err.code == ASH_E_DENIED)
		return gw_fail(r, 401, GW_E_SESSION, "Permission denied: %s", err.message);
	if (!reply)
		return gw_fail_mdm(r, &err);
	set_user(&r->user, reply->principal);
	ash_pb_free(reply);
	return true;
}

bool gw_login_resume(struct gw_request *r, const char *token)
{
	if (!token)
		return invalid_session(r);
	if (gw_after(token, ASH_API_KEY_PREFIX))
		return load_standing(r) && resume_api_key(r, token);
	if (!load_standing(r) || (*token == TICKET_PREFIX && !resume_ticket(r, token + 1)))
		return false;
	if (!r->user.has_ticket && (r->gw->mode == PB__SECURITY_MODE__SECURITY_ENFORCED ||
				    !gw_auth_verify(r->gw->auth, token, &r->user)))
		return invalid_session(r);
	return !gw_auth_is_revoked(r->gw->auth, &r->user) || invalid_session(r);
}

bool gw_logout(struct gw_request *r, bool everywhere)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Logout body = PB__LOGOUT__INIT;

	req.r_case = PB__REQUEST__R_LOGOUT;
	req.logout = &body;
	if (r->user.is_api_key) /* it has no session, and ScaleIO clients always log out */
		return true;
	if (everywhere && r->user.has_ticket)
		return gw_change(r, &req);
	return gw_auth_revoke(r->gw->auth, &r->user,
			      everywhere ? GW_SESSION_S : r->gw->token_lifetime_s) ||
	       gw_fail(r, 429, GW_E_COMMUNICATION, "Too many logouts; the token remains valid");
}
