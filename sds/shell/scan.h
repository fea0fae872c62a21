/* SPDX-License-Identifier: MIT */
/*
 * Looks for disks: expands patterns and opens what is not open yet. Whether a disk is one of ours
 * is decided by the core, which closes those that are not. Each path is tried in a thread of its
 * own: one that does not answer holds up neither I/O nor the search for others. Context: the
 * reactor's thread.
 */
#ifndef ASHLAR_SDS_SHELL_SCAN_H
#define ASHLAR_SDS_SHELL_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/io/reactor.h"

struct sds_relabel;
struct sds_scan;
struct sds_traces;

/* See sds/core/device/unrecognized.h. @arg is that of sds_scan_new(). */
struct sds_scan_judge {
	bool (*misses_disk)(void *arg);
	bool (*unrecognized)(void *arg, const char *path, const struct sds_traces *traces,
			     struct sds_relabel *ret_order);
};

/* @found: takes the disk over. Called from the reactor's loop. */
struct sds_scan *sds_scan_new(struct ash_reactor *r,
			      void (*found)(void *arg, struct ash_disk *disk, const char *path),
			      void *arg);
/* From now on, disks without a usable label are identified while @judge misses one. */
void sds_scan_set_judge(struct sds_scan *scan, const struct sds_scan_judge *judge,
			const char *state_dir);
/* The reactor runs no more. Paths may still be under way: see common/io/reactor/aside.h. */
void sds_scan_free(struct sds_scan *scan);
/* @path is literal, even if it contains wildcard characters. Return: it is new. */
bool sds_scan_add(struct sds_scan *scan, const char *path);
/* Pattern as of glob(3); plain paths are patterns too. */
void sds_scan_add_pattern(struct sds_scan *scan, const char *pattern);

/**
 * sds_scan_run() - look once.
 * A path that was handed over and can be opened again was refused by the core: it is offered again
 * at growing distances (2 s to 60 s), because it may have got a label meanwhile.
 * What is found comes later. Return: paths that are being tried, or that another process held at
 * the last try and that were never handed over (worth a soon retry: a process that has just ended
 * may take a moment to let go).
 */
unsigned sds_scan_run(struct sds_scan *scan, uint64_t now_ns);
/* Paths that are being tried now. */
unsigned sds_scan_running(const struct sds_scan *scan);
/* The next run also tries the paths whose disks were refused. */
void sds_scan_reset_backoff(struct sds_scan *scan);
/* The next run tries the disks that had no usable label. */
void sds_scan_retry_unrecognized(struct sds_scan *scan);
/* The next run tries @path, however recently it was refused. */
void sds_scan_retry(struct sds_scan *scan, const char *path);

#endif
