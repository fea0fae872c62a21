/* SPDX-License-Identifier: MIT */
/* What is printed on a disk's label. */
#ifndef ASHLAR_COMMON_IO_DISK_IDENTITY_H
#define ASHLAR_COMMON_IO_DISK_IDENTITY_H

#include "common/port/disk.h"

/*
 * Sets disk->model and disk->serial, as printable ASCII, from the sysfs directory of a disk or
 * partition. They are empty if the driver reports none. Reads cached attributes; sends no command.
 */
void ash_disk_read_identity(const char *sysfs_dir, struct ash_disk *disk);

#endif
