/* SPDX-License-Identifier: MIT */
/* The validity period of the gateway's HTTPS certificate. */
#ifndef ASHLAR_GATEWAY_HTTP_CERTIFICATE_H
#define ASHLAR_GATEWAY_HTTP_CERTIFICATE_H

#include <stdint.h>

struct gw_certificate {
	const char *path;
	int64_t starts_unix_s, expires_unix_s; /* the period in which the whole chain is valid */
	uint64_t next_check_ns;
};

/* @path is borrowed. A chain that cannot be parsed is left for the HTTP server to refuse. */
void gw_certificate_init(struct gw_certificate *cert, const char *path, const char *pem);
/* Has every HELLO tell the MDM when the chain in that file expires. Before threads start. */
void gw_certificate_announce(const char *path);
/* Logs a warning, at most daily, unless the chain is valid for 30 more days. One thread only. */
void gw_certificate_check(struct gw_certificate *cert);

#endif
