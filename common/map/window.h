/* SPDX-License-Identifier: MIT */
/*
 * Weekly time windows in the local time of a schedule's zone. Pure; any thread.
 *
 * A window is a list of periods, such as "mon-fri 22:00-06:00, sat-sun". The days are those on
 * which a period begins. The empty window is always open.
 */
#ifndef ASHLAR_COMMON_MAP_WINDOW_H
#define ASHLAR_COMMON_MAP_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

#define ASH_WEEK_MINUTES (7U * 24 * 60)
#define ASH_WINDOW_MAX_BYTES 200

/* The minutes per week in which it is open; 0 if @window is malformed. */
unsigned ash_window_minutes(const char *window);
/* An empty @zone_rule is UTC. A malformed window is open. */
bool ash_window_is_open(const char *window, const char *zone_rule, uint64_t unix_s);

#endif
