/* SPDX-License-Identifier: MIT */
/* Inside the disk backend. */
#ifndef ASHLAR_COMMON_IO_DISK_DISK_INT_H
#define ASHLAR_COMMON_IO_DISK_DISK_INT_H

#include "common/io/disk/disks.h"

/**
 * struct disk - an open disk.
 * @plain: on a file system in memory, where the ring would hand each operation to a worker thread:
 *         done by plain calls at the end of a turn.
 */
struct disk {
	struct ash_disk d;
	struct ash_disks *set;
	struct ash_list link, closing_link;
	int fd;
	struct ash_disk_range range; /* zeros: the whole disk */
	uint64_t whole_bytes;	     /* of a range's file or device, when it was opened */
	uint64_t serial;	     /* among the disks opened here */
	bool plain, no_punch, closing;
	bool block;	    /* a block device, not a file */
	bool cache_watched; /* no flushes, as the kernel calls its cache safe */
	bool gone;	    /* what was on it is not there any more, or not safe: all I/O fails */
	void (*closed)(void *arg);
	void *closed_arg;
	char *path;
};

static inline struct disk *disk_of(struct ash_disk *d)
{
	return (struct disk *)d;
}

extern const struct ash_disk_ops disk_ops;

/* Takes the result of one system call for @op. */
void disk_on_complete(struct ash_disk_op *op, int res);

enum disk_cache { DISK_CACHE_UNKNOWN, DISK_CACHE_SAFE, DISK_CACHE_VOLATILE };

/* What the kernel says of a block device. Any thread. */
enum disk_cache disk_cache_of(dev_t dev);

#endif
