// SPDX-License-Identifier: MIT
/* Requests with an idempotency key, and repeats that the gateway's own checks would refuse. */
#include <errno.h>
#include <string.h>

#include "gateway/v1/v1.h"

const struct ash_attr v1_key_header = {
	GW_IDEMPOTENCY_HEADER,
	ASH_ATTR_TEXT,
	"Makes the request safe to repeat: a repeat changes nothing and gets the first outcome. Use "
	"a new random value, such as a UUID, for each request",
	.min = 1,
	.max = GW_IDEMPOTENCY_KEY_MAX,
	.feature = ASH_GATE_IDEMPOTENCY};

bool v1_takes_key(const struct v1_action *action)
{
	return !action->reads && !action->personal;
}

bool v1_read_key(struct v1_call *c)
{
	struct gw_request *r = c->r;
	json_auto_t *request = NULL;
	int err;

	if (!r->idempotency_key || !v1_takes_key(c->action))
		return true;
	if (!v1_require_feature(c, v1_key_header.feature, GW_IDEMPOTENCY_HEADER))
		return false;
	request = json_pack("[s, o, O, O]", r->method, gw_json_text(r->path), r->query, r->body);
	err = gw_idempotency_init(&r->idempotency, r->idempotency_key, request,
				  json_object_get(r->body, "password"),
				  r->user.has_ticket ? 0 : r->user.id);
	if (err == -EINVAL)
		return v1_fail(c, V1_INVALID, GW_IDEMPOTENCY_HEADER,
			       GW_IDEMPOTENCY_HEADER " must be 1 to %d printable ASCII characters",
			       GW_IDEMPOTENCY_KEY_MAX);
	return !err ||
	       v1_fail(c, V1_UNAVAILABLE, NULL, "The gateway is out of memory; retry later");
}

void v1_take_reply(struct v1_call *c, Pb__Reply *reply)
{
	const Pb__AdminReply *admin = reply->r_case == PB__REPLY__R_ADMIN ? reply->admin : NULL;

	ash_pb_free(c->reply);
	c->reply = reply;
	if (!admin)
		return;
	c->created = admin->n_ids ? admin->ids[0] : admin->id;
	if (*admin->note)
		gw_set_text(c->result, "note", admin->note);
	if (*admin->memo)
		gw_set_text(c->result, "operation_id", admin->memo);
}

bool v1_send_for(struct v1_call *c, uint64_t id, const Pb__Request *req)
{
	bool ok;

	c->r->idempotency.subject = id;
	ok = v1_send(c, req);
	c->r->idempotency.subject = 0;
	return ok;
}

bool v1_recall(struct v1_call *c, const Pb__Request *req)
{
	struct gw_request *r = c->r;
	struct ash_error err;
	Pb__Reply *reply;

	if (!r->idempotency.given || r->status == 503)
		return false;
	reply = gw_call_receipt(r, req, &err);
	if (!reply)
		return (err.code == ASH_E_KEY_REUSED || err.code == ASH_E_UNREACHABLE) &&
		       gw_fail_mdm(r, &err);
	gw_clear_error(r);
	v1_take_reply(c, reply);
	c->is_repeat = true;
	for (const struct ash_attr *member = c->action->result; member && member->name; member++)
		if (member->flags & ASH_ATTR_LIST && !json_object_get(c->result, member->name))
			gw_set(c->result, member->name, json_array());
	return true;
}

bool v1_withhold_secret(struct v1_call *c, const char *member)
{
	if (!c->r->idempotency.replayed)
		return true;
	gw_set(c->result, member, json_null());
	gw_set_text(c->result, "note",
		    "an earlier attempt created it, and its secret is shown only once; if that "
		    "response was lost, create another one");
	return true;
}
