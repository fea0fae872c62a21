/* SPDX-License-Identifier: MIT */
/* Other programs, and the text that they return. Any thread. */
#ifndef ASHLAR_SERVER_LINK_RUN_H
#define ASHLAR_SERVER_LINK_RUN_H

#include "common/base/err.h"

#define SERVER_SYSTEMCTL_MS 150000 /* longer than a unit may take to stop and start */

/**
 * server_run() - run a program of the system's directories, without a shell and our environment.
 * @timeout_ms: it is killed after that; 0: never.
 * @ret_output: the first MiB of its standard output and error; always set. The caller frees it.
 * Return: its exit status; -ETIMEDOUT; -ENOENT if it is not installed; or another -errno.
 */
int server_run(const char *const *argv, unsigned timeout_ms, char **ret_output);
/* The same, with the end of the output in the error unless it exits with 0. */
struct ash_error server_run_checked(const char *const *argv, unsigned timeout_ms);
/* The same, and it logs each line of the output. */
struct ash_error server_run_logged(const char *const *argv, unsigned timeout_ms);
#define SERVER_RUN(timeout_ms, ...)                                                                \
	server_run_checked((const char *const[]){__VA_ARGS__, NULL}, timeout_ms)

/* The last error that the unit's program has logged since the boot, or "". The caller frees it. */
char *server_unit_failure(const char *unit);
/* Enables and starts a unit. */
struct ash_error server_enable_unit(const char *unit);

/* A copy of at most 255 bytes, with "?" for whatever is not printable ASCII. */
char *server_text(const char *text);

#endif
