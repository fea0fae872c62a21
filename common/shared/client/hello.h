/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/* The connecting side of a data connection's handshake, for user space and the module. Pure. */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_HELLO_H
#define ASHLAR_COMMON_SHARED_CLIENT_HELLO_H

#include "common/shared/auth.h"
#include "proto/wire/kernel_tag.h"
#include "proto/wire/probe.h"

/* A failed handshake counts as this many connection failures, which selects the longest backoff. */
#define ASH_HANDSHAKE_FAILURES 8U

struct ash_handshake {
	/* Set before ash_handshake_begin(). */
	struct ash_auth_keys keys;
	uint64_t
		tls; /* the sender's ASH_FEATURE_TLS and ASH_FEATURE_KERNEL_TLS, under any policy */
	uint8_t transport; /* ASH_TRANSPORT_* */
	/* Results. */
	uint64_t features;   /* that both sides support */
	uint64_t generation; /* that the SDS selected; 0: none */
	bool encrypted;
	uint8_t tls_key[ASH_AUTH_KEY_BYTES]; /* the caller wipes it after use */
	/* Private. */
	uint64_t sds;
	bool probe;
	struct ash_wire_auth_hello request;
	struct ash_auth_proofs proofs;
};

/* Probe connections carry no data, and stay in plaintext. */
static inline enum ash_encryption ash_handshake_policy(const struct ash_handshake *hs,
						       const struct ash_auth_keys *keys)
{
	return hs->probe ? ASH_ENCRYPTION_OFF : ash_auth_encryption(keys, hs->transport);
}

static inline bool ash_handshake_offers(const struct ash_handshake *hs, uint64_t feature)
{
	return ash_get64(hs->request.hello.features) & feature;
}

/*
 * @self: the sender's identity; versions and features are filled in here, but for NO_AGENT and the
 * kernel tag.
 * @nonce: fresh random bytes; unused without keys.
 */
static inline void ash_handshake_begin(struct ash_handshake *hs, struct ash_hello self,
				       uint64_t sds, const uint8_t nonce[ASH_AUTH_NONCE_BYTES])
{
	self.version_min = ASH_WIRE_VERSION_MIN;
	self.version_max = ASH_WIRE_VERSION;
	self.features =
		ASH_FEATURES_KNOWN | (self.features & (ASH_FEATURE_NO_AGENT | ASH_KERNEL_TAG_MASK));
	hs->sds = sds;
	hs->generation = 0;
	hs->encrypted = false;
	hs->probe = self.queue & ASH_QUEUE_PROBE;
	if (!hs->probe && hs->keys.offer.generation[0])
		self.features |= hs->tls;
	if ((self.features & ASH_FEATURE_TLS) && ash_handshake_policy(hs, &hs->keys))
		self.features |= ASH_FEATURE_ENCRYPT;
	ash_auth_hello_encode(self, &hs->keys.offer, nonce, &hs->request);
}

/* The message to send next. Return: its payload, which lies in @hs. */
static inline void *ash_handshake_request(struct ash_handshake *hs, struct ash_hdr *ret_h)
{
	const struct ash_wire_hello *hello = &hs->request.hello;

	*ret_h = (struct ash_hdr){.path = ash_get16(hello->path), .node = hs->sds};
	if (hs->generation) {
		ret_h->op = ASH_OP_AUTH;
		ret_h->length = sizeof(hs->proofs.sender);
		return hs->proofs.sender;
	}
	ret_h->op = ASH_OP_HELLO;
	ret_h->length = (uint32_t)sizeof(*hello) + ash_get32(hello->auth_bytes);
	return &hs->request;
}

enum ash_handshake_result {
	ASH_HANDSHAKE_OK,
	ASH_HANDSHAKE_CONTINUE, /* send ash_handshake_request() */
	ASH_HANDSHAKE_NOT_HELLO,
	ASH_HANDSHAKE_REFUSED,	  /* the payload is the reason, as unterminated text */
	ASH_HANDSHAKE_WRONG_PEER, /* not the expected SDS of the expected system */
	ASH_HANDSHAKE_UNVERIFIED, /* the peer did not prove that it has the domain's secret */
	ASH_HANDSHAKE_ENCRYPT, /* start TLS with tls_key, then send ash_handshake_request() in it */
	ASH_HANDSHAKE_PLAINTEXT, /* the policy requires encryption, and one end cannot encrypt */
};

static inline enum ash_handshake_result ash_handshake_check_hello(struct ash_handshake *hs,
								  const void *payload, size_t bytes)
{
	struct ash_auth_offer selected;
	struct ash_hello hello;
	bool encrypt;
	int key;

	if (ash_hello_decode(payload, bytes, &hello) || hello.sender_kind != ASH_SENDER_SDS ||
	    hello.sender != hs->sds ||
	    memcmp(hello.system, hs->request.hello.system, sizeof(hello.system)) != 0)
		return ASH_HANDSHAKE_WRONG_PEER;
	if (!ash_auth_offer_decode(&hello, payload, bytes, &selected))
		return ASH_HANDSHAKE_UNVERIFIED;
	hs->features = hello.features & (ASH_FEATURES_KNOWN | (hs->tls & ASH_FEATURE_TLS));
	encrypt = hello.features & ASH_FEATURE_ENCRYPT;
	if (encrypt && !ash_handshake_offers(hs, ASH_FEATURE_TLS))
		return ASH_HANDSHAKE_UNVERIFIED;
	if (!selected.generation[0] && (hs->keys.required || encrypt))
		return ASH_HANDSHAKE_UNVERIFIED;
	if (!encrypt && ash_handshake_policy(hs, &hs->keys) == ASH_ENCRYPTION_REQUIRED)
		return ASH_HANDSHAKE_PLAINTEXT;
	if (!selected.generation[0])
		return ASH_HANDSHAKE_OK;
	key = ash_auth_offer_find(&hs->keys.offer, selected.generation[0]);
	if (key < 0 || !ash_auth_prove(hs->keys.key[key], &hs->request, payload, &hs->proofs))
		return ASH_HANDSHAKE_UNVERIFIED;
	if (encrypt && !ash_auth_transcript_mac(hs->keys.key[key], ASH_AUTH_LABEL_TLS, &hs->request,
						payload, hs->tls_key))
		return ASH_HANDSHAKE_UNVERIFIED;
	hs->generation = selected.generation[0];
	hs->encrypted = encrypt;
	return encrypt ? ASH_HANDSHAKE_ENCRYPT : ASH_HANDSHAKE_CONTINUE;
}

/* Checks the reply to the last request. */
static inline enum ash_handshake_result ash_handshake_check(struct ash_handshake *hs,
							    const struct ash_hdr *h,
							    const void *payload, size_t bytes)
{
	if (h->op != (hs->generation ? ASH_OP_AUTH : ASH_OP_HELLO) || !(h->flags & ASH_F_REPLY))
		return ASH_HANDSHAKE_NOT_HELLO;
	if (h->status != ASH_ST_OK)
		return ASH_HANDSHAKE_REFUSED;
	if (!hs->generation)
		return ash_handshake_check_hello(hs, payload, bytes);
	return ash_auth_proof_matches(hs->proofs.server, payload, bytes) ? ASH_HANDSHAKE_OK
									 : ASH_HANDSHAKE_UNVERIFIED;
}

/* If only the SDS asked for encryption, it is the SDS that ends it. */
static inline bool ash_handshake_breaks_policy(const struct ash_handshake *hs,
					       const struct ash_auth_keys *keys)
{
	enum ash_encryption policy = ash_handshake_policy(hs, keys);
	bool asked = ash_handshake_offers(hs, ASH_FEATURE_ENCRYPT);

	if (policy == ASH_ENCRYPTION_OFF)
		return asked;
	if (hs->encrypted)
		return false;
	if (policy == ASH_ENCRYPTION_REQUIRED && ash_handshake_policy(hs, &hs->keys) != policy)
		return true;
	return !asked && (hs->tls & ASH_FEATURE_TLS) && keys->offer.generation[0];
}

/*
 * Must a connection that has sent HELLO be replaced, now that the sender has @keys? A sender that
 * has become able to encrypt updates @hs->tls first.
 */
static inline bool ash_handshake_outdated(const struct ash_handshake *hs,
					  const struct ash_auth_keys *keys)
{
	const struct ash_auth_offer *offered = &hs->keys.offer;

	if (offered->generation[0] != keys->offer.generation[0] ||
	    offered->credential != keys->offer.credential || ash_handshake_breaks_policy(hs, keys))
		return true;
	if (hs->generation)
		return ash_auth_offer_find(&keys->offer, hs->generation) < 0;
	return offered->generation[1] != keys->offer.generation[1] ||
	       (keys->required && !hs->keys.required);
}

#endif
