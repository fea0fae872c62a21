// SPDX-License-Identifier: MIT
/* ProtectionDomain and FaultSet. */
#include "gateway/scaleio/scaleio_int.h"

static void describe_domain(struct gw_request *r, const void *pb, json_t *json)
{
	api_describe_rfcache(r, ((const Pb__Domain *)pb)->id, "rfcacheEnabled", json);
	gw_set_id(json, "systemId", gw_view_system(r->view)->id);
}

static bool create_domain(struct api_call *c)
{
	Pb__CmdDomainAdd cmd = PB__CMD_DOMAIN_ADD__INIT;

	cmd.name = api_text(c, "name");
	return api_create(c, PB__COMMAND__C_DOMAIN_ADD, &cmd);
}

static bool remove_domain(struct api_call *c)
{
	return api_require_none(c, GW_KIND(SDS), GW_E_DOMAIN_HAS_SDS,
				"The Protection Domain has SDSs") &&
	       api_require_none(c, GW_KIND(POOL), GW_E_DOMAIN_HAS_POOLS,
				"The Protection Domain has Storage Pools") &&
	       api_require_none(c, GW_KIND(FAULT_SET), GW_E_DOMAIN_HAS_FAULT_SETS,
				"The Protection Domain has Fault Sets") &&
	       api_remove(c);
}

#define NO_LIMIT(key)                                                                              \
	{                                                                                          \
		key, API_NUMBER, .only = "0", .why = "use the I/O priority policies of the pools"  \
	}

static const struct api_param network_limit_params[] = {
	NO_LIMIT("rebuildLimitInKbps"),	       NO_LIMIT("rebalanceLimitInKbps"),
	NO_LIMIT("vtreeMigrationLimitInKbps"), NO_LIMIT("protectedMaintenanceModeLimitInKbps"),
	NO_LIMIT("overallLimitInKbps"),	       {0},
};

static const struct api_param rfcache_params[] = {
	{"pageSizeKb", API_CHOICE, .choices = "4|8|16|32|64", .stores = "rfcachePageSizeKb"},
	{"maxIOSizeKb", API_CHOICE, .choices = "16|32|64|128|256", .stores = "rfcacheMaxIoSizeKb"},
	{"rfcacheOperationMode", API_CHOICE, .choices = "None|Read|Write|ReadAndWrite|WriteMiss",
	 .stores = "rfcacheOpertionalMode"},
	{0},
};

static const struct api_action domain_actions[] = {
	{"removeProtectionDomain", remove_domain, NULL},
	{"setProtectionDomainName", api_rename, API_NEW_NAME("name")},
	{"activateProtectionDomain", api_already_set, NULL},
	{"setSdsNetworkLimits", api_already_set, network_limit_params},
	{"enableSdsRfcache", API_RFCACHE_SWITCH("rfcacheEnabled", "true")},
	{"disableSdsRfcache", API_RFCACHE_SWITCH("rfcacheEnabled", "false")},
	{"setRfcacheParameters", api_store, rfcache_params},
	{"enableFglMetadataCache", API_STORES(API_IMPLIES("fglMetadataCacheEnabled", "true"))},
	{"disableFglMetadataCache", API_STORES(API_IMPLIES("fglMetadataCacheEnabled", "false"))},
	{"setDefaultFglMetadataCacheSize",
	 API_STORES({"cacheSizeInMB", API_NUMBER, .required = true,
		     .stores = "fglDefaultMetadataCacheSize"})},
	{0},
};

const struct api_type api_domain = {
	.name = "ProtectionDomain",
	.noun = "Protection Domain",
	.kind = GW_KIND(DOMAIN),
	.not_found = GW_E_DOMAIN_NOT_FOUND,
	.exists = GW_E_DOMAIN_EXISTS,
	.describe = describe_domain,
	.children = API_CHILDREN("StoragePool", "Sds", "FaultSet", "AccelerationPool", "Sdr", "Sdt",
				 "ReplicationConsistencyGroup"),
	.create = {"create", create_domain, API_NEW_NAME("name")},
	.actions = domain_actions,
};

static void describe_fault_set(struct gw_request *r, const void *pb, json_t *json)
{
	gw_set_id(json, "protectionDomainId", ((const Pb__FaultSet *)pb)->domain);
}

static bool create_fault_set(struct api_call *c)
{
	Pb__CmdFaultSetAdd cmd = PB__CMD_FAULT_SET_ADD__INIT;

	cmd.name = api_new_name(c);
	cmd.domain = api_number(c, "protectionDomainId");
	return api_create(c, PB__COMMAND__C_FAULT_SET_ADD, &cmd);
}

static bool remove_fault_set(struct api_call *c)
{
	return api_require_none(c, GW_KIND(SDS), GW_E_FAULT_SET_HAS_SDS,
				"The Fault Set has SDSs") &&
	       api_remove(c);
}

static bool clear_fault_set(struct api_call *c)
{
	Pb__CmdLeave cmd = PB__CMD_LEAVE__INIT;

	cmd.kind = GW_KIND(FAULT_SET);
	cmd.id = c->object->id;
	return api_command(c, PB__COMMAND__C_LEAVE, &cmd);
}

static bool set_profiles(struct api_call *c)
{
	GW_EACH(c->r->view, GW_KIND(SDS), o)
		if (gw_view_belongs(c->r->view, GW_KIND(SDS), o, c->object->id) &&
		    !api_store_values(c, &api_sds, o, api_settings_given(c)))
			return false;
	return api_already_set(c);
}

static const struct api_action fault_set_actions[] = {
	{"removeFaultSet", remove_fault_set, NULL},
	{"clearFaultSet", clear_fault_set, NULL},
	{"setFaultSetName", api_rename, API_NEW_NAME("newName")},
	{"setSdsPerformanceParameters", set_profiles, API_PARAMS(API_PROFILE)},
	{"enterMaintenanceMode", api_enter_maintenance, api_maintenance_params},
	{"exitMaintenanceMode", api_exit_maintenance, NULL},
	{0},
};

const struct api_type api_fault_set = {
	.name = "FaultSet",
	.noun = "Fault Set",
	.kind = GW_KIND(FAULT_SET),
	.not_found = GW_E_FAULT_SET_NOT_FOUND,
	.exists = GW_E_FAULT_SET_EXISTS,
	.describe = describe_fault_set,
	.children = API_CHILDREN("Sds"),
	.create = {"create", create_fault_set,
		   API_PARAMS({"protectionDomainId", API_ID, .required = true, .of = &api_domain},
			      {"name", .type = API_NAME})},
	.actions = fault_set_actions,
};
