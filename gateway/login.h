/* SPDX-License-Identifier: MIT */
/*
 * Who an HTTP client is. A secured cluster's users get a ticket from the MDM, which checks it on
 * every request, as it does an API key. The gateway's own users (auth.h) count until the cluster is
 * enforced. All functions set the error response when they fail.
 */
#ifndef ASHLAR_GATEWAY_LOGIN_H
#define ASHLAR_GATEWAY_LOGIN_H

#include "gateway/request.h"

#define GW_LOGIN_TEXT (GW_TOKEN_TEXT + 1)

/**
 * struct gw_login
 * @new_password: replaces the password first; may be NULL.
 * @interactive: always audited, whereas API clients may log in for every call.
 * @token: the result.
 */
struct gw_login {
	const char *name, *password, *new_password;
	uint32_t lifetime_s;
	bool interactive;
	char token[GW_LOGIN_TEXT];
};

/* Both set r->user. */
bool gw_login(struct gw_request *r, struct gw_login *login);
bool gw_login_resume(struct gw_request *r, const char *token);
/* Ends r->user's session on this gateway; with @everywhere, a cluster user's on all of them. An API
 * key stays valid. */
bool gw_logout(struct gw_request *r, bool everywhere);

#endif
