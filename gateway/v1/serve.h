/* SPDX-License-Identifier: MIT */
/* The native API, as the HTTP server sees it. */
#ifndef ASHLAR_GATEWAY_V1_SERVE_H
#define ASHLAR_GATEWAY_V1_SERVE_H

#include "gateway/request.h"

#define V1_PREFIX "/ashlar/v1/"

bool v1_serve(struct gw_request *r);
bool v1_serve_openapi(struct gw_request *r);
bool v1_serve_reference(struct gw_request *r);
bool v1_serve_reference_style(struct gw_request *r);
/* Whether the request is answered from the last known state while no MDM leads. */
bool v1_works_without_leader(const struct gw_request *r);
/* Sets r->view and r->sample to that state. False unless r->leaderless, or if there is none. */
bool v1_load_last_state(struct gw_request *r);
/* The HTTP status that the native API has for r->error. */
unsigned v1_problem_status(const struct gw_request *r);
/* Rewrites r->error and r->status as RFC 9457 problem details. */
void v1_make_problem(struct gw_request *r);
/* NULL if a table or a request template has a mistake. */
json_t *v1_openapi(struct ash_error *ret_err);

#endif
