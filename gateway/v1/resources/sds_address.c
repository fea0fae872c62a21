// SPDX-License-Identifier: MIT
#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/io/host/endpoint.h"
#include "common/map/hardware.h"
#include "gateway/v1/resources/storage.h"

bool v1_read_address(struct v1_call *c, uint16_t default_port, struct ash_endpoint *ret_endpoint)
{
	const char *text = v1_text(c, "address");
	struct ash_endpoint other = {0};
	struct ash_error err;

	/* A port that follows the default was not given. */
	if (ash_endpoint_parse_numeric(text, 1, ret_endpoint, &err) || !ret_endpoint->port ||
	    ash_endpoint_parse_numeric(text, 2, &other, &err))
		return v1_fail(c, V1_INVALID, "address",
			       "address must be IP[:PORT], with a port from 1 to 65535");
	if (other.port != ret_endpoint->port)
		ret_endpoint->port = default_port;
	return true;
}

uint64_t v1_part_id(uint64_t owner, const void *identity, size_t bytes)
{
	return owner << 32 | v1_id_of(identity, bytes) >> 31;
}

static uint64_t id_of(uint64_t sds, const uint8_t *ip, uint32_t port)
{
	char text[ASH_ADDRESS_TEXT];

	ash_address_text(ip, port, text);
	return v1_part_id(sds, text, strlen(text));
}

/* An object is the command that would add it. */
static bool load(struct v1_call *c, struct gw_table *table)
{
	GW_EACH(c->r->view, GW_KIND(SDS), sds) {
		for (size_t i = 0; i < ash_sds_address_count(sds->pb); i++) {
			Pb__SdsAddress address = ash_sds_address_at(sds->pb, i);
			Pb__CmdSdsAddress entry = PB__CMD_SDS_ADDRESS__INIT;

			entry.sds = sds->id;
			entry.address = &address;
			if (address.ip.len == 16)
				v1_insert(table, id_of(sds->id, address.ip.data, address.port),
					  &entry);
		}
	}
	return true;
}

/* NULL if the SDS is gone or has not registered. */
static const Pb__Endpoint *primary_of(const struct v1_call *c, uint64_t id)
{
	const struct gw_object *o = gw_view_find(c->r->view, GW_KIND(SDS), id);
	const Pb__Sds *sds = o ? o->pb : NULL;

	return sds && sds->n_endpoints && sds->endpoints[0]->ip.len == 16 ? sds->endpoints[0]
									  : NULL;
}

static void set_address(Pb__Request *req, const uint8_t *ip, uint32_t port)
{
	Pb__SdsAddress *address = ash_field_add_message(ash_field_make(req, "sds_address.address"));

	address->ip = (ProtobufCBinaryData){16, memcpy(ash_xcalloc(1, 16), ip, 16)};
	address->port = port;
}

static bool prepare_new(struct v1_call *c, Pb__Request *req)
{
	struct ash_endpoint endpoint;

	if (!v1_read_address(c, 0, &endpoint))
		return false;
	set_address(req, endpoint.ip, endpoint.port);
	return true;
}

static bool find_new(struct v1_call *c)
{
	const Pb__Endpoint *primary = primary_of(c, v1_id(c, "sds_id"));
	struct ash_endpoint endpoint;

	if (!v1_read_address(c, primary ? (uint16_t)primary->port : 0, &endpoint))
		return false;
	c->created = id_of(v1_id(c, "sds_id"), endpoint.ip, endpoint.port);
	return true;
}

static bool prepare_subject(struct v1_call *c, Pb__Request *req)
{
	const Pb__CmdSdsAddress *entry = c->object->pb;

	req->admin->command->sds_address->sds = entry->sds;
	set_address(req, entry->address->ip.data, entry->address->port);
	return true;
}

const struct v1_resource v1_sds_address = {
	V1_VIEW(ash_sds_address_view),
	.load = load,
	.create = V1_ACTION(.help = "Add an address; it is used once the SDS listens on it",
			    .request = "sds_address.action=ADDRESS_ADD",
			    .feature = ASH_GATE_MULTIPATH, .prepare = prepare_new,
			    .finish = find_new),
	.patch = V1_ACTION(.help = "Change the role of an address",
			   .request = "sds_address.action=ADDRESS_SET_ROLE",
			   .feature = ASH_GATE_MULTIPATH, .prepare = prepare_subject),
	.remove = V1_ACTION(.help = "Remove an address; its connections move to the others",
			    .request = "sds_address.action=ADDRESS_REMOVE",
			    .feature = ASH_GATE_MULTIPATH, .prepare = prepare_subject),
};
