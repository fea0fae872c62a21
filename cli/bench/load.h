/* SPDX-License-Identifier: MIT */
/* What the commands that put load on a system share: a client and a volume of their own, and an end
 * that cleans up. */
#ifndef ASHLAR_CLI_LOAD_H
#define ASHLAR_CLI_LOAD_H

#include <stdatomic.h>

#include "cli/core/cli.h"
#include "sdc/load/load.h"

/* ---------------------------------------------------------------- scratch.c */

#define CLI_SCRATCH_ADDRESS "exists for one command only" /* marks its SDC */

/*
 * A client that exists for one command only, so that it takes nothing from the host's own client,
 * and the volume it works on: one made for it, or one that was there.
 */
struct cli_scratch {
	char volume[64], pool[64], domain[64], sdc[64], guid[40];
	uint64_t size_bytes, pool_id;
	uint64_t volume_id, sdc_id;
	bool temporary;		/* hidden, and removed by the MDM once this process is gone */
	bool has_default_class; /* the pool; it implies the classes feature */
	bool made_sdc, made_volume, mapped;
	bool purge; /* the pool has an undelete retention, which implies the snapshots feature */
};

/**
 * cli_scratch_make() - @prefix: what its names begin with. @volume: one that exists, or NULL: a new
 * one of @size_bytes in @pool (NULL: the only one),
 * which is in @domain if that is not "".
 * @force: the volume may be mapped to others.
 * Return: an error whose message names the way out; cli_scratch_remove() is due either way.
 */
struct ash_error cli_scratch_make(const struct cli_args *a, const char *prefix, const char *volume,
				  const char *pool, const char *domain, uint64_t size_bytes,
				  bool force, struct cli_scratch *ret_scratch);
/* The same with a new volume, which is temporary if the cluster has the feature transfers. */
struct ash_error cli_scratch_make_temporary(const struct cli_args *a, const char *prefix,
					    const char *pool, const char *domain,
					    uint64_t size_bytes, struct cli_scratch *ret_scratch);
/* Removes what was made. What cannot be removed is named on stderr. Return: all is gone. */
bool cli_scratch_remove(const struct cli_args *a, struct cli_scratch *s);

/* Connections come and go here as planned: the library's log is for warnings, unless $ASHLAR_LOG
 * says else. */
void cli_log_less(void);
/* @a with the whole time-out before it: for one request of a command that takes long. */
struct cli_args cli_afresh(const struct cli_args *a);

/* ---------------------------------------------------------------- stop.c */

/* Set by SIGINT, SIGTERM or SIGHUP once cli_stop_catch() was called; the second when one came again
 * half a second later or more. */
extern atomic_bool cli_stopped, cli_stopped_twice;
/* @note: said on stderr at the first signal. With @may_leave the second one ends the process at
 * once with exit code 1. */
void cli_stop_catch(const char *note, bool may_leave);

#endif
