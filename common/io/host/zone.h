/* SPDX-License-Identifier: MIT */
/* The host's time zone database. Blocking; any thread. */
#ifndef ASHLAR_COMMON_IO_HOST_ZONE_H
#define ASHLAR_COMMON_IO_HOST_ZONE_H

#include <stdbool.h>

#define ASH_ZONE_DIRECTORY "/usr/share/zoneinfo"
#define ASH_ZONE_RULE_BYTES 1536

/*
 * The rule of a zone such as "Europe/Berlin", with all its listed changes from now on (see
 * common/map/schedule.h). Pass it through ash_zone_rule_trim(). "UTC" needs no database.
 */
bool ash_zone_rule_read(const char *zone, char ret_rule[ASH_ZONE_RULE_BYTES]);

#endif
