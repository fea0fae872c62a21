// SPDX-License-Identifier: MIT
#include "common/map/agents/disks.h"

#include <inttypes.h>

#include "common/base/hash.h"

#define WORN_PCT 90
#define REALLOCATED_MANY 100 /* a few are normal in a disk's life */

bool ash_disk_is_anonymous(const Pb__Disk *disk)
{
	return !*disk->serial || !strncmp(disk->serial, "drive-", 6) ||
	       (!strncmp(disk->serial, "QM000", 5) && strlen(disk->serial) == 7);
}

static bool has_stable_path(const Pb__Disk *disk)
{
	return strstr(disk->path, "/dev/disk/by-");
}

bool ash_disk_lacks_only_serial(const Pb__Disk *disk)
{
	return !strcmp(disk->reason, "no-serial") && has_stable_path(disk);
}

bool ash_disk_is_addable(const Pb__Disk *disk)
{
	return !*disk->reason || ash_disk_lacks_only_serial(disk);
}

bool ash_disk_reason_is_data(const char *reason)
{
	static const char *const all[] = {"ashlar", "signature", "partitions",
					  "luks",   "lvm",	 "not-blank"};

	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
		if (!strcmp(reason, all[i]))
			return true;
	return false;
}

bool ash_disk_is_at(const Pb__Disk *disk, const char *path)
{
	for (size_t i = 0; i < disk->n_aliases; i++)
		if (!strcmp(path, disk->aliases[i]))
			return true;
	return !strcmp(path, disk->path) ||
	       (!strncmp(path, "/dev/", 5) && !strcmp(path + 5, disk->name));
}

const Pb__Disk *ash_disk_find(const Pb__Inventory *inventory, const char *path,
			      const ProtobufCBinaryData *name)
{
	size_t length = 0;

	while (name && length < name->len && name->data[length] != ' ')
		length++;
	for (size_t i = 0; inventory && i < inventory->n_disks; i++) {
		const Pb__Disk *disk = inventory->disks[i];

		if (length ? strlen(disk->name) == length && !memcmp(disk->name, name->data, length)
			   : ash_disk_is_at(disk, path))
			return disk;
	}
	return NULL;
}

bool ash_disk_holds(const Pb__Disk *disk, const Pb__Device *dev)
{
	if (disk->device_uuid.len == 16 && dev->uuid.len == 16)
		return !memcmp(disk->device_uuid.data, dev->uuid.data, 16);
	return dev->state == PB__DEVICE_STATE__DEVICE_UP &&
	       (ash_disk_is_at(disk, dev->path) ||
		(*disk->serial && !strcmp(disk->serial, dev->serial)));
}

static uint64_t chain(uint64_t hash, const void *data, size_t bytes)
{
	return hash * 1000003 + (bytes ? ash_hash64(data, bytes) : 0);
}

static uint64_t chain_text(uint64_t hash, const char *text)
{
	return chain(hash, text, strlen(text));
}

const char *ash_disk_key(const char *server, const Pb__Disk *disk, char text[ASH_DISK_KEY_TEXT])
{
	if (ash_disk_is_anonymous(disk) && has_stable_path(disk))
		snprintf(text, ASH_DISK_KEY_TEXT, "slot-%016" PRIx64,
			 chain_text(chain_text(0, server), disk->path));
	else
		snprintf(text, ASH_DISK_KEY_TEXT, "%s", disk->serial);
	return text;
}

const char *ash_disk_exclusion(const Pb__Agent *server, const Pb__Disk *disk,
			       char text[ASH_DISK_KEY_TEXT])
{
	ash_disk_key(server->name, disk, text);
	for (size_t i = 0; i < server->n_excluded; i++)
		if (!strcmp(server->excluded[i], text))
			return text;
	return *disk->serial && disk->excluded ? disk->serial : text;
}

uint64_t ash_disk_tag(const Pb__Disk *disk)
{
	uint64_t hash = chain_text(chain_text(disk->size, disk->path), disk->serial);

	hash = chain(hash, disk->device_uuid.data, disk->device_uuid.len);
	return chain(hash, disk->cache_uuid.data, disk->cache_uuid.len);
}

Pb__DiskCondition ash_disk_condition(const Pb__Disk *disk, char text[ASH_DISK_CONDITION_TEXT])
{
	const Pb__DiskSmart *s = disk->smart;

	*text = '\0';
	if (!s)
		return PB__DISK_CONDITION__DISK_SOUND;
	if (ash_disk_is_failing(disk)) {
		snprintf(text, ASH_DISK_CONDITION_TEXT, "is failing: %.100s", s->detail);
		return PB__DISK_CONDITION__DISK_FAILING;
	}
	if (s->pending_sectors || s->reallocated_sectors >= REALLOCATED_MANY) {
		snprintf(text, ASH_DISK_CONDITION_TEXT,
			 "has %" PRIu64 " reallocated and %" PRIu64 " pending sectors",
			 s->reallocated_sectors, s->pending_sectors);
		return PB__DISK_CONDITION__DISK_BAD_SECTORS;
	}
	if (s->wear_pct < WORN_PCT)
		return PB__DISK_CONDITION__DISK_SOUND;
	snprintf(text, ASH_DISK_CONDITION_TEXT, "has used %u%% of its rated endurance",
		 s->wear_pct);
	return PB__DISK_CONDITION__DISK_WORN;
}
