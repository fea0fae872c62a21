/* SPDX-License-Identifier: MIT */
/*
 * Private to the files about devices:
 *
 *   devices.c     which there are, when they hang, how they are let go
 *   dev_open.c    from a disk that was found, or that the map orders to be added, to an open device
 *   dev_report.c  what the MDM is told of them
 */
#ifndef ASHLAR_SDS_CORE_DEV_INT_H
#define ASHLAR_SDS_CORE_DEV_INT_H

#include "sds/core/sds_int.h"

/* A disk is given up so many deadlines (dev_deadline_ns) after it was asked. */
#define DEV_GIVE_UP 5

/* devices.c */
struct sds_dev *dev_new(struct sds *s, const char *path);
void dev_forget(struct sds_dev *dev); /* frees it */
/* Closes the disk, then forgets the device. Not for one with a store, which has the disk. */
void dev_let_disk_go(struct sds_dev *dev);
/* Lets go of an open device once its last operation has ended. No effect on others. */
void dev_close(struct sds_dev *dev, const char *why);
/* A line of the log with what is known of it; level is an ASH_LOG_*. */
void dev_say(struct sds_dev *dev, int level, const char *event);

/* dev_open.c */
void dev_judge(struct sds_dev *dev); /* one that was found: opens or ignores it */
/* Why a disk with this label is not to be used here; NULL if it is. Needs the map. */
const char *dev_not_ours(const struct sds *s, const struct sds_label *label);
/* The map's order to add it; NULL if there is none, or none any more. */
const struct ash_map_device *dev_order(const struct sds_dev *dev);
void dev_order_begin(struct sds_dev *dev); /* or tries again */
void dev_take_orders(struct sds *s);	   /* those of the map that are new */

/* dev_check.c: asks the MDM, unless a request is in flight or not due. Sets dev->checked. */
void dev_check(struct sds_dev *dev);

/* dev_report.c */
void dev_report(struct sds_dev *dev, uint64_t now); /* if something is due */
/* The map shows that this opening has failed, or shows another one. */
bool dev_failure_recorded(const struct sds_dev *dev);
void dev_find_missing(struct sds *s); /* the map has them as up, and they are not here */

#endif
