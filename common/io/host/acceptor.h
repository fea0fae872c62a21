/* SPDX-License-Identifier: MIT */
/* The accept loop of every libev server. Context: the loop's thread. */
#ifndef ASHLAR_COMMON_IO_HOST_ACCEPTOR_H
#define ASHLAR_COMMON_IO_HOST_ACCEPTOR_H

#include <ev.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

/**
 * struct ash_acceptor - accepts a bounded number of connections per loop iteration, and backs off
 * while the process is out of descriptors or memory. The owner zeroes it and sets the first group.
 * @name:        failures are logged as event=NAME_accept_failed, at most once a minute.
 * @on_accept:   takes over @fd. May pause or close the acceptor, but not free its memory.
 * @blocking:    accepted sockets are blocking, as io_uring needs them.
 * @reserve_fds: drop connections that would use descriptors from ash_sock_fd_max() up.
 * @backoffs:    how often accepting was suspended for lack of resources.
 */
struct ash_acceptor {
	const char *name;
	void (*on_accept)(struct ash_acceptor *acceptor, int fd,
			  const struct sockaddr_storage *from);
	bool blocking, reserve_fds;

	uint64_t backoffs;
	struct ev_loop *loop;
	ev_io io;
	ev_timer backoff;
	uint64_t quiet_until_ns;
	int fd, fd_max;
	bool paused;
};

/* Takes over @fd, a non-blocking listening socket of any address family. */
void ash_acceptor_start(struct ash_acceptor *acceptor, struct ev_loop *loop, int fd);
/* While paused, new connections wait in the kernel's backlog. */
void ash_acceptor_pause(struct ash_acceptor *acceptor, bool paused);
/* Ends a backoff early, for an owner that has just closed a descriptor. */
void ash_acceptor_retry(struct ash_acceptor *acceptor);
/* Stops accepting and closes the socket. */
void ash_acceptor_close(struct ash_acceptor *acceptor);

#endif
