/* SPDX-License-Identifier: MIT */
/* Works out the layout of a device whose labels are lost. Blocking; any thread; only reads. */
#ifndef ASHLAR_SDS_SHELL_LOST_LAYOUT_H
#define ASHLAR_SDS_SHELL_LOST_LAYOUT_H

#include "sds/core/store/store_format.h"

/**
 * sds_find_layout() - set the geometry, the size and SDS_INCOMPAT_GROWN in @label.
 * @label:       has the number of extents.
 * @journal_seq: of a journal block of the device that is on the disk.
 * Return: 0; -EOVERFLOW the disk is too small; -EBADMSG its contents do not prove one layout.
 */
int sds_find_layout(int fd, uint64_t journal_seq, struct sds_label_full *label);

#endif
