// SPDX-License-Identifier: MIT
/* The addresses of SDSs, and the paths to them. */
#include <stdio.h>
#include <string.h>

#include "common/base/address.h"
#include "common/map/hardware.h"
#include "common/view/views.h"

ASH_RELATION(demotions, status, reason_details,
	     strcmp(o->code, "PATH_DEMOTED") == 0 ? ash_text_key(o->object) : 0);

bool ash_paths_are_demoted(struct ash_facts *f, const char *kind, const char *name)
{
	char object[128];

	snprintf(object, sizeof(object), "%s:%s", kind, name);
	return ash_facts_related(f, &demotions, ash_text_key(object)).count;
}

json_t *ash_json_address(const ProtobufCBinaryData *ip, uint32_t port)
{
	char text[ASH_ADDRESS_TEXT];

	return json_string(ip->len == 16 ? ash_address_text(ip->data, port, text) : "");
}

static json_t *primary(const struct ash_subject *s)
{
	const Pb__CmdSdsAddress *entry = s->object;
	const Pb__Sds *sds = ASH_IN_MAP(s->facts, sdss, entry->sds);
	const Pb__Endpoint *first = sds && sds->n_endpoints ? sds->endpoints[0] : NULL;
	const Pb__SdsAddress *a = entry->address;

	return json_boolean(first && first->port == a->port && first->ip.len == 16 &&
			    a->ip.len == 16 && !memcmp(first->ip.data, a->ip.data, 16));
}

static json_t *transports(const struct ash_subject *s)
{
	const Pb__CmdSdsAddress *entry = s->object;
	json_t *list = json_array();

	if (entry->address->transports & ASH_TRANSPORT_RDMA)
		json_array_append_new(list, json_string("rdma"));
	if (entry->address->transports & ASH_TRANSPORT_TCP)
		json_array_append_new(list, json_string("tcp"));
	return list;
}

ASH_GET(address, Pb__CmdSdsAddress, ash_json_address(&o->address->ip, o->address->port));

#define PATH (o->paths[0])

ASH_GET_TEXT(from_kind, Pb__PathReport, ASH_IN_MAP(s->facts, sdss, o->reporter) ? "sds" : "sdc");
ASH_GET_TEXT(from, Pb__PathReport,
	     ash_facts_name(s->facts, ASH_IN_MAP(s->facts, sdss, o->reporter) ? "sds" : "sdc",
			    o->reporter));
ASH_GET(endpoint, Pb__PathReport, ash_json_address(&PATH->endpoint->ip, PATH->endpoint->port));
ASH_GET_TEXT(state, Pb__PathReport, ash_path_status_name(PATH));
ASH_GET(reason, Pb__PathReport,
	ash_json_nonempty(ash_path_reason_text(PATH->fault, PATH->verdict)));
ASH_WHEN(is_active, Pb__PathReport, PATH->active);

/* clang-format off */
static const struct ash_attr address_fields[] = {
	{ASH_AMEND("sds_id"), .cli = "sds"},
	{ASH_AMEND("address"), .get = address},
	{"primary", ASH_ATTR_BOOL, "The SDS registers with it, and it cannot be removed",
	 .flags = ASH_ATTR_FILTER, .get = primary},
	{"transports", ASH_ATTR_CHOICE, "Empty until the SDS listens on it", .flags = ASH_ATTR_LIST,
	 .choices = "tcp|rdma", .get = transports},
	{0},
};

ASH_VIEW(ash_sds_address_view, address_fields, &ash_sds_address_table);

static const struct ash_attr path[] = {
	{"from_id", ASH_ATTR_ID, "The SDS or SDC that reports it", .stored = "reporter"},
	{ASH_CLI_ONLY("from", TEXT), .get = from},
	{"from_kind", ASH_ATTR_CHOICE, "Which of the two that is", .choices = "sds|sdc",
	 .get = from_kind},
	{"to_sds_id", ASH_ATTR_ID, "The SDS that it leads to", .refers = "sds", .stored = "paths.sds",
	 .cli = "to"},
	{"address", ASH_ATTR_TEXT, "The address of that SDS", .flags = ASH_ATTR_FILTER,
	 .get = endpoint},
	{"transport", ASH_ATTR_CHOICE, "Its transport", .choices = "|tcp|rdma",
	 .stored = "paths.endpoint.transport"},
	{"state", ASH_ATTR_CHOICE,
	 "demoted: slow or lossy; unavailable: the reporter has no RDMA device",
	 .choices = "untested|up|demoted|recovering|down|unavailable", .get = state},
	{"reason", ASH_ATTR_TEXT, "Its last fault, or else slow, packet loss or busy",
	 .flags = ASH_ATTR_NULLABLE, .get = reason, .empty = ASH_CLI},
	{"rtt_us", ASH_ATTR_NUMBER, "Round-trip time of a 16 KiB probe", ASH_UNIT_US,
	 ASH_ATTR_NULLABLE, .stored = "paths.rtt_us"},
	{"loss_permille", ASH_ATTR_NUMBER, "Echoes per thousand that the last loss test lost",
	 .stored = "paths.loss_permille"},
	{"active", ASH_ATTR_BOOL, "It carries a data connection", .flags = ASH_ATTR_FILTER,
	 .stored = "paths.active"},
	{"encrypted", ASH_ATTR_BOOL, "It is active, and all its data connections are encrypted",
	 .flags = ASH_ATTR_FILTER, .stored = "paths.encrypted"},
	{"sent_bytes", ASH_ATTR_NUMBER, "Since the reporter started", ASH_UNIT_BYTES,
	 .stored = "paths.sent_bytes"},
	{"received_bytes", ASH_ATTR_NUMBER, "Since the reporter started", ASH_UNIT_BYTES,
	 .stored = "paths.received_bytes"},
	{"age_ms", ASH_ATTR_NUMBER, "Age of the report", ASH_UNIT_MS, .stored = "age_ms"},
	{ASH_CLI_ONLY("encrypted", BOOL), .when = is_active, .stored = "paths.encrypted"},
	{0},
};

ASH_VIEW(ash_path_view, path,
	 .table = {"path", "paths", "A network path from an SDS or a client to an address of an SDS",
		   &pb__path_report__descriptor});
/* clang-format on */
