// SPDX-License-Identifier: MIT
/* Device. */
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/size.h"
#include "gateway/scaleio/scaleio_int.h"

#define OPEN_WAIT_NS 20000000000ull
#define POLL_NS 100000000

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Device *d = pb;
	bool adding = d->state == PB__DEVICE_STATE__DEVICE_ADDING;
	const char *state = adding ? "InitialTest" : "Normal";
	const char *history = d->failed_unix_s ? "FailedPast" : "NeverFailed";

	api_describe_device_media(r, d, json);
	gw_set_id(json, "sdsId", d->sds);
	gw_set_id(json, "storagePoolId", d->pool);
	gw_set_text(json, "deviceCurrentPathName", d->path);
	gw_set_text(json, "deviceOriginalPathName", d->path);
	gw_set_text(json, "deviceState", d->leaving ? "RemovePending" : state);
	gw_set_text(json, "errorState",
		    adding || d->state == PB__DEVICE_STATE__DEVICE_UP ? "None" : "Error");
	gw_set_number(json, "capacityLimitInKb", d->capacity >> 10);
	gw_set_number(json, "maxCapacityInKb", d->capacity >> 10);
	gw_set_bool(json, "writeCacheActive", d->write_back);
	gw_set(json, "modelName", *d->model ? gw_json_text(d->model) : json_null());
	gw_set(json, "serialNumber", *d->serial ? gw_json_text(d->serial) : json_null());
	gw_set_bool(json, "mediaFailing", *d->out);
	gw_set_text(json, "aggregatedState",
		    d->state == PB__DEVICE_STATE__DEVICE_FAILED ? "FailedNow" : history);
}

/* Removes a device that its SDS rejected, and reports the reason from the event log. */
static bool fail_rejected(struct api_call *c, const Pb__Device *device)
{
	const char *why = "The SDS could not open the device";
	Pb__CmdRemove cmd = PB__CMD_REMOVE__INIT;
	struct ash_error err;
	Pb__Reply *reply = gw_link_query(c->r->gw->cache.link, "events", 0, &err);

	for (size_t i = 0; reply && i < reply->query->n_events; i++) {
		const Pb__Event *e = reply->query->events[i];
		const char *name = gw_after(e->object, "device:");

		if (name && !strcmp(name, device->name) && !strcmp(e->code, "DEVICE_FAILED"))
			why = e->message;
	}
	cmd.kind = GW_KIND(DEVICE);
	cmd.id = device->id;
	if (!device->incarnation)
		api_command(c, PB__COMMAND__C_REMOVE, &cmd);
	gw_fail(c->r, 500, GW_E_DEVICE_PATH, "%s", why);
	ash_pb_free(reply);
	return false;
}

static bool wait_until_open(struct api_call *c, uint64_t id)
{
	uint64_t deadline = ash_clock_ns() + OPEN_WAIT_NS;
	struct gw_request *r = c->r;

	while (ash_clock_ns() < deadline) {
		const struct gw_object *o;
		const Pb__Device *device;

		nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
		if (!api_reload(r))
			break;
		o = gw_view_find(r->view, GW_KIND(DEVICE), id);
		if (!o)
			return api_fail_not_found(r, &api_device);
		device = o->pb;
		if (device->state == PB__DEVICE_STATE__DEVICE_FAILED)
			return fail_rejected(c, device);
		if (device->state != PB__DEVICE_STATE__DEVICE_ADDING)
			return true;
	}
	gw_set_text(c->result, "note", "the SDS has not opened the device yet; poll deviceState");
	return true;
}

bool api_add_device(struct api_call *c)
{
	Pb__CmdDeviceAdd cmd = PB__CMD_DEVICE_ADD__INIT;

	cmd.name = api_text(c, "name");
	cmd.sds = api_number(c, "sdsId");
	cmd.pool = api_number(c, "storagePoolId");
	cmd.path = api_text(c, "deviceCurrentPathname");
	cmd.media = api_media_given(c);
	cmd.force = api_number(c, "forceDeviceTakeover");
	return api_create(c, PB__COMMAND__C_DEVICE_ADD, &cmd) && wait_until_open(c, c->created) &&
	       api_store_initial(c, api_settings_given(c));
}

static bool set_capacity_limit(struct api_call *c)
{
	uint64_t capacity = ((const Pb__Device *)c->object->pb)->capacity;
	char size[24];

	if (api_number(c, "capacityLimitInGB") == capacity / API_GIB)
		return api_already_set(c);
	return gw_fail(c->r, 500, GW_E_UNSUPPORTED,
		       "Ashlar uses all %s of the device; add a partition to use less",
		       ash_size_format(capacity, size, sizeof(size)));
}

const struct api_param api_device_params[] = {
	{"deviceCurrentPathname", .required = true},
	{"sdsId", API_ID, .required = true, .of = &api_sds},
	{"storagePoolId", API_ID, .required = true, .of = &api_pool},
	{"name", .type = API_NAME},
	{"forceDeviceTakeover", .type = API_BOOL},
	{"capacityLimitInKb", API_NUMBER, .only = "0", .why = "add a partition to use less"},
	{"mediaType", API_CHOICE, .choices = API_DEVICE_MEDIA},
	API_ACCELERATION(false),
	{"testMode", .only = "noTest|testAndActivate"},
	{0},
};

static const struct api_action actions[] = {
	{"removeDevice", api_remove, API_PARAMS({"forceRemove", .type = API_BOOL})},
	{"setDeviceName", api_rename, API_NEW_NAME("newName")},
	{"setMediaType", api_set_device_media,
	 API_PARAMS({"mediaType", API_CHOICE, .required = true, .choices = API_DEVICE_MEDIA})},
	{"setExternalAccelerationType", API_STORES(API_ACCELERATION(true))},
	{"setDeviceCapacityLimit", set_capacity_limit,
	 API_PARAMS({"capacityLimitInGB", API_NUMBER, .required = true})},
	{"updateDeviceOriginalPathname", api_already_set, NULL},
	{0},
};

const struct api_type api_device = {
	.name = "Device",
	.noun = "device",
	.kind = GW_KIND(DEVICE),
	.not_found = GW_E_DEVICE_NOT_FOUND,
	.exists = GW_E_DEVICE_EXISTS,
	.describe = describe,
	.create = {"create", api_add_device, api_device_params},
	.actions = actions,
};
