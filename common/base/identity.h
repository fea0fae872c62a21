/* SPDX-License-Identifier: MIT */
/* The identity that a certificate of the cluster CA attests. */
#ifndef ASHLAR_COMMON_BASE_IDENTITY_H
#define ASHLAR_COMMON_BASE_IDENTITY_H

#include <stdint.h>
#include <string.h>

#define ASH_KEY_BYTES 32	  /* Ed25519 public key */
#define ASH_DIGEST_BYTES 32	  /* SHA-256 */
#define ASH_REQUEST_HASH_BYTES 16 /* of a request with an idempotency key */

/* Stored in the MDM's log. */
enum ash_identity_kind {
	ASH_ID_ANONYMOUS = 0,
	ASH_ID_MDM = 1, /* also an administrator on an MDM host */
	ASH_ID_SDS = 2,
	ASH_ID_SDC = 3,
	ASH_ID_GATEWAY = 4,
	ASH_ID_SCRIPT = 5,
	ASH_ID_USER = 6, /* logged in with a password; not enrolled */
	ASH_ID_SDR = 7,
	ASH_ID_API_KEY = 8, /* only through a gateway; never in a certificate */
	ASH_ID_SERVER = 9,  /* a server's agent */
	ASH_ID_CLIENT = 10, /* a client host's agent */
	ASH_ID_KINDS
};

/**
 * struct ash_identity
 * @uuid: SDS UUID, SDC GUID, or a user's login generation.
 * @expires_unix_s: 0 = never. TLS ignores it, so that a wrong clock cannot stop a node.
 */
struct ash_identity {
	enum ash_identity_kind kind;
	char name[64];
	uint8_t uuid[16];
	uint8_t key[ASH_KEY_BYTES];
	uint64_t expires_unix_s;
};

static inline const char *ash_identity_kind_name(unsigned kind)
{
	static const char *const names[] = {"anonymous", "mdm",	   "sds",   "sdc",
					    "gateway",	 "script", "user",  "sdr",
					    "api-key",	 "server", "client"};

	return kind < ASH_ID_KINDS ? names[kind] : "unknown";
}

/* ASH_ID_ANONYMOUS unless @name is a kind that certificates have. */
static inline enum ash_identity_kind ash_identity_kind_parse(const char *name)
{
	for (enum ash_identity_kind kind = ASH_ID_MDM; kind < ASH_ID_KINDS; kind++)
		if (kind != ASH_ID_API_KEY && !strcmp(name, ash_identity_kind_name(kind)))
			return kind;
	return ASH_ID_ANONYMOUS;
}

#endif
