// SPDX-License-Identifier: MIT
/* Volume and its mappings. Snapshots and clones are volumes too. */
#include <stdlib.h>
#include <string.h>

#include "common/base/gate.h"
#include "common/shared/limiter.h"
#include "gateway/api/api_int.h"

#define GRANULE_GIB 8
#define VOLUME_MAX_KIB (API_VOLUME_MAX_GIB << 20)

static bool is_version_2_client(const struct gw_request *r)
{
	const char *version = r->accept ? strstr(r->accept, "version=") : NULL;

	return version && strtoul(gw_after(version, "version="), NULL, 10) < 3;
}

static json_t *mapping_json(struct gw_request *r, const Pb__Mapping *m, uint64_t size)
{
	static const Pb__Limits none = PB__LIMITS__INIT;
	const Pb__Limits *l = m->limits ? m->limits : &none;
	json_t *json = json_object();

	gw_set_id(json, "sdcId", m->sdc);
	gw_set(json, "sdcIp", gw_sdc_ip(r, m->sdc));
	gw_set_number(json, "limitIops",
		      ash_limit_for(l->iops, l->iops_per_gib, size, ASH_LIMIT_IOPS_MIN));
	gw_set_number(
		json, "limitBwInMbps",
		ash_limit_for(l->bytes_per_s, l->bytes_per_s_per_gib, size, ASH_LIMIT_BYTES_MIN) >>
			20);
	if (is_version_2_client(r)) /* pyscaleio rejects any other member */
		return json;
	gw_set(json, "sdcName", gw_json_name(gw_view_name(r->view, GW_KIND(SDC), m->sdc)));
	gw_set_text(json, "accessMode", m->read_only ? "ReadOnly" : "ReadWrite");
	gw_set_text(json, "hostType", "SdcHost");
	gw_set_bool(json, "isDirectBufferMapping", false);
	return json;
}

json_t *gw_mappings_json(struct gw_request *r, const Pb__Volume *volume)
{
	size_t count;
	const Pb__Mapping *const *mappings = gw_view_mappings(r->view, volume->id, &count);
	json_t *list = count ? json_array() : json_null();

	for (size_t i = 0; i < count; i++)
		json_array_append_new(list, mapping_json(r, mappings[i], volume->size));
	return list;
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Volume *volume = pb;
	const char *provisioning = volume->thin ? "ThinProvisioned" : "ThickProvisioned";

	gw_set_number(json, "creationTime", volume->created_unix_s);
	gw_set_number(json, "sizeInKb", volume->size >> 10);
	gw_set_text(json, "volumeType", volume->type ? "Snapshot" : provisioning);
	gw_set_id(json, "storagePoolId", volume->pool);
	gw_set_id(json, "vtreeId", volume->vtree);
	gw_set_id(json, "ancestorVolumeId", volume->parent);
	gw_set_id(json, "consistencyGroupId", volume->group);
	gw_set_id(json, "snplIdOfSourceVolume", volume->source_policy);
	gw_set_id(json, "snplIdOfAutoSnapshot", volume->policy);
	gw_set_text(json, "accessModeLimit", volume->read_only ? "ReadOnly" : "ReadWrite");
	gw_set_number(json, "secureSnapshotExpTime", volume->secure_until_unix_s);
	gw_set_bool(json, "lockedAutoSnapshot", volume->locked);
	gw_set_bool(json, "notGenuineSnapshot", volume->modified);
	gw_set(json, "mappedSdcInfo", gw_mappings_json(r, volume));
}

static bool create(struct api_call *c)
{
	uint64_t size =
		(api_number(c, "volumeSizeInKb") << 10) + api_number(c, "volumeSizeInGb") * API_GIB;
	uint64_t exact = api_number(c, "exactSizeInKb") << 10, granule = GRANULE_GIB * API_GIB;
	Pb__CmdVolumeAdd cmd = PB__CMD_VOLUME_ADD__INIT;

	if (!!api_number(c, "volumeSizeInKb") + !!api_number(c, "volumeSizeInGb") + !!exact != 1)
		return gw_fail(
			c->r, 400, GW_E_SYNTAX,
			"Exactly one of volumeSizeInKb, volumeSizeInGb and exactSizeInKb must be positive");
	cmd.name = api_new_name(c);
	cmd.pool = api_number(c, "storagePoolId");
	cmd.size = exact ? exact : (size + granule - 1) / granule * granule;
	cmd.thin = api_number(c, "volumeType");
	return api_create(c, PB__COMMAND__C_VOLUME_ADD, &cmd);
}

bool api_volume_refusal(struct api_call *c)
{
	if (c->refusal == ASH_E_IN_USE && api_refusal_says(c, "is mapped"))
		return gw_fail(c->r, 500, GW_E_VOLUME_MAPPED, "Volume is mapped");
	return c->refusal == ASH_E_NOT_FOUND && api_fail_not_found(c->r, &api_volume);
}

/* A cluster without the snapshot feature knows only the plain removal. */
static bool remove_volume(struct api_call *c)
{
	const Pb__System *sys = gw_view_system(c->r->view)->pb;
	Pb__CmdVolumeDelete cmd = PB__CMD_VOLUME_DELETE__INIT;

	cmd.volume = c->object->id;
	cmd.mode = (Pb__DeleteMode)api_number(c, "removeMode");
	if (cmd.mode && (sys->features & ASH_GATE_SNAPSHOTS))
		return api_command(c, PB__COMMAND__C_VOLUME_DELETE, &cmd) || api_volume_refusal(c);
	return cmd.mode == PB__DELETE_MODE__DELETE_DESCENDANTS_ONLY || api_remove(c) ||
	       api_volume_refusal(c);
}

static bool resize(struct api_call *c)
{
	uint64_t gib = api_number(c, "sizeInGB"), exact = api_number(c, "exactSizeInKb") << 10;
	Pb__CmdVolumeSet cmd = PB__CMD_VOLUME_SET__INIT;

	if (!gib == !exact || gib % GRANULE_GIB)
		return gw_fail(c->r, 400, GW_E_SYNTAX,
			       "Give either sizeInGB, a positive multiple of %d, or exactSizeInKb",
			       GRANULE_GIB);
	cmd.volume = c->object->id;
	cmd.size = exact ? exact : gib * API_GIB;
	if (cmd.size < ((const Pb__Volume *)c->object->pb)->size)
		return gw_fail(c->r, 500, GW_E_SHRINK, "Volume capacity can only be increased");
	return api_command(c, PB__COMMAND__C_VOLUME_SET, &cmd);
}

/* The flag is set by its presence, as in "allSdcs": "". A named SDC takes precedence. */
static bool wants_all_sdcs(const struct api_call *c)
{
	const char *text = json_string_value(json_object_get(c->r->body, "allSdcs"));

	return !api_has(c, "sdcId") && !api_has(c, "guid") &&
	       ((text && !*text) || api_number(c, "allSdcs"));
}

/* 0 after setting the error response. */
static uint64_t named_sdc(struct api_call *c)
{
	const struct gw_object *o = NULL;

	if (api_has(c, "sdcId"))
		return api_number(c, "sdcId");
	if (api_has(c, "guid"))
		o = api_sdc_by_guid(c->r, api_text(c, "guid"));
	else if (wants_all_sdcs(c))
		gw_fail(c->r, 500, GW_E_UNSUPPORTED,
			"Ashlar does not support allSdcs for this action");
	else
		gw_fail(c->r, 400, GW_E_SYNTAX, "Missing parameter sdcId or guid");
	return o ? o->id : 0;
}

static bool fail_not_mapped(struct api_call *c)
{
	return gw_fail(c->r, 500, GW_E_NOT_MAPPED, "The volume is not mapped to SDC");
}

/* OpenStack always allows multiple mappings. Sharing makes flushes costlier, so try without. */
static bool map(struct api_call *c)
{
	Pb__CmdMap cmd = PB__CMD_MAP__INIT;

	cmd.volume = c->object->id;
	cmd.sdc = named_sdc(c);
	cmd.read_only = api_has(c, "accessMode") ? api_number(c, "accessMode") != 0
						 : ((const Pb__Volume *)c->object->pb)->read_only;
	if (!cmd.sdc)
		return false;
	api_command(c, PB__COMMAND__C_MAP, &cmd);
	if (c->refusal == ASH_E_IN_USE && api_number(c, "allowMultipleMappings")) {
		gw_clear_error(c->r);
		cmd.shared = true;
		api_command(c, PB__COMMAND__C_MAP, &cmd);
	}
	if (c->refusal == ASH_E_EXISTS)
		return gw_fail(c->r, 500, GW_E_ALREADY_MAPPED,
			       "The volume is already mapped to this SDC");
	if (c->refusal == ASH_E_IN_USE)
		return gw_fail(
			c->r, 500, GW_E_SINGLE_MAPPING,
			"The volume is mapped to another SDC and multiple mappings were not allowed");
	return !c->refusal;
}

static bool unmap_from(struct api_call *c, uint64_t sdc)
{
	Pb__CmdUnmap cmd = PB__CMD_UNMAP__INIT;

	cmd.volume = c->object->id;
	cmd.sdc = sdc;
	api_command(c, PB__COMMAND__C_UNMAP, &cmd);
	return c->refusal == ASH_E_NOT_FOUND ? fail_not_mapped(c) : !c->refusal;
}

static bool unmap(struct api_call *c)
{
	size_t count;
	const Pb__Mapping *const *mappings = gw_view_mappings(c->r->view, c->object->id, &count);

	if (!wants_all_sdcs(c)) {
		uint64_t sdc = named_sdc(c);

		return sdc && unmap_from(c, sdc);
	}
	for (size_t i = 0; i < count; i++) {
		if (!unmap_from(c, mappings[i]->sdc) && c->refusal != ASH_E_NOT_FOUND)
			return false;
		gw_clear_error(c->r);
	}
	return true;
}

static bool set_limits(struct api_call *c)
{
	uint64_t sdc = named_sdc(c);
	const Pb__Mapping *m = gw_view_mapping(c->r->view, c->object->id, sdc);
	Pb__CmdMapSet cmd = PB__CMD_MAP_SET__INIT;
	Pb__Limits limits = PB__LIMITS__INIT;

	if (!m)
		return sdc && fail_not_mapped(c);
	cmd.mapping = m->id;
	cmd.limits = &limits;
	/* A per-GiB limit would override the one given here, so it is cleared. */
	cmd.has_iops = cmd.has_iops_per_gib = api_has(c, "iopsLimit");
	cmd.has_bytes_per_s = cmd.has_bytes_per_s_per_gib = api_has(c, "bandwidthLimitInKbps");
	limits.iops = api_number(c, "iopsLimit");
	limits.bytes_per_s = api_number(c, "bandwidthLimitInKbps") << 10;
	if (!cmd.has_iops && !cmd.has_bytes_per_s)
		return gw_fail(c->r, 400, GW_E_SYNTAX,
			       "Missing parameter iopsLimit or bandwidthLimitInKbps");
	if (limits.iops && limits.iops <= ASH_LIMIT_IOPS_MIN)
		return gw_fail(c->r, 500, GW_E_RANGE, "iopsLimit must be 0 or above %llu",
			       ASH_LIMIT_IOPS_MIN);
	if (limits.bytes_per_s % (1 << 20))
		return gw_fail(c->r, 500, GW_E_RANGE,
			       "bandwidthLimitInKbps must be a multiple of 1024");
	return api_command(c, PB__COMMAND__C_MAP_SET, &cmd);
}

static const struct api_param create_params[] = {
	{"storagePoolId", API_ID, .required = true, .of = &api_pool},
	{"name", .type = API_NAME},
	{"volumeSizeInKb", API_NUMBER, .max = VOLUME_MAX_KIB},
	{"volumeSizeInGb", API_NUMBER, .max = API_VOLUME_MAX_GIB},
	{"exactSizeInKb", API_NUMBER, .max = VOLUME_MAX_KIB},
	{"volumeType", API_CHOICE, .choices = "ThickProvisioned|ThinProvisioned"},
	{"compressionMethod", .only = "None|Invalid"},
	{"useRmcache", API_BOOL, .only = "false"},
	{0},
};

static const struct api_param map_params[] = {
	{"sdcId", API_ID, .of = &api_sdc},
	{"guid", .type = API_TEXT},
	{"allowMultipleMappings", .type = API_BOOL},
	{"accessMode", API_CHOICE, .choices = API_ACCESS_MODES},
	{0},
};

static const struct api_param limit_params[] = {
	{"sdcId", API_ID, .of = &api_sdc},
	{"guid", .type = API_TEXT},
	{"iopsLimit", .type = API_NUMBER},
	{"bandwidthLimitInKbps", .type = API_NUMBER},
	{0},
};

static const struct api_action actions[] = {
	{"removeVolume", remove_volume,
	 API_PARAMS({"removeMode", API_CHOICE,
		     .choices = "ONLY_ME|INCLUDING_DESCENDANTS|DESCENDANTS_ONLY|WHOLE_VTREE"})},
	{"setVolumeSize", resize,
	 API_PARAMS({"sizeInGB", API_NUMBER, .max = API_VOLUME_MAX_GIB},
		    {"exactSizeInKb", API_NUMBER, .max = VOLUME_MAX_KIB})},
	{"setVolumeName", api_rename, API_NEW_NAME("newName")},
	{"addMappedSdc", map, map_params},
	{"removeMappedSdc", unmap,
	 API_PARAMS({"sdcId", API_ID, .of = &api_sdc}, {"guid", .type = API_TEXT},
		    {"allSdcs", .type = API_BOOL})},
	{"setMappedSdcLimits", set_limits, limit_params},
	{"overwriteVolumeContent", api_revert,
	 API_PARAMS({"srcVolumeId", API_ID, .required = true, .of = &api_volume})},
	{"setVolumeAccessModeLimit", api_set_snapshot,
	 API_PARAMS(
		 {"accessModeLimit", API_CHOICE, .required = true, .choices = API_ACCESS_MODES})},
	{"setSnapshotSecurity", api_set_snapshot,
	 API_PARAMS({"retentionPeriodInMin", API_NUMBER, .required = true})},
	{"lockAutoSnapshot", api_set_snapshot, NULL},
	{"unlockAutoSnapshot", api_set_snapshot, NULL},
	{"setVolumeUseRmcache", api_already_set,
	 API_PARAMS({"useRmcache", API_BOOL, .required = true, .only = "false"})},
	{0},
};

const struct api_type api_volume = {
	.name = "Volume",
	.noun = "volume",
	.kind = GW_KIND(VOLUME),
	.not_found = GW_E_VOLUME_NOT_FOUND,
	.describe = describe,
	.create = {"create", create, create_params},
	.actions = actions,
};
