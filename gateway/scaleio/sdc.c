// SPDX-License-Identifier: MIT
/* Sdc. */
#include <ctype.h>
#include <sodium.h>
#include <string.h>

#include "common/base/uuid.h"
#include "gateway/scaleio/scaleio_int.h"

json_t *gw_sdc_ip(struct gw_request *r, uint64_t sdc)
{
	const struct gw_object *o = gw_view_find(r->view, GW_KIND(SDC), sdc);
	const Pb__SdcSession *session = gw_sample_session(r->sample, sdc);
	const char *address = o ? ((const Pb__Sdc *)o->pb)->address : "";

	if (session && *session->from)
		address = session->from;
	return api_address_ip(*address ? address : "N/A");
}

json_t *gw_sdc_guid(const Pb__Sdc *sdc)
{
	char text[ASH_UUID_TEXT] = "";

	if (sdc->guid.len == 16)
		ash_uuid_format(sdc->guid.data, text);
	for (char *c = text; *c; c++)
		*c = toupper(*c);
	return json_string(text);
}

static bool parse_guid(struct gw_request *r, const char *text, uint8_t ret_guid[16])
{
	return !ash_uuid_parse(text, ret_guid) ||
	       gw_fail(r, 500, GW_E_GUID,
		       "Invalid GUID; the format is xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx");
}

const struct gw_object *api_sdc_by_guid(struct gw_request *r, const char *guid)
{
	uint8_t wanted[16];

	if (!parse_guid(r, guid, wanted))
		return NULL;
	GW_EACH(r->view, GW_KIND(SDC), o) {
		const Pb__Sdc *sdc = o->pb;

		if (sdc->guid.len == 16 && ash_uuid_equal(sdc->guid.data, wanted))
			return o;
	}
	api_fail_not_found(r, &api_sdc);
	return NULL;
}

/* A host can run several SDCs; guessing could map a volume to the wrong tenant. */
const struct gw_object *api_sdc_by_ip(struct gw_request *r, const char *ip)
{
	const struct gw_object *found = NULL;

	GW_EACH(r->view, GW_KIND(SDC), o) {
		json_auto_t *own = gw_sdc_ip(r, o->id);

		if (strcmp(json_string_value(own), ip) || !strcmp(ip, "N/A"))
			continue;
		if (found) {
			gw_fail(r, 400, GW_E_SYNTAX,
				"Several SDCs have this IP address, among them %s and %s; use the GUID",
				ash_name_decode(found->name).text, ash_name_decode(o->name).text);
			return NULL;
		}
		found = o;
	}
	if (!found)
		api_fail_not_found(r, &api_sdc);
	return found;
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Sdc *sdc = pb;
	bool connected = gw_sample_session(r->sample, sdc->id);

	gw_set_id(json, "systemId", gw_view_system(r->view)->id);
	gw_set(json, "sdcGuid", gw_sdc_guid(sdc));
	gw_set(json, "sdcIp", gw_sdc_ip(r, sdc->id));
	gw_set(json, "sdcIps", connected ? json_pack("[o]", gw_sdc_ip(r, sdc->id)) : json_null());
	gw_set_bool(json, "sdcApproved", sdc->approved);
	gw_set_text(json, "mdmConnectionState", connected ? "Connected" : "Disconnected");
}

static bool check_new_address(struct api_call *c, char ret_ip[INET6_ADDRSTRLEN])
{
	if (!gw_canonical_ip(api_text(c, "sdcIp"), ret_ip))
		return gw_fail(c->r, 400, GW_E_SYNTAX, "sdcIp must be an IP address");
	GW_EACH(c->r->view, GW_KIND(SDC), o) {
		json_auto_t *own = gw_sdc_ip(c->r, o->id);

		if (!strcmp(json_string_value(own), ret_ip))
			return gw_fail(c->r, 500, GW_E_PARAMETERS,
				       "An SDC with this IP address already exists");
	}
	return true;
}

bool api_approve_sdc(struct api_call *c)
{
	Pb__CmdSdcAdd cmd = PB__CMD_SDC_ADD__INIT;
	char ip[INET6_ADDRSTRLEN];
	uint8_t guid[16];

	cmd.unclaimed = !api_has(c, "sdcGuid");
	cmd.address = api_text(c, "sdcIp");
	if (cmd.unclaimed && !api_number(c, "byAddress"))
		return gw_fail(c->r, 400, GW_E_SYNTAX, "Missing parameter sdcGuid");
	if (cmd.unclaimed ? !check_new_address(c, ip)
			  : !parse_guid(c->r, api_text(c, "sdcGuid"), guid))
		return false;
	if (cmd.unclaimed) {
		randombytes_buf(guid, sizeof(guid));
		cmd.address = ip;
	}
	cmd.name = api_new_name(c);
	cmd.guid = (ProtobufCBinaryData){sizeof(guid), guid};
	return api_create(c, PB__COMMAND__C_SDC_ADD, &cmd);
}

static bool remove_sdc(struct api_call *c)
{
	if (gw_sample_session(c->r->sample, c->object->id))
		return gw_fail(c->r, 500, GW_E_SDC_CONNECTED, "The SDC must be disconnected");
	return api_require_none(c, GW_KIND(VOLUME), GW_E_SDC_HAS_MAPPINGS,
				"The SDC has mapped volumes") &&
	       api_remove(c);
}

static const struct api_action actions[] = {
	{"setSdcName", api_rename, API_NEW_NAME("sdcName")},
	{"setSdcPerformanceParameters", API_STORES(API_PROFILE)},
	{"removeSdc", remove_sdc, NULL},
	{0},
};

const struct api_type api_sdc = {
	.name = "Sdc",
	.noun = "SDC",
	.kind = GW_KIND(SDC),
	.not_found = GW_E_NOT_FOUND,
	.exists = GW_E_PARAMETERS,
	.describe = describe,
	.children = API_CHILDREN("Volume"),
	.actions = actions,
};
