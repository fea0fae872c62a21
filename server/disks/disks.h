/* SPDX-License-Identifier: MIT */
/* Discovery of a server's disks. Only disks_wipe() writes to one. Blocking; needs root. */
#ifndef ASHLAR_SERVER_DISKS_DISKS_H
#define ASHLAR_SERVER_DISKS_DISKS_H

#include <stdbool.h>

#include "common/base/err.h"
#include "proto/mgmt/agent.pb-c.h"

/**
 * struct disks_source
 * @tree: "" for this machine. Otherwise a directory whose sys and dev replace the machine's. There,
 *	regular files count as disks, and smart/NAME.json replaces the output of smartctl.
 * @timeout_ms: for reading the disks, and again for SMART. Disks are examined in parallel.
 * @contents: read the disks, which wakes sleeping ones. Without it, no disk is reported as free.
 */
struct disks_source {
	const char *tree;
	unsigned timeout_ms;
	bool contents;
};

/*
 * Adds the disks to @inventory, ordered by name; ash_pb_free() frees them with it. The thread of a
 * disk that hangs is left behind.
 */
void disks_discover(const struct disks_source *source, Pb__Inventory *inventory);

/*
 * The name of the disk that @path leads to, or to a partition of; it may be empty. The disks below
 * a stacked device follow, each after a space. The caller frees the result.
 */
char *disks_locate(const struct disks_source *source, const char *path);
/* Makes the disk with that ash_disk_tag() blank, unless it is in use. */
struct ash_error disks_wipe(const struct disks_source *source, uint64_t tag);

/* From the output of `smartctl --json`, which may be anything. Free it with ash_pb_free(). */
Pb__DiskSmart *disks_smart_parse(const char *json, size_t bytes);

#endif
