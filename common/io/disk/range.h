/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_IO_DISK_RANGE_H
#define ASHLAR_COMMON_IO_DISK_RANGE_H

#include <stdint.h>

/**
 * struct ash_disk_range - part of a disk on which the caller keeps the lock, with @fd.
 * @released: runs when the disk that was opened on it is closed.
 */
struct ash_disk_range {
	int fd;
	uint64_t offset, bytes;
	void (*released)(void *arg);
	void *arg;
};

#endif
