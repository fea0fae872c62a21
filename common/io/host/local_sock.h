/* SPDX-License-Identifier: MIT */
/*
 * A Unix socket beside a TCP listener, for peers on the same host. It is in the abstract namespace,
 * and named after the listener's inode, so it has the scope and the lifetime of that listener.
 */
#ifndef ASHLAR_COMMON_IO_HOST_LOCAL_SOCK_H
#define ASHLAR_COMMON_IO_HOST_LOCAL_SOCK_H

#include "common/port/net.h"

/* Return: a non-blocking listening socket, or -1. */
int ash_local_listen(int tcp_listener);
/*
 * Does not block. Return: a connected, blocking socket; or -1 unless TCP to @to would reach a
 * listener on this host whose user also owns the Unix socket.
 */
int ash_local_connect(const struct ash_endpoint *to);
/* The user that owns the other end of a TCP connection; -1 unless that is open, and on this host.
 */
int64_t ash_local_peer_uid(int tcp_fd);
/* For both ends of a connection. */
void ash_local_tune(int fd);

#endif
