/* SPDX-License-Identifier: MIT */
/*
 * Real backends of common/port on one thread: one io_uring for data sockets and disks, whose ring
 * descriptor is watched by a libev loop that also carries control connections and timers.
 *
 * Everything ready is drained per turn: one send per connection first, then disk submissions.
 * Before it sleeps a busy reactor may spin a little (spin_us), unless others need the processor;
 * one that only has timers, or hears something less often than every few milliseconds, never spins.
 *
 * Context: the thread that calls ash_reactor_run(), but for what says "any thread". It may be made
 * and set up by another thread before that; it is freed by the one that ran it.
 */
#ifndef ASHLAR_COMMON_IO_REACTOR_H
#define ASHLAR_COMMON_IO_REACTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/io/disk/range.h"
#include "common/io/host/endpoint.h"
#include "common/io/reactor/run.h"
#include "common/io/transport/opts.h"
#include "common/port/disk.h"
#include "common/port/net.h"
#include "common/port/port.h"

struct ash_reactor_opts {
	size_t buffer_bytes;   /* 0 = 64 MiB */
	uint32_t messages;     /* pool of messages, 0 = 8192 */
	uint32_t spin_us;      /* before sleeping, 0 = never; 50 is a good value */
	uint32_t ring_entries; /* 0 = 1024 */
	/* For the buffers: large transfers take less time, and the start up to some tenths of a
	 * second more, where the kernel has to make room for them. */
	bool large_pages;
	bool diskless; /* buffers are not registered, so they take memory only once used */
	struct ash_transport_opts transport;
};

/* NULL and *ret_err on failure (io_uring forbidden, no memory: the message says what to change). */
struct ash_reactor *ash_reactor_new(const struct ash_reactor_opts *opts, struct ash_error *ret_err);
/*
 * Disks must be closed, and messages in the memory of others be back. Connections that are open are
 * ended without calling anybody back. Waits up to 2 s for the kernel to let go of the buffers; if
 * it does not, their memory is given up, with a log line, rather than freed under its hands.
 */
void ash_reactor_free(struct ash_reactor *r);

/* Accept data connections here; they arrive at port->net->on_accept. port 0 = any; *ret_port. */
int ash_reactor_listen(struct ash_reactor *r, const struct ash_endpoint *at, uint16_t *ret_port,
		       struct ash_error *ret_err);

/* For common/io/rdma/service.h. */
struct ash_rdma *ash_reactor_rdma(struct ash_reactor *r);

/**
 * ash_reactor_disk_open() - open a block device (O_EXCL) or file (flock) with O_DIRECT, waiting at
 * most @lock_wait_ms for a previous holder.
 * Files are write-back; block devices as /sys/.../queue/write_cache says; @write_back overrides: -1
 * auto, 0, 1.
 * Return: 0; -EBUSY held; -errno. The message is for people.
 */
int ash_reactor_disk_open(struct ash_reactor *r, const char *path, uint32_t lock_wait_ms,
			  int write_back, struct ash_disk **ret_disk, struct ash_error *ret_err);
/* The same for @range, which takes no PUNCH or ZERO. @path is for messages. */
int ash_reactor_disk_open_range(struct ash_reactor *r, const char *path,
				const struct ash_disk_range *range, struct ash_disk **ret_disk,
				struct ash_error *ret_err);
/* Is the disk of that very path open here? Never waits for the disk. */
bool ash_reactor_disk_is_open(const struct ash_reactor *r, const char *path);
/**
 * ash_reactor_watch_disks() - look whether files in use were cut off; to be called now and then.
 * I/O on one that was, or that a read found to be, ends with -ENODEV from then on. Returns at once.
 */
void ash_reactor_watch_disks(struct ash_reactor *r);

#endif
