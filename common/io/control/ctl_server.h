/* SPDX-License-Identifier: MIT */
/*
 * Server side of the control protocol on a libev loop: accepts, frames, checks, decodes. Bad frames
 * end the connection with one log line per peer and minute. Context: the loop's thread.
 */
#ifndef ASHLAR_COMMON_IO_CONTROL_CTL_SERVER_H
#define ASHLAR_COMMON_IO_CONTROL_CTL_SERVER_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/port/net.h"
#include "proto/mgmt/ashlar.pb-c.h"

struct ev_loop;
struct ash_ctl_server;
struct ash_ctl_peer;
struct ash_credentials;
struct ash_tls;

struct ash_ctl_server_events {
	/* Return what ash_ctl_peer_owner() shall give; NULL refuses the connection (no on_close
	 * then; nothing may be sent from inside). */
	void *(*on_open)(void *arg, struct ash_ctl_peer *peer);
	void (*on_request)(void *arg, struct ash_ctl_peer *peer, const Pb__Request *req);
	void (*on_close)(void *arg, struct ash_ctl_peer *peer);
};

struct ash_ctl_server *ash_ctl_server_new(struct ev_loop *loop, const struct ash_endpoint *at,
					  const struct ash_ctl_server_events *events, void *arg,
					  struct ash_error *ret_err);
/* on_close is called for each peer that is left. Not from inside one of its events. */
void ash_ctl_server_free(struct ash_ctl_server *srv);
uint16_t ash_ctl_server_port(const struct ash_ctl_server *srv); /* when it was given port 0 */
/* For all peers, present and future. Cheap if it is unchanged. */
void ash_ctl_server_set_dscp(struct ash_ctl_server *srv, uint8_t dscp);
/* Also accepts TLS. @own outlives the server and may change in place. Once it trusts an authority,
 * the number of silent and restricted peers is limited. */
void ash_ctl_server_offer_tls(struct ash_ctl_server *srv, const struct ash_credentials *own);
/* NULL for plaintext. Valid from the first request on. */
const struct ash_tls *ash_ctl_peer_tls(const struct ash_ctl_peer *peer);
/* A restricted peer gets small buffers, and is closed 30 s after it connected. */
void ash_ctl_peer_restrict(struct ash_ctl_peer *peer, bool restricted);
void *ash_ctl_peer_owner(struct ash_ctl_peer *peer);
const char *ash_ctl_peer_name(const struct ash_ctl_peer *peer); /* "127.0.0.1:41234" */
/* See ash_local_peer_uid(). */
int64_t ash_ctl_peer_uid(const struct ash_ctl_peer *peer);
/* Bytes that wait for the peer to read them. */
size_t ash_ctl_peer_backlog(const struct ash_ctl_peer *peer);
/* Packed at once. A peer that does not read gets at most 256 MiB queued, then it is closed. */
void ash_ctl_peer_reply(struct ash_ctl_peer *peer, const Pb__Reply *reply);
void ash_ctl_peer_push(struct ash_ctl_peer *peer, const Pb__Push *push);
/* on_close follows from the loop. What was sent before has been given to the kernel if it had room;
 * the rest is dropped. */
void ash_ctl_peer_close(struct ash_ctl_peer *peer);

#endif
