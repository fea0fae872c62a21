/* SPDX-License-Identifier: MIT */
/* Whether a disk's contents reach the medium only through dm-crypt. Any thread. */
#ifndef ASHLAR_SDS_SHELL_ENCRYPTED_H
#define ASHLAR_SDS_SHELL_ENCRYPTED_H

#include <stdbool.h>

/* @sysfs_dir: of a block device. Looks through partitions, LVM and RAID. */
bool sds_sysfs_is_encrypted(const char *sysfs_dir);
/* sds_shell_ops.is_encrypted. For a file, the device of its file system counts. */
bool sds_is_encrypted(void *shell, const char *path);

#endif
