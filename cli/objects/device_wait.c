// SPDX-License-Identifier: MIT
/* Waits until the SDS has formatted a device that was added, or tells why it could not. */
#include <string.h>

#include "cli/core/cli.h"

static const Pb__Device *find(const Pb__Map *map, uint64_t id)
{
	for (size_t i = 0; i < map->n_devices; i++)
		if (map->devices[i]->id == id)
			return map->devices[i];
	return NULL;
}

/* The newest word about the device; the map has its state only. */
static struct ash_error why_failed(const struct cli_args *a, const char *device)
{
	struct ash_error err, ret;
	Pb__Reply *reply = cli_query(a, "events", &err);
	const char *message = "its SDS could not open it; see that server's log";
	char object[80];

	snprintf(object, sizeof(object), "device:%s", device);
	for (size_t i = 0; reply && i < reply->query->n_events; i++) {
		const Pb__Event *e = reply->query->events[i];

		if (!strcmp(e->code, "DEVICE_FAILED") && !strcmp(e->object, object))
			message = e->message;
	}
	ret = ash_error_make(ASH_E_STATE, "%.400s", message);
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
	return ret;
}

/* One that was never opened holds nothing, and would be in the way of the next attempt. */
static bool take_back(const struct cli_args *a, const Pb__Device *device)
{
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	if (device->incarnation)
		return false;
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = device->id;
	reply = cli_change(a, PB__COMMAND__C_REMOVE, &c, &err);
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
	return reply;
}

static struct ash_error refused(const struct cli_args *a, const Pb__Device *device)
{
	struct ash_error err = why_failed(a, device->name);

	if (take_back(a, device))
		return err;
	return ash_error_make(ASH_E_STATE,
			      "%.400s; `ashlar device remove --device %s` clears the entry",
			      err.message, device->name);
}

/* True when it is decided; then *ret_err tells what. */
static bool decided(const struct cli_args *a, const Pb__Map *map, uint64_t id,
		    struct ash_error *ret_err)
{
	const Pb__Device *device = find(map, id);

	*ret_err = ash_error_ok();
	if (!device)
		*ret_err = ash_error_make(ASH_E_NOT_FOUND, "the device was removed meanwhile");
	else if (device->state == PB__DEVICE_STATE__DEVICE_FAILED)
		*ret_err = refused(a, device);
	else if (device->state == PB__DEVICE_STATE__DEVICE_ADDING)
		return false;
	return true;
}

struct ash_error cli_device_wait(const struct cli_args *a, uint64_t id)
{
	struct ash_error err;
	bool done;

	do {
		Pb__Reply *reply = cli_query_layout(a, "map", &err);

		if (!reply)
			return err;
		done = decided(a, reply->query->map, id, &err);
		pb__reply__free_unpacked(reply, NULL);
	} while (!done && cli_pause(a));
	if (!done)
		err = ash_error_make(ASH_E_UNREACHABLE,
				     "the device was added, but its SDS has not formatted it "
				     "after %u s; the disk is large or the SDS is down (see "
				     "`ashlar device list`, `ashlar sds list`)",
				     a->timeout_ms / 1000);
	return err;
}
