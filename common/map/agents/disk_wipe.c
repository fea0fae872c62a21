// SPDX-License-Identifier: MIT
/* Whether the cluster still needs a disk. The MDM decides by it, and the CLI before it asks. */
#include <string.h>

#include "common/base/disk_serial.h"
#include "common/map/agents/disks.h"

static bool is_same_uuid(const ProtobufCBinaryData *a, const ProtobufCBinaryData *b)
{
	return a->len == 16 && b->len == 16 && !memcmp(a->data, b->data, 16);
}

/*
 * For a disk whose label may be damaged, or hidden in a partition or under LUKS. It may have been
 * moved here from another server. A cache's disk is not known by its serial number.
 */
static bool may_hold(const Pb__Sds *own, const Pb__Disk *disk, const Pb__Device *dev)
{
	const Pb__Disk recorded = {.serial = dev->serial};
	bool comparable = !ash_disk_is_anonymous(disk) && !ash_disk_is_anonymous(&recorded);

	if (comparable && ash_disk_serial_may_match(disk->serial, dev->serial))
		return true;
	return own && dev->sds == own->id && (!comparable || own->n_caches);
}

static struct ash_error check_devices(const Pb__Map *map, const Pb__Sds *own, const Pb__Disk *disk)
{
	bool labelled = disk->device_uuid.len || disk->cache_uuid.len;

	for (size_t i = 0; i < map->n_devices; i++) {
		const Pb__Device *dev = map->devices[i];
		bool local = own && dev->sds == own->id;

		if ((local || disk->device_uuid.len) && ash_disk_holds(disk, dev))
			return ash_error_make(
				ASH_E_IN_USE,
				"it holds device \"%s\"; first run `ashlar device remove %s --wait`",
				dev->name, dev->name);
		if (!labelled && dev->state != PB__DEVICE_STATE__DEVICE_UP &&
		    may_hold(own, disk, dev))
			return ash_error_make(
				ASH_E_IN_USE,
				"it may hold device \"%s\", which is not up; bring that back or remove it first",
				dev->name);
	}
	return ash_error_ok();
}

static struct ash_error check_caches(const Pb__Map *map, const Pb__Sds *own, const Pb__Disk *disk)
{
	for (size_t k = 0; k < map->n_sdss; k++) {
		const Pb__Sds *sds = map->sdss[k];

		for (size_t i = 0; i < sds->n_caches; i++)
			if (is_same_uuid(&sds->caches[i]->uuid, &disk->cache_uuid) ||
			    (sds == own && ash_disk_is_at(disk, sds->caches[i]->path)))
				return ash_error_make(
					ASH_E_IN_USE,
					"it is a cache of SDS \"%s\"; see `ashlar cache remove --help`",
					sds->name);
	}
	return ash_error_ok();
}

struct ash_error ash_disk_check_wipe(const Pb__Map *map, const Pb__Sds *own, const Pb__Disk *disk)
{
	struct ash_error err = check_devices(map, own, disk);

	if (!ash_failed(&err))
		err = check_caches(map, own, disk);
	if (!ash_failed(&err) && !ash_disk_is_addable(disk) &&
	    !ash_disk_reason_is_data(disk->reason))
		err = ash_error_make(ASH_E_IN_USE, "%.200s", disk->detail);
	return err;
}
