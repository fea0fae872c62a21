/* SPDX-License-Identifier: MIT */
/* The data-path keys that an SDS or SDC last received from the MDM. One owner thread. */
#ifndef ASHLAR_COMMON_MAP_KEYRING_H
#define ASHLAR_COMMON_MAP_KEYRING_H

#include "common/shared/auth.h"
#include "proto/mgmt/data_auth.pb-c.h"

struct ash_keyring {
	Pb__DataKeys *keys; /* NULL: none received */
	uint64_t updates;
};

/* Copies @keys. Return: 0; -ESTALE older than the current ones; -EINVAL malformed; -ENOMEM. */
int ash_keyring_update(struct ash_keyring *ring, const Pb__DataKeys *keys);
void ash_keyring_done(struct ash_keyring *ring);

/* The keys of an SDC or the secrets of an SDS, with the owner's credential generation. */
void ash_keyring_get(const struct ash_keyring *ring, uint64_t domain,
		     struct ash_auth_keys *ret_keys);
uint64_t ash_keyring_credential(const struct ash_keyring *ring, uint64_t node);
bool ash_keyring_is_revoked(const struct ash_keyring *ring, uint64_t node);
bool ash_keyring_is_exempt(const struct ash_keyring *ring, uint64_t sdc);
bool ash_keyring_allows_plaintext(const struct ash_keyring *ring, uint64_t sdc);

#define ASH_ENCRYPTION_CHOICES "off|preferred|required" /* by enum ash_encryption */
const char *ash_encryption_name(unsigned policy);

/* Checks the number, order and size of the keys. */
bool ash_domain_keys_valid(const Pb__DomainKeys *domain);

struct ash_key_owner {
	const uint8_t *system; /* UUID */
	enum ash_sender_kind kind;
	uint64_t id, credential;
};

/* Replaces a domain's secret in @key with the key of @owner. Aborts if GnuTLS is unusable. */
void ash_key_derive(uint8_t key[ASH_AUTH_KEY_BYTES], const struct ash_key_owner *owner);

#endif
