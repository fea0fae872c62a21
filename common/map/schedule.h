/* SPDX-License-Identifier: MIT */
/*
 * Periodic slots in local time. Pure; any thread.
 *
 * A zone is a POSIX TZ string, so that no MDM needs a time zone database and all agree. With the
 * feature zone-changes, ";UNIX_S=OFFSET_S" may follow for each of its changes, in order; the string
 * then applies before the first and from the last one on. A slot in
 * the hour that daylight saving time skips runs an hour later, and one in the repeated hour runs
 * once. Intervals of up to an hour ignore daylight saving time, so that they never leave a gap.
 */
#ifndef ASHLAR_COMMON_MAP_SCHEDULE_H
#define ASHLAR_COMMON_MAP_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/mgmt/snapshot.pb-c.h"

/* Local minus UTC at @unix_s, in seconds. False if @rule is not a supported POSIX TZ string. */
bool ash_zone_offset(const char *rule, int64_t unix_s, int32_t *ret_offset_s);

/* Drops the listed changes that the POSIX string predicts, or with @all every one. False if @rule
 * is not valid. */
bool ash_zone_rule_trim(char *rule, bool all);
bool ash_zone_lists_changes(const char *rule);

/* Why @schedule does not fit @interval_s (not 0), as static text; NULL if it does or is NULL. */
const char *ash_schedule_check(const Pb__Schedule *schedule, uint64_t interval_s);

/* The last slot at or before @unix_s, and the first after it. @schedule may be NULL. */
uint64_t ash_schedule_last(const Pb__Schedule *schedule, uint64_t interval_s, uint64_t unix_s);
uint64_t ash_schedule_next(const Pb__Schedule *schedule, uint64_t interval_s, uint64_t unix_s);

/* For how many slots the retention levels @keep retain the group number @seq. */
uint64_t ash_schedule_lifetime(const uint32_t *keep, size_t levels, uint64_t seq);

#endif
