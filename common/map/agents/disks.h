/* SPDX-License-Identifier: MIT */
/* What the MDM, the CLI and the gateway conclude from an agent's report of a disk. Pure. */
#ifndef ASHLAR_COMMON_MAP_DISKS_H
#define ASHLAR_COMMON_MAP_DISKS_H

#include "common/base/err.h"
#include "common/map/agents/agent_roles.h"
#include "proto/mgmt/objects.pb-c.h"

#define ASH_DISK_KEY_TEXT 64
#define ASH_DISK_CONDITION_TEXT 160

/* It has no serial number, or one that QEMU gives to the disk in that slot of every guest. */
bool ash_disk_is_anonymous(const Pb__Disk *disk);
/* It would be free if it had a serial number, and its path names its slot. */
bool ash_disk_lacks_only_serial(const Pb__Disk *disk);
/* It is free, or lacks only a serial number. */
bool ash_disk_is_addable(const Pb__Disk *disk);
/* The reason for not being free is the disk's contents, which a wipe removes. */
bool ash_disk_reason_is_data(const char *reason);
bool ash_disk_is_at(const Pb__Disk *disk, const char *path);
/* By the first word of @name, from disks_locate(), or else by @path. All but that may be NULL. */
const Pb__Disk *ash_disk_find(const Pb__Inventory *inventory, const char *path,
			      const ProtobufCBinaryData *name);
/* For a device of the same server: by its label, or if it is up by its path or serial number. */
bool ash_disk_holds(const Pb__Disk *disk, const Pb__Device *dev);
/* Fails if a device or cache of @map may need it, or it is in use. @own: its server's SDS, or NULL.
 */
struct ash_error ash_disk_check_wipe(const Pb__Map *map, const Pb__Sds *own, const Pb__Disk *disk);
/* What an exclusion records: the serial number, or a hash of server and slot. "" without both. */
const char *ash_disk_key(const char *server, const Pb__Disk *disk, char text[ASH_DISK_KEY_TEXT]);
/* That key, unless the disk is already excluded by its serial number. */
const char *ash_disk_exclusion(const Pb__Agent *server, const Pb__Disk *disk,
			       char text[ASH_DISK_KEY_TEXT]);
/* A hash of its identity, size and labels, by which an order names the disk that was confirmed. */
uint64_t ash_disk_tag(const Pb__Disk *disk);
/* The worst finding. @text continues a sentence about the disk: "is failing: ...". */
Pb__DiskCondition ash_disk_condition(const Pb__Disk *disk, char text[ASH_DISK_CONDITION_TEXT]);

/* Of the file system with the daemons' state. An MDM needs room for its log and two snapshots. */
static inline bool ash_state_space_is_low(uint64_t bytes, uint64_t free_bytes)
{
	return free_bytes < bytes / 4 && free_bytes < 1ULL << 30;
}

#endif
