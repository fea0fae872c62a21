/* SPDX-License-Identifier: MIT */
/* Reads what an operator typed with the parsers of the CLI, and says how it was understood. */
#ifndef ASHLAR_GATEWAY_SHARED_VALUES_H
#define ASHLAR_GATEWAY_SHARED_VALUES_H

#include "gateway/request.h"

#define GW_VALUE_KINDS                                                                             \
	"count|size|rate|percent|ms|seconds|days|protection|latency|address|guid|zone"

/*
 * An object with "value" and "preview", or with "error" if @text is not of that kind. An address
 * without a port gets @port. NULL after setting the error response.
 */
json_t *gw_parse_value(struct gw_request *r, const char *kind, const char *text, uint16_t port);

#endif
