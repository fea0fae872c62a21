/* SPDX-License-Identifier: MIT */
/* Gateway-local users and their tokens. Gateways with the same credentials file accept the same
 * tokens. Thread-safe. */
#ifndef ASHLAR_GATEWAY_AUTH_H
#define ASHLAR_GATEWAY_AUTH_H

#include <jansson.h>
#include <stdint.h>

#include "common/base/name.h"
#include "common/base/role.h"

#define GW_TOKEN_TEXT 129

struct gw_auth;

struct gw_user {
	char name[ASH_NAME_MAX + 1];
	uint64_t id;
	uint64_t tenant; /* 0: the operator */
	enum ash_user_role role;
	bool temporary;			  /* must change the password */
	uint64_t session, expires_unix_s; /* of a verified token */
	unsigned char key[32]; /* signs a local user's tokens; changes with the password */
	bool has_ticket;       /* a cluster user or an API key, whose rights the MDM checks */
	bool is_api_key;       /* @ticket starts with its secret */
	uint8_t ticket[ASH_TICKET_BYTES];
	bool from_directory;
};

/* @path must outlive the result. If @optional, a missing file means no users. */
struct gw_auth *gw_auth_new(const char *path, bool optional, struct ash_error *ret_err);
void gw_auth_free(struct gw_auth *auth);
/* Reloads a changed credentials file and forgets expired logouts. Call from one thread. */
void gw_auth_tick(struct gw_auth *auth);

/* Return: 0; -EACCES; -EBUSY if too many other logins are waiting. */
int gw_auth_login(struct gw_auth *auth, const char *name, const char *password,
		  struct gw_user *ret_user);
void gw_auth_issue(const struct gw_auth *auth, const struct gw_user *user, uint64_t lifetime_s,
		   char ret_token[GW_TOKEN_TEXT]);
bool gw_auth_verify(struct gw_auth *auth, const char *token, struct gw_user *ret_user);
/* Revokes a verified token on this gateway, for at least @lifetime_s. False if the list is full. */
bool gw_auth_revoke(struct gw_auth *auth, const struct gw_user *user, uint64_t lifetime_s);
bool gw_auth_is_revoked(struct gw_auth *auth, const struct gw_user *user);
/* Iterates over the users; false after the last. */
bool gw_auth_user_at(struct gw_auth *auth, size_t index, struct gw_user *ret_user);

#endif
