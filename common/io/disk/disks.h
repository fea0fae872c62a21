/* SPDX-License-Identifier: MIT */
/* The disks of one reactor; common/io/reactor.h has the contracts. Context: the reactor's thread.
 */
#ifndef ASHLAR_COMMON_IO_DISK_DISKS_H
#define ASHLAR_COMMON_IO_DISK_DISKS_H

#include "common/io/disk/range.h"
#include "common/io/reactor/loop.h"
#include "common/port/disk.h"

/**
 * struct ash_disks
 * @queue:    operations to start. @inline_queue, @inline_done: those done by plain calls.
 * @deferred: operations for which the kernel had no memory; @again restarts them.
 * @watched:  a thread is checking the disks.
 */
struct ash_disks {
	struct ash_reactor *r;
	struct reactor_poller poller;
	struct ash_list open, closing;
	struct ash_disk_op *queue, **queue_end;
	struct ash_disk_op *inline_queue, **inline_queue_end;
	struct ash_disk_op *inline_done, **inline_done_end;
	struct ash_disk_op *deferred, **deferred_end;
	struct ash_timer again;
	uint64_t serial;
	bool watched;
};

void ash_disks_init(struct ash_disks *disks, struct ash_reactor *r);
/* Closes the disks that are still open, without callbacks. */
void ash_disks_done(struct ash_disks *disks);
int ash_disks_open(struct ash_disks *disks, const char *path, uint32_t lock_wait_ms, int write_back,
		   struct ash_disk **ret_disk, struct ash_error *ret_err);
int ash_disks_open_range(struct ash_disks *disks, const char *path,
			 const struct ash_disk_range *range, struct ash_disk **ret_disk,
			 struct ash_error *ret_err);
bool ash_disks_is_open(const struct ash_disks *disks, const char *path);
void ash_disks_watch(struct ash_disks *disks);
/* The descriptor of a disk from ash_disks_open(), valid until that is closed. */
int ash_disk_fd(struct ash_disk *disk);

#endif
