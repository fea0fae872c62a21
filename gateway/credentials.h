/* SPDX-License-Identifier: MIT */
/* The credentials file: a token key, and users with Argon2id password hashes. */
#ifndef ASHLAR_GATEWAY_CREDENTIALS_H
#define ASHLAR_GATEWAY_CREDENTIALS_H

#include <jansson.h>

#include "common/base/err.h"

#define GW_ROLE_ADMINISTRATOR "Administrator"
#define GW_ROLE_MONITOR "Monitor"
#define GW_PASSWORD_MIN 8
#define GW_PASSWORD_MAX 256

/* Returns the validated {"token_key", "users": {NAME: {"role", "hash"}}}, or NULL. */
json_t *gw_credentials_load(const char *path, struct ash_error *ret_err);
/* Both replace the file atomically. A NULL @role keeps the user's role, or means administrator. */
struct ash_error gw_credentials_set_user(const char *path, const char *name, const char *role,
					 const char *line);
struct ash_error gw_credentials_remove_user(const char *path, const char *name);

#endif
