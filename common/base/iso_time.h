/* SPDX-License-Identifier: MIT */
/* Dates for output. Reads no clock and no time zone; any thread. */
#ifndef ASHLAR_COMMON_BASE_ISO_TIME_H
#define ASHLAR_COMMON_BASE_ISO_TIME_H

#include <stdbool.h>
#include <stdint.h>

#define ASH_ISO_TIME_TEXT 40

/* "2026-12-31T18:00:00Z". False if the year is out of range. */
bool ash_iso_time(uint64_t unix_s, char ret_text[ASH_ISO_TIME_TEXT]);

#endif
