// SPDX-License-Identifier: MIT
#include "common/map/paths/greeting.h"

#include <errno.h>

#include "common/map/paths/path_monitor.h"

static void request_sent(struct ash_msg *msg)
{
	/* The message is part of the greeting. */
}

static void send_request(struct ash_greeting *greeting, struct ash_conn *conn, struct ash_msg *msg)
{
	*msg = (struct ash_msg){.sent = request_sent};
	msg->data = ash_handshake_request(&greeting->handshake, &msg->h);
	msg->data_bytes = msg->h.length;
	ash_conn_send(conn, msg);
}

static void get_keys(const struct ash_greeting *greeting, struct ash_monitor *monitor,
		     struct ash_auth_keys *ret_keys)
{
	monitor->ops->keys(monitor, ret_keys);
	if (greeting->insist && !ret_keys->encryption)
		ret_keys->encryption = ASH_ENCRYPTION_PREFERRED;
}

void ash_greeting_start(struct ash_greeting *greeting, struct ash_monitor *monitor,
			struct ash_conn *conn, const struct ash_hello *self)
{
	struct ash_handshake *handshake = &greeting->handshake;
	uint8_t nonce[ASH_AUTH_NONCE_BYTES] = {0};

	get_keys(greeting, monitor, &handshake->keys);
	handshake->tls = conn->net->ops->encrypt ? ASH_FEATURE_TLS : 0;
	handshake->transport = conn->transport;
	if (handshake->keys.offer.generation[0])
		monitor->port->random_bytes(monitor->port, nonce, sizeof(nonce));
	ash_handshake_begin(handshake, *self, monitor->sds, nonce);
	send_request(greeting, conn, &greeting->hello);
}

/* @text may come from an unverified peer, and goes into a quoted log field. */
static int fail(char error[ASH_GREETING_ERROR_BYTES], const char *text, size_t most)
{
	size_t i;

	for (i = 0; i < most && i < ASH_GREETING_ERROR_BYTES - 1 && text[i]; i++)
		error[i] =
			(char)(text[i] >= ' ' && text[i] <= '~' && text[i] != '"' ? text[i] : '?');
	error[i] = '\0';
	return -EPROTO;
}

int ash_greeting_receive(struct ash_greeting *greeting, struct ash_conn *conn,
			 const struct ash_msg *reply, char error[ASH_GREETING_ERROR_BYTES])
{
	struct ash_handshake *handshake = &greeting->handshake;

	switch (ash_handshake_check(handshake, &reply->h, reply->data, reply->data_bytes)) {
	case ASH_HANDSHAKE_OK:
		return 0;
	case ASH_HANDSHAKE_ENCRYPT:
		ash_conn_encrypt(conn, handshake->tls_key, 0);
		explicit_bzero(handshake->tls_key, sizeof(handshake->tls_key));
		send_request(greeting, conn, &greeting->auth);
		return -EINPROGRESS;
	case ASH_HANDSHAKE_CONTINUE:
		send_request(greeting, conn, &greeting->auth);
		return -EINPROGRESS;
	case ASH_HANDSHAKE_REFUSED:
		return fail(error, (const char *)reply->data, reply->data_bytes);
	case ASH_HANDSHAKE_WRONG_PEER:
		return fail(error, "a different SDS answers at this address", SIZE_MAX);
	case ASH_HANDSHAKE_UNVERIFIED:
		return fail(error, "the SDS at this address failed to authenticate", SIZE_MAX);
	case ASH_HANDSHAKE_PLAINTEXT:
		return fail(error, "encryption is required, but the SDS did not agree to it",
			    SIZE_MAX);
	default:
		return fail(error, "not a HELLO", SIZE_MAX);
	}
}

bool ash_greeting_outdated(const struct ash_greeting *greeting, struct ash_monitor *monitor)
{
	struct ash_auth_keys keys;

	get_keys(greeting, monitor, &keys);
	return ash_handshake_outdated(&greeting->handshake, &keys);
}

bool ash_greeting_expects_close(const struct ash_greeting *greeting)
{
	return greeting->handshake.encrypted &&
	       !ash_handshake_offers(&greeting->handshake, ASH_FEATURE_ENCRYPT);
}
