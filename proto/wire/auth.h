/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * Mutual authentication of a data connection:
 *
 *   -> HELLO with a challenge: the secret generations that the sender has keys for, and a nonce
 *   <- HELLO with a challenge: the selected generation, and a nonce
 *   -> AUTH: HMAC-SHA-256(sender's key, ASH_AUTH_LABEL_SENDER, both HELLO payloads)
 *   <- AUTH: the same with ASH_AUTH_LABEL_SERVER
 *
 * An SDS that has none of the generations refuses the connection if security is enforced, and
 * otherwise replies without a challenge, which ends the handshake.
 *
 * If the SDS's HELLO has ASH_FEATURE_ENCRYPT, TLS (tls.h) starts right after it and carries AUTH.
 * Its pre-shared key is the same HMAC with ASH_AUTH_LABEL_TLS. The SDS sets that bit if the sender
 * has ASH_FEATURE_TLS and either end's policy asks for encryption, so an end with an outdated
 * policy is not locked out. Key and proofs cover the feature bits.
 */
#ifndef ASHLAR_PROTO_WIRE_AUTH_H
#define ASHLAR_PROTO_WIRE_AUTH_H

#include "proto/wire/wire.h"

#define ASH_AUTH_HMAC_SHA256 1 /* auth_kind of HELLO */
#define ASH_AUTH_KEY_BYTES 32
#define ASH_AUTH_NONCE_BYTES 32
#define ASH_AUTH_PROOF_BYTES 32
#define ASH_AUTH_GENERATIONS 2
#define ASH_AUTH_LABEL_BYTES 16 /* with the terminating NUL */
#define ASH_AUTH_LABEL_SENDER "ashlar sender 1"
#define ASH_AUTH_LABEL_SERVER "ashlar server 1"
#define ASH_AUTH_LABEL_TLS "ashlar tlskey 1"

/* Feature bits of HELLO. */
#define ASH_FEATURE_TLS 0x200ULL     /* can encrypt this connection */
#define ASH_FEATURE_ENCRYPT 0x400ULL /* request: asks for TLS. Reply: TLS follows. */
/* The sender uses kTLS. Without ASH_FEATURE_TLS: it could encrypt a TCP connection instead. */
#define ASH_FEATURE_KERNEL_TLS 0x800ULL
/* In a probe: the kernel client waits for its agent, and so cannot tell the MDM itself. */
#define ASH_FEATURE_NO_AGENT 0x1000ULL

/*
 * Added to ash_wire_relay.hops, for a target with ASH_FEATURE_TLS: the message reached the relaying
 * SDS encrypted, or over a trusted fabric.
 */
#define ASH_RELAY_PROTECTED 0x80U

struct ash_wire_challenge {
	ash_le64 generation[ASH_AUTH_GENERATIONS]; /* descending; 0 = unused, except the first */
	ash_le64 credential;			   /* the sender's credential generation */
	ash_le64 reserved;
	uint8_t nonce[ASH_AUTH_NONCE_BYTES];
};

struct ash_wire_auth_hello {
	struct ash_wire_hello hello;
	struct ash_wire_challenge challenge;
};

/* The input of a proof. */
struct ash_wire_transcript {
	uint8_t label[ASH_AUTH_LABEL_BYTES];
	struct ash_wire_auth_hello request, reply;
};

/* A sender's key is HKDF-Expand-SHA-256 of the domain's secret, with this as the info. */
#define ASH_AUTH_LABEL_KEY "ashlar data key"
struct ash_wire_key_info {
	uint8_t label[ASH_AUTH_LABEL_BYTES];
	uint8_t system[16];
	ash_le64 sender_kind, sender, credential;
};

ASH_WIRE_ASSERT(sizeof(struct ash_wire_auth_hello) == 192, "HELLO with a challenge is 192 bytes");
ASH_WIRE_ASSERT(sizeof(struct ash_wire_transcript) == 400, "transcript is 400 bytes");
ASH_WIRE_ASSERT(sizeof(struct ash_wire_key_info) == 56, "key info is 56 bytes");

#endif
