/* SPDX-License-Identifier: MIT */
/* Sockets of this project: addresses and options. Used by common/io and common/mgmt. */
#ifndef ASHLAR_COMMON_IO_HOST_SOCK_H
#define ASHLAR_COMMON_IO_HOST_SOCK_H

#include <netinet/in.h>
#include <stdbool.h>
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/port/net.h"

/* Returns the length to give to bind() or connect(). IPv4-mapped addresses become AF_INET. */
socklen_t ash_sock_address(const struct ash_endpoint *ep, struct sockaddr_storage *ret_addr);
void ash_sock_endpoint(const struct sockaddr_storage *addr, struct ash_endpoint *ret_ep);
/* Whether the IP addresses of a connection's two ends show that it stays within this host. */
bool ash_sock_same_host(const struct sockaddr_storage *own, const struct sockaddr_storage *peer);

/*
 * No delay, and an end to connections whose peer is gone: after about 11 s of silence while idle,
 * or when data stays unacknowledged for @user_timeout_ms.
 */
void ash_sock_tune(int fd, unsigned user_timeout_ms);
/* Marks the packets of a TCP socket from now on. A listener passes it on to new connections. */
void ash_sock_set_dscp(int fd, uint8_t dscp);

/* Has the peer sent less than @bytes since it connected, and nothing for @ms? */
bool ash_sock_is_mute(int fd, uint64_t bytes, unsigned ms);

/* Chooses the source IP address of a socket that is about to connect. Return: 0 or -errno. */
int ash_sock_bind_source(int fd, const struct ash_endpoint *from);
/* Return: 0 if this host has the IP address of @at, else -errno. */
int ash_sock_check_local(const struct ash_endpoint *at);

/* Is data unacknowledged or unsent, with no TCP acknowledgement for at least @ms? */
bool ash_sock_awaits_ack(int fd, unsigned ms);
/* Makes close() reset the connection and drop what is still queued. */
void ash_sock_discard_on_close(int fd);

/*
 * If this host lacks the IP address of @at, as after the failure of an adapter, logs that and lets
 * ash_sock_listen() use it anyway. Such a listener works once the address appears. For up to two
 * addresses, before any thread starts.
 */
void ash_sock_allow_absent(const struct ash_endpoint *at);
/* Whether that was applied to the IP address of @at. */
bool ash_sock_may_be_absent(const struct ash_endpoint *at);

/* A bound, listening, non-blocking socket, or -errno; the message is for people. */
int ash_sock_listen(const struct ash_endpoint *at, uint16_t *ret_port, struct ash_error *ret_err);
/* The same at an IP address that this host need not have yet. */
int ash_sock_listen_absent(const struct ash_endpoint *at, struct ash_error *ret_err);
/*
 * Like ash_sock_listen(), but both ends of its connections send small segments. Reports of an MTU
 * mismatch, and the maps that route around it, must pass the switch port that drops large packets.
 */
int ash_sock_listen_control(const struct ash_endpoint *at, struct ash_error *ret_err);

/*
 * The same for a UNIX socket, which the caller unlinks at the end. Replaces the socket of a server
 * that has died, but not one in use. The messages refer to the option --socket.
 */
int ash_sock_listen_unix(const char *path, struct ash_error *ret_err);
/* Only its first step: fails if @path is in use, and removes a dead socket. Return: 0 or -errno. */
int ash_sock_vacate_unix(const char *path, struct ash_error *ret_err);

/*
 * Descriptors from this number on are left for what the process opens by itself: files, disks,
 * connections to others. Who accepts connections gives up one that gets such a number. Numbers are
 * given out from below, so it tells that few are left.
 */
int ash_sock_fd_max(void);

/* At most one log line per key and minute, for lines that a stranger can cause. One thread. */
struct ash_log_limit {
	struct {
		uint8_t key[16];
		uint64_t until_ns;
	} slot[64];
};
bool ash_log_limit_pass(struct ash_log_limit *limit, const uint8_t key[16], uint64_t now_ns);

#endif
