/* SPDX-License-Identifier: MIT */
/* Routing and access control. Handlers return false after setting an error response. */
#ifndef ASHLAR_GATEWAY_HTTP_ROUTES_H
#define ASHLAR_GATEWAY_HTTP_ROUTES_H

#include "gateway/request.h"

#define GW_COOKIE "ashlar_session"
/* Another origin cannot set this header without a CORS preflight, which is never granted. */
#define GW_CSRF_HEADER "X-Ashlar-Request"

enum gw_access {
	GW_PUBLIC,
	GW_TOKEN,
	GW_ANY_TOKEN,	      /* also that of a temporary password */
	GW_TOKEN_OR_PASSWORD, /* for monitoring systems, which cannot log in */
};

struct gw_route {
	const char *method, *path;
	enum gw_access access;
	bool (*handle)(struct gw_request *r);
	const char *summary;
};

/* Fixed paths; ends with a NULL path. */
extern const struct gw_route gw_routes[];

void gw_route(struct gw_request *r);

/* session.c */
bool gw_authenticate(struct gw_request *r, enum gw_access access);
/* Refuses a request that another site could have made the browser send. */
bool gw_check_csrf(struct gw_request *r);
void gw_set_cookie(struct gw_request *r, const char *token, unsigned lifetime_s);
/* Ends the session of r->token, and clears the cookie. Without a leader, only on this gateway. */
bool gw_end_session(struct gw_request *r);
bool gw_serve_login(struct gw_request *r);
bool gw_serve_logout(struct gw_request *r);
bool gw_serve_bearer_login(struct gw_request *r);
bool gw_serve_bearer_logout(struct gw_request *r);
bool gw_serve_session_login(struct gw_request *r);
bool gw_serve_session_logout(struct gw_request *r);
bool gw_serve_set_password(struct gw_request *r);

/* metrics.c */
bool gw_serve_metrics(struct gw_request *r);

/* overview.c */
bool gw_serve_overview(struct gw_request *r);
bool gw_serve_volumes(struct gw_request *r);
bool gw_serve_events(struct gw_request *r);
bool gw_serve_audit(struct gw_request *r);

/* files.c */
bool gw_serve_file(struct gw_request *r);

#endif
