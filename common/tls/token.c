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

/* Also a byte order mark, and the no-break spaces of a mail. False if the rest is too long. */
static bool drop_white_space(const char *text, char ret_text[ASH_TOKEN_TEXT])
{
	size_t length = 0;

	for (text += strncmp(text, "\xef\xbb\xbf", 3) ? 0 : 3; *text && length < ASH_TOKEN_TEXT - 1;
	     text++)
		if (*text == '\xa0' && length && ret_text[length - 1] == '\xc2')
			length--;
		else if (!strchr(" \t\n\v\f\r", *text))
			ret_text[length++] = *text;
	ret_text[length] = '\0';
	return !*text;
}

int ash_token_parse(const char *text, struct ash_token *ret_token)
{
	struct ash_token token = {0};
	char plain[ASH_TOKEN_TEXT], kind[16], secret[33], rest;

	if (!drop_white_space(text, plain) ||
	    sscanf(plain, "ashlar1.%15[a-z].%64[0-9a-f].%32[0-9a-f]@%511[^@]%c", kind,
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
