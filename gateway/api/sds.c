// SPDX-License-Identifier: MIT
/* Sds. */
#include <string.h>

#include "common/io/host/endpoint.h"
#include "gateway/api/api_int.h"

#define DEFAULT_PORT 7072
#define ROLES "all|sdcOnly|sdsOnly"

bool gw_sds_is_draining(struct gw_request *r, const Pb__Sds *sds)
{
	const Pb__QueryReply *q = r->sample->status;

	if (!sds->maintenance || sds->maintenance_ends)
		return false;
	/* An older sample knows nothing of this maintenance. */
	if (r->sample->map_version < sds->version)
		return true;
	for (size_t i = 0; i < q->n_work; i++) {
		const char *name = gw_after(q->work[i]->object, "sds:");

		if (name && !strcmp(name, sds->name) && !strcmp(q->work[i]->kind, "maintenance"))
			return true;
	}
	return false;
}

static const char *maintenance_state(struct gw_request *r, const Pb__Sds *sds)
{
	if (sds->maintenance_ends)
		return "ExitMaintenanceInProgress";
	if (gw_sds_is_draining(r, sds))
		return "SetMaintenanceInProgress";
	return sds->maintenance ? "InMaintenance" : "NoMaintenance";
}

static json_t *ip_json(const char *address, unsigned role)
{
	static const char *const names[] = {"all", "sdcOnly", "sdsOnly"};

	return json_pack("{s:o, s:s}", "ip", api_address_ip(address), "role",
			 role < PB__ADDRESS_ROLE__ADDRESS_NONE ? names[role] : "none");
}

static json_t *ip_list(const Pb__Sds *sds)
{
	json_t *list = json_pack("[o]", ip_json(sds->control_address, sds->primary_role));

	for (size_t i = 0; i < sds->n_extra_addresses; i++) {
		const Pb__SdsAddress *a = sds->extra_addresses[i];
		struct ash_endpoint ep = {.port = a->port};
		char text[64];

		if (a->ip.len != sizeof(ep.ip))
			continue;
		memcpy(ep.ip, a->ip.data, sizeof(ep.ip));
		json_array_append_new(list,
				      ip_json(ash_endpoint_text(&ep, text, sizeof(text)), a->role));
	}
	return list;
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Sds *sds = pb;
	const char *mode = sds->maintenance == PB__MAINTENANCE__MAINTENANCE_PROTECTED ? "Protected"
										      : "Instant";

	gw_set_id(json, "protectionDomainId", sds->domain);
	gw_set_id(json, "faultSetId", sds->fault_set);
	gw_set(json, "ipList", ip_list(sds));
	gw_set_number(json, "port", api_address_port(sds->control_address));
	gw_set_text(json, "sdsState", sds->leaving ? "RemovePending" : "Normal");
	gw_set_text(json, "membershipState", sds->up ? "Joined" : "Decoupled");
	gw_set_text(json, "mdmConnectionState", sds->up ? "Connected" : "Disconnected");
	gw_set_text(json, "maintenanceState", maintenance_state(r, sds));
	gw_set_text(json, "maintenanceType", sds->maintenance ? mode : "NoMaintenance");
}

static bool parse_ip(struct gw_request *r, const char *ip, unsigned port,
		     struct ash_endpoint *ret_ep)
{
	bool v6 = strchr(ip, ':');
	struct ash_error err;
	char text[80];

	snprintf(text, sizeof(text), "%s%.60s%s:%u", v6 ? "[" : "", ip, v6 ? "]" : "", port);
	if (gw_after(ip, "0.") || ash_endpoint_parse_numeric(text, 0, ret_ep, &err))
		return gw_fail(r, 400, GW_E_SYNTAX, "%.60s is not a valid IP address", ip);
	return true;
}

static bool create(struct api_call *c)
{
	static const struct api_param ip_params[] = {
		{"ip", .required = true}, {"role", .only = "all"}, {0}};
	json_t *ips = json_object_get(c->args, "sdsIpList"), *first = json_array_get(ips, 0);
	json_t *wrapped = json_object_get(first, "SdsIp");
	unsigned port = api_number(c, "sdsPort");
	Pb__CmdSdsAdd cmd = PB__CMD_SDS_ADD__INIT;
	struct ash_endpoint ep = {0};
	char address[64];

	/* These are separate MDM commands, which could leave the request half done. */
	if (json_array_size(ips) > 1 ||
	    json_array_size(json_object_get(c->r->body, "deviceInfoList")))
		return gw_fail(
			c->r, 500, GW_E_UNSUPPORTED,
			"Create the SDS with one IP address, then add addresses and devices");
	if (json_object_update_new(c->args,
				   api_validate(c->r, ip_params, wrapped ? wrapped : first)) ||
	    !parse_ip(c->r, api_text(c, "ip"), port ? port : DEFAULT_PORT, &ep))
		return false;
	cmd.name = api_new_name(c);
	cmd.domain = api_number(c, "protectionDomainId");
	cmd.fault_set = api_number(c, "faultSetId");
	cmd.control_address = (char *)ash_endpoint_text(&ep, address, sizeof(address));
	return api_create(c, PB__COMMAND__C_SDS_ADD, &cmd);
}

static bool change_address(struct api_call *c, Pb__AddressAction action, const char *ip_key,
			   const char *role_key)
{
	Pb__CmdSdsAddress cmd = PB__CMD_SDS_ADDRESS__INIT;
	Pb__SdsAddress address = PB__SDS_ADDRESS__INIT;
	struct ash_endpoint ep = {0};

	if (!parse_ip(c->r, api_text(c, ip_key), DEFAULT_PORT, &ep))
		return false;
	address.ip = (ProtobufCBinaryData){sizeof(ep.ip), ep.ip};
	address.role = api_number(c, role_key);
	cmd.sds = c->object->id;
	cmd.action = action;
	cmd.address = &address;
	return api_command(c, PB__COMMAND__C_SDS_ADDRESS, &cmd);
}

static bool add_ip(struct api_call *c)
{
	return change_address(c, PB__ADDRESS_ACTION__ADDRESS_ADD, "ip", "role");
}

static bool remove_ip(struct api_call *c)
{
	return change_address(c, PB__ADDRESS_ACTION__ADDRESS_REMOVE, "ip", "role");
}

static bool set_ip_role(struct api_call *c)
{
	return change_address(c, PB__ADDRESS_ACTION__ADDRESS_SET_ROLE, "sdsIpToSet", "newRole");
}

static bool abort_removal(struct api_call *c)
{
	Pb__CmdLeave cmd = PB__CMD_LEAVE__INIT;

	cmd.kind = c->type->kind;
	cmd.id = c->object->id;
	cmd.stay = true;
	return api_command(c, PB__COMMAND__C_LEAVE, &cmd);
}

static bool set_maintenance(struct api_call *c, Pb__Maintenance mode)
{
	Pb__CmdMaintain cmd = PB__CMD_MAINTAIN__INIT;

	cmd.kind = c->type->kind;
	cmd.id = c->object->id;
	cmd.mode = mode;
	return api_command(c, PB__COMMAND__C_MAINTAIN, &cmd);
}

bool api_enter_maintenance(struct api_call *c)
{
	return set_maintenance(c, api_number(c, "protected")
					  ? PB__MAINTENANCE__MAINTENANCE_PROTECTED
					  : PB__MAINTENANCE__MAINTENANCE_INSTANT);
}

bool api_exit_maintenance(struct api_call *c)
{
	return set_maintenance(c, PB__MAINTENANCE__MAINTENANCE_NONE);
}

const struct api_param api_maintenance_params[] = {{"protected", .type = API_BOOL}, {0}};

static const struct api_param create_params[] = {
	{"protectionDomainId", API_ID, .required = true, .of = &api_domain},
	{"sdsIpList", API_LIST, .required = true},
	{"name", .type = API_NAME},
	{"sdsPort", API_NUMBER, .max = UINT16_MAX},
	{"faultSetId", API_ID, .of = &api_fault_set},
	{"rmcacheEnabled", API_BOOL, .only = "false"},
	{0},
};

static const struct api_action actions[] = {
	{"removeSds", api_remove, API_PARAMS({"force", .type = API_BOOL})},
	{"abortRemoveSds", abort_removal, NULL},
	{"setSdsName", api_rename, API_NEW_NAME("name")},
	{"addSdsIp", add_ip,
	 API_PARAMS({"ip", .required = true}, {"role", API_CHOICE, .choices = ROLES})},
	{"removeSdsIp", remove_ip, API_PARAMS({"ip", .required = true})},
	{"setSdsIpRole", set_ip_role,
	 API_PARAMS({"sdsIpToSet", .required = true},
		    {"newRole", API_CHOICE, .required = true, .choices = ROLES})},
	{"enterMaintenanceMode", api_enter_maintenance, api_maintenance_params},
	{"exitMaintenanceMode", api_exit_maintenance, NULL},
	{"setSdsRmcacheEnabled", api_already_set,
	 API_PARAMS({"rmcacheEnabled", API_BOOL, .required = true, .only = "false"})},
	{"disableRfcache", api_already_set, NULL},
	{0},
};

const struct api_type api_sds = {
	.name = "Sds",
	.noun = "SDS",
	.kind = GW_KIND(SDS),
	.not_found = GW_E_SDS_NOT_FOUND,
	.exists = GW_E_SDS_EXISTS,
	.describe = describe,
	.children = API_CHILDREN("Device", "SpSds"),
	.create = {"create", create, create_params},
	.actions = actions,
};
