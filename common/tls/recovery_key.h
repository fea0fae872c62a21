/* SPDX-License-Identifier: MIT */
/*
 * The operator's key for the automatic MDM backups. The cluster gets only its lock, with which it
 * can encrypt and authenticate a backup, but not read one. Any thread.
 */
#ifndef ASHLAR_COMMON_TLS_RECOVERY_KEY_H
#define ASHLAR_COMMON_TLS_RECOVERY_KEY_H

#include "common/base/err.h"
#include "common/tls/cert.h"

#define ASH_RECOVERY_KEY_TEXT 96
#define ASH_RECOVERY_ID_TEXT 9

struct ash_recovery_key {
	uint8_t secret[ASH_KEY_BYTES];
};

/* As pb.RecoveryLock. */
struct ash_recovery_lock {
	uint8_t public_key[ASH_KEY_BYTES], proof[ASH_DIGEST_BYTES];
};

void ash_recovery_key_generate(struct ash_recovery_key *ret_key);
/* One line, "ashlar-recovery1.ID.SECRET". The id reveals a typing error. Returns @text. */
const char *ash_recovery_key_format(const struct ash_recovery_key *key,
				    char text[ASH_RECOVERY_KEY_TEXT]);
/* Ignores white space. Return: 0 or -EINVAL. */
int ash_recovery_key_parse(const char *text, size_t bytes, struct ash_recovery_key *ret_key);
/* Blocks. ASH_E_NOT_FOUND if there is no such file. */
struct ash_error ash_recovery_key_load(const char *path, struct ash_recovery_key *ret_key);

void ash_recovery_key_lock(const struct ash_recovery_key *key, struct ash_recovery_lock *ret_lock);
/* The first four bytes of the public key. Returns @text. */
const char *ash_recovery_key_id(const struct ash_recovery_key *key,
				char text[ASH_RECOVERY_ID_TEXT]);

/* Draws the cipher key for one message, and the public value from which the other side gets it. */
void ash_recovery_encapsulate(const struct ash_recovery_lock *lock,
			      uint8_t ret_ephemeral[ASH_KEY_BYTES],
			      uint8_t ret_cipher_key[ASH_DIGEST_BYTES]);
void ash_recovery_decapsulate(const struct ash_recovery_key *key,
			      const uint8_t ephemeral[ASH_KEY_BYTES],
			      uint8_t ret_cipher_key[ASH_DIGEST_BYTES]);

#endif
