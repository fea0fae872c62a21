// SPDX-License-Identifier: MIT
#include "common/io/disk/identity.h"

#include <limits.h>
#include <stdio.h>

#define VPD_HEADER_BYTES 4

/* Reads @dir/@name from @offset, without padding. Returns whether any text is left. */
static bool read_attribute(const char *dir, const char *name, long offset,
			   char text[ASH_DISK_IDENTITY_BYTES])
{
	char path[PATH_MAX];
	size_t length = 0;
	FILE *file;

	text[0] = '\0';
	if (snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path))
		return false;
	file = fopen(path, "re");
	if (!file)
		return false;
	for (int c; length < ASH_DISK_IDENTITY_BYTES - 1 && (c = fgetc(file)) != EOF;) {
		bool blank = c <= ' ' || c > '~';

		if (offset-- <= 0 && (!blank || (length && text[length - 1] != ' ')))
			text[length++] = (char)(blank ? ' ' : c);
	}
	fclose(file);
	length -= length && text[length - 1] == ' ';
	text[length] = '\0';
	return length;
}

void ash_disk_read_identity(const char *sysfs_dir, struct ash_disk *disk)
{
	char dir[PATH_MAX], partition[ASH_DISK_IDENTITY_BYTES];

	snprintf(dir, sizeof(dir), "%s%s", sysfs_dir,
		 read_attribute(sysfs_dir, "partition", 0, partition) ? "/.." : "");
	read_attribute(dir, "device/model", 0, disk->model);
	/* NVMe, virtio, then SCSI and SATA */
	if (!read_attribute(dir, "device/serial", 0, disk->serial) &&
	    !read_attribute(dir, "serial", 0, disk->serial) &&
	    !read_attribute(dir, "device/vpd_pg80", VPD_HEADER_BYTES, disk->serial))
		read_attribute(dir, "device/wwid", 0, disk->serial);
}
