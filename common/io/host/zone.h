/* SPDX-License-Identifier: MIT */
/* The host's time zone database. Blocking; any thread. */
#ifndef ASHLAR_COMMON_IO_HOST_ZONE_H
#define ASHLAR_COMMON_IO_HOST_ZONE_H

#include <stdbool.h>

#define ASH_ZONE_DIRECTORY "/usr/share/zoneinfo"
#define ASH_ZONE_RULE_BYTES 128

/* The POSIX TZ string of a zone such as "Europe/Berlin", not validated. "UTC" needs no database. */
bool ash_zone_rule_read(const char *zone, char ret_rule[ASH_ZONE_RULE_BYTES]);

#endif
