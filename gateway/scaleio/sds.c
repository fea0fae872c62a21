// SPDX-License-Identifier: MIT
/* Sds. */
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/io/host/endpoint.h"
#include "gateway/scaleio/scaleio_int.h"

#define DEFAULT_PORT 7072
#define REGISTER_WAIT_NS 15000000000ull
#define POLL_NS 100000000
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

	api_describe_ram_cache(sds, json);
	api_describe_rfcache(r, sds->id, "rfcacheEnabled", json);
	json_object_set(json, "configuredDrlMode", json_object_get(json, "drlMode"));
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

static bool send_address(struct api_call *c, uint64_t sds, Pb__AddressAction action, const char *ip,
			 Pb__AddressRole role)
{
	Pb__CmdSdsAddress cmd = PB__CMD_SDS_ADDRESS__INIT;
	Pb__SdsAddress address = PB__SDS_ADDRESS__INIT;
	struct ash_endpoint ep = {0};

	if (!parse_ip(c->r, ip, DEFAULT_PORT, &ep))
		return false;
	address.ip = (ProtobufCBinaryData){sizeof(ep.ip), ep.ip};
	address.role = role;
	cmd.sds = sds;
	cmd.action = action;
	cmd.address = &address;
	return api_command(c, PB__COMMAND__C_SDS_ADDRESS, &cmd);
}

static bool change_address(struct api_call *c, Pb__AddressAction action, const char *ip_key,
			   const char *role_key)
{
	return send_address(c, c->object->id, action, api_text(c, ip_key), api_number(c, role_key));
}

/* Replaces the list @key by its validated elements, which some clients wrap in an object. */
static bool validate_list(struct api_call *c, const char *key, const char *wrapper,
			  const struct api_param *params)
{
	json_t *given = json_object_get(c->args, key), *item;
	json_auto_t *valid = json_array();
	size_t i;

	json_array_foreach(given, i, item) {
		json_t *inner = json_object_get(item, wrapper);

		if (json_array_append_new(valid, api_validate(c->r, params, inner ? inner : item)))
			return false;
	}
	json_object_set(c->args, key, valid);
	return true;
}

static bool wait_for_sds(struct api_call *c, uint64_t id, bool on_all_addresses)
{
	uint64_t deadline = ash_clock_ns() + REGISTER_WAIT_NS;

	while (ash_clock_ns() < deadline && api_reload(c->r)) {
		const struct gw_object *o = gw_view_find(c->r->view, GW_KIND(SDS), id);
		const Pb__Sds *sds = o ? o->pb : NULL;
		bool ready = sds && sds->up;

		for (size_t i = 0; ready && on_all_addresses && i < sds->n_extra_addresses; i++)
			ready = sds->extra_addresses[i]->transports;
		if (ready)
			return true;
		nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
	}
	return gw_fail(c->r, 500, GW_E_COMMUNICATION,
		       "The SDS does not answer; ashlar-sds must run, listen on the first address "
		       "and own the others");
}

static bool add_addresses(struct api_call *c, uint64_t id)
{
	struct api_call ip = api_item(c, "sdsIpList", 0), first = ip;

	for (size_t i = 1; (ip = api_item(c, "sdsIpList", i)).args; i++)
		if (!send_address(c, id, PB__ADDRESS_ACTION__ADDRESS_ADD, api_text(&ip, "ip"),
				  api_number(&ip, "role")))
			return false;
	/* The first address can give up a role only when another one serves it. */
	return !api_number(&first, "role") ||
	       (wait_for_sds(c, id, true) &&
		send_address(c, id, PB__ADDRESS_ACTION__ADDRESS_SET_ROLE, api_text(&first, "ip"),
			     api_number(&first, "role")));
}

static bool add_devices(struct api_call *c, uint64_t id)
{
	struct api_call item;
	bool ok = true;

	for (size_t i = 0; ok && (item = api_item(c, "deviceInfoList", i)).args; i++) {
		json_auto_t *body =
			json_pack("{s:o, s:o, s:s, s:O*, s:O*, s:b}", "sdsId", gw_json_id(id),
				  "storagePoolId", gw_json_id(api_number(&item, "storagePoolId")),
				  "deviceCurrentPathname", api_text(&item, "devicePath"), "name",
				  json_object_get(item.args, "deviceName"), "mediaType",
				  json_object_get(item.args, "mediaType"), "forceDeviceTakeover",
				  api_number(c, "forceDeviceTakeover") != 0);
		struct api_call add = {
			.r = c->r, .type = &api_device, .action = &api_device.create};

		add.args = api_validate(c->r, api_device_params, body);
		add.result = json_object();
		ok = add.args && api_add_device(&add);
		json_decref(add.args);
		json_decref(add.result);
	}
	return ok;
}

/* Further addresses and devices are separate MDM commands, for which the SDS must be running. */
static bool complete(struct api_call *c, uint64_t id)
{
	struct api_call first = api_item(c, "sdsIpList", 0);

	if (api_number(c, "rmcacheEnabled") &&
	    !api_resize_ram_cache(c, id, true, api_number(c, "rmcacheSizeInKb")))
		return api_undo_create(c, id);
	if (!api_item(c, "sdsIpList", 1).args && !api_number(&first, "role") &&
	    !api_item(c, "deviceInfoList", 0).args)
		return true;
	return (wait_for_sds(c, id, false) && add_addresses(c, id) && add_devices(c, id)) ||
	       api_undo_create(c, id);
}

static bool create(struct api_call *c)
{
	static const struct api_param ip_params[] = {
		{"ip", .required = true}, {"role", API_CHOICE, .choices = ROLES}, {0}};
	static const struct api_param device_params[] = {
		{"devicePath", .required = true},
		{"storagePoolId", API_ID, .required = true, .of = &api_pool},
		{"deviceName", .type = API_TEXT},
		{"mediaType", .type = API_TEXT},
		{0}};
	size_t count = json_array_size(json_object_get(c->args, "sdsIpList"));
	unsigned port = api_number(c, "sdsPort");
	Pb__CmdSdsAdd cmd = PB__CMD_SDS_ADD__INIT;
	struct ash_endpoint ep = {0};
	char address[64];

	if (!count)
		return gw_fail(c->r, 400, GW_E_SYNTAX, "sdsIpList must not be empty");
	if (!validate_list(c, "sdsIpList", "SdsIp", ip_params) ||
	    !validate_list(c, "deviceInfoList", "DeviceInfo", device_params))
		return false;
	while (count--) {
		struct api_call ip = api_item(c, "sdsIpList", count);

		if (!parse_ip(c->r, api_text(&ip, "ip"), port ? port : DEFAULT_PORT, &ep))
			return false;
	}
	cmd.name = api_new_name(c);
	cmd.domain = api_number(c, "protectionDomainId");
	cmd.fault_set = api_number(c, "faultSetId");
	cmd.control_address = (char *)ash_endpoint_text(&ep, address, sizeof(address));
	return api_create(c, PB__COMMAND__C_SDS_ADD, &cmd) &&
	       api_store_initial(c, api_settings_given(c)) && complete(c, c->created);
}

static bool set_port(struct api_call *c)
{
	if (api_number(c, "sdsPort") ==
	    api_address_port(((const Pb__Sds *)c->object->pb)->control_address))
		return api_already_set(c);
	return gw_fail(c->r, 500, GW_E_UNSUPPORTED,
		       "Ashlar does not support changing the port here; restart ashlar-sds with "
		       "another --listen");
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

#define DRL_MODE(needed)                                                                           \
	{                                                                                          \
		"drlMode", API_CHOICE, .required = (needed), .choices = "Volatile|NonVolatile",    \
				       .stores = "drlMode"                                         \
	}

static const struct api_param create_params[] = {
	{"protectionDomainId", API_ID, .required = true, .of = &api_domain},
	{"sdsIpList", API_LIST, .required = true},
	{"name", .type = API_NAME},
	{"sdsPort", API_NUMBER, .max = UINT16_MAX},
	{"faultSetId", API_ID, .of = &api_fault_set},
	{"deviceInfoList", .type = API_LIST},
	{"forceDeviceTakeover", .type = API_BOOL},
	DRL_MODE(false),
	{"numOfIoBuffers", API_NUMBER, .stores = "numOfIoBuffers"},
	{"rmcacheEnabled", .type = API_BOOL},
	{"rmcacheFrozen", API_BOOL, .stores = "rmcacheFrozen"},
	{"rmcacheSizeInKb", API_NUMBER, .stores = "rmcacheSizeInKb"},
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
	{"setSdsPort", set_port,
	 API_PARAMS({"sdsPort", API_NUMBER, .required = true, .max = UINT16_MAX})},
	{"setDrlMode", API_STORES(DRL_MODE(true))},
	{"setSdsPerformanceParameters", API_STORES(API_PROFILE)},
	{"setSdsRmcacheEnabled", api_set_ram_cache,
	 API_PARAMS({"rmcacheEnabled", API_BOOL, .required = true})},
	{"setSdsRmcacheSize", api_set_ram_cache,
	 API_PARAMS({"rmcacheSizeInMB", API_NUMBER, .required = true, .max = 1 << 20})},
	{"enableRfcache", API_RFCACHE_SWITCH("rfcacheEnabled", "true")},
	{"disableRfcache", API_RFCACHE_SWITCH("rfcacheEnabled", "false")},
	{0},
};

const struct api_type api_sds = {
	.name = "Sds",
	.noun = "SDS",
	.kind = GW_KIND(SDS),
	.not_found = GW_E_SDS_NOT_FOUND,
	.exists = GW_E_SDS_EXISTS,
	.describe = describe,
	.children = API_CHILDREN("Device", "SpSds", "RfcacheDevice"),
	.create = {"create", create, create_params},
	.actions = actions,
};
