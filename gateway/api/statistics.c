// SPDX-License-Identifier: MIT
/* ScaleIO statistics. Capacities count both replicas unless their name starts with "net". */
#include <string.h>

#include "gateway/api/api_int.h"

#define PROPERTY_NAME_MAX 80

struct stats {
	struct gw_request *r;
	const struct gw_object *owner;
	json_t *json;
	struct {
		uint64_t ops, bytes, latency_us;
	} io[ASH_IOSTAT_OPS];
};

static bool owns(const struct stats *s, Pb__Kind kind, const struct gw_object *o)
{
	return gw_view_belongs(s->r->view, kind, o, s->owner->id);
}

static void add(struct stats *s, const char *key, uint64_t value)
{
	gw_set_number(s->json, key, json_integer_value(json_object_get(s->json, key)) + value);
}

static void add_kib(struct stats *s, const char *key, uint64_t bytes)
{
	add(s, key, bytes >> 10);
}

/* For latencies, the weight is in microseconds. */
static json_t *bwc(uint64_t ops, uint64_t weight)
{
	return json_pack("{s:i, s:I, s:I}", "numSeconds", 1, "totalWeightInKb", (json_int_t)weight,
			 "numOccured", (json_int_t)ops);
}

static void add_io(struct stats *s, uint64_t id)
{
	for (unsigned op = 0; op < ASH_IOSTAT_OPS; op++) {
		const Pb__IoCounter *c = ash_iostat_find(&s->r->sample->rates, id, op);

		s->io[op].ops += c->ops;
		s->io[op].bytes += c->bytes;
		s->io[op].latency_us += c->latency_us;
	}
}

static void set_io(struct stats *s, Pb__IoOp op, const char *bandwidth, const char *latency)
{
	gw_set(s->json, bandwidth, bwc(s->io[op].ops, s->io[op].bytes >> 10));
	if (latency)
		gw_set(s->json, latency, bwc(s->io[op].ops, s->io[op].latency_us));
}

static void set_mean_latency(struct stats *s, Pb__IoOp op, const char *key)
{
	add(s, key, s->io[op].ops ? s->io[op].latency_us / s->io[op].ops : 0);
}

static void set_members(struct stats *s, Pb__Kind kind, const char *count, const char *list)
{
	json_t *ids = json_array();

	GW_EACH(s->r->view, kind, o)
		if (owns(s, kind, o))
			json_array_append_new(ids, gw_json_id(o->id));
	add(s, count, json_array_size(ids));
	gw_set(s->json, list, ids);
}

static void add_devices(struct stats *s)
{
	GW_EACH(s->r->view, GW_KIND(DEVICE), o) {
		const Pb__DeviceStats *d = gw_sample_device(s->r->sample, o->id);
		const Pb__Device *device = o->pb;
		bool up = device->state == PB__DEVICE_STATE__DEVICE_UP;

		if (!owns(s, GW_KIND(DEVICE), o))
			continue;
		add_io(s, o->id);
		add_kib(s, "maxCapacityInKb", device->capacity);
		add_kib(s, "capacityLimitInKb", device->capacity);
		if (!d)
			continue;
		add_kib(s, "capacityInUseInKb", d->used);
		add_kib(s, up ? "unusedCapacityInKb" : "unreachableUnusedCapacityInKb",
			d->free > d->kept ? d->free - d->kept : 0);
		add(s, "fixedReadErrorCount", d->repaired);
		add(s, "BackgroundScannedInMB", d->scrub_done >> 20);
		add(s, "backgroundScanCompareErrorCount", d->scrub_differing);
	}
	set_members(s, GW_KIND(DEVICE), "numOfDevices", "deviceIds");
	set_io(s, PB__IO_OP__IO_READ, "primaryReadBwc", "targetReadLatency");
	set_io(s, PB__IO_OP__IO_WRITE, "primaryWriteBwc", "targetWriteLatency");
	set_io(s, PB__IO_OP__IO_DEVICE_READ, "totalReadBwc", NULL);
	set_io(s, PB__IO_OP__IO_DEVICE_WRITE, "totalWriteBwc", NULL);
	set_mean_latency(s, PB__IO_OP__IO_DEVICE_READ, "avgReadLatencyInMicrosec");
	set_mean_latency(s, PB__IO_OP__IO_DEVICE_WRITE, "avgWriteLatencyInMicrosec");
}

static void add_volume(struct stats *s, const Pb__Volume *v)
{
	uint64_t allocated = gw_sample_allocated_bytes(s->r->sample, v->id);
	size_t mappings;

	gw_view_mappings(s->r->view, v->id, &mappings);
	add(s, "numOfUnmappedVolumes", !mappings);
	add(s, v->thin ? "numOfThinBaseVolumes" : "numOfThickBaseVolumes", 1);
	add_kib(s, v->thin ? "thinCapacityAllocatedInKb" : "thickCapacityInUseInKb", 2 * v->size);
	add_kib(s, "thinCapacityInUseInKb", v->thin ? 2 * allocated : 0);
	add_kib(s, "volumeAddressSpaceInKb", v->size);
	add_kib(s, "netProvisionedAddressesInKb", allocated);
	add_kib(s, "netUserDataCapacityInKb", allocated);
	add_kib(s, "userDataCapacityInKb", 2 * allocated);
}

/* The bytes in each protection state are estimated from its share of the PGs. */
static void add_pool(struct stats *s, const Pb__PoolStatus *p)
{
	const Pb__CapacityUse *c = p->capacity;
	uint64_t per_pg = p->pgs ? 2 * c->used / p->pgs : 0;

	add_kib(s, "spareCapacityInKb", c->spare);
	add_kib(s, "netCapacityInUseInKb", c->usable - c->free);
	add_kib(s, "netUnusedCapacityInKb", c->free);
	add_kib(s, "capacityAvailableForVolumeAllocationInKb", c->free);
	add_kib(s, "volumeAllocationLimitInKb", c->free);
	add_kib(s, "protectedCapacityInKb",
		per_pg * (p->pgs - p->degraded_pgs - p->failed_pgs - p->maintenance_pgs));
	add_kib(s, "degradedHealthyCapacityInKb", per_pg * p->degraded_pgs / 2);
	add_kib(s, "degradedFailedCapacityInKb", per_pg * p->degraded_pgs / 2);
	add_kib(s, "inMaintenanceCapacityInKb", per_pg * p->maintenance_pgs);
	add_kib(s, "failedCapacityInKb", per_pg * p->failed_pgs);
}

static void add_work(struct stats *s, const char *kind, const char *left, const char *reads,
		     const char *writes)
{
	uint64_t bytes_per_s = 0;

	GW_EACH(s->r->view, GW_KIND(POOL), o) {
		const Pb__Work *w = gw_sample_work(s->r->sample, o->id, kind);

		if (!owns(s, GW_KIND(POOL), o))
			continue;
		bytes_per_s += w->bytes_per_s;
		add_kib(s, left, w->bytes_left);
		add_kib(s, "movingCapacityInKb", w->bytes_left);
	}
	gw_set(s->json, reads, bwc(0, bytes_per_s >> 10));
	gw_set(s->json, writes, bwc(0, bytes_per_s >> 10));
}

static void add_pools(struct stats *s)
{
	GW_EACH(s->r->view, GW_KIND(POOL), o) {
		const Pb__PoolStatus *p = gw_sample_pool(s->r->sample, o->id);

		if (p && p->capacity && owns(s, GW_KIND(POOL), o))
			add_pool(s, p);
	}
	GW_EACH(s->r->view, GW_KIND(VOLUME), o)
		if (owns(s, GW_KIND(VOLUME), o))
			add_volume(s, o->pb);
	add_work(s, "rebuild", "fwdRebuildCapacityInKb", "fwdRebuildReadBwc", "fwdRebuildWriteBwc");
	add_work(s, "rebalance", "rebalanceCapacityInKb", "rebalanceReadBwc", "rebalanceWriteBwc");
	set_members(s, GW_KIND(VOLUME), "numOfVolumes", "volumeIds");
	set_members(s, GW_KIND(VOLUME), "numOfVtrees", "vtreeIds");
	/* Older clients use this misspelling. */
	json_object_set(s->json, "thinCapacityAllocatedInKm",
			json_object_get(s->json, "thinCapacityAllocatedInKb"));
}

static void set_mapped_sdcs(struct stats *s)
{
	size_t count;
	const Pb__Mapping *const *mappings = gw_view_mappings(s->r->view, s->owner->id, &count);
	json_t *ids = json_array();

	for (size_t i = 0; i < count; i++)
		json_array_append_new(ids, gw_json_id(mappings[i]->sdc));
	gw_set(s->json, "mappedSdcIds", ids);
	add(s, "numOfMappedSdcs", count);
}

static void collect(struct stats *s, const struct api_type *type)
{
	if (type->kind == GW_KIND(VOLUME) || type == &api_sdc)
		add_io(s, s->owner->id);
	else
		add_devices(s);
	set_io(s, PB__IO_OP__IO_READ, "userDataReadBwc", "userDataSdcReadLatency");
	set_io(s, PB__IO_OP__IO_WRITE, "userDataWriteBwc", "userDataSdcWriteLatency");
	set_io(s, PB__IO_OP__IO_TRIM, "userDataTrimBwc", "userDataSdcTrimLatency");
	if (type == &api_volume) {
		set_mapped_sdcs(s);
	} else if (type == &api_vtree) {
		add(s, "numOfVolumes", 1);
		add_volume(s, s->owner->pb);
	} else if (type == &api_sdc) {
		set_members(s, GW_KIND(VOLUME), "numOfMappedVolumes", "volumeIds");
	} else if (type == &api_pool) {
		add_pools(s);
	} else if (type == &api_system || type == &api_domain) {
		add_pools(s);
		set_members(s, GW_KIND(DOMAIN), "numOfProtectionDomains", "protectionDomainIds");
		set_members(s, GW_KIND(POOL), "numOfStoragePools", "storagePoolIds");
		set_members(s, GW_KIND(FAULT_SET), "numOfFaultSets", "faultSetIds");
		set_members(s, GW_KIND(SDS), "numOfSds", "sdsIds");
		set_members(s, GW_KIND(SDC), "numOfSdc", "sdcIds");
	}
}

/* Clients ask for hundreds of counters of features that Ashlar lacks, and decode them strictly. */
static json_t *zero_of(const char *name)
{
	if (strstr(name, "Bwc") || (strstr(name, "Latency") && !strstr(name, "LatencyIn")))
		return bwc(0, 0);
	return strstr(name, "Ids") ? json_array() : json_integer(0);
}

json_t *api_statistics(struct gw_request *r, const struct api_type *type, const struct gw_object *o,
		       const json_t *properties)
{
	json_auto_t *all = json_object();
	json_auto_t *result = properties ? json_object() : json_incref(all);
	struct stats s = {.r = r, .owner = o, .json = all};

	collect(&s, type);
	if (!properties && type != &api_sdc)
		properties =
			json_object_get(api_catalog, type == &api_volume ? "volumeStatistics"
									 : "capacityStatistics");
	for (size_t i = 0; i < json_array_size(properties); i++) {
		const char *name = json_string_value(json_array_get(properties, i));
		json_t *value = json_object_get(all, name);

		if (!name || strlen(name) > PROPERTY_NAME_MAX) {
			gw_fail(r, 400, GW_E_SYNTAX, "properties must be a list of names");
			return NULL;
		}
		gw_set(result, name, value ? json_incref(value) : zero_of(name));
	}
	return json_incref(result);
}
