/* SPDX-License-Identifier: MIT */
/* Passwords and signed tokens. Gateways with the same credentials file accept the same tokens.
 * Thread-safe. */
#ifndef ASHLAR_GATEWAY_AUTH_H
#define ASHLAR_GATEWAY_AUTH_H

#include <jansson.h>
#include <stdint.h>

#include "common/base/name.h"

#define GW_TOKEN_TEXT 129

struct gw_auth;

struct gw_user {
	char name[ASH_NAME_MAX + 1];
	uint64_t id;
	bool administrator;
	unsigned char key[32]; /* signs the user's tokens; changes with the password */
};

/* @path must outlive the result. */
struct gw_auth *gw_auth_new(const char *path, struct ash_error *ret_err);
void gw_auth_free(struct gw_auth *auth);
/* Reloads a changed credentials file and forgets expired logouts. Call from one thread. */
void gw_auth_tick(struct gw_auth *auth);

/* Return: 0; -EACCES; -EBUSY if too many other logins are waiting. */
int gw_auth_login(struct gw_auth *auth, const char *name, const char *password,
		  struct gw_user *ret_user);
void gw_auth_issue(const struct gw_user *user, uint64_t lifetime_s, char ret_token[GW_TOKEN_TEXT]);
bool gw_auth_verify(struct gw_auth *auth, const char *token, struct gw_user *ret_user);
/* Revokes a verified token on this gateway. False if the revocation list is full. */
bool gw_auth_revoke(struct gw_auth *auth, const char *token);
/* Iterates over the users; false after the last. */
bool gw_auth_user_at(struct gw_auth *auth, size_t index, struct gw_user *ret_user);

#endif
