/* SPDX-License-Identifier: MIT */
/* API keys: a prefix that secret scanners can match, then the secret in hexadecimal. */
#ifndef ASHLAR_COMMON_TLS_API_KEY_H
#define ASHLAR_COMMON_TLS_API_KEY_H

#include "common/base/identity.h"
#include "common/base/role.h"

#define ASH_API_KEY_PREFIX "ashlar_key_"
#define ASH_API_KEY_TEXT (sizeof(ASH_API_KEY_PREFIX) + 2 * (size_t)ASH_API_KEY_BYTES)

/* The MDM gets only @ret_hash. */
void ash_api_key_generate(char ret_text[ASH_API_KEY_TEXT], uint8_t ret_hash[ASH_DIGEST_BYTES]);
/* Return: 0 or -EINVAL. */
int ash_api_key_parse(const char *text, uint8_t ret_secret[ASH_API_KEY_BYTES]);

#endif
