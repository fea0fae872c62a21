/* SPDX-License-Identifier: MIT */
/* Settings, stop signals and the exit code of a daemon. Main thread only. */
#ifndef ASHLAR_COMMON_IO_HOST_DAEMON_H
#define ASHLAR_COMMON_IO_HOST_DAEMON_H

#include <ev.h>
#include <stdint.h>

#include "common/base/options.h"

/* Reads the options, and calls @run unless they ask for the help or version. Return: exit code. */
int ash_daemon_main(const struct ash_program *program, int argc, char **argv,
		    struct ash_error (*run)(void));

/* NULL if it is unset and has no default. Valid until @run returns. */
const char *ash_daemon_setting(const char *name);
/* Value @index of a list option; NULL after the last. */
const char *ash_daemon_setting_nth(const char *name, size_t index);
/* A setting with a default, as a time from 1 s to @max_hours. Return: ok or ASH_E_USAGE. */
struct ash_error ash_daemon_seconds(const char *name, unsigned max_hours, uint64_t *ret_seconds);

/* ---------------------------------------------------------------- daemons with threads */

/* Ignores SIGPIPE, and blocks SIGINT and SIGTERM. Call it before any thread starts. */
void ash_daemon_block_signals(void);
/* After that: a descriptor that becomes readable when a stop signal arrives, or -1. */
int ash_daemon_signal_fd(void);
/*
 * Reports readiness to the service manager, and calls @turn until a stop signal arrives. It waits
 * @pause_s for a signal before each call; with 0, @turn must do the waiting.
 */
void ash_daemon_serve(unsigned pause_s, void (*turn)(void *arg), void *arg);

/* ---------------------------------------------------------------- daemons with an event loop */

struct ash_daemon_signals {
	ev_signal term, intr;
};

/* For a daemon that serves volumes: ignores SIGPIPE, locks its memory, raises its file limit. */
void ash_daemon_prepare_io(void);
/* Enables ASH_ASSERT_SLOW() if $ASHLAR_SLOW_ASSERTS is 1. Call it before any thread starts. */
void ash_daemon_choose_asserts(void);
/* Calls @stop for each SIGTERM and SIGINT, with @data in the watcher. */
void ash_daemon_watch_signals(struct ash_daemon_signals *signals, struct ev_loop *loop,
			      void (*stop)(struct ev_loop *loop, ev_signal *w, int revents),
			      void *data);

#endif
