/* SPDX-License-Identifier: MIT */
/*
 * A credentials file: "key value" lines, then in PEM the private key, its certificate and the
 * trusted authorities. File access blocks. Any thread.
 */
#ifndef ASHLAR_COMMON_TLS_CREDENTIALS_H
#define ASHLAR_COMMON_TLS_CREDENTIALS_H

#include "common/base/err.h"
#include "common/tls/cert.h"
#include "proto/mgmt/security.pb-c.h"

#define ASH_CREDENTIALS_FILE "credentials" /* in a state directory */
#define ASH_AUTHORITIES_MAX 8
#define ASH_FINGERPRINTS_TEXT (ASH_AUTHORITIES_MAX * ASH_FINGERPRINT_TEXT)
#define ASH_REVOKED_MAX 32

/**
 * struct ash_credentials - holds no pointers, so it may be copied.
 * @issuer: index of the authority that signed the certificate.
 * @epoch: pb.Security.epoch of the authorities. @confirmed: the last one reported to the MDM.
 * @token: hash of the join token that enrolled this key, or zeros.
 * @revision, @phase, @revoked: an MDM's copy of what it must know before it has replayed its log.
 */
struct ash_credentials {
	struct ash_identity identity;
	struct ash_key_pair own;
	struct ash_der authority[ASH_AUTHORITIES_MAX];
	size_t authorities, issuer;
	uint64_t epoch, confirmed;
	uint8_t token[ASH_DIGEST_BYTES];
	uint64_t revision, phase;
	uint8_t revoked[ASH_REVOKED_MAX][ASH_KEY_BYTES];
	size_t revoked_count;
};

/* A new key that trusts nobody, self-signed as @subject or under a provisional name. */
struct ash_credentials *ash_credentials_self_signed(const struct ash_identity *subject);
struct ash_credentials *ash_credentials_generate(void);
struct ash_credentials *ash_credentials_copy(const struct ash_credentials *c);
/* Wipes the key. NULL is allowed. */
void ash_credentials_free(struct ash_credentials *c);

/* Takes over a certificate for this key and the authorities. Changes nothing on error. */
struct ash_error ash_credentials_accept(struct ash_credentials *c, const Pb__Grant *grant);
bool ash_credentials_same_trust(const struct ash_credentials *a, const struct ash_credentials *b);
/* Of all trusted authorities, oldest first, separated by spaces. Returns @text. */
const char *ash_credentials_ca_fingerprints(const struct ash_credentials *c,
					    char text[ASH_FINGERPRINTS_TEXT]);

/* NULL if @text is malformed or inconsistent. */
struct ash_credentials *ash_credentials_parse(const char *text);
/* The caller frees the text. */
char *ash_credentials_format(const struct ash_credentials *c);
/* NULL and *ret_err: as ash_secret_file_read(), or ASH_E_INVALID. */
struct ash_credentials *ash_credentials_load(const char *path, struct ash_error *ret_err);
/* Atomic and durable. Creates missing directories. A new file is owner-only, and root gives it to
 * the directory's owner; a replaced one keeps its owner and group access. */
struct ash_error ash_credentials_save(const struct ash_credentials *c, const char *path);
/* $XDG_CONFIG_HOME/ashlar/credentials or its default. Returns @path, or NULL without a home. */
const char *ash_credentials_user_path(char *path, size_t room);

/* ASH_E_NOT_FOUND; ASH_E_DENIED: unreadable; ASH_E_INVALID: too long or world-readable. */
struct ash_error ash_secret_file_read(const char *path, char *ret_text, size_t room);
/* As ash_credentials_save(). */
struct ash_error ash_secret_file_write(const char *path, const char *text);

#endif
