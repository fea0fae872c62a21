/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/* A client's handshake with an SDS, shared by libashlar and the kernel module. Pure. */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_HELLO_H
#define ASHLAR_COMMON_SHARED_CLIENT_HELLO_H

#ifdef __KERNEL__
#include <linux/string.h>
#else
#include <string.h>
#endif

#include "common/shared/wire_codec.h"

/* A failed handshake counts as this many connection failures, which selects the longest backoff. */
#define ASH_HANDSHAKE_FAILURES 8U

struct ash_handshake {
	const uint8_t *system; /* UUID, 16 bytes */
	uint64_t sdc, session, sds;
	uint32_t dr_epoch;
	uint16_t queue, reactor, path;
};

static inline void ash_handshake_request(const struct ash_handshake *hs, struct ash_hdr *ret_h,
					 struct ash_wire_hello *ret_payload)
{
	struct ash_hello hello = {
		.version_min = ASH_WIRE_VERSION_MIN,
		.version_max = ASH_WIRE_VERSION,
		.sender_kind = ASH_SENDER_SDC,
		.dr_epoch = hs->dr_epoch,
		.sender = hs->sdc,
		.session = hs->session,
		.features = ASH_FEATURES_KNOWN,
		.queue = hs->queue,
		.reactor = hs->reactor,
		.path = hs->path,
	};

	memcpy(hello.system, hs->system, sizeof(hello.system));
	ash_hello_encode(&hello, ret_payload);
	*ret_h = (struct ash_hdr){.op = ASH_OP_HELLO,
				  .path = hs->path,
				  .node = hs->sds,
				  .length = sizeof(*ret_payload)};
}

enum ash_handshake_result {
	ASH_HANDSHAKE_OK,
	ASH_HANDSHAKE_NOT_HELLO,
	ASH_HANDSHAKE_REFUSED,	  /* the payload is the reason, as unterminated text */
	ASH_HANDSHAKE_WRONG_PEER, /* not the expected SDS of the expected system */
};

/* Checks the first message of a connection. @ret_features: those both sides support. */
static inline enum ash_handshake_result ash_handshake_check(const struct ash_handshake *hs,
							    const struct ash_hdr *h,
							    const void *payload, size_t bytes,
							    uint64_t *ret_features)
{
	struct ash_hello hello;

	if (h->op != ASH_OP_HELLO || !(h->flags & ASH_F_REPLY))
		return ASH_HANDSHAKE_NOT_HELLO;
	if (h->status != ASH_ST_OK)
		return ASH_HANDSHAKE_REFUSED;
	if (ash_hello_decode(payload, bytes, &hello) || hello.sender_kind != ASH_SENDER_SDS ||
	    hello.sender != hs->sds || memcmp(hello.system, hs->system, sizeof(hello.system)) != 0)
		return ASH_HANDSHAKE_WRONG_PEER;
	*ret_features = hello.features & ASH_FEATURES_KNOWN;
	return ASH_HANDSHAKE_OK;
}

#endif
