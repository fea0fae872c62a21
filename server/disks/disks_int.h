/* SPDX-License-Identifier: MIT */
/* The steps of discovery. A step may refuse a disk; the first reason is the one reported. */
#ifndef ASHLAR_SERVER_DISKS_DISKS_INT_H
#define ASHLAR_SERVER_DISKS_DISKS_INT_H

#include <limits.h>
#include <sys/stat.h>

#include "common/port/disk.h"
#include "server/disks/disks.h"

/**
 * struct found_disk - owns no memory except @smart, so a thread can work on a copy.
 * @sysfs: its directory there. @node: its device file. @link: its stable name, if any.
 * @local: on a local transport. Other disks are never opened.
 * @st: of @node; st_mode is 0 if there is no such disk.
 * @opener: a process that has it open.
 */
struct found_disk {
	const char *tree;
	unsigned timeout_ms;
	char name[NAME_MAX + 1], sysfs[PATH_MAX], node[PATH_MAX], link[PATH_MAX];
	char serial[ASH_DISK_IDENTITY_BYTES], model[ASH_DISK_IDENTITY_BYTES], transport[24];
	char wwid[256];
	uint64_t bytes;
	bool rotational, local, labelled, is_cache;
	struct stat st;
	char opener[48];
	const char *reason;
	char detail[160];
	uint8_t device_uuid[16], system_uuid[16], cache_uuid[16];
	Pb__DiskSmart *smart;
};

void disk_refuse(struct found_disk *d, const char *reason, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Whether @st is that of the same device or file. */
bool disk_is(const struct found_disk *d, const struct stat *st);
/* The first line of DIR/NAME, or "" if it cannot be read. Returns @text. */
const char *disk_attribute(const char *dir, const char *name, char *text, size_t room);

/* sysfs.c. Fills in @d, whose tree and name are set. False if it is no disk. */
bool disk_describe(struct found_disk *d);
/* For one of several disks with its serial number; see common/base/disk_serial.h. */
void disk_name_by_wwid(struct found_disk *d);
/* Sets the aliases of the messages, which correspond to @disks. */
void disks_find_aliases(const struct found_disk *disks, size_t count, Pb__Disk **messages);
/* users.c: mounts, holders, partitions, loop devices and open descriptors. */
void disks_find_users(struct found_disk *disks, size_t count);
/* contents.c: labels, signatures, the opener, exclusive claims and blankness. */
void disk_read_contents(struct found_disk *d);
/* For a child process that parses a disk: keeps only @fd, as standard input, and drops root. */
bool disk_confine(int fd);
/* wipe.c. After the steps above. */
struct ash_error disk_wipe(const struct found_disk *d);
/* smart.c */
void disk_read_smart(struct found_disk *d);

#endif
