// SPDX-License-Identifier: MIT
/* The audit log, and the syslog servers that receive it. */
#include <string.h>

#include "common/base/clean.h"
#include "gateway/v1/resources/security/access.h"

/* ---------------------------------------------------------------- the audit log */

static uint32_t limit_of(const struct v1_call *c)
{
	return v1_given(c, "limit") ? (uint32_t)v1_number(c, "limit") : V1_PAGE_DEFAULT;
}

/* Asks only for the records that the request can need. c->args is a list's query without filters.
 */
static bool load_records(struct v1_call *c, struct gw_table *table)
{
	uint64_t id = ash_id_parse(strrchr(c->r->path, '/') + 1);
	bool filtered = json_object_size(c->r->query) > json_object_size(c->args);
	Pb__AccessQuery query = PB__ACCESS_QUERY__INIT;
	Pb__Reply *reply;

	query.list = PB__ACCESS_LIST__LIST_AUDIT;
	query.changes_only = true;
	query.after = id ? id - 1 : v1_id(c, "after");
	query.limit = filtered ? UINT32_MAX : limit_of(c) + 1;
	reply = v1_access_query(c, &query);
	if (!reply)
		return false;
	for (size_t i = 0; i < reply->access->n_audit; i++)
		v1_insert(table, reply->access->audit[i]->seq, reply->access->audit[i]);
	ash_pb_free(reply);
	return true;
}

static bool list_recent(struct v1_call *c)
{
	Pb__AccessQuery query = PB__ACCESS_QUERY__INIT;
	Pb__Reply *reply;
	json_t *items;

	query.list = PB__ACCESS_LIST__LIST_AUDIT;
	query.limit = limit_of(c);
	reply = v1_access_query(c, &query);
	if (!reply)
		return false;
	items = json_array();
	for (size_t i = 0; i < reply->access->n_audit; i++)
		json_array_append_new(items,
				      v1_show(ash_recent_audit_fields, reply->access->audit[i]));
	gw_set(c->result, "items", items);
	ash_pb_free(reply);
	return true;
}

/* clang-format off */
static const struct v1_action record_actions[] = {
	{"recent", "Get the newest records, with the logins and denials that the MDM leader has seen",
	 ASH_ATTRS({"limit", ASH_ATTR_NUMBER, "Most records", .min = 1, .max = V1_PAGE_MAX,
		    ASH_DEFAULT(V1_PAGE_DEFAULT)}),
	 .collection = true, .reads = true, .run = list_recent,
	 .result = ASH_ATTRS({"items", ASH_ATTR_OBJECT, "Oldest first", .flags = ASH_ATTR_LIST,
			      .members = ash_recent_audit_fields}), .id = "getRecentAuditRecords"},
	{0},
};

const struct v1_resource v1_audit_record = {
	V1_VIEW(ash_audit_record_view),
	.load = load_records,
	.actions = record_actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- syslog servers */

static bool load_servers(struct v1_call *c, struct gw_table *table)
{
	Pb__Reply *reply = v1_access_list(c, PB__ACCESS_LIST__LIST_SYSLOG);

	if (!reply)
		return false;
	for (size_t i = 0; i < reply->access->n_syslog; i++) {
		const Pb__SyslogTarget *t = reply->access->syslog[i];

		v1_insert(table, v1_address_id(t->address, t->port), t);
	}
	ash_pb_free(reply);
	return true;
}

static bool prepare_add(struct v1_call *c, Pb__Request *req)
{
	return v1_set_address(c, &req->access->syslog->address);
}

static bool name_server(struct v1_call *c)
{
	uint64_t port = v1_number(c, "port") ?: ash_setting_default(c->resource->table, "port");

	c->created = v1_address_id(v1_text(c, "address"), port);
	return true;
}

static bool prepare_remove(struct v1_call *c, Pb__Request *req)
{
	const Pb__SyslogTarget *t = c->object->pb;

	req->access->syslog->address = ash_xstrdup(t->address);
	req->access->syslog->port = t->port;
	return true;
}

/* clang-format off */
const struct v1_resource v1_syslog_server = {
	V1_VIEW(ash_syslog_server_view),
	.load = load_servers,
	.create = V1_ACTION(.help = "Start forwarding to a server",
			    .request = "/access.op=ACCESS_SYSLOG_ADD", .prepare = prepare_add,
			    .finish = name_server),
	.remove = V1_ACTION(.help = "Stop forwarding to it",
			    .request = "/access.op=ACCESS_SYSLOG_REMOVE /access.syslog",
			    .prepare = prepare_remove),
};
/* clang-format on */
