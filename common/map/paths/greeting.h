/* SPDX-License-Identifier: MIT */
/* Runs the handshake of common/shared/client/hello.h on a core's outgoing connection. */
#ifndef ASHLAR_COMMON_MAP_GREETING_H
#define ASHLAR_COMMON_MAP_GREETING_H

#include "common/port/net.h"
#include "common/shared/client/hello.h"

#define ASH_GREETING_ERROR_BYTES 200

struct ash_monitor;

/* Must stay valid until the connection is down. */
struct ash_greeting {
	struct ash_handshake handshake;
	struct ash_msg hello, auth;
	bool insist; /* set by the owner: ask for encryption even if the policy is off */
};

/* Sends HELLO to the SDS of @monitor. @self: ash_monitor_identity(), adjusted to the queue. */
void ash_greeting_start(struct ash_greeting *greeting, struct ash_monitor *monitor,
			struct ash_conn *conn, const struct ash_hello *self);
/* Borrows @reply. Return: 0 done; -EINPROGRESS; -EPROTO, with a printable reason in @error. */
int ash_greeting_receive(struct ash_greeting *greeting, struct ash_conn *conn,
			 const struct ash_msg *reply, char error[ASH_GREETING_ERROR_BYTES]);
/* ash_handshake_outdated() with the current keys. */
bool ash_greeting_outdated(const struct ash_greeting *greeting, struct ash_monitor *monitor);
/* Only the SDS asked for encryption. It closes the connection when that ends, by no fault of the
 * path. */
bool ash_greeting_expects_close(const struct ash_greeting *greeting);

#endif
