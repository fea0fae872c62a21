/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_BASE_SERVER_ID_H
#define ASHLAR_COMMON_BASE_SERVER_ID_H

#include <stdio.h>
#include <string.h>

#include "common/base/hash.h"

/* JSON readers hold such a number exactly. */
#define ASH_SERVER_ID_MAX ((1ull << 52) - 1)

/* The id of the server that @text identifies, never 0. @source says what kind of text it is. */
static inline uint64_t ash_server_id(const char *source, const char *text)
{
	char both[300];

	snprintf(both, sizeof(both), "%s:%s", source, text);
	return (ash_hash64(both, strlen(both)) & ASH_SERVER_ID_MAX) ?: 1;
}

#endif
