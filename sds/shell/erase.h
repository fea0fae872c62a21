/* SPDX-License-Identifier: MIT */
/*
 * Erases what is left of a disk's former contents before it is formatted.
 *
 * Wiping the primary signature hides a file system from blkid, but e2fsck, xfs_repair, btrfs rescue
 * and gdisk fall back to backup superblocks and would "repair" it over live volume data.
 */
#ifndef ASHLAR_SDS_SHELL_ERASE_H
#define ASHLAR_SDS_SHELL_ERASE_H

/*
 * Erases backup superblocks on the whole disk and in each partition, and the partitions' own
 * signatures. Call it while the partition table is intact. It leaves Ashlar's label blocks alone.
 * Blocking; any thread. Return: 0 or -errno.
 */
int sds_erase_backups(int fd);

/* Zeroes the gaps around the labels and the last MiB, which formatting never writes. */
int sds_erase_margins(int fd);

#endif
