/* SPDX-License-Identifier: MIT */
/*
 * NBD clients send each request with its own system call. A server on the same CPU preempts them
 * every time, and so forwards requests one by one. SCHED_BATCH turns that preemption off, but adds
 * latency on a busy host, so it is used only while many small requests are pipelined.
 */
#ifndef ASHLAR_SDC_NBD_BATCHING_H
#define ASHLAR_SDC_NBD_BATCHING_H

#include <ev.h>
#include <stdbool.h>
#include <stdint.h>

struct nbd_batching {
	struct ev_loop *loop;
	ev_timer window;
	uint32_t pipelined; /* requests in this window */
	bool active;
};

void nbd_batching_init(struct nbd_batching *batching, struct ev_loop *loop);
void nbd_batching_done(struct nbd_batching *batching);
/* A request with @bytes of data has arrived behind @outstanding others of its connection. */
void nbd_batching_count(struct nbd_batching *batching, uint32_t outstanding, uint32_t bytes);

#endif
