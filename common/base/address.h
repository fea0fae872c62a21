/* SPDX-License-Identifier: MIT */
/* Formatting of IP addresses, for cores too. */
#ifndef ASHLAR_COMMON_BASE_ADDRESS_H
#define ASHLAR_COMMON_BASE_ADDRESS_H

#include <arpa/inet.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define ASH_ADDRESS_TEXT 64

static inline bool ash_ip_is_v4(const uint8_t ip[16])
{
	static const uint8_t prefix[12] = {[10] = 0xff, [11] = 0xff};

	return memcmp(ip, prefix, sizeof(prefix)) == 0;
}

/* "10.0.0.1:7072" or "[fd00::1]:7072". Returns @buf. */
static inline const char *ash_address_text(const uint8_t ip[16], unsigned port,
					   char buf[ASH_ADDRESS_TEXT])
{
	char text[INET6_ADDRSTRLEN] = "?";
	bool v4 = ash_ip_is_v4(ip);

	inet_ntop(v4 ? AF_INET : AF_INET6, v4 ? ip + 12 : ip, text, sizeof(text));
	snprintf(buf, ASH_ADDRESS_TEXT, v4 ? "%s:%u" : "[%s]:%u", text, port);
	return buf;
}

#endif
