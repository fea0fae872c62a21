/* SPDX-License-Identifier: MIT */
/* What editors add to a password file without showing it. */
#ifndef ASHLAR_COMMON_BASE_PASSWORD_H
#define ASHLAR_COMMON_BASE_PASSWORD_H

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

#define ASH_BOM "\xef\xbb\xbf"
#define ASH_PASSWORD_SPACE_WARNING                                                                 \
	"the password begins or ends with white space, which must be typed at every login"

/* The length of a leading UTF-8 byte order mark, or 0. */
static inline size_t ash_bom_bytes(const char *text)
{
	return strncmp(text, ASH_BOM, strlen(ASH_BOM)) ? 0 : strlen(ASH_BOM);
}

static inline bool ash_password_has_outer_space(const char *text, size_t bytes)
{
	return bytes && (isspace((unsigned char)*text) || isspace((unsigned char)text[bytes - 1]));
}

#endif
