// SPDX-License-Identifier: MIT
#include "common/map/paths/keyring.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/pb.h"

bool ash_hmac_sha256(const uint8_t key[ASH_AUTH_KEY_BYTES], const void *data, size_t bytes,
		     uint8_t ret_mac[ASH_AUTH_PROOF_BYTES])
{
	return !gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, ASH_AUTH_KEY_BYTES, data, bytes, ret_mac);
}

bool ash_equal_constant_time(const void *a, const void *b, size_t bytes)
{
	return gnutls_memcmp(a, b, bytes) == 0;
}

void ash_key_derive(uint8_t key[ASH_AUTH_KEY_BYTES], const struct ash_key_owner *owner)
{
	struct ash_wire_key_info info = {.label = ASH_AUTH_LABEL_KEY,
					 .sender_kind = ash_put64(owner->kind),
					 .sender = ash_put64(owner->id),
					 .credential = ash_put64(owner->credential)};
	uint8_t secret[ASH_AUTH_KEY_BYTES];

	memcpy(info.system, owner->system, sizeof(info.system));
	memcpy(secret, key, sizeof(secret));
	if (gnutls_hkdf_expand(GNUTLS_MAC_SHA256, &(gnutls_datum_t){secret, sizeof(secret)},
			       &(gnutls_datum_t){(uint8_t *)&info, sizeof(info)}, key,
			       ASH_AUTH_KEY_BYTES))
		abort();
}

bool ash_domain_keys_valid(const Pb__DomainKeys *domain)
{
	for (size_t i = 0; i < domain->n_keys; i++) {
		const Pb__DataKey *key = domain->keys[i];

		if (!key->generation || key->key.len != ASH_AUTH_KEY_BYTES ||
		    (i && key->generation >= domain->keys[i - 1]->generation))
			return false;
	}
	return domain->n_keys >= 1 && domain->n_keys <= ASH_AUTH_GENERATIONS;
}

int ash_keyring_update(struct ash_keyring *ring, const Pb__DataKeys *keys)
{
	Pb__DataKeys *copy;

	if (ring->keys && keys->version < ring->keys->version)
		return -ESTALE;
	for (size_t i = 0; i < keys->n_domains; i++)
		if (!ash_domain_keys_valid(keys->domains[i]))
			return -EINVAL;
	copy = ash_pb_try_clone(keys);
	if (!copy)
		return -ENOMEM;
	ash_keyring_done(ring);
	ring->keys = copy;
	ring->updates++;
	return 0;
}

void ash_keyring_done(struct ash_keyring *ring)
{
	pb__data_keys__free_unpacked(ring->keys, NULL);
	ring->keys = NULL;
}

void ash_keyring_get(const struct ash_keyring *ring, uint64_t domain,
		     struct ash_auth_keys *ret_keys)
{
	const Pb__DataKeys *keys = ring->keys;

	*ret_keys = (struct ash_auth_keys){.required = keys && keys->required};
	if (keys) {
		ret_keys->encryption =
			(uint8_t)MIN((unsigned)keys->encryption, ASH_ENCRYPTION_REQUIRED);
		ret_keys->trust_rdma = keys->trust_rdma;
	}
	for (size_t i = 0; keys && i < keys->n_domains; i++) {
		const Pb__DomainKeys *from = keys->domains[i];

		if (from->domain != domain)
			continue;
		ret_keys->offer.credential = ash_keyring_credential(ring, keys->node);
		for (size_t k = 0; k < from->n_keys; k++) {
			ret_keys->offer.generation[k] = from->keys[k]->generation;
			memcpy(ret_keys->key[k], from->keys[k]->key.data, ASH_AUTH_KEY_BYTES);
		}
		return;
	}
}

static const Pb__DataCredential *credential_of(const struct ash_keyring *ring, uint64_t node)
{
	static const Pb__DataCredential initial = PB__DATA_CREDENTIAL__INIT;

	for (size_t i = 0; ring->keys && i < ring->keys->n_credentials; i++)
		if (ring->keys->credentials[i]->node == node)
			return ring->keys->credentials[i];
	return &initial;
}

uint64_t ash_keyring_credential(const struct ash_keyring *ring, uint64_t node)
{
	return credential_of(ring, node)->generation;
}

bool ash_keyring_is_revoked(const struct ash_keyring *ring, uint64_t node)
{
	return credential_of(ring, node)->revoked;
}

bool ash_keyring_is_exempt(const struct ash_keyring *ring, uint64_t sdc)
{
	for (size_t i = 0; ring->keys && i < ring->keys->n_exempt; i++)
		if (ring->keys->exempt[i] == sdc)
			return true;
	return false;
}

bool ash_keyring_allows_plaintext(const struct ash_keyring *ring, uint64_t sdc)
{
	for (size_t i = 0; ring->keys && i < ring->keys->n_plaintext_sdcs; i++)
		if (ring->keys->plaintext_sdcs[i] == sdc)
			return true;
	return false;
}

const char *ash_encryption_name(unsigned policy)
{
	if (policy == ASH_ENCRYPTION_OFF)
		return "off";
	return policy == ASH_ENCRYPTION_PREFERRED ? "preferred" : "required";
}
