// SPDX-License-Identifier: MIT
/* Exceptions, which admit callers without credentials. */
#include "common/base/clean.h"
#include "gateway/v1/resources/security/access.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	Pb__Reply *reply = v1_access_list(c, PB__ACCESS_LIST__LIST_EXCEPTIONS);

	if (!reply)
		return false;
	for (size_t i = 0; i < reply->access->n_exceptions; i++) {
		const Pb__AccessException *e = reply->access->exceptions[i];

		v1_insert(table, v1_address_id(e->address, e->sdc), e);
	}
	ash_pb_free(reply);
	return true;
}

static bool prepare_add(struct v1_call *c, Pb__Request *req)
{
	Pb__AccessException *e = req->access->exception;

	if (!e->role == !e->sdc)
		return v1_fail(c, V1_INVALID, "role", "Give either role or sdc_id");
	return v1_set_address(c, &e->address) && v1_require_cluster_user(c, req);
}

static bool name_exception(struct v1_call *c)
{
	c->created = v1_address_id(v1_text(c, "address"), v1_id(c, "sdc_id"));
	return true;
}

static bool prepare_remove(struct v1_call *c, Pb__Request *req)
{
	const Pb__AccessException *e = c->object->pb;

	req->access->exception->address = ash_xstrdup(e->address);
	req->access->exception->sdc = e->sdc;
	return v1_require_cluster_user(c, req);
}

/* clang-format off */
const struct v1_resource v1_exception = {
	V1_VIEW(ash_exception_view),
	.load = load,
	.create = V1_ACTION(.help = "Admit anyone who can use or spoof the address",
			    .request = "/access.op=ACCESS_EXCEPTION_ADD /access.exception",
			    .prepare = prepare_add, .finish = name_exception),
	.remove = V1_ACTION(.help = "Remove an exception",
			    .request = "/access.op=ACCESS_EXCEPTION_REMOVE /access.exception",
			    .prepare = prepare_remove),
};
/* clang-format on */
