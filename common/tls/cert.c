// SPDX-License-Identifier: MIT
#include "common/tls/cert.h"

#include <errno.h>
#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <gnutls/x509.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/log.h"
#include "common/base/uuid.h"

#define NO_EXPIRY_UNIX_S 253402300799ll /* 9999-12-31, as in RFC 5280 */
#define OID_KIND GNUTLS_OID_X520_ORGANIZATIONAL_UNIT_NAME
#define OID_NAME GNUTLS_OID_X520_COMMON_NAME
#define OID_UUID GNUTLS_OID_LDAP_UID

static void free_crt(gnutls_x509_crt_t *crt)
{
	gnutls_x509_crt_deinit(*crt);
}

static void free_privkey(gnutls_x509_privkey_t *key)
{
	gnutls_x509_privkey_deinit(*key);
}

static void free_pubkey(gnutls_pubkey_t *key)
{
	gnutls_pubkey_deinit(*key);
}

#define auto_crt __attribute__((cleanup(free_crt))) gnutls_x509_crt_t
#define auto_privkey __attribute__((cleanup(free_privkey))) gnutls_x509_privkey_t
#define auto_pubkey __attribute__((cleanup(free_pubkey))) gnutls_pubkey_t

/* For calls that take no external input: they fail only without memory or entropy. */
static void must(int rv)
{
	if (rv >= 0)
		return;
	ash_log(ASH_LOG_ERROR, "event=crypto_failed why=\"%s\"", gnutls_strerror(rv));
	abort();
}

/*
 * Detached threads refresh credentials, possibly while the process exits. This extra reference
 * keeps GnuTLS's destructor from freeing the state that they use.
 */
__attribute__((constructor)) static void pin_gnutls(void)
{
	gnutls_global_init();
}

void ash_crypto_random(void *buf, size_t bytes)
{
	must(gnutls_rnd(GNUTLS_RND_KEY, buf, bytes));
}

void ash_crypto_sha256(const void *data, size_t bytes, uint8_t ret_digest[ASH_DIGEST_BYTES])
{
	must(gnutls_hash_fast(GNUTLS_DIG_SHA256, data, bytes, ret_digest));
}

const char *ash_hex_format(const uint8_t *data, size_t bytes, char *text)
{
	text[0] = '\0';
	for (size_t i = 0; i < bytes; i++)
		snprintf(text + 2 * i, 3, "%02x", data[i]);
	return text;
}

int ash_hex_parse(const char *text, uint8_t *ret_data, size_t bytes)
{
	const gnutls_datum_t hex = {(uint8_t *)text, (unsigned)strlen(text)};

	return hex.size != 2 * bytes || gnutls_hex_decode(&hex, ret_data, &bytes) ? -EINVAL : 0;
}

int ash_der_set(struct ash_der *der, const void *data, size_t bytes)
{
	if (!bytes || bytes > sizeof(der->data))
		return -EINVAL;
	der->bytes = (unsigned)bytes;
	memcpy(der->data, data, bytes);
	return 0;
}

bool ash_der_equal(const struct ash_der *a, const struct ash_der *b)
{
	return a->bytes == b->bytes && !memcmp(a->data, b->data, a->bytes);
}

const char *ash_cert_fingerprint(const void *der, size_t bytes, char text[ASH_FINGERPRINT_TEXT])
{
	uint8_t digest[ASH_DIGEST_BYTES];

	ash_crypto_sha256(der, bytes, digest);
	return ash_hex_format(digest, sizeof(digest), text);
}

/* ------------------------------------------------------------ reading */

static int import_crt(gnutls_x509_crt_t *crt, const struct ash_der *der)
{
	const gnutls_datum_t datum = {(uint8_t *)der->data, der->bytes};

	must(gnutls_x509_crt_init(crt));
	return gnutls_x509_crt_import(*crt, &datum, GNUTLS_X509_FMT_DER);
}

static int import_privkey(gnutls_x509_privkey_t *key, const struct ash_der *der)
{
	const gnutls_datum_t datum = {(uint8_t *)der->data, der->bytes};

	must(gnutls_x509_privkey_init(key));
	return gnutls_x509_privkey_import_pkcs8(*key, &datum, GNUTLS_X509_FMT_DER, NULL,
						GNUTLS_PKCS_PLAIN);
}

static int get_dn(gnutls_x509_crt_t crt, const char *oid, char *text, size_t room)
{
	return gnutls_x509_crt_get_dn_by_oid(crt, oid, 0, 0, text, &room);
}

/* Frees @raw. */
static int take_key(gnutls_datum_t *raw, uint8_t ret_key[ASH_KEY_BYTES])
{
	bool valid = raw->size == ASH_KEY_BYTES;

	if (valid)
		memcpy(ret_key, raw->data, ASH_KEY_BYTES);
	gnutls_free(raw->data);
	return valid ? 0 : -EINVAL;
}

int ash_cert_identity(const struct ash_der *cert, struct ash_identity *ret_identity)
{
	struct ash_identity id = {0};
	char kind[16], uuid[ASH_UUID_TEXT];
	auto_crt crt = NULL;
	gnutls_datum_t raw;
	time_t expires;

	if (import_crt(&crt, cert) || get_dn(crt, OID_KIND, kind, sizeof(kind)) ||
	    get_dn(crt, OID_NAME, id.name, sizeof(id.name)) ||
	    get_dn(crt, OID_UUID, uuid, sizeof(uuid)) || ash_uuid_parse(uuid, id.uuid))
		return -EINVAL;
	if (gnutls_x509_crt_get_pk_algorithm(crt, NULL) != GNUTLS_PK_EDDSA_ED25519 ||
	    gnutls_x509_crt_get_pk_ecc_raw(crt, NULL, &raw, NULL) || take_key(&raw, id.key))
		return -EINVAL;
	id.kind = ash_identity_kind_parse(kind);
	expires = gnutls_x509_crt_get_expiration_time(crt);
	if (!id.kind || expires <= 0)
		return -EINVAL;
	id.expires_unix_s = expires >= NO_EXPIRY_UNIX_S ? 0 : (uint64_t)expires;
	*ret_identity = id;
	return 0;
}

bool ash_cert_is_trusted(const struct ash_der *cert, const struct ash_der *anchor)
{
	const unsigned flags = GNUTLS_VERIFY_DISABLE_TIME_CHECKS |
			       GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS |
			       GNUTLS_VERIFY_DO_NOT_ALLOW_SAME;
	auto_crt crt = NULL;
	auto_crt ca = NULL;
	unsigned status;

	if (ash_der_equal(cert, anchor))
		return true;
	return !import_crt(&crt, cert) && !import_crt(&ca, anchor) &&
	       gnutls_x509_crt_get_ca_status(ca, NULL) == 1 &&
	       !gnutls_x509_crt_verify(crt, &ca, 1, flags, &status) && !status;
}

bool ash_cert_is_self_signed(const struct ash_der *cert)
{
	const unsigned flags = GNUTLS_VERIFY_DISABLE_TIME_CHECKS |
			       GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS |
			       GNUTLS_VERIFY_DO_NOT_ALLOW_SAME;
	auto_crt crt = NULL;
	unsigned status;

	return !import_crt(&crt, cert) && !gnutls_x509_crt_verify(crt, &crt, 1, flags, &status) &&
	       !status;
}

bool ash_cert_matches_key(const struct ash_key_pair *pair)
{
	uint8_t public_key[ASH_KEY_BYTES];
	auto_privkey key = NULL;
	struct ash_identity id;
	gnutls_datum_t raw;

	return !ash_cert_identity(&pair->certificate, &id) &&
	       !import_privkey(&key, &pair->private_key) &&
	       gnutls_x509_privkey_get_pk_algorithm(key) == GNUTLS_PK_EDDSA_ED25519 &&
	       !gnutls_x509_privkey_export_ecc_raw(key, NULL, &raw, NULL, NULL) &&
	       !take_key(&raw, public_key) && !memcmp(public_key, id.key, ASH_KEY_BYTES);
}

/* ------------------------------------------------------------ issuing */

static int set_dn(gnutls_x509_crt_t crt, const char *oid, const char *text)
{
	return gnutls_x509_crt_set_dn_by_oid(crt, oid, 0, text, (unsigned)strlen(text));
}

static int describe(gnutls_x509_crt_t *crt, const struct ash_identity *subject)
{
	char uuid[ASH_UUID_TEXT];
	uint8_t serial[16];

	ash_crypto_random(serial, sizeof(serial));
	serial[0] = (serial[0] & 0x3f) | 0x40; /* positive, with no leading zero */
	must(gnutls_x509_crt_init(crt));
	must(gnutls_x509_crt_set_version(*crt, 3));
	must(gnutls_x509_crt_set_serial(*crt, serial, sizeof(serial)));
	must(gnutls_x509_crt_set_activation_time(*crt, 1));
	must(gnutls_x509_crt_set_basic_constraints(*crt, !subject, subject ? -1 : 0));
	must(gnutls_x509_crt_set_key_usage(*crt, subject ? GNUTLS_KEY_DIGITAL_SIGNATURE
							 : GNUTLS_KEY_KEY_CERT_SIGN));
	must(set_dn(*crt, OID_KIND, subject ? ash_identity_kind_name(subject->kind) : "ca"));
	must(set_dn(*crt, OID_UUID, ash_uuid_format(subject ? subject->uuid : serial, uuid)));
	if (set_dn(*crt, OID_NAME, subject ? subject->name : "Ashlar cluster CA"))
		return -EINVAL;
	return gnutls_x509_crt_set_expiration_time(*crt, subject && subject->expires_unix_s
								 ? (time_t)subject->expires_unix_s
								 : NO_EXPIRY_UNIX_S);
}

static int sign(gnutls_x509_crt_t crt, gnutls_x509_crt_t issuer, gnutls_x509_privkey_t key,
		struct ash_der *ret_cert)
{
	size_t bytes = sizeof(ret_cert->data);
	int rv = gnutls_x509_crt_sign2(crt, issuer, key, GNUTLS_DIG_SHA512, 0);

	if (!rv)
		rv = gnutls_x509_crt_export(crt, GNUTLS_X509_FMT_DER, ret_cert->data, &bytes);
	if (!rv)
		ret_cert->bytes = (unsigned)bytes;
	return rv;
}

void ash_cert_generate(const struct ash_identity *subject, struct ash_key_pair *ret_pair)
{
	size_t bytes = sizeof(ret_pair->private_key.data);
	auto_privkey key = NULL;
	auto_crt crt = NULL;

	must(gnutls_x509_privkey_init(&key));
	must(gnutls_x509_privkey_generate(key, GNUTLS_PK_EDDSA_ED25519,
					  GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_ED25519), 0));
	must(gnutls_x509_privkey_export_pkcs8(key, GNUTLS_X509_FMT_DER, NULL, GNUTLS_PKCS_PLAIN,
					      ret_pair->private_key.data, &bytes));
	ret_pair->private_key.bytes = (unsigned)bytes;
	must(describe(&crt, subject));
	must(gnutls_x509_crt_set_key(crt, key));
	must(sign(crt, crt, key, &ret_pair->certificate));
}

int ash_cert_issue(const struct ash_key_pair *ca, const struct ash_identity *subject,
		   struct ash_der *ret_cert)
{
	const gnutls_datum_t raw = {(uint8_t *)subject->key, ASH_KEY_BYTES};
	auto_pubkey public_key = NULL;
	auto_privkey ca_key = NULL;
	auto_crt issuer = NULL;
	auto_crt crt = NULL;

	must(gnutls_pubkey_init(&public_key));
	if (import_crt(&issuer, &ca->certificate) || import_privkey(&ca_key, &ca->private_key) ||
	    describe(&crt, subject) ||
	    gnutls_pubkey_import_ecc_raw(public_key, GNUTLS_ECC_CURVE_ED25519, &raw, NULL) ||
	    gnutls_x509_crt_set_pubkey(crt, public_key) || sign(crt, issuer, ca_key, ret_cert))
		return -EINVAL;
	return 0;
}
