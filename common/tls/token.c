// SPDX-License-Identifier: MIT
#include "common/tls/token.h"

#include <errno.h>
#include <stdio.h>

#include "common/tls/credentials.h"

const char *ash_token_format(const struct ash_token *token, char text[ASH_TOKEN_TEXT])
{
	char secret[2 * sizeof(token->secret) + 1];

	snprintf(text, ASH_TOKEN_TEXT, "ashlar1.%s.%s.%s@%s", ash_identity_kind_name(token->kind),
		 token->ca_fingerprint,
		 ash_hex_format(token->secret, sizeof(token->secret), secret), token->mdms);
	return text;
}

int ash_token_parse(const char *text, struct ash_token *ret_token)
{
	struct ash_token token = {0};
	char kind[16], secret[33], rest;

	if (!strncmp(text, "\xef\xbb\xbf", 3))
		text += 3;
	if (sscanf(text, " ashlar1.%15[a-z].%64[0-9a-f].%32[0-9a-f]@%511s %c", kind,
		   token.ca_fingerprint, secret, token.mdms, &rest) != 4)
		return -EINVAL;
	token.kind = ash_identity_kind_parse(kind);
	if (!token.kind || strlen(token.ca_fingerprint) != ASH_FINGERPRINT_TEXT - 1 ||
	    ash_hex_parse(secret, token.secret, sizeof(token.secret)))
		return -EINVAL;
	*ret_token = token;
	return 0;
}

struct ash_error ash_token_load(const char *path, struct ash_token *ret_token)
{
	char text[ASH_TOKEN_TEXT];
	struct ash_error err = ash_secret_file_read(path, text, sizeof(text));

	if (!ash_failed(&err) && ash_token_parse(text, ret_token))
		err = ash_error_make(
			ASH_E_INVALID,
			"%.300s does not hold a join token; get one with `ashlar token create`",
			path);
	return err;
}
