// SPDX-License-Identifier: MIT
#include "gateway/cluster/link.h"

#include <errno.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/mgmt/enrol.h"
#include "common/mgmt/threaded.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define READ_TIMEOUT_MS 8000
#define CHANGE_TIMEOUT_MS 25000 /* the MDM gives up first and says why */
#define MEMBER_TIMEOUT_MS 2000
#define READ_ATTEMPTS 3
#define TRUST_POLL_MS 5000

struct gw_link {
	struct ash_mgmt_opts opts;
	struct ash_mgmt_thread *thread;
};

struct gw_link *gw_link_start(const char *mdms, const char *state_dir, struct ash_error *ret_err)
{
	static const struct ash_mgmt_trust_poll poll = {"status", TRUST_POLL_MS, READ_TIMEOUT_MS,
							.anonymous = false};
	struct gw_link *link = ash_xcalloc(1, sizeof(*link));

	link->opts = (struct ash_mgmt_opts){.mdms = mdms,
					    .role = "cli",
					    .name = "ashlar-gateway",
					    .state_dir = state_dir,
					    .kind = ASH_ID_GATEWAY};
	link->thread = ash_mgmt_thread_start(&link->opts, &poll, ret_err);
	if (link->thread)
		return link;
	free(link);
	return NULL;
}

void gw_link_stop(struct gw_link *link)
{
	ash_mgmt_thread_stop(link->thread);
	free(link);
}

static struct ash_error explain(const struct ash_mgmt_outcome *o, const Pb__Request *req)
{
	bool is_change = !ash_mgmt_is_repeatable(req);

	if (!o->result)
		return o->err;
	if (o->result == -EBUSY) {
		/* That error lists the MDMs, and logins and reads can be anonymous. */
		if (o->err.code != ASH_E_UNREACHABLE ||
		    (is_change && req->r_case != PB__REQUEST__R_LOGIN))
			return o->err;
	} else if (o->err.code == ASH_E_DENIED) {
		return ash_error_make(
			ASH_E_UNREACHABLE,
			"This gateway's credentials are not accepted; put the output of `ashlar token "
			"create --kind gateway --name NAME` in the file join-token of its --state-dir "
			"(%.300s)",
			o->err.message);
	}
	return ash_error_make(
		ASH_E_UNREACHABLE, "No answer from the MDM leader%s",
		is_change ? "; the outcome is unknown, check the state before retrying" : "");
}

/* The MDM may have to try several LDAP servers. */
static bool may_ask_directory(const Pb__Request *req)
{
	return req->r_case == PB__REQUEST__R_LOGIN && strchr(req->login->name, '@');
}

Pb__Reply *gw_link_call(struct gw_link *link, const Pb__Request *req, struct ash_error *ret_err)
{
	bool is_change = !ash_mgmt_is_repeatable(req);
	unsigned attempts = is_change ? 1 : READ_ATTEMPTS;
	struct ash_mgmt_outcome o;

	do {
		o = ash_mgmt_thread_call(link->thread, req,
					 is_change || may_ask_directory(req) ? CHANGE_TIMEOUT_MS
									     : READ_TIMEOUT_MS);
	} while (o.result == -ECONNRESET && --attempts);
	if (!o.reply)
		*ret_err = explain(&o, req);
	return o.reply;
}

Pb__Reply *gw_link_query(struct gw_link *link, const char *what, uint32_t limit,
			 struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	Pb__Reply *reply;

	query.what = (char *)what;
	query.limit = limit;
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	reply = gw_link_call(link, &req, ret_err);
	if (!reply || reply->r_case == PB__REPLY__R_QUERY)
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "Incomplete reply to the MDM query %s", what);
	return NULL;
}

/* A follower redirects an empty command; only the leader rejects it as invalid. */
bool gw_link_confirm_leader(struct gw_link *link, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin empty = PB__ADMIN__INIT;

	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &empty;
	*ret_err = ash_error_make(ASH_E_INTERNAL, "The MDM accepted an empty command");
	ash_pb_free(gw_link_call(link, &req, ret_err));
	return ret_err->code == ASH_E_INVALID;
}

bool gw_link_has_leader(struct gw_link *link, uint32_t timeout_ms)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin empty = PB__ADMIN__INIT;
	struct ash_mgmt_outcome o;

	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &empty;
	o = ash_mgmt_thread_call(link->thread, &req, timeout_ms);
	ash_pb_free(o.reply);
	return o.result == -EBUSY ? o.err.code != ASH_E_UNREACHABLE : !o.result;
}

Pb__Reply *gw_link_call_member(struct gw_link *link, const char *address, const Pb__Request *req,
			       struct ash_error *ret_err)
{
	struct ash_mgmt_opts opts = link->opts;
	struct ash_holder holder;
	Pb__Request copy = *req;

	/* With the state directory, the call would also try the other members that it lists. */
	if (address) {
		ash_holder_init(&holder, &link->opts);
		opts.mdms = address;
		opts.credentials = *holder.path ? holder.path : "none";
		opts.state_dir = NULL;
	}
	*ret_err = ash_error_ok();
	return ash_mgmt_call_sync(
		&opts, &copy, true,
		req->r_case == PB__REQUEST__R_LOGIN ? READ_TIMEOUT_MS : MEMBER_TIMEOUT_MS, ret_err);
}

unsigned gw_link_session(struct gw_link *link)
{
	return ash_mgmt_thread_session(link->thread);
}
