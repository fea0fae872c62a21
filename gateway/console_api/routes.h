/* SPDX-License-Identifier: MIT */
/* The routes of earlier releases' consoles; see docs/internals/console.md. */
#ifndef ASHLAR_GATEWAY_CONSOLE_API_ROUTES_H
#define ASHLAR_GATEWAY_CONSOLE_API_ROUTES_H

#include "gateway/request.h"

/* relay.c */
bool gw_serve_mdm(struct gw_request *r);
bool gw_serve_token(struct gw_request *r);

/* parse.c */
bool gw_serve_parse(struct gw_request *r);

/* state.c */
bool gw_serve_state(struct gw_request *r);
bool gw_serve_history(struct gw_request *r);

#endif
