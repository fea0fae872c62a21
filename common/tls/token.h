/* SPDX-License-Identifier: MIT */
/* Join tokens: "ashlar1.KIND.CA-FINGERPRINT.SECRET@MDM-ADDRESSES". */
#ifndef ASHLAR_COMMON_TLS_TOKEN_H
#define ASHLAR_COMMON_TLS_TOKEN_H

#include "common/base/err.h"
#include "common/tls/cert.h"

#define ASH_TOKEN_TEXT 768
#define ASH_TOKEN_PATH_FORMAT "/etc/ashlar/%s.token" /* the kind */

struct ash_token {
	enum ash_identity_kind kind;
	char ca_fingerprint[ASH_FINGERPRINT_TEXT];
	uint8_t secret[16];
	char mdms[512];
};

/* Returns @text. */
const char *ash_token_format(const struct ash_token *token, char text[ASH_TOKEN_TEXT]);
/* Ignores surrounding white space and a byte order mark. Return: 0 or -EINVAL. */
int ash_token_parse(const char *text, struct ash_token *ret_token);
/* Errors as ash_secret_file_read(). */
struct ash_error ash_token_load(const char *path, struct ash_token *ret_token);

#endif
