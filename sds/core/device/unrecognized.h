/* SPDX-License-Identifier: MIT */
/*
 * Disks that the shell does not hand over, because their labels are lost or a foreign signature
 * masks them. The shell only reads such a disk, and the core decides whether it is a device's.
 */
#ifndef ASHLAR_SDS_CORE_DEVICE_UNRECOGNIZED_H
#define ASHLAR_SDS_CORE_DEVICE_UNRECOGNIZED_H

#include "common/map/map.h"
#include "sds/core/store/probe.h"

struct sds;

struct sds_traces {
	struct sds_owners owners; /* by the valid labels; without any, by the journal */
	char signature[96];	  /* what libblkid has found; empty if nothing */
	bool nested_table;	  /* a partition table in a partition or file: wipefs needs -f */
	bool first_label_valid;
};

/* The operator has accepted the loss of a device's labels. */
struct sds_relabel {
	struct sds_label label; /* without @disk_bytes and @cache */
	uint64_t journal_seq;	/* the device's newest block on the disk */
	struct ash_map_cache cache;
};

/* The device has been open, and is not now. */
bool dev_is_closed(const struct ash_map_device *d);
/* Whether the traces of a disk could change anything. */
bool dev_misses_disk(const struct sds *s);
/*
 * If the disk is that of a device of this SDS that is not open, reports the device as failed.
 * Return: the shell is to give the disk new labels, as @ret_order says.
 */
bool dev_disk_unrecognized(struct sds *s, const char *path, const struct sds_traces *traces,
			   struct sds_relabel *ret_order);

#endif
