/* SPDX-License-Identifier: MIT */
/* The calculations of DH-HMAC-CHAP. Pure; any thread. */
#ifndef ASHLAR_SDT_CORE_NVME_DHCHAP_H
#define ASHLAR_SDT_CORE_NVME_DHCHAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define NVME_HASH_MAX_BYTES 64u
#define NVME_DH_MAX_BYTES 1024u
#define NVME_DH_EXPONENT_BYTES 64u /* RFC 7919 asks for 400 bits in the largest group */

enum { NVME_HASH_SHA256 = 1, NVME_HASH_SHA384, NVME_HASH_SHA512 };
/* Groups 1 to 5 are ffdhe2048, 3072, 4096, 6144 and 8192. */
enum { NVME_DH_NULL = 0, NVME_DH_FFDHE2048 = 1, NVME_DH_FFDHE8192 = 5 };

struct nvme_key {
	uint8_t bytes[NVME_HASH_MAX_BYTES];
	unsigned length;
};

/* What both responses of one authentication transaction depend on. */
struct nvme_transaction {
	uint16_t id;
	uint8_t hash, group;
	uint8_t session_key[NVME_HASH_MAX_BYTES]; /* hash of the shared secret; not with NULL DH */
	const char *host_nqn, *subsystem_nqn;
};

unsigned nvme_hash_bytes(uint8_t hash);
unsigned nvme_dh_bytes(uint8_t group);

/* Derives the key of @nqn from a secret of the form "DHHC-1:HH:BASE64:". Return: 0 or -EINVAL. */
int nvme_key_derive(const uint8_t *secret, size_t bytes, const char *nqn, struct nvme_key *ret_key);
/* @group is not NVME_DH_NULL. @ret_value has nvme_dh_bytes(). */
void nvme_dh_public(uint8_t group, const uint8_t *exponent, uint8_t *ret_value);
/* Sets @t->session_key. Return: 0, or -EINVAL for a degenerate @peer_value. */
int nvme_dh_agree(struct nvme_transaction *t, const uint8_t *exponent, const uint8_t *peer_value);
/* The response of the controller or the host to @challenge. Return: 0 or -EIO. */
int nvme_dhchap_response(const struct nvme_transaction *t, bool of_controller,
			 const struct nvme_key *key, const uint8_t *challenge, uint32_t sequence,
			 uint8_t *ret_response);

#endif
