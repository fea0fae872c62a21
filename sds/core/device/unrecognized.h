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
	/*
	 * By the SDS's records of its disks. @media: the hardware is the same as in that
	 * incarnation. @tables: the device's extent table is there; the incarnation is 0 unless the
	 * table has changed since the recorded open.
	 */
	struct sds_owners media, tables;
	/* Both labels are lost, and neither this disk nor these devices' have a hardware identity.
	 */
	struct sds_owners anonymous;
	/* Recorded devices that have a journal here, but no table. */
	struct sds_owners journal_only;
	char signature[96]; /* what libblkid has found; empty if nothing */
	bool nested_table;  /* a partition table in a partition or file: wipefs needs -f */
	bool first_label_valid;
	bool fills_disk; /* a valid label has the size of this disk */
};

/* The operator has accepted the loss of a device's labels. */
struct sds_relabel {
	struct sds_label label; /* without @disk_bytes and @cache */
	uint64_t journal_seq;	/* the device's newest block on the disk; 0: none */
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
/* The device that is not open and whose data is on this disk, or NULL. */
const struct ash_map_device *dev_missing_owner(const struct sds *s,
					       const struct sds_traces *traces);

#endif
