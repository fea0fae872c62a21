// SPDX-License-Identifier: MIT
#include "sdt/core/nvme/dhchap.h"

#include <assert.h>
#include <errno.h>
#include <gmp.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <isa-l/crc.h>
#include <sys/uio.h>

#include "sdt/core/nvme/spec.h"

#define SECRET_PREFIX "DHHC-1:0"
#define SECRET_HEAD_BYTES 10 /* the prefix, the hash's digit and a colon */
#define SECRET_CRC_BYTES 4
#define GENERATOR 2

static gnutls_mac_algorithm_t algorithm(uint8_t hash)
{
	return hash == NVME_HASH_SHA256	  ? GNUTLS_MAC_SHA256
	       : hash == NVME_HASH_SHA384 ? GNUTLS_MAC_SHA384
					  : GNUTLS_MAC_SHA512;
}

unsigned nvme_hash_bytes(uint8_t hash)
{
	return 16 + 16 * hash;
}

static int hmac(uint8_t hash, const uint8_t *key, size_t key_bytes, const struct iovec *parts,
		unsigned count, uint8_t *ret_mac)
{
	gnutls_hmac_hd_t state;
	int r = 0;

	if (gnutls_hmac_init(&state, algorithm(hash), key, key_bytes) < 0)
		return -EIO;
	for (unsigned i = 0; i < count; i++)
		if (gnutls_hmac(state, parts[i].iov_base, parts[i].iov_len) < 0)
			r = -EIO;
	gnutls_hmac_deinit(state, ret_mac);
	return r;
}

static struct iovec text(const char *string)
{
	return (struct iovec){(void *)string, strlen(string)};
}

static int transform(const gnutls_datum_t *decoded, uint8_t hash, const char *nqn,
		     struct nvme_key *ret_key)
{
	const struct iovec parts[] = {text(nqn), text("NVMe-over-Fabrics")};
	unsigned length = decoded->size - SECRET_CRC_BYTES;

	if ((length != 32 && length != 48 && length != 64) ||
	    crc32_gzip_refl(0, decoded->data, length) != nvme_get32(decoded->data + length))
		return -EINVAL;
	if (hash) {
		ret_key->length = nvme_hash_bytes(hash);
		return hmac(hash, decoded->data, length, parts, 2, ret_key->bytes) ? -EINVAL : 0;
	}
	ret_key->length = length;
	memcpy(ret_key->bytes, decoded->data, length);
	return 0;
}

int nvme_key_derive(const uint8_t *secret, size_t bytes, const char *nqn, struct nvme_key *ret_key)
{
	gnutls_datum_t encoded, decoded;
	uint8_t hash;
	int r;

	if (bytes <= SECRET_HEAD_BYTES + 1 ||
	    memcmp(secret, SECRET_PREFIX, strlen(SECRET_PREFIX)) != 0 ||
	    secret[SECRET_HEAD_BYTES - 1] != ':' || secret[bytes - 1] != ':')
		return -EINVAL;
	hash = secret[SECRET_HEAD_BYTES - 2] - '0';
	encoded = (gnutls_datum_t){(uint8_t *)secret + SECRET_HEAD_BYTES,
				   bytes - SECRET_HEAD_BYTES - 1};
	if (hash > NVME_HASH_SHA512 || gnutls_base64_decode2(&encoded, &decoded) < 0)
		return -EINVAL;
	r = transform(&decoded, hash, nqn, ret_key);
	gnutls_memset(decoded.data, 0, decoded.size);
	gnutls_free(decoded.data);
	return r;
}

/* ------------------------------------------------------------ Diffie-Hellman */

/* GnuTLS supplies the groups, but exports the key agreement only from version 3.8.2. */
static const gnutls_datum_t *prime(uint8_t group)
{
	static const gnutls_datum_t *const primes[] = {
		&gnutls_ffdhe_2048_group_prime, &gnutls_ffdhe_3072_group_prime,
		&gnutls_ffdhe_4096_group_prime, &gnutls_ffdhe_6144_group_prime,
		&gnutls_ffdhe_8192_group_prime,
	};

	assert(group >= NVME_DH_FFDHE2048 && group <= NVME_DH_FFDHE8192);
	return primes[group - NVME_DH_FFDHE2048];
}

unsigned nvme_dh_bytes(uint8_t group)
{
	return group == NVME_DH_NULL ? 0 : prime(group)->size;
}

static void import(mpz_t number, const uint8_t *big_endian, size_t bytes)
{
	mpz_init(number);
	mpz_import(number, bytes, 1, 1, 0, 0, big_endian);
}

static void wipe(mpz_t number)
{
	size_t limbs = mpz_size(number);

	if (limbs)
		gnutls_memset(mpz_limbs_modify(number, limbs), 0, limbs * sizeof(mp_limb_t));
	mpz_clear(number);
}

/* The result is padded to the prime's length. Return: -EINVAL unless 1 < base < p - 1. */
static int power(uint8_t group, const uint8_t *base, size_t base_bytes, const uint8_t *exponent,
		 uint8_t *ret_value)
{
	unsigned bytes = nvme_dh_bytes(group);
	mpz_t p, b, e, result;
	int r = -EINVAL;

	import(p, prime(group)->data, bytes);
	import(b, base, base_bytes);
	import(e, exponent, NVME_DH_EXPONENT_BYTES);
	mpz_setbit(e, 8 * NVME_DH_EXPONENT_BYTES - 1);
	mpz_init(result);
	mpz_sub_ui(result, p, 1);
	if (mpz_cmp_ui(b, 1) > 0 && mpz_cmp(b, result) < 0) {
		mpz_powm_sec(result, b, e, p);
		memset(ret_value, 0, bytes);
		mpz_export(ret_value + bytes - mpz_sizeinbase(result, 256), NULL, 1, 1, 0, 0,
			   result);
		r = 0;
	}
	wipe(e);
	wipe(result);
	mpz_clears(p, b, NULL);
	return r;
}

void nvme_dh_public(uint8_t group, const uint8_t *exponent, uint8_t *ret_value)
{
	static const uint8_t generator = GENERATOR;

	power(group, &generator, 1, exponent, ret_value);
}

int nvme_dh_agree(struct nvme_transaction *t, const uint8_t *exponent, const uint8_t *peer_value)
{
	unsigned bytes = nvme_dh_bytes(t->group);
	uint8_t shared[NVME_DH_MAX_BYTES];
	int r = power(t->group, peer_value, bytes, exponent, shared);

	if (r == 0 && gnutls_hash_fast((gnutls_digest_algorithm_t)algorithm(t->hash), shared, bytes,
				       t->session_key) < 0)
		r = -EINVAL;
	gnutls_memset(shared, 0, sizeof(shared));
	return r;
}

/* ------------------------------------------------------------ responses */

int nvme_dhchap_response(const struct nvme_transaction *t, bool of_controller,
			 const struct nvme_key *key, const uint8_t *challenge, uint32_t sequence,
			 uint8_t *ret_response)
{
	unsigned bytes = nvme_hash_bytes(t->hash);
	uint8_t augmented[NVME_HASH_MAX_BYTES];
	uint8_t numbers[7] = {0}; /* sequence number, transaction, and no secure channel */
	struct iovec parts[] = {
		{(void *)challenge, bytes},
		{numbers, sizeof(numbers)},
		text(of_controller ? "Controller" : "HostHost"),
		text(of_controller ? t->subsystem_nqn : t->host_nqn),
		{"", 1},
		text(of_controller ? t->host_nqn : t->subsystem_nqn),
	};

	nvme_put32(numbers, sequence);
	nvme_put16(numbers + 4, t->id);
	if (t->group != NVME_DH_NULL) {
		if (hmac(t->hash, t->session_key, bytes, parts, 1, augmented) < 0)
			return -EIO;
		parts[0].iov_base = augmented;
	}
	return hmac(t->hash, key->bytes, key->length, parts, sizeof(parts) / sizeof(*parts),
		    ret_response);
}
