/* SPDX-License-Identifier: MIT */
/* Addresses as people write them. Any thread. */
#ifndef ASHLAR_COMMON_IO_HOST_ENDPOINT_H
#define ASHLAR_COMMON_IO_HOST_ENDPOINT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/port/net.h"

/**
 * ash_endpoint_parse() - "host:port", "[v6]:port", or "host" with a default port.
 * Asks name servers, so it may block: at start, not in a loop.
 * @default_port: 0 = the text has to name one.
 * Return: 0; -EINVAL malformed; -EHOSTUNREACH the name cannot be resolved; with a message.
 */
int ash_endpoint_parse(const char *text, uint16_t default_port, struct ash_endpoint *ret_ep,
		       struct ash_error *ret_err);
/* The same for numbers only: never blocks. */
int ash_endpoint_parse_numeric(const char *text, uint16_t default_port, struct ash_endpoint *ret_ep,
			       struct ash_error *ret_err);
/* "127.0.0.1:7072"; @buf of at least 64 bytes; returns it. */
const char *ash_endpoint_text(const struct ash_endpoint *ep, char *buf, size_t bytes);
bool ash_endpoint_is_loopback(const struct ash_endpoint *ep);

#endif
