/* SPDX-License-Identifier: MIT */
/*
 * Ed25519 keys and X.509 certificates. The subject holds the identity: OU is the kind, CN the name
 * and UID the UUID. Any thread. Functions that return int return 0 or -EINVAL.
 */
#ifndef ASHLAR_COMMON_TLS_CERT_H
#define ASHLAR_COMMON_TLS_CERT_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/identity.h"

#define ASH_FINGERPRINT_TEXT (2 * ASH_DIGEST_BYTES + 1)

/* A certificate or a PKCS#8 private key. */
struct ash_der {
	unsigned bytes;
	uint8_t data[764];
};

struct ash_key_pair {
	struct ash_der private_key, certificate;
};

int ash_der_set(struct ash_der *der, const void *data, size_t bytes);
bool ash_der_equal(const struct ash_der *a, const struct ash_der *b);

/* A new key with a self-signed certificate for @subject, or for a CA if @subject is NULL. */
void ash_cert_generate(const struct ash_identity *subject, struct ash_key_pair *ret_pair);
int ash_cert_issue(const struct ash_key_pair *ca, const struct ash_identity *subject,
		   struct ash_der *ret_cert);
/* Decodes without verifying. Fails for a CA certificate. */
int ash_cert_identity(const struct ash_der *cert, struct ash_identity *ret_identity);
/* @anchor is @cert itself or the CA that signed it. Ignores validity periods. */
bool ash_cert_is_trusted(const struct ash_der *cert, const struct ash_der *anchor);
bool ash_cert_is_self_signed(const struct ash_der *cert);
bool ash_cert_matches_key(const struct ash_key_pair *pair);
/* SHA-256 in hex. Returns @text. */
const char *ash_cert_fingerprint(const void *der, size_t bytes, char text[ASH_FINGERPRINT_TEXT]);

void ash_crypto_random(void *buf, size_t bytes);
void ash_crypto_sha256(const void *data, size_t bytes, uint8_t ret_digest[ASH_DIGEST_BYTES]);
/* @text needs 2 * @bytes + 1 bytes and is returned. */
const char *ash_hex_format(const uint8_t *data, size_t bytes, char *text);
/* @text must have exactly 2 * @bytes digits. */
int ash_hex_parse(const char *text, uint8_t *ret_data, size_t bytes);

#endif
