// SPDX-License-Identifier: MIT
/* Passes requests in JSON to the MDM, which validates and authorizes them. */
#include <string.h>

#include "gateway/console_api/pb_json.h"
#include "gateway/console_api/routes.h"
#include "gateway/shared/join_token.h"

enum use { REFUSED, READS, CHANGES };

/* The other requests are those of nodes, carry the CA's key, or belong to a login. */
static enum use use_of(const Pb__Request *req)
{
	switch (req->r_case) {
	case PB__REQUEST__R_QUERY:
	case PB__REQUEST__R_ACCESS_QUERY:
	case PB__REQUEST__R_SECURITY_STATUS:
		return READS;
	case PB__REQUEST__R_ADMIN:
	case PB__REQUEST__R_ACCESS:
	case PB__REQUEST__R_ACKNOWLEDGE:
		return CHANGES;
	case PB__REQUEST__R_SECURITY:
		return req->security->op == PB__SECURITY_OP__SECURITY_ENABLE ? REFUSED : CHANGES;
	case PB__REQUEST__R_MDM_CHANGE:
		return strcmp(req->mdm_change->op, "switch") != 0 &&
				       strcmp(req->mdm_change->op, "transfer") != 0 &&
				       strcmp(req->mdm_change->op, "rename") != 0
			       ? REFUSED
			       : CHANGES;
	default:
		return REFUSED;
	}
}

/* The MDM does not know a gateway-local user, so the gateway enforces that user's role. */
static bool check(struct gw_request *r, const Pb__Request *req)
{
	bool reads_audit = req->r_case == PB__REQUEST__R_ACCESS_QUERY &&
			   req->access_query->list != PB__ACCESS_LIST__LIST_SYSLOG;

	if (use_of(req) == REFUSED || req->delegation || req->idempotency)
		return gw_fail(r, 400, GW_E_UNSUPPORTED, "The gateway does not relay this request");
	r->audit = use_of(req) == CHANGES;
	if (r->user.has_ticket)
		return true;
	if (r->user.role == ASH_USER_MONITOR && (r->audit || reads_audit))
		return gw_fail(r, 403, GW_E_DENIED,
			       "Permission denied: the Monitor role is read-only");
	if (req->r_case == PB__REQUEST__R_SECURITY ||
	    (req->r_case == PB__REQUEST__R_ACCESS && req->access->password.len))
		return gw_fail(r, 403, GW_E_DENIED,
			       "Permission denied: this needs a user of a secured cluster");
	return true;
}

static Pb__Reply *relay(struct gw_request *r, const Pb__Request *req)
{
	struct ash_error err;
	Pb__Reply *reply;

	if (!check(r, req))
		return NULL;
	reply = gw_call(r, req, &err);
	if (use_of(req) == CHANGES)
		gw_cache_expire_sample(&r->gw->cache);
	if (!reply)
		gw_fail_mdm(r, &err);
	return reply;
}

bool gw_serve_mdm(struct gw_request *r)
{
	struct ash_error err;
	Pb__Request *req = gw_pb_read(&pb__request__descriptor, r->body, &err);
	Pb__Reply *reply;

	if (!req)
		return gw_fail(r, 400, GW_E_SYNTAX, "%s", err.message);
	reply = relay(r, req);
	ash_pb_free(req);
	if (!reply)
		return false;
	gw_pb_write(r->out, reply);
	ash_pb_free(reply);
	return true;
}

static bool mint(struct gw_request *r, const Pb__SecurityChange *wanted)
{
	Pb__SecurityChange change = *wanted;
	Pb__JoinToken terms = *wanted->token;
	Pb__Request req = PB__REQUEST__INIT;
	struct gw_join_token token;
	Pb__Reply *reply;

	if (!gw_join_token_generate(r, terms.kind, &token))
		return false;
	terms.hash = (ProtobufCBinaryData){sizeof(token.hash), token.hash};
	change.op = PB__SECURITY_OP__SECURITY_TOKEN_CREATE;
	change.token = &terms;
	req.r_case = PB__REQUEST__R_SECURITY;
	req.security = &change;
	reply = relay(r, &req);
	if (!reply)
		return false;
	ash_pb_free(reply);
	return gw_send(r, json_pack("{s:s, s:b}", "token", token.text, "rotating", token.rotating));
}

bool gw_serve_token(struct gw_request *r)
{
	struct ash_error err;
	Pb__SecurityChange *wanted = gw_pb_read(&pb__security_change__descriptor, r->body, &err);
	bool ok;

	if (!wanted)
		return gw_fail(r, 400, GW_E_SYNTAX, "%s", err.message);
	ok = wanted->token ? mint(r, wanted)
			   : gw_fail(r, 400, GW_E_SYNTAX, "Missing parameter token");
	ash_pb_free(wanted);
	return ok;
}
