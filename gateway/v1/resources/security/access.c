// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/security/access.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/clean.h"

Pb__Reply *v1_access_query(struct v1_call *c, Pb__AccessQuery *query)
{
	const struct gw_user *user = &c->r->user;

	if (user->has_ticket || user->role != ASH_USER_MONITOR ||
	    query->list == PB__ACCESS_LIST__LIST_SYSLOG)
		return gw_access_query(c->r, query);
	v1_fail(c, V1_FORBIDDEN, NULL, "Permission denied: the Monitor role cannot read this");
	return NULL;
}

Pb__Reply *v1_access_list(struct v1_call *c, Pb__AccessList list)
{
	Pb__AccessQuery query = PB__ACCESS_QUERY__INIT;

	query.list = list;
	return v1_access_query(c, &query);
}

bool v1_require_cluster_user(struct v1_call *c, Pb__Request *req)
{
	if (c->r->user.has_ticket)
		return true;
	if (c->r->gw->mode == PB__SECURITY_MODE__SECURITY_OPEN)
		return v1_fail(
			c, V1_WRONG_STATE, NULL,
			"The cluster is open; run `ashlar security enable` on an MDM host first");
	return v1_fail(c, V1_FORBIDDEN, NULL,
		       "Permission denied: this needs a user or API key of the cluster, not a user "
		       "of the gateway");
}

bool v1_set_address(struct v1_call *c, char **field)
{
	char ip[INET6_ADDRSTRLEN];

	if (!gw_canonical_ip(v1_text(c, "address"), ip))
		return v1_fail(c, V1_INVALID, "address", "address must be an IP address");
	*field = ash_xstrdup(ip);
	return true;
}

uint64_t v1_address_id(const char *address, uint64_t number)
{
	char ip[INET6_ADDRSTRLEN], text[INET6_ADDRSTRLEN + 24];

	snprintf(text, sizeof(text), "%.*s %" PRIu64, INET6_ADDRSTRLEN,
		 gw_canonical_ip(address, ip) ? ip : address, number);
	return v1_id_of(text, strlen(text));
}

void v1_set_bytes(ProtobufCBinaryData *field, const void *data, size_t bytes)
{
	*field = (ProtobufCBinaryData){bytes, memcpy(ash_xcalloc(1, bytes + 1), data, bytes)};
}
