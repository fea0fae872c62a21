// SPDX-License-Identifier: MIT
#include "common/tls/recovery_key.h"

#include <ctype.h>
#include <errno.h>
#include <gnutls/crypto.h>
#include <nettle/curve25519.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PREFIX "ashlar-recovery1."
#define FILE_MAX_BYTES 1024

static void derive(const uint8_t secret[ASH_DIGEST_BYTES], const void *data, size_t bytes,
		   uint8_t ret_key[ASH_DIGEST_BYTES])
{
	if (gnutls_hmac_fast(GNUTLS_MAC_SHA256, secret, ASH_DIGEST_BYTES, data, bytes, ret_key))
		abort();
}

static void private_key(const struct ash_recovery_key *key, uint8_t ret_scalar[ASH_KEY_BYTES])
{
	derive(key->secret, "x25519", strlen("x25519"), ret_scalar);
}

void ash_recovery_key_lock(const struct ash_recovery_key *key, struct ash_recovery_lock *ret_lock)
{
	uint8_t scalar[ASH_KEY_BYTES];

	private_key(key, scalar);
	curve25519_mul_g(ret_lock->public_key, scalar);
	explicit_bzero(scalar, sizeof(scalar));
	derive(key->secret, "proof", strlen("proof"), ret_lock->proof);
}

const char *ash_recovery_key_id(const struct ash_recovery_key *key, char text[ASH_RECOVERY_ID_TEXT])
{
	struct ash_recovery_lock lock;

	ash_recovery_key_lock(key, &lock);
	return ash_hex_format(lock.public_key, ASH_RECOVERY_ID_TEXT / 2, text);
}

void ash_recovery_key_generate(struct ash_recovery_key *ret_key)
{
	ash_crypto_random(ret_key->secret, sizeof(ret_key->secret));
}

const char *ash_recovery_key_format(const struct ash_recovery_key *key,
				    char text[ASH_RECOVERY_KEY_TEXT])
{
	char id[ASH_RECOVERY_ID_TEXT], secret[2 * ASH_KEY_BYTES + 1];

	snprintf(text, ASH_RECOVERY_KEY_TEXT, PREFIX "%s.%s\n", ash_recovery_key_id(key, id),
		 ash_hex_format(key->secret, sizeof(key->secret), secret));
	return text;
}

int ash_recovery_key_parse(const char *text, size_t bytes, struct ash_recovery_key *ret_key)
{
	char line[ASH_RECOVERY_KEY_TEXT] = "", expected[ASH_RECOVERY_KEY_TEXT];
	struct ash_recovery_key key;
	size_t length = 0;

	for (size_t i = 0; i < bytes && length + 1 < sizeof(line); i++)
		if (!isspace((unsigned char)text[i]))
			line[length++] = (char)tolower((unsigned char)text[i]);
	if (ash_hex_parse(line + strlen(PREFIX) + ASH_RECOVERY_ID_TEXT, key.secret,
			  sizeof(key.secret)) ||
	    memcmp(line, ash_recovery_key_format(&key, expected), length) != 0)
		return -EINVAL;
	*ret_key = key;
	return 0;
}

struct ash_error ash_recovery_key_load(const char *path, struct ash_recovery_key *ret_key)
{
	FILE *file = fopen(path, "re");
	char text[FILE_MAX_BYTES];
	size_t bytes;

	if (!file)
		return ash_error_make(errno == ENOENT ? ASH_E_NOT_FOUND : ASH_E_STATE,
				      "cannot read %.300s: %s", path, strerror(errno));
	bytes = fread(text, 1, sizeof(text), file);
	fclose(file);
	if (ash_recovery_key_parse(text, bytes, ret_key))
		return ash_error_make(ASH_E_INVALID,
				      "%.300s holds no recovery key, or a mistyped one", path);
	return ash_error_ok();
}

/* @scalar times @point is the X25519 secret. The proof keeps others from deriving a valid key. */
static void agree(const struct ash_recovery_lock *lock, const uint8_t *ephemeral,
		  const uint8_t *scalar, const uint8_t *point, uint8_t *ret_cipher_key)
{
	uint8_t input[3][ASH_KEY_BYTES];

	curve25519_mul(input[0], scalar, point);
	memcpy(input[1], ephemeral, ASH_KEY_BYTES);
	memcpy(input[2], lock->public_key, ASH_KEY_BYTES);
	derive(lock->proof, input, sizeof(input), ret_cipher_key);
	explicit_bzero(input, sizeof(input));
}

void ash_recovery_encapsulate(const struct ash_recovery_lock *lock,
			      uint8_t ret_ephemeral[ASH_KEY_BYTES],
			      uint8_t ret_cipher_key[ASH_DIGEST_BYTES])
{
	uint8_t scalar[ASH_KEY_BYTES];

	ash_crypto_random(scalar, sizeof(scalar));
	curve25519_mul_g(ret_ephemeral, scalar);
	agree(lock, ret_ephemeral, scalar, lock->public_key, ret_cipher_key);
	explicit_bzero(scalar, sizeof(scalar));
}

void ash_recovery_decapsulate(const struct ash_recovery_key *key,
			      const uint8_t ephemeral[ASH_KEY_BYTES],
			      uint8_t ret_cipher_key[ASH_DIGEST_BYTES])
{
	struct ash_recovery_lock lock;
	uint8_t scalar[ASH_KEY_BYTES];

	ash_recovery_key_lock(key, &lock);
	private_key(key, scalar);
	agree(&lock, ephemeral, scalar, ephemeral, ret_cipher_key);
	explicit_bzero(scalar, sizeof(scalar));
}
