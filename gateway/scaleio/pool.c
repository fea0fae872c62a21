// SPDX-License-Identifier: MIT
/* StoragePool. */
#include <ctype.h>
#include <string.h>

#include "common/attr/settings.h"
#include "common/base/gate.h"
#include "common/map/policy.h"
#include "common/map/thresholds.h"
#include "gateway/scaleio/scaleio_int.h"

#define SCALEIO_SCANNER_KIB_PER_S 1024

static const Pb__Policy no_policy = PB__POLICY__INIT;

static void set_if(json_t *json, const char *key, bool applies, uint32_t value)
{
	gw_set(json, key, applies ? json_integer(value) : json_null());
}

json_t *gw_policy_json(const Pb__Policy *policy)
{
	static const char *const names[] = {"unlimited", "limitNumOfConcurrentIos", "favorAppIos",
					    "dynamicBwThrottling", "latencyTarget"};
	const Pb__Policy *p = policy ? policy : &no_policy;
	bool dynamic = p->kind == PB__POLICY_KIND__POLICY_DYNAMIC_BW;
	json_t *json = json_object();

	gw_set_text(json, "policy",
		    (unsigned)p->kind <= PB__POLICY_KIND__POLICY_LATENCY_TARGET ? names[p->kind]
										: "unknown");
	set_if(json, "numOfConcurrentIosPerDevice",
	       p->kind >= PB__POLICY_KIND__POLICY_LIMIT_CONCURRENT, p->concurrent_per_device);
	set_if(json, "bwLimitPerDeviceInKbps",
	       dynamic || p->kind == PB__POLICY_KIND__POLICY_FAVOR_APP, p->bw_kib_per_s);
	set_if(json, "appIopsPerDeviceThreshold", dynamic, p->app_iops_threshold);
	set_if(json, "appBwPerDeviceThresholdInKbps", dynamic, p->app_bw_kib_per_s);
	set_if(json, "quietPeriodInMsec", dynamic, p->quiet_ms);
	if (p->kind == PB__POLICY_KIND__POLICY_LATENCY_TARGET) {
		gw_set(json, "maxP99InUsec", json_integer(p->max_p99_us));
		gw_set(json, "minBwPerDeviceInKbps", json_integer(p->min_kib_per_s));
	}
	/* ScaleIO's clients accept only its own policy names. */
	if (p->share_percent)
		gw_set(json, "sharePercent", json_integer(p->share_percent));
	return json;
}

static const char *policy_key(char key[80], const char *prefix, const char *member)
{
	snprintf(key, 80, "%sIoPriority%c%s", prefix, toupper(*member), member + 1);
	return key;
}

/* A setting of the catalog takes precedence. @stored has the values that the policy does not use.
 */
static void describe_policy(json_t *json, const char *prefix, const Pb__Policy *policy,
			    const json_t *stored)
{
	json_auto_t *members = gw_policy_json(policy);
	const char *member;
	json_t *value;
	char key[80];

	json_object_foreach(members, member, value) {
		json_t *unused = json_object_get(stored, policy_key(key, prefix, member));

		if (json_is_null(value) && json_is_integer(unused))
			value = unused;
		if (!json_object_get(json, key) || json_is_null(json_object_get(json, key)))
			json_object_set(json, key, value);
	}
}

static void describe_scanner(const Pb__Pool *pool, json_t *json)
{
	const char *mode = json_string_value(json_object_get(json, "backgroundScannerMode"));
	uint32_t limit = pool->scrub ? pool->scrub->bw_kib_per_s : 0;

	/* Created with the scanner off, as in ScaleIO. It is scrubbed all the same. */
	if (!strcmp(mode, "Disabled"))
		limit = SCALEIO_SCANNER_KIB_PER_S;
	if (pool->scrub && pool->scrub->paused)
		gw_set_text(json, "backgroundScannerMode", "Disabled");
	gw_set_bool(json, "scrubPaused", pool->scrub && pool->scrub->paused);
	gw_set_number(json, "backgroundScannerBWLimitKBps", limit);
}

static void describe_usage(struct gw_request *r, const Pb__Pool *pool, json_t *json)
{
	struct ash_thresholds t = ash_thresholds_of(gw_view_system(r->view)->pb, pool);
	const Pb__PoolStatus *status = gw_sample_pool(r->sample, pool->id);
	const Pb__CapacityUse *use = status ? status->capacity : NULL;
	uint64_t pct = use ? ash_taken_pct(use) : 0;
	const char *state = pct >= t.high_pct ? "High" : "Normal";

	gw_set_number(json, "capacityAlertHighThreshold", t.high_pct);
	gw_set_number(json, "capacityAlertCriticalThreshold", t.critical_pct);
	gw_set_text(json, "capacityUsageState", pct >= t.critical_pct ? "Critical" : state);
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	json_auto_t *stored = api_stored(pb);
	const Pb__Pool *pool = pb;

	gw_set_id(json, "protectionDomainId", pool->domain);
	gw_set_number(json, "sparePercentage", pool->spare_pct);
	api_describe_pool_media(r, pool, json);
	api_describe_rfcache(r, pool->id, "useRfcache", json);
	describe_scanner(pool, json);
	describe_usage(r, pool, json);
	describe_policy(json, "rebuild", pool->rebuild, stored);
	describe_policy(json, "rebalance", pool->rebalance, stored);
	describe_policy(json, "vtreeMigration", pool->rebalance, stored);
	describe_policy(json, "protectedMaintenanceMode", pool->rebalance, stored);
}

static uint32_t number_or(const struct api_call *c, const char *key, uint32_t fallback)
{
	return api_has(c, key) ? api_number(c, key) : fallback;
}

static bool create(struct api_call *c)
{
	Pb__CmdPoolAdd cmd = PB__CMD_POOL_ADD__INIT;
	json_auto_t *settings = api_settings_given(c);
	Pb__PoolMedia media;

	cmd.name = api_new_name(c);
	cmd.domain = api_number(c, "protectionDomainId");
	cmd.spare_pct = number_or(c, "sparePercentage",
				  (uint32_t)ash_setting_default(&ash_pool_table, "spare_percent"));
	cmd.pg_count = api_number(c, "pgCount");
	cmd.zero_padding = true;
	cmd.media = api_new_pool_media(c, &media, settings);
	return api_create(c, PB__COMMAND__C_POOL_ADD, &cmd) &&
	       api_store_initial(c, json_incref(settings));
}

static bool remove_pool(struct api_call *c)
{
	return api_require_none(c, GW_KIND(VOLUME), GW_E_POOL_HAS_VOLUMES,
				"The Storage Pool has volumes") &&
	       api_require_none(c, GW_KIND(DEVICE), GW_E_POOL_HAS_DEVICES,
				"The Storage Pool has devices") &&
	       api_remove(c);
}

static bool set_spare(struct api_call *c)
{
	Pb__CmdPoolSet cmd = PB__CMD_POOL_SET__INIT;

	cmd.pool = c->object->id;
	cmd.has_spare = true;
	cmd.spare_pct = api_number(c, "sparePercentage");
	return api_command(c, PB__COMMAND__C_POOL_SET, &cmd);
}

/* Omitted values keep their setting. */
static Pb__Policy read_policy(const struct api_call *c, const Pb__Policy *current)
{
	const Pb__Policy *old = current ? current : &no_policy;
	Pb__Policy p = PB__POLICY__INIT;
	bool target, same;

	ash_members_init(ash_setting_row(&ash_pool_table, "rebuild")->members,
			 api_number(c, "policy"), &p);
	target = p.kind == PB__POLICY_KIND__POLICY_LATENCY_TARGET;
	same = old->kind == p.kind;
	p.share_percent =
		number_or(c, "sharePercent",
			  p.kind == PB__POLICY_KIND__POLICY_SHARE ? old->share_percent : 0);
	if (ash_policy_kind(&p) == PB__POLICY_KIND__POLICY_SHARE)
		return p;
	if (old->concurrent_per_device && (same || !target))
		p.concurrent_per_device = old->concurrent_per_device;
	p.concurrent_per_device =
		number_or(c, "numOfConcurrentIosPerDevice", p.concurrent_per_device);
	if (target) {
		p.max_p99_us = number_or(c, "maxP99InUsec", old->max_p99_us);
		p.min_kib_per_s = number_or(c, "minBwPerDeviceInKbps",
					    same ? old->min_kib_per_s : p.min_kib_per_s);
		return p;
	}
	if (p.kind >= PB__POLICY_KIND__POLICY_FAVOR_APP)
		p.bw_kib_per_s = number_or(c, "bwLimitPerDeviceInKbps",
					   old->bw_kib_per_s ? old->bw_kib_per_s : p.bw_kib_per_s);
	if (p.kind == PB__POLICY_KIND__POLICY_DYNAMIC_BW) {
		p.app_iops_threshold =
			number_or(c, "appIopsPerDeviceThreshold", old->app_iops_threshold);
		p.app_bw_kib_per_s =
			number_or(c, "appBwPerDeviceThresholdInKbps", old->app_bw_kib_per_s);
		p.quiet_ms = number_or(c, "quietPeriodInMsec", same ? old->quiet_ms : p.quiet_ms);
	}
	return p;
}

/* Given values that @policy does not use must read back all the same. */
static bool store_unused(struct api_call *c, const char *prefix, const Pb__Policy *policy)
{
	json_auto_t *members = gw_policy_json(policy);
	const char *member;
	json_t *value, *unused;
	char key[80];

	if (!api_has_feature(c->r, ASH_GATE_SETTINGS))
		return true;
	unused = json_object();
	json_object_foreach(members, member, value)
		if (api_has(c, member))
			gw_set(unused, policy_key(key, prefix, member),
			       json_is_null(value) ? json_integer((json_int_t)api_number(c, member))
						   : json_null());
	return api_store_values(c, c->type, c->object, unused);
}

static bool set_policy(struct api_call *c, bool rebalance)
{
	const Pb__Pool *pool = c->object->pb;
	const Pb__System *system = gw_view_system(c->r->view)->pb;
	Pb__Policy policy = read_policy(c, rebalance ? pool->rebalance : pool->rebuild);
	Pb__CmdPoolSet cmd = PB__CMD_POOL_SET__INIT;
	struct ash_error err = ash_policy_require_shares(system);

	ash_policy_normalize(&policy, rebalance);
	if (policy.share_percent && ash_failed(&err))
		return gw_fail_mdm(c->r, &err);
	cmd.pool = c->object->id;
	*(rebalance ? &cmd.rebalance : &cmd.rebuild) = &policy;
	return api_command(c, PB__COMMAND__C_POOL_SET, &cmd) &&
	       store_unused(c, rebalance ? "rebalance" : "rebuild", &policy);
}

static bool set_rebuild_policy(struct api_call *c)
{
	return set_policy(c, false);
}

static bool set_rebalance_policy(struct api_call *c)
{
	return set_policy(c, true);
}

static bool store_policy(struct api_call *c)
{
	gw_set_text(c->result, "note", "the policy is stored, but the rebalance policy applies");
	return api_store(c);
}

static bool set_scrub(struct api_call *c, Pb__ScrubPause pause)
{
	Pb__CmdScrub cmd = PB__CMD_SCRUB__INIT;
	json_t *settings = api_settings_given(c);

	if (!json_object_size(settings))
		gw_set(settings, "backgroundScannerMode", json_null());
	cmd.pool = c->object->id;
	cmd.pause = pause;
	cmd.bw_kib_per_s = api_number(c, "bandwidthLimitKBps");
	return api_store_values(c, c->type, c->object, settings) &&
	       api_command(c, PB__COMMAND__C_SCRUB, &cmd);
}

static bool enable_scrub(struct api_call *c)
{
	return set_scrub(c, PB__SCRUB_PAUSE__SCRUB_RESUME);
}

static bool disable_scrub(struct api_call *c)
{
	return set_scrub(c, PB__SCRUB_PAUSE__SCRUB_PAUSE);
}

const struct api_param api_threshold_params[] = {
	{"capacityAlertHighThresholdPercent", API_NUMBER, .max = 99},
	{"capacityAlertCriticalThresholdPercent", API_NUMBER, .max = 99},
	{0},
};

bool api_set_thresholds(struct api_call *c)
{
	const Pb__Pool *pool = c->type == &api_pool ? c->object->pb : NULL;
	struct ash_thresholds t = ash_thresholds_of(gw_view_system(c->r->view)->pb, pool);
	Pb__CmdThresholds cmd = PB__CMD_THRESHOLDS__INIT;

	cmd.pool = pool ? pool->id : 0;
	cmd.high_pct = number_or(c, api_threshold_params[0].key, t.high_pct);
	cmd.critical_pct = number_or(c, api_threshold_params[1].key, t.critical_pct);
	if (!cmd.high_pct || cmd.high_pct >= cmd.critical_pct)
		return gw_fail(c->r, 500, GW_E_THRESHOLD,
			       "The high threshold must be positive and below the critical one");
	if (cmd.high_pct == t.high_pct && cmd.critical_pct == t.critical_pct &&
	    !api_has_feature(c->r, ASH_GATE_SETTINGS))
		return api_already_set(c);
	return api_command(c, PB__COMMAND__C_THRESHOLDS, &cmd);
}

#define WRITE_HANDLING(needed)                                                                     \
	{                                                                                          \
		"rmcacheWriteHandlingMode", API_CHOICE, .required = (needed),                      \
							.choices = "Passthrough|Cached",           \
							.stores = "rmcacheWriteHandlingMode"       \
	}
#define COMPRESSION(needed)                                                                        \
	{                                                                                          \
		"compressionMethod", API_CHOICE, .required = (needed), .choices = "None|Invalid",  \
						 .only = "None|Invalid",                           \
						 .stores = "compressionMethod"                     \
	}
#define ALWAYS_ON(key)                                                                             \
	{                                                                                          \
		key, API_BOOL, .only = "true",                                                     \
			       .why = "throttle it with an I/O priority policy instead"            \
	}
#define OPTIONAL_FLAG(key)                                                                         \
	{                                                                                          \
		key, API_BOOL, .stores = (key)                                                     \
	}

static const struct api_param create_params[] = {
	{"protectionDomainId", API_ID, .required = true, .of = &api_domain},
	{"name", .type = API_NAME},
	{"sparePercentage", API_NUMBER, .max = 90},
	{"pgCount", .type = API_NUMBER},
	{"dataLayout", .only = "MediumGranularity"},
	{"backgroundScannerMode", API_CHOICE, .choices = "Disabled|DeviceOnly|DataComparison",
	 .stores = "backgroundScannerMode"},
	{"numOfParallelRebuildRebalanceJobsPerDevice", API_NUMBER, .max = 10,
	 .stores = "numOfParallelRebuildRebalanceJobsPerDevice"},
	COMPRESSION(false),
	{"mediaType", API_CHOICE, .choices = API_POOL_MEDIA},
	WRITE_HANDLING(false),
	API_ACCELERATION(false),
	OPTIONAL_FLAG("checksumEnabled"),
	OPTIONAL_FLAG("zeroPaddingEnabled"),
	OPTIONAL_FLAG("fragmentationEnabled"),
	{"useRmcache", .type = API_BOOL},
	OPTIONAL_FLAG("useRfcache"),
	ALWAYS_ON("rebuildEnabled"),
	ALWAYS_ON("rebalanceEnabled"),
	{0},
};

static const struct api_param policy_params[] = {
	{"policy", API_CHOICE, .required = true,
	 .choices =
		 "unlimited|limitNumOfConcurrentIos|favorAppIos|dynamicBwThrottling|latencyTarget|share"},
	{"numOfConcurrentIosPerDevice", API_NUMBER, .max = 1024},
	{"bwLimitPerDeviceInKbps", .type = API_NUMBER},
	{"appIopsPerDeviceThreshold", .type = API_NUMBER},
	{"appBwPerDeviceThresholdInKbps", .type = API_NUMBER},
	{"quietPeriodInMsec", API_NUMBER, .max = 86400000},
	{"maxP99InUsec", API_NUMBER, .max = 10000000},
	{"minBwPerDeviceInKbps", .type = API_NUMBER},
	{"sharePercent", API_NUMBER, .max = ASH_SHARE_MAX},
	{0},
};

#define STORED_POLICY(prefix)                                                                      \
	API_PARAMS({"policy", API_CHOICE, .required = true,                                        \
		    .choices = "unlimited|limitNumOfConcurrentIos|favorAppIos",                    \
		    .stores = prefix "IoPriorityPolicy"},                                          \
		   {"numOfConcurrentIosPerDevice", API_NUMBER, .max = 1024,                        \
		    .stores = prefix "IoPriorityNumOfConcurrentIosPerDevice"},                     \
		   {"bwLimitPerDeviceInKbps", API_NUMBER,                                          \
		    .stores = prefix "IoPriorityBwLimitPerDeviceInKbps"})
#define CHECKSUM_TUNING                                                                            \
	{"validateOnRead", API_BOOL, .stores = "persistentChecksumValidateOnRead"},                \
	{                                                                                          \
		"builderLimitInKb", API_NUMBER, .stores = "persistentChecksumBuilderLimitKb"       \
	}

static const struct api_action actions[] = {
	{"removeStoragePool", remove_pool, NULL},
	{"setStoragePoolName", api_rename, API_NEW_NAME("name")},
	{"setSparePercentage", set_spare,
	 API_PARAMS({"sparePercentage", API_NUMBER, .required = true, .max = 90})},
	{"setCapacityAlertThresholds", api_set_thresholds, api_threshold_params},
	{"setRebuildIoPriorityPolicy", set_rebuild_policy, policy_params},
	{"setRebalanceIoPriorityPolicy", set_rebalance_policy, policy_params},
	{"setVTreeMigrationIoPriorityPolicy", store_policy, STORED_POLICY("vtreeMigration")},
	{"setProtectedMaintenanceModeIoPriorityPolicy", store_policy,
	 STORED_POLICY("protectedMaintenanceMode")},
	{"enableBackgroundDeviceScanner", enable_scrub,
	 API_PARAMS({"scannerMode", API_CHOICE, .choices = "DeviceOnly|DataComparison",
		     .stores = "backgroundScannerMode"},
		    {"bandwidthLimitKBps", .type = API_NUMBER})},
	{"disableBackgroundDeviceScanner", disable_scrub,
	 API_PARAMS({"bandwidthLimitKBps", .type = API_NUMBER})},
	{"setRebuildEnabled", api_already_set, API_PARAMS(ALWAYS_ON("rebuildEnabled"))},
	{"setRebalanceEnabled", api_already_set, API_PARAMS(ALWAYS_ON("rebalanceEnabled"))},
	{"setMediaType", api_set_pool_media,
	 API_PARAMS({"mediaType", API_CHOICE, .required = true, .choices = API_POOL_MEDIA},
		    {"overrideDeviceConfiguration", .type = API_BOOL},
		    {"overrideDevicesMediaType", .type = API_BOOL})},
	{"setZeroPaddingPolicy", API_STORES(API_FLAG("zeroPadEnabled", "zeroPaddingEnabled"))},
	{"setChecksumEnabled", API_STORES(API_FLAG("checksumEnabled", "checksumEnabled"))},
	{"enablePersistentChecksum",
	 API_STORES(API_IMPLIES("persistentChecksumEnabled", "true"), CHECKSUM_TUNING)},
	{"disablePersistentChecksum",
	 API_STORES(API_IMPLIES("persistentChecksumEnabled", "false"))},
	{"modifyPersistentChecksum", API_STORES(CHECKSUM_TUNING)},
	{"setUseRmcache", api_set_pool_ram_cache,
	 API_PARAMS({"useRmcache", API_BOOL, .required = true})},
	{"setRmcacheWriteHandlingMode", API_STORES(WRITE_HANDLING(true))},
	{"enableRfcache", API_RFCACHE_SWITCH("useRfcache", "true")},
	{"disableRfcache", API_RFCACHE_SWITCH("useRfcache", "false")},
	{"enableFragmentation", API_STORES(API_IMPLIES("fragmentationEnabled", "true"))},
	{"disableFragmentation", API_STORES(API_IMPLIES("fragmentationEnabled", "false"))},
	{"setExternalAccelerationType", API_STORES(API_ACCELERATION(true))},
	{"modifyCompressionMethod", API_STORES(COMPRESSION(true))},
	{"setRebuildRebalanceParallelism",
	 API_STORES({"limit", API_NUMBER, .required = true, .max = 10,
		     .stores = "numOfParallelRebuildRebalanceJobsPerDevice"})},
	{"setReplicationJournalCapacity",
	 API_STORES({"replicationJournalCapacityMaxRatio", API_NUMBER, .required = true, .max = 100,
		     .stores = "replicationCapacityMaxRatio"})},
	{0},
};

const struct api_type api_pool = {
	.name = "StoragePool",
	.noun = "Storage Pool",
	.kind = GW_KIND(POOL),
	.not_found = GW_E_POOL_NOT_FOUND,
	.exists = GW_E_POOL_EXISTS,
	.describe = describe,
	.children = API_CHILDREN("Volume", "VTree", "Device", "SpSds"),
	.create = {"create", create, create_params},
	.actions = actions,
};
