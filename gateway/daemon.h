/* SPDX-License-Identifier: MIT */
/* Settings, stop signals and the exit code of ashlar-gateway and ashlar-snmp. Main thread only. */
#ifndef ASHLAR_GATEWAY_DAEMON_H
#define ASHLAR_GATEWAY_DAEMON_H

#include <stdint.h>

#include "common/base/options.h"

/* Reads the options, and calls @run unless they ask for the help or version. Return: exit code. */
int gw_daemon_main(const struct ash_program *program, int argc, char **argv,
		   struct ash_error (*run)(void));

/* NULL if it is unset and has no default. Valid until @run returns. */
const char *gw_daemon_setting(const char *name);
/* A setting with a default, as a time from 1 s to @max_hours. Return: ok or ASH_E_USAGE. */
struct ash_error gw_daemon_seconds(const char *name, unsigned max_hours, uint64_t *ret_seconds);

/* Ignores SIGPIPE, and blocks SIGINT and SIGTERM. Call it before any thread starts. */
void gw_daemon_block_signals(void);
/*
 * Reports readiness to the service manager, and calls @turn until a stop signal arrives. It waits
 * @pause_s for a signal before each call; with 0, @turn must do the waiting.
 */
void gw_daemon_serve(unsigned pause_s, void (*turn)(void *arg), void *arg);

#endif
