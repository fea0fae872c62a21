/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_BASE_USER_NAME_H
#define ASHLAR_COMMON_BASE_USER_NAME_H

#include <stdio.h>
#include <string.h>

#include "common/base/name.h"

/* As ash_name_check(), but a user's name may have an "@" after its first character. */
static inline struct ash_error ash_user_name_check(const char *name)
{
	char plain[ASH_NAME_MAX + 2], *at;

	snprintf(plain, sizeof(plain), "%s", name);
	at = strchr(plain, '@');
	if (at)
		*at = '.';
	return ash_name_check("user", ash_name_check("", plain).code ? name : plain);
}

#endif
