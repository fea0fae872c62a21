/* SPDX-License-Identifier: MIT */
/*
 * The reactors of ashlar-sds, each with its core and its disks. Reactor 0 runs on the main thread,
 * which is the context of these calls; the others have threads of their own.
 */
#ifndef ASHLAR_SDS_SHELL_WORKERS_H
#define ASHLAR_SDS_SHELL_WORKERS_H

#include "sds/core/sds.h"
#include "sds/shell/options.h"

struct sds_workers;

/* Creates the reactors and listens. Sets the ports in @opts if they were 0. NULL on failure. */
struct sds_workers *sds_workers_new(struct sds_options *opts, struct ash_error *ret_err);
struct ash_reactor *sds_workers_first(struct sds_workers *all);
/* @cfg: of the whole SDS. @hooks: for reactor 0; they get its struct sds_opener. */
struct ash_error sds_workers_start(struct sds_workers *all, struct ash_ctl *mdm,
				   const struct sds_cfg *cfg, const struct sds_shell_ops *hooks);
void sds_workers_stop(struct sds_workers *all, void (*done)(void *arg), void *arg);
/* Changes while a stop makes progress. */
uint64_t sds_workers_closing_ios(struct sds_workers *all);
/* If the stop timed out: halts the threads, waiting up to a second. */
void sds_workers_abandon(struct sds_workers *all);
/* After the stop is done: joins the threads and frees the cores. Reactors end with the process. */
void sds_workers_end(struct sds_workers *all);

#endif
