// SPDX-License-Identifier: MIT
#include "common/tls/api_key.h"

#include <errno.h>

#include "common/tls/cert.h"

#define PREFIX_BYTES (sizeof(ASH_API_KEY_PREFIX) - 1)

void ash_api_key_generate(char ret_text[ASH_API_KEY_TEXT], uint8_t ret_hash[ASH_DIGEST_BYTES])
{
	uint8_t secret[ASH_API_KEY_BYTES];

	ash_crypto_random(secret, sizeof(secret));
	ash_crypto_sha256(secret, sizeof(secret), ret_hash);
	memcpy(ret_text, ASH_API_KEY_PREFIX, sizeof(ASH_API_KEY_PREFIX));
	ash_hex_format(secret, sizeof(secret), ret_text + PREFIX_BYTES);
}

int ash_api_key_parse(const char *text, uint8_t ret_secret[ASH_API_KEY_BYTES])
{
	if (strncmp(text, ASH_API_KEY_PREFIX, PREFIX_BYTES) != 0 ||
	    ash_hex_parse(text + PREFIX_BYTES, ret_secret, ASH_API_KEY_BYTES))
		return -EINVAL;
	return 0;
}
