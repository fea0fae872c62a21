/* SPDX-License-Identifier: MIT */
/* Identifies a disk by what survives a reboot, a new name and the loss of its contents. */
#ifndef ASHLAR_SDS_SHELL_MEDIUM_H
#define ASHLAR_SDS_SHELL_MEDIUM_H

#define SDS_MEDIUM_BYTES 512

/*
 * The WWID, serial number or volume UUID of a block device, with the start of a partition; the
 * inode and birth time of a file. Empty if there is none. Blocking; any thread.
 */
void sds_medium_of(int fd, char ret_id[SDS_MEDIUM_BYTES]);
/* The same for a block device's directory in sysfs. */
void sds_medium_in_sysfs(const char *dir, char ret_id[SDS_MEDIUM_BYTES]);

#endif
