/* SPDX-License-Identifier: MIT */
/* The socket of one hypervisor, with its device on a reactor. */
#ifndef ASHLAR_SDC_VHOST_CONNECTION_H
#define ASHLAR_SDC_VHOST_CONNECTION_H

#include "common/io/reactor/doorbell.h"
#include "sdc/vhost/device.h"

/* What the connections of a reactor share. Must last until the reactor is freed. */
struct vhost_context {
	struct ev_loop *loop;
	struct reactor_poller poller;
	struct ash_doorbells doorbells;
	struct vhost_poll_set set;
	struct ash_list drained; /* connections that can go on */
	struct ash_log_limit limit;
	bool wait_for_space;
};

void vhost_context_init(struct vhost_context *ctx, struct ash_reactor *reactor,
			bool wait_for_space);
/* Once per turn, after the data client's completions. */
void vhost_context_turn(struct vhost_context *ctx);
/* Logs "event=EVENT volume=NAME DETAILS"; warnings and errors at most once a minute each. */
void vhost_context_log(struct vhost_context *ctx, const struct sdc_export *exp, int level,
		       const char *event, const char *details);

struct vhost_connection;

/* Takes @fd. @closed is called after the connection has been freed. */
struct vhost_connection *vhost_connection_new(struct vhost_context *ctx, struct sdc_export *exp,
					      int fd, void (*closed)(void *arg), void *arg);
/* Completes the requests in flight, then closes. */
void vhost_connection_end(struct vhost_connection *conn);
/* Whether it is closing, or the hypervisor has hung up. */
bool vhost_connection_is_ending(const struct vhost_connection *conn);
uint32_t vhost_connection_in_flight(const struct vhost_connection *conn);

#endif
